// The browser, and the helpers that a journey gets for its page.

const assert = require("node:assert/strict");
const { mkdirSync, readFileSync } = require("node:fs");
const { join } = require("node:path");
const { chromium } = require("playwright-core");
const { passwordOf } = require("./server.js");
const { TIMEOUT_MS, until } = require("./wait.js");

const DESKTOP = { width: 1280, height: 800 };
const PHONE = { width: 360, height: 740 };

/** Text that would run a script if a page rendered it as markup. */
const MARKUP = `<img src="x" onerror="console.error('markup ran')">`;

/** Browser messages that are no faults: error responses, and a page served over plain HTTP. */
const EXPECTED = [
  "Failed to load resource",
  "The Cross-Origin-Opener-Policy header has been ignored",
];

const isExternal = ({ hostname }) => !/^(|localhost|127(\.\d+){3}|.*\.test)$/.test(hostname);

function launch() {
  return chromium.launch({
    executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
    args: [
      "--no-sandbox",
      "--disable-gpu",
      // No name resolves to another machine. `*.test` is this one, but not a secure context.
      "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.*, EXCLUDE localhost",
    ],
  });
}

/** Serves the console from a Vite build instead of the binary, with the server's own headers. */
async function serveBuild(context, directory, server) {
  const policy = (await fetch(`${server.nodes[0].url}/`)).headers.get("content-security-policy");
  await context.route(/\/nacos\/(index\.html|ui\/[^/]+)?$/, (route) => {
    const file = /ui\/[^/]+$/.exec(route.request().url())?.[0] ?? "index.html";
    return route.fulfill({
      path: join(directory, file),
      headers: { "content-security-policy": policy },
    });
  });
  await context.grantPermissions(["local-network-access"]);
}

/** A browser profile. Script errors, policy violations and external requests go to `faults`. */
async function newContext(browser, server, faults, options) {
  const context = await browser.newContext({
    locale: "en-US",
    reducedMotion: "reduce",
    viewport: DESKTOP,
    ...options,
  });
  context.setDefaultTimeout(TIMEOUT_MS);
  if (process.env.CONSOLE_DIST) await serveBuild(context, process.env.CONSOLE_DIST, server);
  context.on("weberror", (error) => faults.push(error.error().stack));
  context.on("console", (message) => {
    const isExpected = EXPECTED.some((text) => message.text().startsWith(text));
    if (message.type() === "error" && !isExpected) faults.push(message.text());
  });
  context.on("request", (request) => {
    // The console sends no referrer; the pages of an identity provider do.
    const isOwn = !request.headers().referer;
    if (isOwn && isExternal(new URL(request.url())))
      faults.push(`external request: ${request.url()}`);
  });
  return context;
}

