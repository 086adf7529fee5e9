// The texts of a change's events, and of what the gate reports.

import { defineTexts } from "@/lib/i18n";
import type { Change, ChangeEvent, Finding } from "@/lib/messages";
import { translateStored } from "../reasons/stored";
import { t } from "./texts";

/** By code. `{0}` is the first argument. The server's own text is the English one. */
const FINDINGS = defineTexts<Record<string, string>>(
  {},
  {
    selected: "共 {1} 个客户端，已选中 {0} 个",
    "no-response": "{0} 无响应",
    "lists-incomplete": "Leader 的实例列表不完整",
    "instances-lost": "{0} 选中的实例不健康或已消失：{1}",
    "listeners-lost": "选中的客户端已停止监听 {0}：{1}",
    "no-listeners": "没有选中的客户端在监听这些配置",
    "not-delivered": "{2} 选中的 {1} 个客户端中，有 {0} 个已收到新内容",
    "service-unmatched": "监听配置的客户端都没有 {0} 的健康实例",
    "not-selected": "没有选中的客户端使用 {0}",
    "config-unused": "没有客户端监听 {0}，各批次都无法验证它",
    "shared-address": "{0} 个客户端共用地址 {1}，无法区分",
    "without-instances": "{1} 个客户端中有 {0} 个没有被观察的实例，只能观察其连接",
    "condition-violated": "条件 {0} 不满足：当前值为 {1}",
    "no-metrics": "条件 {0} 没有数据：{1}",
    "too-many-services": "客户端的服务超过 {0} 个，请在计划中指定要观察的服务",
    restored: "集群已从备份恢复或经过故障恢复，请继续或回滚",
    "upgrade-pending": "分批发布需要集群版本 {0}，请完成升级",
    restarting: "{0} 未能在完整的观察时间内保持稳定",
    failures: "{0} 选中的应用已失败 {1} 次：{2}",
    "not-covered": "条件 {0} 没有 {1} 的数据",
    "range-too-long": "条件 {0} 的时间范围为 {1} 秒，但有批次的观察时间只有 {2} 秒",
    "most-stopped": "{2} 的 {1} 个应用中有 {0} 个已停止：如果这是缩容，请进入下一批，否则请回滚",
    "already-violated": "{1} 当前已不满足条件 {0}",
    "no-runner": "没有命令在运行验证脚本，请执行 nacre change resume {0} --check COMMAND",
    "check-required": "每一批都必须通过验证脚本",
    "check-pending": "验证脚本没有结果",
    "check-started": "验证脚本 {0} 已启动，待验证的客户端：{1} 个",
    "check-passed": "验证脚本 {0} 已通过",
    "check-failed": "验证脚本 {0} 失败：{1}",
    received: "{1} 个应用中有 {0} 个收到了新内容，{2} 个保持注册",
    started: "{0} 个使用新内容启动",
    "none-started": "未观察到使用新内容启动的应用",
    "condition-held": "{1} 满足条件 {0}",
    "condition-unconfirmed": "未观察到条件 {0} 成立",
    "watched-only-crashes": "只观察了是否崩溃",
    "watches-only-crashes": "只观察是否崩溃。要发现其他错误，请添加验证脚本（--check）或指标条件",
  },
);

/** The advice that the server appends as one more argument, for clients without an instance. */
const ADVICE = defineTexts<Record<string, string>>(
  {},
  {
    jobs: "。要排除定时任务等本来就会退出的客户端，请让它们只读取配置而不监听，或为它们创建灰度发布",
  },
);
const ADVICE_ARGUMENT: Record<string, number> = { "listeners-lost": 2, failures: 3 };

export function describe({ code, arguments: values, text }: Finding): string {
  const template = FINDINGS[code];
  if (!template) return text;

  const hasAdvice = values.length > (ADVICE_ARGUMENT[code] ?? Infinity);
  const filled = template.replaceAll(/\{(\d)\}/g, (_, at: string) =>
    translateStored(values[Number(at)] ?? ""),
  );
  return hasAdvice ? filled + (ADVICE.jobs ?? "") : filled;
}

export const titleOf = ({ type, stage }: ChangeEvent): string =>
  type === "stage-started" ? t.stageStarted(stage) : (t.events[type] ?? type);

/** A stage that the gate has ended shows its evidence instead. */
export const reasonOf = ({ reason }: ChangeEvent): string =>
  reason === "user" || reason === "gates-passed" ? "" : (t.reasons[reason] ?? reason);

export const isOfCheck = ({ type }: ChangeEvent): boolean => type.startsWith("check-");

export const outputOf = (event: ChangeEvent): string =>
  isOfCheck(event) ? event.text.split("\n").slice(1).join("\n") : "";

export const detailOf = ({ finding, text }: ChangeEvent): string =>
  finding ? describe(finding) : translateStored(text);

/** The server writes the comment of a revert that has none. */
export const commentOf = ({ comment }: Change): string => translateStored(comment);
