// Shows the page of an address, and keeps it up to date.

import { get, onLogin } from "./api.js";
import { button, h } from "./dom.js";
import { drawBand, drawHeader, refresh, state } from "./header.js";
import "./keys.js";
import { comeBack, logIn } from "./login.js";
import { isEnabled, loadMe } from "./me.js";
import { isBusy, redraw } from "./redraw.js";
import { moved, read } from "./routes.js";
import { join, keep } from "./session.js";
import { language, t } from "./texts.js";

/** Milliseconds between two looks of a visible page. */
const LOOK_EVERY = 3000;

/** Milliseconds between two changes that are shown. */
const FOLLOW_EVERY = 1000;

/** Milliseconds without an answer after which a page says that it loads, and that this takes long. */
const LOADS_AFTER = 150;
const LONG_AFTER = 5000;

/** The code for a service that is not there. */
const NO_SERVICE = 21008;

const page = document.querySelector("main");

let shown = { view: null, where: null, data: "", hasFailed: false };
let shows = 0;

/** What the first page shows is asked for together with who asks. It is refused if a login is missing. */
let ahead = moved() ? null : read();
if (ahead) ahead.data = ahead.view.load(ahead).catch(() => null);

async function show() {
  const to = moved();
  const where = to ? null : read();
  const kind = where?.path.match(/^ns\/[^/]*\/([^/]+)/)?.[1];
  if (!where || (kind && !isEnabled(kind === "services" ? kind : "configs"))) {
    location.replace(to ?? "#/");
    return;
  }
  sessionStorage.setItem("nacre.namespace", where.namespace);
  const number = ++shows;
  delete page.dataset.shows; // What is drawn belongs to the address before.
  const { view } = where;
  const isOther = view !== shown.view || where.path !== shown.where.path;
  shown = { view, where, data: "", hasFailed: false };
  document.title = `${where.name ?? t(view.title)} · nacre`;
  drawHeader(where, view.live);
  if (number > 1) refresh(view.live);
  // A list whose filter changes stays until the new rows are there.
  const waits = [
    setTimeout(() => (isOther ? page.replaceChildren(h("p", { class: "quiet" }, t("loading"))) : page.setAttribute("aria-busy", "true")), LOADS_AFTER),
    setTimeout(() => isOther && page.replaceChildren(h("p", { class: "quiet" }, t("loading_long"))), LONG_AFTER),
  ];
  await look(true);
  waits.forEach(clearTimeout);
  if (number !== shows) return;
  if (isOther) scrollTo(0, 0);
  const isFree = [document.body, page].includes(document.activeElement);
  if (isFree) (page.querySelector("[autofocus]") ?? page).focus({ preventScroll: true });
  follow(shown);
}

/** The data of a page; those of the first one may be on their way. */
async function load(where) {
  const before = ahead;
  ahead = null;
  const isSame = before?.hash === where.hash && before.namespace === where.namespace;
  return (isSame && (await before.data)) || where.view.load(where);
}

/** Fetches the data of the page, and draws it if they are others. */
async function look(isNew) {
  const mine = shown;
  const { view, where } = mine;
  try {
    const data = await load(where);
    if (shown !== mine) return;
    const text = JSON.stringify(data);
    if (!isNew && !mine.hasFailed && (text === mine.data || isBusy(page))) return;
    page.removeAttribute("aria-busy");
    const waits = redraw(page, view.draw(data, where), !isNew && !mine.hasFailed);
    page.dataset.shows = where.hash;
    Object.assign(mine, { data: waits ? "" : text, hasFailed: false, isDrawn: true });
  } catch (error) {
    // What is shown stays while nobody answers; what is gone or forbidden is said.
    if (shown !== mine || (!isNew && (error.status === 0 || error.status >= 500))) return;
    mine.hasFailed = true;
    page.removeAttribute("aria-busy");
    page.replaceChildren(drawError(error, where));
    page.dataset.shows = where.hash;
  }
}

/** What happened, and what can be done about it. */
function drawError(error, where) {
  const isGone = where.name && (error.status === 404 || error.code === NO_SERVICE);
  const sentences = { 0: t("no_answer_yet"), 403: t("no_right", { namespace: where.namespace }) };
  const known = isGone ? t("not_there", { name: where.name }) : sentences[error.status];
  return h(
    "div",
    {},
    h("h1", {}, where.name ?? t(shown.view.title)),
    h("div", { class: "note" }, h("p", { class: "bad" }, known || error.message), known && error.status > 0 && h("p", { class: "quiet" }, error.message), button(t("refresh"), () => look(true), { class: "first" })),
  );
}

addEventListener("nacre-silent", () => setSilent(state.silentSince ?? new Date()));
addEventListener("nacre-answered", () => setSilent(null));

function setSilent(since) {
  if (since === state.silentSince) return;
  state.silentSince = since;
  page.classList.toggle("stale", since !== null && Boolean(shown.view?.live));
  drawBand();
}

/** A view with `changed` is told of changes at once; the others look every few seconds. */
async function follow({ view, where }) {
  for (let since = 0; shown.where === where && view.changed; ) {
    const before = since;
    // A hidden page asks for nothing. Without an answer, the other looks go on.
    const isAsking = !document.hidden && !state.pausedSince;
    const said = isAsking ? await view.changed(where, since).catch(() => null) : null;
    since = said ?? since;
    if (before !== since && before > 0 && shown.where === where) await look(false);
    await new Promise((done) => setTimeout(done, said === null ? LOOK_EVERY : FOLLOW_EVERY));
  }
}

/** One dialog however many requests need the login. */
let asked = null;

async function askForLogin() {
  await logIn();
  await loadMe().catch(() => {});
  drawBand();
  if (shown.where) drawHeader(shown.where, shown.view.live);
}

addEventListener("hashchange", show);
addEventListener("nacre-changed", () => look(true));
addEventListener("nacre-paused", () => look(false));
addEventListener("nacre-seen-as", () => {
  drawBand();
  show();
});

let isLooking = false;
async function lookByItself(isWanted) {
  const isFirst = !shown.isDrawn && !shown.hasFailed;
  if (document.hidden || state.pausedSince || isLooking || isFirst || !isWanted) return;
  isLooking = true;
  await look(false);
  isLooking = false;
}
setInterval(() => {
  const isLive = shown.view?.live || shown.hasFailed;
  lookByItself(isLive);
  // Pages that are not live notice, too, when the server is back.
  if (state.silentSince && !isLive) get("console/server/state").catch(() => {});
  keep();
}, LOOK_EVERY);
// Who tries the first steps sees at once what comes of them.
setInterval(() => lookByItself(page.querySelector("[data-often]")), FOLLOW_EVERY);
document.addEventListener("visibilitychange", () => lookByItself(shown.view?.live));

const knows = loadMe().then(() => true, () => false);
language(); // While the answers are on their way.
const isKnown = await knows;
onLogin(() => (asked ??= askForLogin().finally(() => (asked = null))));
if (!isKnown) await join();
const hasComeBack = await comeBack();
drawBand();
if (!isKnown || hasComeBack) await loadMe().catch(() => {}).then(drawBand);
await show();
if (!["localhost", "127.0.0.1", "[::1]"].includes(location.hostname)) {
  const server = await get("console/server/state").catch(() => ({}));
  state.isOpenToAll = server.auth_enabled === "false";
  drawBand();
}
