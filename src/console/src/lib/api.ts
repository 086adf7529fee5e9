// The HTTP client. URLs are relative, so the console works under any path prefix.

import { ApiError, proxyDetail } from "./errors";
import type { Reason } from "./messages";
import type { Body, Data, Filter, Method, Only, Params, Path } from "./routes";
import { Store } from "./store";

export { ApiError };

type Values = Record<string, string | number | boolean | Blob | null | undefined>;

export interface Options {
  headers?: Record<string, string>;
  signal?: AbortSignal;
  timeoutMs?: number;
}

interface Request extends Options {
  /** Sent as a form by POST and PUT, unless there is a JSON body. */
  values: object;
  json?: unknown;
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

/** When the server stopped responding; `null` while it responds. */
export const unreachableSince = new Store<number | null>(null);

/** Counts the requests that were denied for a missing permission, which may just have been revoked. */
export const denials = new Store(0);

let logInAgain: (() => Promise<void>) | null = null;

/** Sets the function that asks for a login and resolves after it. */
export function onLoginRequired(handler: () => Promise<void>): void {
  logInAgain = handler;
}

/** Omits the values that are null. */
function encode(values: object): URLSearchParams | FormData {
  const entries = Object.entries(values as Values);
  const hasFile = entries.some(([, value]) => value instanceof Blob);
  const form = hasFile ? new FormData() : new URLSearchParams();

  for (const [name, value] of entries) {
    if (form instanceof FormData && value instanceof Blob) form.set(name, value);
    else if (value != null) form.set(name, String(value));
  }
  return form;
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

async function fetchOnce<T>(method: Method, path: string, request: Request): Promise<T> {
  const { signal } = request;
  const isWrite = method !== "GET";
  const hasJson = request.json !== undefined;
  const isForm = !hasJson && (method === "POST" || method === "PUT");
  const search = isForm ? "" : encode(request.values).toString();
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
    response = await fetch(search ? `v3/${path}?${search}` : `v3/${path}`, {
      method,
      body: isForm ? encode(request.values) : JSON.stringify(request.json),
      headers: {
        "x-nacre": "1",
        ...(token && { authorization: `Bearer ${token}` }),
        ...(hasJson && { "content-type": "application/json" }),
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

/** Sends one request, without asking for a login. */
export const send = <M extends Method, P extends Path<M>, V extends Params<M, P>>(
  method: M,
  path: P,
  values: Only<V, Params<M, P>>,
  options?: Options & Pick<Request, "anonymous">,
) => fetchOnce<Data<M, P>>(method, path, { ...options, values });

const isForbidden = (error: unknown) => error instanceof ApiError && error.isForbidden;

/**
 * Sends a request, and repeats it after a login if the session has ended. Nacos' API uses 403 for
 * both an expired token and a missing permission; a route that needs no permission separates them.
 */
async function call<T>(method: Method, path: string, request: Request): Promise<T> {
  const token = sessionStorage.getItem(TOKEN_KEY);
  try {
    return await fetchOnce<T>(method, path, request);
  } catch (error) {
    if (!isForbidden(error) || !logInAgain) throw error;
    const hasEnded = await send("GET", "console/nacre/me", {}).then(() => false, isForbidden);
    const current = sessionStorage.getItem(TOKEN_KEY);
    const isReplaced = current !== null && current !== token;
    if (!isReplaced) {
      if (!hasEnded) {
        denials.set(denials.get() + 1);
        throw error;
      }
      await logInAgain();
    }
    return fetchOnce<T>(method, path, request);
  }
}

const sender =
  <M extends Method>(method: M) =>
  <P extends Path<M>, V extends Params<M, P>>(
    path: P,
    values: Only<V, Params<M, P>>,
    options?: Options,
  ) =>
    call<Data<M, P>>(method, path, { ...options, values });

/** Returns a function that reads one route. `fixed` is added to its values. */
export const reader =
  <P extends Path<"GET">, F extends Filter<P>>(path: P, fixed?: Only<F, Filter<P>>) =>
  <V extends Params<"GET", P>>(values: Only<V, Params<"GET", P>>, signal?: AbortSignal) =>
    call<Data<"GET", P>>("GET", path, { values: Object.assign({}, values, fixed), signal });

/** Paths are relative to `v3/`. Responses are unwrapped from Nacos' `{code, data}` envelope. */
export const api = {
  get: sender("GET"),
  post: sender("POST"),
  put: sender("PUT"),
  delete: sender("DELETE"),
  /** Sends `json` as the body, and the values in the query. */
  json: <M extends "POST" | "PUT", P extends Path<M>, V extends Params<M, P>>(
    method: M,
    path: P,
    values: Only<V, Params<M, P>>,
    json: Body<M, P>,
    options?: Options,
  ) => call<Data<M, P>>(method, path, { ...options, values, json }),
  file: <P extends Path<"GET">, V extends Params<"GET", P>>(
    path: P,
    values: Only<V, Params<"GET", P>>,
    options?: Options,
  ) => call<Blob>("GET", path, { ...options, values, blob: true }),
};

/** For `.catch()`: replaces a result that the user may not read. */
export const orIfForbidden =
  <T>(fallback: T) =>
  (error: unknown): T => {
    if (isForbidden(error)) return fallback;
    throw error;
  };
