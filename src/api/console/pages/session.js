// The login of this tab: shared with new tabs, renewed while somebody works, ended in all tabs at once.

import { renew, setToken, token } from "./api.js";

/** Consoles of other servers may stand below other folders of the same host. */
const channel = new BroadcastChannel(`nacre ${new URL(".", location.href).pathname}`);

/** Milliseconds that a new tab waits for the login of another before it asks for one. */
const PATIENCE = 100;

/** Part of a token's life after which it is renewed. */
const RENEW_AT = 0.8;

/** Somebody has used the page since the last look. */
let isUsed = false;

channel.addEventListener("message", ({ data }) => {
  if (data.asks && token()) channel.postMessage({ token: token(), user: sessionStorage.getItem("nacre.user") });
  if (data.left && token()) end();
});

function end() {
  // The token, and drafts that the next person should not read.
  sessionStorage.clear();
  location.hash = "#/";
  location.reload();
}

/** Logs out here and in all other tabs. */
export function leave() {
  channel.postMessage({ left: true });
  end();
}

/** Takes over the login of another tab, if there is one. A tab that is slow to answer closes the login. */
export function join() {
  if (token()) return Promise.resolve();
  return new Promise((done) => {
    const take = ({ data }) => {
      if (!data.token) return;
      channel.removeEventListener("message", take);
      if (!token()) {
        setToken(data.token);
        sessionStorage.setItem("nacre.user", data.user);
        document.querySelector("dialog.login")?.close();
      }
      done();
    };
    setTimeout(done, PATIENCE);
    channel.addEventListener("message", take);
    channel.postMessage({ asks: true });
  });
}

for (const kind of ["pointerdown", "keydown"]) addEventListener(kind, () => (isUsed = true), { capture: true, passive: true });

/** Renews the token of somebody who works, late in its life. */
export async function keep() {
  const [begun, life] = (sessionStorage.getItem("nacre.life") ?? "").split(" ").map(Number);
  if (!token() || !isUsed || !life || Date.now() < begun + life * RENEW_AT) return;
  isUsed = false;
  await renew().catch(() => {});
}
