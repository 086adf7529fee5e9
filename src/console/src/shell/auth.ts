// The login of this tab. The token is in session storage, never in a cookie or URL. It is shared
// with new tabs, renewed while the user is active, and a logout ends it in all tabs.

import { ApiError, TOKEN_KEY, onLoginRequired, send } from "@/lib/api";
import { toError } from "@/lib/errors";
import { currentHash } from "@/lib/router";
import { currentUser, probeMe } from "@/lib/session";
import { Store } from "@/lib/store";
import { t } from "./texts";

const USER_KEY = "nacre.user";
const RENEW_KEY = "nacre.renew-at";
const RETURN_KEY = "nacre.back";

/** How long a new tab waits for another tab's token before it shows the login form. */
const SHARE_WAIT_MS = 100;
const RETRY_MS = 3000;
const RENEW_CHECK_MS = 3000;

/** The share of a token's lifetime after which it is renewed. */
const RENEW_AT = 0.8;

interface Login {
  token: string;
  user: string;
  renewAt: string;
}

interface TabMessage {
  wantsLogin?: true;
  loggedOut?: true;
  login?: Login;
}

/** Other servers' consoles may be under other paths of the same origin. */
const tabs = new BroadcastChannel(`nacre ${new URL(".", location.href).pathname}`);
const broadcast = (message: TabMessage) => tabs.postMessage(message);

export const loginRequired = new Store(false);

/** Why the first request or a single sign-on failed. */
export const startError = new Store<Error | null>(null);

export const lastUsername = () => sessionStorage.getItem(USER_KEY);

let pendingLogin: Promise<void> | null = null;
let finishLogin: (() => void) | null = null;

/** Resolves after a login. All requests that need one share it. */
function requireLogin(): Promise<void> {
  pendingLogin ??= new Promise<void>((resolve) => {
    sessionStorage.removeItem(TOKEN_KEY);
    finishLogin = resolve;
    broadcast({ wantsLogin: true });
    setTimeout(() => loginRequired.set(finishLogin !== null), SHARE_WAIT_MS);
  });
  return pendingLogin;
}

function adopt({ token, user, renewAt }: Login): void {
  const previous = lastUsername();
  const isOtherUser = previous !== null && previous !== user && currentUser.get() !== null;
  // Another user must not see this user's drafts, or repeat their pending writes.
  if (isOtherUser) sessionStorage.clear();
  sessionStorage.setItem(TOKEN_KEY, token);
  sessionStorage.setItem(USER_KEY, user);
  sessionStorage.setItem(RENEW_KEY, renewAt);
  if (isOtherUser) return location.reload();
  finishLogin?.();
  pendingLogin = finishLogin = null;
  loginRequired.set(false);
  startError.set(null);
}

async function adoptToken(request: Promise<unknown>, username?: string): Promise<void> {
  const response = (await request) as { accessToken: string; tokenTtl: number; username?: string };
  adopt({
    token: response.accessToken,
    user: response.username ?? String(username),
    renewAt: String(Date.now() + response.tokenTtl * 1000 * RENEW_AT),
  });
}

export const logIn = (username: string, password: string) =>
  adoptToken(
    send("POST", "auth/user/login", { username, password }, { anonymous: true }),
    username,
  );

function endSession(): void {
  sessionStorage.clear();
  history.replaceState(null, "", "#/");
  location.reload();
}

export function logOut(): void {
  broadcast({ loggedOut: true });
  endSession();
}

/** Leaves for the identity provider, which sends the browser back to `#/login`. */
export function startSingleSignOn(): void {
  sessionStorage.setItem(RETURN_KEY, location.hash);
  location.assign("v1/auth/oidc/login");
}

async function finishSingleSignOn(): Promise<void> {
  const search = /^#\/login\?(.*)$/.exec(location.hash)?.[1];
  if (!search) return;
  // The code must stay neither in the URL nor in the browser's history.
  history.replaceState(null, "", sessionStorage.getItem(RETURN_KEY) || "#/");
  currentHash.set(location.hash);
  sessionStorage.removeItem(RETURN_KEY);
  const response = new URLSearchParams(search);
  const [code, state] = [response.get("code"), response.get("state")];
  if (!code) throw new Error(t.signOnFailed(response.get("error") ?? ""));
  await adoptToken(
    send("POST", "auth/oidc/login", { code, state: state ?? "" }, { anonymous: true }),
  );
}

function onTabMessage({ data }: MessageEvent<TabMessage>): void {
  const [token, user] = [sessionStorage.getItem(TOKEN_KEY), lastUsername()];
  if (data.loggedOut && user) endSession();
  if (data.wantsLogin && token && user) {
    const login = { token, user, renewAt: sessionStorage.getItem(RENEW_KEY) ?? "" };
    // An expired token would dismiss the other tab's login form.
    probeMe().then(
      () => broadcast({ login }),
      () => undefined,
    );
  }
  if (data.login && finishLogin && (user === null || user === data.login.user)) adopt(data.login);
}

function renewWhileActive(): void {
  let wasActive = false;
  for (const type of ["pointerdown", "keydown"]) {
    addEventListener(type, () => (wasActive = true), { capture: true, passive: true });
  }
  setInterval(() => {
    const isDue = Date.now() >= Number(sessionStorage.getItem(RENEW_KEY) || Infinity);
    if (!wasActive || !isDue || !sessionStorage.getItem(TOKEN_KEY)) return;
    wasActive = false;
    const username = lastUsername() ?? "";
    // If this fails, the token expires and the login form appears.
    adoptToken(send("POST", "auth/user/login", { username }), username).catch(() => undefined);
  }, RENEW_CHECK_MS);
}

async function loadFirstUser(): Promise<void> {
  await finishSingleSignOn().catch((error: unknown) => startError.set(toError(error)));
  while (currentUser.get() === null) {
    try {
      await probeMe();
    } catch (error) {
      if (error instanceof ApiError && error.isForbidden) {
        await requireLogin();
      } else {
        startError.set(toError(error));
        await new Promise((done) => setTimeout(done, RETRY_MS));
      }
    }
  }
}

export function startSession(): void {
  onLoginRequired(requireLogin);
  tabs.addEventListener("message", onTabMessage);
  renewWhileActive();
  void loadFirstUser();
}