function checks(page) {
  return {
    /** Fails if the page breaks a rule of WCAG 2.2 A or AA. */
    async checkAccessibility(schemes = ["light", "dark"]) {
      if (!(await page.evaluate(() => "axe" in window))) {
        await page.evaluate(readFileSync(require.resolve("axe-core/axe.min.js"), "utf8"));
        // A live table can start to reload at any time, and is dimmed until it has.
        await page.evaluate(() => {
          const sheet = new CSSStyleSheet();
          sheet.replaceSync(".async .table { opacity: 1 !important }");
          document.adoptedStyleSheets.push(sheet);
        });
      }
      for (const [index, colorScheme] of schemes.entries()) {
        await page.emulateMedia({ colorScheme });
        // Only the contrast depends on the colour scheme.
        const runOnly =
          index === 0
            ? ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"]
            : ["color-contrast"];
        const found = await page.evaluate(async (runOnly) => {
          const { violations } = await axe.run({ runOnly, resultTypes: ["violations"] });
          return violations.map(
            ({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join("\n")}`,
          );
        }, runOnly);
        assert.deepEqual(found, [], `${page.url()}, ${colorScheme}`);
      }
      await page.emulateMedia({ colorScheme: "light" });
    },

    /** Fails if the page scrolls horizontally on a phone. */
    async checkPhone() {
      await page.setViewportSize(PHONE);
      const width = () => page.evaluate(() => document.documentElement.scrollWidth);
      await until(async () => (await width()) <= PHONE.width).catch(async () =>
        assert.fail(`${page.url()} is ${await width()} pixels wide`),
      );
      await page.setViewportSize(DESKTOP);
    },

    /** Saves screenshots in the directory `SHOTS`, if that is set. */
    async shot(name, { all = true } = {}) {
      const directory = process.env.SHOTS;
      if (!directory) return;
      mkdirSync(directory, { recursive: true });
      const variants = [
        ["-phone-dark", PHONE, "dark"],
        ["-phone", PHONE, "light"],
        ["-dark", DESKTOP, "dark"],
        ["", DESKTOP, "light"],
      ];
      for (const [suffix, viewport, colorScheme] of variants.slice(all ? 0 : -1)) {
        await page.setViewportSize(viewport);
        await page.emulateMedia({ colorScheme });
        await page.evaluate(
          () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))),
        );
        await page.screenshot({
          path: join(directory, `${name}${suffix}.png`),
          fullPage: viewport === PHONE,
        });
      }
    },
  };
}

function helpers(page, server) {
  const dialog = page.getByRole("dialog").last();
  /** The open dialog, or else the page. */
  const scope = async () => ((await page.locator("dialog[open]").count()) > 0 ? dialog : page);

  /** Waits until the page of the current URL has loaded its data, or a dialog is open. */
  const settled = () =>
    page.waitForFunction(() => {
      const main = document.querySelector("main");
      const isLoaded =
        main?.dataset.url === location.hash && !main.querySelector("[aria-busy=true]");
      return isLoaded || document.querySelector("dialog[open]");
    });

  const self = {
    page,
    server,
    dialog,
    settled,
    until,
    MARKUP,
    ...checks(page),

    /** Opens a route such as "#/namespaces". */
    async open(route = "#/") {
      await page.goto(`${server.url}/${route}`);
      await settled();
    },

    /** Clicks an entry of the sidebar, and then one of its tabs. */
    async goTo(entry, tab) {
      const link = (within, name) =>
        page.locator(within).getByRole("link", { name, exact: true }).first();
      await link(".sidebar nav", entry).click();
      if (tab) await link("main > .tabs", tab).click();
      await settled();
    },

    /** Visits the entries of the sidebar. Returns the `name` and `url` of each, and its `tabs`. */
    async navigation() {
      const linksIn = (within) =>
        page
          .locator(`${within} a`)
          .evaluateAll((all) => all.map((it) => ({ name: it.innerText, url: it.hash })));
      const entries = await linksIn(".sidebar nav > div >");
      for (const entry of entries) {
        await self.open(entry.url);
        entry.tabs = await linksIn("main > .tabs");
      }
      return entries;
    },

    /** The URLs of all pages of the navigation, in the selected namespace. */
    async pageUrls() {
      const entries = await self.navigation();
      return entries.flatMap(({ url, tabs }) => (tabs.length ? tabs.map((it) => it.url) : [url]));
    },

    see: (text) => page.getByText(text).filter({ visible: true }).first().waitFor(),

    /** Clicks a button, or an element of another role, in the open dialog or else the page. */
    async click(name, role = "button") {
      await (await scope()).getByRole(role, { name, exact: true }).first().click();
    },

    async fill(label, value) {
      await (await scope()).getByLabel(label, { exact: true }).fill(value);
    },

    /** Replaces the tab's session. The next `open` loads the console as that user. */
    async logIn(username, password = passwordOf(username)) {
      const token = await server.tokenOf(username, password);
      const blank = `${server.url}/blank`;
      await page.route(blank, (route) => route.fulfill({ contentType: "text/html", body: "" }), {
        times: 1,
      });
      await page.goto(blank);
      await page.evaluate((values) => Object.assign(sessionStorage, values), {
        "nacre.token": token,
        "nacre.user": username,
      });
    },

    /** The helpers for another tab. On the same server, it takes over the login of this one. */
    newTab: async (target = server) => helpers(await page.context().newPage(), target),
  };
  return self;
}

module.exports = { helpers, launch, newContext };
