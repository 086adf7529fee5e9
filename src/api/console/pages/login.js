// The dialogs of a login: by password, at an identity provider, and of the first administrator. They
// cover the page and leave it as it is.

import { get, login, loginByCode, post, setToken, token } from "./api.js";
import { ask, button, say } from "./dom.js";
import { t } from "./texts.js";

/** Asks until somebody has logged in. */
export async function logIn() {
  setToken(null);
  const server = await get("console/server/state").catch(() => ({}));
  if (token()) return; // Another tab has shared its login.
  let error = server.auth_admin_request === "true" ? await makeFirst(server) : null;
  const others = server.oidc_login === "true" ? [button(t("log_in_elsewhere"), leaveToLogIn)] : [];
  for (let username = sessionStorage.getItem("nacre.user") ?? "nacos"; ; ) {
    const passwords = {
      username: { label: t("user"), value: username, autocomplete: "username", required: true },
      password: { label: t("password"), type: "password", autocomplete: "current-password", required: true, autofocus: true },
    };
    const hasPasswords = server.local_login !== "false";
    const fields = hasPasswords ? passwords : {};
    const given = await ask({ title: t("log_in"), kind: "login", error, fields, action: hasPasswords && t("log_in"), others, isNeeded: true });
    if (token()) return; // Another tab has shared its login.
    if (!given?.username) continue;
    username = given.username;
    try {
      return await login(given.username, given.password);
    } catch (refused) {
      error = refused.status === 403 ? t("wrong_password") : refused.message;
    }
  }
}

/** Goes to the identity provider, which sends the browser back to `#/login`. */
function leaveToLogIn() {
  sessionStorage.setItem("nacre.back", location.hash);
  location.assign("v1/auth/oidc/login");
}

/** Ends a login at the identity provider. Returns whether there was one. */
export async function comeBack() {
  const [, answer] = location.hash.match(/^#\/login\?(.*)$/) ?? [];
  if (!answer) return false;
  // The code must not stay in the address, nor in the browser's history.
  history.replaceState(null, "", sessionStorage.getItem("nacre.back") || "#/");
  sessionStorage.removeItem("nacre.back");
  const given = new URLSearchParams(answer);
  try {
    if (!given.get("code")) throw new Error(t("login_refused", { why: given.get("error") ?? "" }));
    await loginByCode(given.get("code"), given.get("state"));
  } catch (error) {
    say(error.message);
  }
  return true;
}

/** Returns what there is to say if somebody else was first. */
async function makeFirst(server) {
  for (let error = null; ; ) {
    const fields = {
      password: { label: t("password"), type: "password", autocomplete: "new-password", required: true },
      token: { label: t("token") },
    };
    const given = await ask({ title: t("first_admin"), text: t("first_admin_text"), error, fields, action: t("create"), isNeeded: true });
    if (!given) continue;
    try {
      await post("auth/user/admin", { password: given.password, token: given.token || undefined });
      server.auth_admin_request = "false";
      return null;
    } catch (refused) {
      error = refused.message;
      Object.assign(server, await get("console/server/state").catch(() => ({})));
      if (server.auth_admin_request !== "true") return t("has_first_admin");
    }
  }
}
