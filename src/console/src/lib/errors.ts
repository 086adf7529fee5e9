import { language } from "./i18n";
import type { Reason } from "./messages";
import { describeResource } from "./resources";

type Translation = readonly [en: string, zh: string];

const INVALID: Translation = ["The request is invalid.", "请求参数无效。"];
const QUOTA: Translation = ["The config quota is reached.", "配置数量已达配额上限。"];
const GRAY_RULE: Translation = ["The gray release rule is invalid.", "灰度规则无效。"];
const FAILED: Translation = ["The server could not complete the request.", "服务器处理请求失败。"];
const UNREACHABLE: Translation = ["The server is not responding.", "服务器无响应。"];
const UNKNOWN_OUTCOME: Translation = [
  "The server is not responding. The request may not have been applied: check before you retry.",
  "服务器无响应。操作可能未生效，请确认后再重试。",
];

/** By Nacos' error code. Generic codes are left to the HTTP status. */
const BY_CODE: Record<number, Translation> = {
  5031: QUOTA,
  5032: QUOTA,
  5033: QUOTA,
  5034: ["The content is too large.", "配置内容超出大小限制。"],
  10000: ["A required value is missing.", "缺少必填参数。"],
  20008: ["The data ID is invalid.", "Data ID 无效。"],
  20010: ["There are too many gray releases.", "灰度版本数量已达上限。"],
  20011: GRAY_RULE,
  20012: GRAY_RULE,
  20100: [
    "A policy requires approval. Propose a change instead.",
    "审批策略要求先审批，请改为提交变更单。",
  ],
  21000: ["The service name is invalid.", "服务名无效。"],
  21001: ["The weight is invalid.", "权重无效。"],
  21002: ["The instance metadata is invalid.", "实例元数据无效。"],
  21003: ["Instance not found.", "实例不存在。"],
  21005: ["The service metadata is invalid.", "服务元数据无效。"],
  21006: ["The selector is invalid.", "服务路由选择器无效。"],
  21007: ["The service already exists.", "服务已存在。"],
  21008: ["Service not found.", "服务不存在。"],
  21009: ["The service cannot be deleted.", "无法删除服务。"],
  22000: ["The namespace is invalid.", "命名空间无效。"],
  22001: ["Namespace not found.", "命名空间不存在。"],
  22002: ["The namespace already exists.", "命名空间已存在。"],
  40001: ["This function is disabled on the server.", "服务器已禁用此功能。"],
  100002: ["The archive's metadata is invalid.", "导入文件的元数据无效。"],
  100004: ["Not a valid ZIP file.", "不是有效的 ZIP 文件。"],
  100005: ["The archive contains no configs.", "导入文件中没有有效的配置。"],
};

const BY_STATUS: Record<number, Translation> = {
  400: INVALID,
  401: ["You are not logged in.", "尚未登录。"],
  403: ["You do not have permission to do this.", "没有执行此操作的权限。"],
  404: ["Not found.", "资源不存在。"],
  409: ["The request conflicts with the current state.", "请求与当前状态冲突。"],
  413: ["The request is too large.", "请求过大。"],
  429: ["Too many requests. Retry later.", "请求过于频繁，请稍后重试。"],
  501: ["The server does not support this.", "服务器不支持此功能。"],
  503: ["The server is temporarily unavailable.", "服务器暂时不可用。"],
};

const NOT_FOUND_CODES = [20004, 21003, 21008, 22001];

const translate = ([en, zh]: Translation) => (language === "zh" ? zh : en);

/** Replaces the HTML error page of a proxy. */
export const proxyDetail = (status: number) =>
  translate(
    status === 413
      ? ["It exceeds the body size limit of a proxy.", "请求体超出了代理的大小限制。"]
      : [`HTTP ${status} from a proxy.`, `代理返回 HTTP ${status}。`],
  );

/** A failed request. `message` is translated; `detail` is the server's own text. */
export class ApiError extends Error {
  /** Set for the errors that a page must recognize. */
  reason?: Reason;

  /** `status` is 0 if no response came from the server, even if a proxy responded. */
  constructor(
    readonly status: number,
    readonly code: number,
    readonly detail: string,
    isWrite = false,
  ) {
    const unreachable = isWrite ? UNKNOWN_OUTCOME : UNREACHABLE;
    super(translate(status === 0 ? unreachable : (BY_CODE[code] ?? BY_STATUS[status] ?? FAILED)));
  }

  get isUnreachable(): boolean {
    return this.status === 0;
  }

  get isForbidden(): boolean {
    return this.status === 401 || this.status === 403;
  }

  get isNotFound(): boolean {
    return this.status === 404 || NOT_FOUND_CODES.includes(this.code);
  }
}

export const toError = (thrown: unknown): Error =>
  thrown instanceof Error ? thrown : new Error(String(thrown));

const MISSING_PERMISSION = /Missing permission: (?:(administrator|on-call)|(read|write) on (.+))$/;

/** The error that the server would send to a user who may not read `resource`. */
export const readDenial = (resource: string) =>
  new ApiError(403, 0, `Missing permission: read on ${resource}`);

/** Translates the end of a denial. */
function missingPermission(detail: string): string | undefined {
  const [, role, action, resource] = MISSING_PERMISSION.exec(detail) ?? [];
  if (role === "administrator")
    return translate(["Missing permission: administrator.", "缺少权限：管理员。"]);
  if (role)
    return translate([
      "Missing permission: on-call. An administrator can grant it.",
      "缺少权限：值班。请联系管理员授权。",
    ]);
  if (!action || !resource) return undefined;

  const target = describeResource(resource);
  return translate([
    `Missing permission: ${action} on ${target}. An administrator can grant it.`,
    `缺少${action === "read" ? "读" : "写"}权限：${target}。请联系管理员授权。`,
  ]);
}

export function detailOf(error: Error): string {
  if (!(error instanceof ApiError)) return "";
  return (error.isForbidden && missingPermission(error.detail)) || error.detail;
}
