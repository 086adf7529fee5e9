// Calls of the server. Addresses are relative: the console works below any folder.

import { t } from "./texts.js";

const TOKEN = "nacre.token";

/** Seconds without an answer after which a server counts as away. */
const PATIENCE = 15;

/** An answer that is no success. `status` is the HTTP status, `code` Nacos' own; 0: no answer. */
export class Refused extends Error {
  constructor(message, status, code) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

export function token() {
  return sessionStorage.getItem(TOKEN);
}

export function setToken(value) {
  if (value) sessionStorage.setItem(TOKEN, value);
  else sessionStorage.removeItem(TOKEN);
}

let logIn = null;

/** `work` is called when a login is needed, and resolves after it. */
export function onLogin(work) {
  logIn = work;
}

function form(values) {
  const kept = Object.entries(values).filter(([, value]) => value !== undefined && value !== null);
  return new URLSearchParams(kept);
}

/** Texts are sent as they are, and so are forms with files. */
const encoded = (body) => (typeof body === "string" || body instanceof FormData ? body : form(body));

async function send(method, path, { query = {}, body, headers = {}, isFile = false, patience } = {}) {
  const search = form(query).toString();
  const known = token() ? { authorization: `Bearer ${token()}` } : {};
  let answer;
  try {
    answer = await fetch(search ? `${path}?${search}` : path, {
      method,
      body: body && encoded(body),
      headers: { "x-nacre": "1", ...known, ...headers },
      signal: patience && AbortSignal.timeout(patience * 1000),
    });
  } catch {
    dispatchEvent(new Event("nacre-silent"));
    throw new Refused(t("no_answer_yet"), 0, 0);
  }
  dispatchEvent(new Event("nacre-answered"));
  if (isFile && answer.ok) return answer.blob();
  const text = await answer.text();
  let json = null;
  try {
    json = JSON.parse(text);
  } catch {
    // A text: what was refused before the API.
  }
  if (answer.ok && (json === null || json.code === undefined || json.code === 0)) {
    return json && json.data !== undefined ? json.data : json ?? text;
  }
  const message = json?.data && typeof json.data === "string" ? json.data : json?.message ?? text;
  throw new Refused(message, answer.status, json?.code ?? 0);
}

/** Sends a request, and once more after a login if one is needed. */
async function call(method, path, options) {
  try {
    return await send(method, path, options);
  } catch (error) {
    const isAboutWho = [401, 403].includes(error.status) && /token|user not found|expired/i.test(error.message);
    if (!isAboutWho || !logIn) throw error;
    await logIn();
    return send(method, path, options);
  }
}

export const get = (path, query, patience = PATIENCE) => call("GET", `v3/${path}`, { query, patience });
export const file = (path, query) => call("GET", `v3/${path}`, { query, isFile: true });
export const metrics = () => call("GET", "metrics", { patience: PATIENCE });
export const post = (path, body, headers) => call("POST", `v3/${path}`, { body, headers });
export const put = (path, body) => call("PUT", `v3/${path}`, { body });
export const remove = (path, query) => call("DELETE", `v3/${path}`, { query });

/** Logs in, and keeps the token for this tab. */
export async function login(username, password) {
  await begin("v3/auth/user/login", { username, password });
}

/** The same with what the identity provider has sent back. */
export async function loginByCode(code, state) {
  setToken(null);
  await begin("v3/auth/oidc/login", { code, state });
}

/** Takes a new token for the one that is still valid. */
export const renew = () => begin("v3/auth/user/login", { username: sessionStorage.getItem("nacre.user") });

async function begin(path, body) {
  const answer = await send("POST", path, { body });
  setToken(answer.accessToken);
  sessionStorage.setItem("nacre.user", answer.username ?? body.username);
  sessionStorage.setItem("nacre.life", `${Date.now()} ${answer.tokenTtl * 1000}`);
}
