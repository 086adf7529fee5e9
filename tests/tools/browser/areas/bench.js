// Measurements for `bench/console`, which supplies a server with very many services and
// configurations. The times depend on the machine's load, so no test runs them.

const assert = require("node:assert/strict");

const ROUNDS = 10;
const MAX_TAB_BYTES = 150e6;
const PAINTED = "painted after";

function report(what, times) {
  const sorted = times.toSorted((a, b) => a - b);
  const [median, max] = [sorted[Math.ceil(sorted.length / 2) - 1], sorted.at(-1)].map((ms) =>
    ms.toFixed(0).padStart(6),
  );
  console.log(`${`browser, ${what}`.padEnd(34)} p50 ${median} ms, max ${max} ms`);
}

/** Runs in the page: logs when the overview's data is first painted. */
function logWhenPainted(text) {
  new MutationObserver((_, observer) => {
    if (!document.querySelector("main .stats")) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => console.debug(text, performance.now())));
  }).observe(document, { childList: true, subtree: true });
}

/** Runs in the page: navigates, and returns the milliseconds until the data is displayed. */
async function timeNavigation(hash) {
  const start = performance.now();
  location.hash = hash;
  const main = document.querySelector("main");
  // A scan of keys stays busy after its first rows.
  const hasScannedRows = () =>
    main.querySelector(".row[aria-busy=true] > [role=status]") &&
    main.querySelector("tbody tr, dl");
  const isLoading = () => main.querySelector("[aria-busy=true]") && !hasScannedRows();

  while (main.dataset.url !== location.hash || isLoading()) {
    await new Promise(requestAnimationFrame);
  }
  return performance.now() - start;
}

/** Pages that the navigation does not link to, for the namespace team-01 of `company`. */
async function detailPages({ page, open }) {
  const pages = [];
  for (const list of ["#/ns/team-01/configs", "#/ns/team-01/services", "#/clients"]) {
    await open(list);
    pages.push(await page.locator("main tbody a").first().getAttribute("href"));
  }
  return [
    ...pages,
    `${pages[0]}/versions`,
    "#/find?text=app-001",
    "#/find?text=no-such-text",
    "#/keys?key=spring",
    "#/ns/team-01/compare/team-02",
    "#/clients?text=app-001",
  ];
}

module.exports = {
  // For the table `pages` of bench/figures. Prints one line of JSON for each user.
  "every page": {
    manual: true,
    auth: false,
    async run(tab) {
      const { page, server, open } = tab;
      // The trace's snapshots would be measured too.
      await page.context().tracing.stop();

      for (const [user, token] of Object.entries(JSON.parse(process.env.TOKENS))) {
        server.tokenOf = () => token;
        await tab.logIn(user);
        const details = await detailPages(tab);
        const links = await tab.pageUrls();

        const times = {};
        for (const hash of [...links, ...details]) {
          await open(hash === "#/namespaces" ? "#/drains" : "#/namespaces");
          times[hash] = await page.evaluate(timeNavigation, hash);
          assert.deepEqual(
            await page.locator("main [role=alert] > .empty").allInnerTexts(),
            [],
            `${user}: ${hash}`,
          );
        }
        console.log(JSON.stringify({ user, times }));
      }
    },
  },

  "first page": {
    manual: true,
    auth: false,
    async run({ page, server }) {
      for (const isCached of [false, true]) {
        const times = [];
        let context;
        for (let round = 0; round <= ROUNDS; round++) {
          if (!isCached || !context) {
            await context?.close();
            context = await page.context().browser().newContext();
            await context.addInitScript(logWhenPainted, PAINTED);
          }
          const tab = await context.newPage();
          const logged = tab.waitForEvent("console", (message) =>
            message.text().startsWith(PAINTED),
          );
          await tab.goto(`${server.url}/`, { waitUntil: "commit" });
          times.push(Number((await logged).text().slice(PAINTED.length)));
          await tab.close();
        }
        await context.close();
        // The first round warms up the browser and its cache.
        report(isCached ? "first page, cached" : "first page", times.slice(1));
      }
    },
  },

  "lists and memory": {
    manual: true,
    auth: false,
    async run({ page, open }) {
      const devtools = await page.context().newCDPSession(page);
      await devtools.send("Performance.enable");
      for (const kind of ["services", "configs"]) {
        for (const [what, query] of [
          ["", ""],
          [", page 900", "?page=900"],
          [", part of a name", "?name=99"],
        ]) {
          const times = [];
          while (times.length < ROUNDS) {
            await open("#/namespaces");
            times.push(await page.evaluate(timeNavigation, `#/ns/public/${kind}${query}`));
          }
          report(`${kind}${what}`, times);
        }
      }
      const { metrics } = await devtools.send("Performance.getMetrics");
      const bytes = metrics.find(({ name }) => name === "JSHeapTotalSize").value;
      console.log(`${"browser, memory of the tab".padEnd(34)} ${(bytes / 1e6).toFixed(0)} MB`);
      assert.ok(bytes < MAX_TAB_BYTES);
    },
  },
};
