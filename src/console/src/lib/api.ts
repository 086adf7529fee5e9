// The HTTP client. URLs are relative, so the console works under any path prefix.

import { ApiError, proxyDetail } from "./errors";
import type { Reason } from "./messages";
import { Store } from "./store";

export { ApiError };

export type Values = Record<string, string | number | boolean | null | undefined>;
type Body = Values | FormData | string;

export interface Options {
  query?: Values;
  headers?: Record<string, string>;
  signal?: AbortSignal;
  timeoutMs?: number;
}

interface Request extends Options {
  body?: Body;
  blob?: boolean;
  /** Omits the token. */
  anonymous?: boolean;
}

export interface Paged<T> {
  totalCount: number;
  pageItems: T[];
}

const READ_TIMEOUT_MS = 15_000;
const WRITE_TIMEOUT_MS = 60_000;

export const TOKEN_KEY = "nacre.token";
export const ME_URL = "v3/console/nacre/me";

/** When the server stopped responding; `null` while it responds. */
export const unreachableSince = new Store<number | null>(null);

/** Counts the requests that were denied for a missing permission, which may just have been revoked. */
export const denials = new Store(0);

let logInAgain: (() => Promise<void>) | null = null;

/** Sets the function that asks for a login and resolves after it. */
export function onLoginRequired(handler: () => Promise<void>): void {
  logInAgain = handler;
}

function encode(values: Values): URLSearchParams {
  const present = Object.entries(values).filter(([, value]) => value != null);
  return new URLSearchParams(present.map(([name, value]) => [name, String(value)]));
}

function parseObject(
  text: string,
): { code?: number; message?: string; data?: unknown; reason?: Reason } | null {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === "object" ? value : null;
  } catch {
    return null;
  }
}

/** Whether a proxy responded instead of the server, whose API reports errors as JSON. */
function isFromProxy(response: Response, isJson: boolean): boolean {
  if (response.status === 502 || response.status === 504) return true;
  const isHtml = response.headers.get("content-type")?.includes("html") ?? false;
  return isHtml || (response.status >= 503 && !isJson);
}

/** Sends one request, without asking for a login. */
export async function send<T>(method: string, url: string, request: Request = {}): Promise<T> {
  const { body, signal } = request;
  const isWrite = method !== "GET";
  const search = encode(request.query ?? {}).toString();
  const token = request.anonymous ? null : sessionStorage.getItem(TOKEN_KEY);
  const isSlow = isWrite || request.blob;
  const timeout = AbortSignal.timeout(
    request.timeoutMs ?? (isSlow ? WRITE_TIMEOUT_MS : READ_TIMEOUT_MS),
  );
  const unreachable = (detail: string) => {
    unreachableSince.set(unreachableSince.get() ?? Date.now());
    return new ApiError(0, 0, detail, isWrite);
  };
  let response: Response;
  let text: string;
  try {
    response = await fetch(search ? `${url}?${search}` : url, {
      method,
      body: typeof body === "object" && !(body instanceof FormData) ? encode(body) : body,
      headers: {
        "x-nacre": "1",
        ...(token && { authorization: `Bearer ${token}` }),
        ...request.headers,
      },
      cache: "no-store",
      signal: signal ? AbortSignal.any([signal, timeout]) : timeout,
    });
    if (request.blob && response.ok) return (await response.blob()) as T;
    text = await response.text();
  } catch {
    signal?.throwIfAborted();
    throw unreachable("");
  }
  const json = parseObject(text);
  if (response.status >= 500 && isFromProxy(response, json !== null)) {
    throw unreachable(`HTTP ${response.status}`);
  }
  unreachableSince.set(null);
  if (response.ok && !json?.code) return (json && "data" in json ? json.data : (json ?? text)) as T;
  if (!json && response.headers.get("content-type")?.includes("html"))
    throw new ApiError(response.status, 0, proxyDetail(response.status));
  const detail = typeof json?.data === "string" && json.data ? json.data : (json?.message ?? text);
  const error = new ApiError(response.status, json?.code ?? 0, detail.slice(0, 2000));
  error.reason = json?.reason;
  throw error;
}

const isForbidden = (error: unknown) => error instanceof ApiError && error.isForbidden;

/**
 * Sends a request, and repeats it after a login if the session has ended. Nacos' API uses 403 for
 * both an expired token and a missing permission; a route that needs no permission separates them.
 */
async function call<T>(method: string, url: string, request: Request): Promise<T> {
  const token = sessionStorage.getItem(TOKEN_KEY);
  try {
    return await send<T>(method, url, request);
  } catch (error) {
    if (!isForbidden(error) || !logInAgain) throw error;
    const hasEnded = await send("GET", ME_URL).then(() => false, isForbidden);
    const current = sessionStorage.getItem(TOKEN_KEY);
    const isReplaced = current !== null && current !== token;
    if (!isReplaced) {
      if (!hasEnded) {
        denials.set(denials.get() + 1);
        throw error;
      }
      await logInAgain();
    }
    return send<T>(method, url, request);
  }
}

/** Paths are relative to `v3/`. Responses are unwrapped from Nacos' `{code, data}` envelope. */
export const api = {
  get: <T>(path: string, query?: Values, options?: Options) =>
    call<T>("GET", `v3/${path}`, { ...options, query }),
  post: <T = unknown>(path: string, body?: Body, options?: Options) =>
    call<T>("POST", `v3/${path}`, { ...options, body }),
  put: <T = unknown>(path: string, body?: Body, options?: Options) =>
    call<T>("PUT", `v3/${path}`, { ...options, body }),
  delete: <T = unknown>(path: string, query?: Values, options?: Options) =>
    call<T>("DELETE", `v3/${path}`, { ...options, query }),
  /** Sends `body` as JSON. */
  json: <T = unknown>(method: "POST" | "PUT", path: string, query: Values, body: object) =>
    call<T>(method, `v3/${path}`, {
      query,
      body: JSON.stringify(body),
      headers: { "content-type": "application/json" },
    }),
  file: (path: string, query?: Values, options?: Options) =>
    call<Blob>("GET", `v3/${path}`, { ...options, query, blob: true }),
  metrics: (options?: Options) => call<string>("GET", "v3/console/nacre/metrics", { ...options }),
};

/** For `.catch()`: replaces a result that the user may not read. */
export const orIfForbidden =
  <T>(fallback: T) =>
  (error: unknown): T => {
    if (isForbidden(error)) return fallback;
    throw error;
  };
