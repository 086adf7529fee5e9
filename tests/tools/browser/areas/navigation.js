// The sidebar, its tabs, the namespace selector, released URLs, and the words of the labels.

const assert = require("node:assert/strict");

const ENTRIES = {
  Applications: ["Applications", "Clients", "Problems", "Dependencies", "Locks"],
  Services: ["Services", "Drains"],
  Configs: ["Configs", "Keys", "Compare", "Deleted"],
  Overview: [],
  Changes: ["Changes", "Approval policies"],
  Timeline: [],
  "AI registry": [],
  Namespaces: ["Namespaces", "Sharing", "Sites"],
  Access: ["Users", "Roles", "API tokens"],
  Cluster: ["Nodes", "Rate limits"],
};

const LIMITS = { "nacos.plugin.control.manager.type": "nacos" };
const CONFIG = "#/ns/prod/configs/PAY/prod.yml";
const SERVICE = "#/ns/prod/services/PAY/prod-api";

const RETIRED = {
  "en-US":
    /Recent (events|changes)|Latest change|Recently deleted|\b([Aa]ctivity|Undo|[Rr]evert\w*|Proposed|Digest|[Cc]onfigurations)\b|Export (all|results|selected)|\b(change|namespace)\/\w|:\*\b|:\*:/,
  "zh-CN": /撤销|还原|导出|最近(事件|变更|删除)|\b(change|namespace)\/\w|:\*:/,
};

/** A config is rolled back. Only these pages undo something: an operator's edit of an instance. */
const withoutUndo = (route, label) =>
  /^#\/(\?|$)|\/applications\//.test(route) ? label.replace(/^(Undo|撤销)/, "") : label;

const selector = (page) => page.getByRole("banner").getByLabel("Namespace");
const selected = (page) => selector(page).locator("option:checked").innerText();
const hashOf = (page) => new URL(page.url()).hash;
const mainText = (page) => page.locator("main").innerText();

/** Gives `dev` and `prod` one of each thing, named after its namespace. */
async function fill(server) {
  const clients = {};
  for (const [id, name, ip] of [
    ["dev", "Development", "127.0.0.5"],
    ["prod", "Production", "127.0.0.6"],
  ]) {
    await server.addNamespace(id, name);
    const config = { tenant: id, group: "PAY", type: "yaml", content: "db.host: shared-db\n" };
    for (const dataId of [`${id}.yml`, `${id}-old.yml`])
      await server.publish({ ...config, dataId });
    await server.api("DELETE", "v1/cs/configs", { ...config, dataId: `${id}-old.yml` });

    const item = { action: "publish", groupName: "PAY", dataId: `${id}-new.yml`, baseMd5: "" };
    const draft = { items: [{ ...item, content: "a: 1" }] };
    await server.sendJson("POST", "v3/console/cs/change", { namespaceId: id }, draft);

    clients[id] = await server.client({ app: `${id}-app`, namespace: id });
    await clients[id].register(`${id}-api`, {}, "PAY");
    await clients[id].subscribe(`${id}-missing`, "PAY");

    await server.register({ namespaceId: id, groupName: "PAY", serviceName: `${id}-batch`, ip });
    await server.api("POST", "v3/console/ns/drain", { ip, force: true });
  }
  return clients;
}

async function addTeamUser(server) {
  await server.addUser("ann");
  const permission = { role: "ann", resource: "prod:PAY:*", action: "rw" };
  await server.api("POST", "v3/auth/permission", permission);
}

async function assertEntries(tab, expected) {
  await tab.open();
  const entries = await tab.navigation();
  const names = entries.map(({ name, tabs }) => [name, tabs.map((each) => each.name)]);
  assert.deepEqual(names, Object.entries(expected));
  assert.ok(entries.length <= 10);
}

/** The texts that a user can see or hear, except for code. */
function readLabels() {
  const labels = [...document.querySelectorAll("[aria-label], [placeholder], option")].map(
    (it) => it.ariaLabel ?? it.placeholder ?? it.text,
  );
  const menus = [...document.querySelectorAll(".menu button")].map((it) => it.textContent);
  return [...document.body.innerText.split("\n"), ...labels, ...menus];
}

const retiredWords = (locale) => ({
  locale,
  settings: LIMITS,
  async run(tab) {
    const { page, server, open } = tab;
    const clients = await fill(server);
    await addTeamUser(server);
    await server.publish({ tenant: "prod", group: "PAY", dataId: "prod.yml", content: "a: 2" });
    await open("#/ns/prod/configs");
    const details = [
      ...["", "/edit", "/versions", "/explain", "/compare"].map((rest) => CONFIG + rest),
      ...["", "?tab=timeline", "?tab=subscribers", "/explain"].map((rest) => SERVICE + rest),
      "#/ns/prod/changes/2",
      "#/ns/prod/applications/prod-app",
      `#/clients/${clients.prod.id}`,
      "#/keys/replace",
      "#/find?text=prod",
    ];

    const faults = [];
    for (const route of [...(await tab.pageUrls()), ...details]) {
      await open(route);
      const labels = await page.evaluate(readLabels);
      const retired = labels.filter((label) => RETIRED[locale].test(withoutUndo(route, label)));
      faults.push(...retired.map((label) => `${route}: ${label}`));
    }
    assert.deepEqual(faults, []);
  },
});

module.exports = {
  "an administrator and a team's user have at most ten entries": {
    settings: LIMITS,
    async run(tab) {
      await tab.server.addNamespace("prod", "Production");
      await addTeamUser(tab.server);
      await assertEntries(tab, ENTRIES);

      await tab.logIn("ann");
      await assertEntries(tab, {
        Applications: ["Applications", "Clients", "Problems", "Dependencies"],
        Services: ENTRIES.Services,
        Configs: ENTRIES.Configs,
        Overview: [],
        Changes: ENTRIES.Changes,
        Timeline: [],
        Namespaces: [],
      });
    },
  },

  "a tab is one click away from any other entry": {
    async run({ page, open, checkAccessibility }) {
      const entry = page.locator(".sidebar").getByRole("link", { name: "Configs" }).first();
      const flyout = page.locator(".sidebar-flyout");
      await open("#/ns/public/services");
      await entry.hover();
      await flyout.waitFor();
      const [link, list] = [await entry.boundingBox(), await flyout.boundingBox()];
      const distance = Math.hypot(list.x - link.x - link.width, list.y - link.y);
      assert.ok(distance < 10, `the tabs are ${distance} px from their entry`);
      await checkAccessibility();
      await page.keyboard.press("Escape");
      await flyout.waitFor({ state: "detached" });

      await entry.hover({ position: { x: 5, y: 5 } });
      await flyout.getByRole("link", { name: "Deleted" }).click();
      await page.waitForURL(/ns\/public\/deleted$/);
      await flyout.waitFor({ state: "detached" });
    },
  },

  "observe mode adds a tab, and no entry": {
    settings: { ...LIMITS, "nacos.core.auth.enabled": false, "nacre.auth.observe": true },
    run: (tab) => assertEntries(tab, { ...ENTRIES, Access: [...ENTRIES.Access, "Enforcement"] }),
  },

  "every released URL opens its page": {
    settings: { ...LIMITS, "nacos.core.auth.enabled": false, "nacre.auth.observe": true },
    async run({ page, server, open, see }) {
      const clients = await fill(server);
      const prompt = { namespaceId: "prod", promptKey: "greeting", template: "Hello" };
      await server.api("POST", "v3/console/ai/prompt/draft", prompt);
      const [ALL, PROD, CLUSTER] = ["All namespaces", "Production", "Whole cluster"];

      // The URL, its entry in the sidebar, what the selector shows, and a text of the page.
      for (const [route, entry, scope, text] of [
        ["#/", "Overview", ALL, "Overview"],
        ["#/timeline", "Timeline", ALL, "dev.yml"],
        ["#/timeline?namespaceId=prod&dataId=prod.yml", "Timeline", PROD, "prod.yml"],
        ["#/clients?text=dev-app", "Applications", ALL, "dev-app"],
        [`#/clients/${clients.dev.id}`, "Applications", CLUSTER, "dev-api"],
        ["#/problems", "Applications", ALL, "dev-missing"],
        ["#/problems?namespaceId=prod&client=prod-app", "Applications", PROD, "prod-missing"],
        ["#/locks", "Applications", CLUSTER, "No locks are held"],
        ["#/ns/prod/dependencies?group=PAY&service=prod-api", "Applications", PROD, "prod-api"],
        ["#/ns/prod/services?name=api&hideEmpty=true", "Services", PROD, "prod-api"],
        [SERVICE, "Services", PROD, "127.0.0.1:8080"],
        [`${SERVICE}/explain`, "Services", PROD, "prod-api"],
        ["#/ns/prod/linked/services", "Services", PROD, "Services from other namespaces"],
        ["#/drains", "Services", ALL, "dev-batch"],
        ["#/ns/prod/configs?group=PAY&exact=true", "Configs", PROD, "prod.yml"],
        ["#/ns/prod/configs/new", "Configs", PROD, "Data ID"],
        [CONFIG, "Configs", PROD, "shared-db"],
        [`${CONFIG}/edit`, "Configs", PROD, "shared-db"],
        [`${CONFIG}/versions`, "Configs", PROD, "History"],
        [`${CONFIG}/explain`, "Configs", PROD, "prod.yml"],
        [`${CONFIG}/compare?namespace=dev&group=PAY&name=dev.yml`, "Configs", PROD, "prod.yml"],
        ["#/ns/prod/linked/configs", "Configs", PROD, "Configs from other namespaces"],
        ["#/ns/prod/deleted?name=old", "Configs", PROD, "prod-old.yml"],
        ["#/ns/prod/compare", "Configs", PROD, "By key"],
        ["#/ns/prod/compare/dev?view=files", "Configs", PROD, "dev.yml"],
        ["#/keys?key=db.host", "Configs", ALL, "dev.yml"],
        ["#/keys?key=db.host&namespace=prod", "Configs", PROD, "prod.yml"],
        ["#/keys/replace", "Configs", ALL, "Current value"],
        ["#/ns/prod/changes?view=open", "Changes", PROD, "prod-new.yml"],
        ["#/ns/prod/changes/2", "Changes", PROD, "prod-new.yml"],
        ["#/ns/prod/policies", "Changes", PROD, "Approval policies"],
        ["#/ns/prod/ai", "AI registry", PROD, "MCP servers"],
        ["#/ns/prod/ai/prompt", "AI registry", PROD, "greeting"],
        ["#/ns/prod/ai/prompt/greeting", "AI registry", PROD, "Hello"],
        ["#/namespaces", "Namespaces", CLUSTER, "Development"],
        ["#/ns/prod/sharing", "Namespaces", PROD, "No exports"],
        ["#/sites", "Namespaces", CLUSTER, "A mirror is"],
        ["#/people", "Access", CLUSTER, "Full access"],
        ["#/roles", "Access", CLUSTER, "A role grants"],
        ["#/tokens", "Access", CLUSTER, "No API tokens"],
        ["#/enforcement", "Access", CLUSTER, "Development"],
        ["#/node", "Cluster", CLUSTER, "Requests per second"],
        ["#/limits", "Cluster", CLUSTER, "Each node counts separately"],
        ["#/find?text=shared-db&contents=true", null, ALL, "dev.yml"],
      ]) {
        await open(route);
        await page.locator("main").getByText(text).filter({ visible: true }).first().waitFor();
        assert.equal(hashOf(page), route);
        assert.equal(await selected(page), scope, route);
        assert.equal(await selector(page).isDisabled(), scope === CLUSTER, route);
        const current = await page.locator(".sidebar [aria-current]").allInnerTexts();
        assert.deepEqual(current, entry ? [entry] : [], route);
      }

      await open("#/node");
      await see("Push latency");
      assert.doesNotMatch(await mainText(page), /Replication lag/);
    },
  },

  "every page follows the selector, also to all namespaces": {
    async run(tab) {
      const { page, server, open, see, click, settled, until } = tab;
      await fill(server);
      for (const [route, suffix] of [
        ["#/ns/prod/applications", "-app"],
        ["#/clients?namespaceId=prod", "-app"],
        ["#/problems?namespaceId=prod", "-missing"],
        ["#/ns/prod/services?name=api", "-api"],
        ["#/drains?namespaceId=prod", "-batch"],
        ["#/ns/prod/configs", ".yml"],
        ["#/keys?key=db.host&namespace=prod", ".yml"],
        ["#/ns/prod/deleted", "-old.yml"],
        ["#/ns/prod/changes", "-new.yml"],
        ["#/timeline?namespaceId=prod", ".yml"],
        ["#/find?text=.yml&namespaceId=prod", ".yml"],
      ]) {
        await open(route);
        await see(`prod${suffix}`);
        assert.ok(!(await mainText(page)).includes(`dev${suffix}`), route);
        assert.equal(await page.locator("main option", { hasText: "Production" }).count(), 0);

        await selector(page).selectOption({ label: "All namespaces" });
        await see(`dev${suffix}`);
        await see(`prod${suffix}`);
        await tab.checkAccessibility(["light"]);
        await tab.checkPhone();

        await selector(page).selectOption("dev");
        await until(async () => !(await mainText(page)).includes(`prod${suffix}`));
        assert.equal(hashOf(page), route.replace("prod", "dev"));
      }

      // The selection outlasts a cluster-wide page, and a page for one namespace asks for it.
      await selector(page).selectOption("*");
      for (const names of [
        ["Applications", "Dependencies"],
        ["Configs", "Compare"],
        ["Changes", "Approval policies"],
        ["AI registry"],
        ["Namespaces", "Sharing"],
      ]) {
        await tab.goTo(...names);
        await see("This page works in one namespace at a time.");
      }
      await tab.checkAccessibility();
      await click("Production (ID: prod)");
      await settled();
      assert.equal(hashOf(page), "#/ns/prod/sharing");

      await tab.goTo("Overview");
      assert.equal(hashOf(page), "#/?namespaceId=prod");
      await selector(page).selectOption("*");
      await tab.goTo("Configs");
      assert.equal(hashOf(page), "#/ns/*/configs");
    },
  },

  "a write names its namespace while all are selected": {
    async run(tab) {
      const { page, server, dialog, open, see, click, fill: type } = tab;
      const badges = () => dialog.locator(".dialog-header .badge").allInnerTexts();
      await fill(server);
      await open("#/ns/*/services");
      await click("Create service");
      await click("Development (ID: dev)");
      await type("Service name", "fresh");
      assert.deepEqual(await badges(), ["Development"]);
      await click("Create");
      await page.waitForURL(/ns\/dev\/services\/DEFAULT_GROUP\/fresh$/);

      for (const [list, row, action, namespace] of [
        ["services", "fresh", "Edit", "Development"],
        ["services", "fresh", "Delete", "Development"],
        ["configs", "prod.yml", "Delete", "Production"],
        ["deleted", null, "Restore prod-old.yml", "Production"],
      ]) {
        await open(`#/ns/*/${list}`);
        if (row) await click(`Actions for ${row}`);
        await click(action);
        await dialog.waitFor();
        assert.deepEqual(await badges(), [namespace], `${list}: ${action}`);
        await click("Cancel");
      }

      await open("#/ns/*/configs/new");
      await click("Production (ID: prod)");
      await page.waitForURL(/ns\/prod\/configs\/new$/);

      // A replacement covers what the selector shows, and keeps its input when that changes.
      const reviews = () => page.getByRole("button", { name: /^Review 1 config/ }).count();
      await tab.goTo("Configs", "Keys");
      await click("Replace a value", "link");
      await type("Current value", "shared-db");
      await type("New value", "new-db");
      await click("Preview");
      await see("Found in 1 of 1 config.");
      assert.equal(await reviews(), 1);
      await click("In all namespaces");
      await see("Found in 2 of 2 configs.");
      assert.equal(await selected(page), "All namespaces");
      await selector(page).selectOption("dev");
      await see("Found in 1 of 1 config.");
      await page.getByRole("button", { name: "Review 1 config: Development" }).waitFor();
      assert.equal(await reviews(), 1);
    },
  },

  "a list of all namespaces has pages, and says what it omits": {
    async run({ page, server, open, see }) {
      const expected = [];
      for (const [tenant, count] of Object.entries({ a: 7, b: 0, c: 45, d: 9 })) {
        await server.addNamespace(tenant);
        for (let index = 0; index < count; index++) {
          const dataId = `${tenant}-${String(index).padStart(2, "0")}`;
          await server.publish({ tenant, dataId, content: "x" });
          expected.push(dataId);
        }
      }

      const listed = [];
      for (const number of [1, 2, 3, 4]) {
        await open(`#/ns/*/configs?pageSize=20&page=${number}`);
        listed.push(await page.locator("td.cell-name a").allInnerTexts());
      }
      assert.deepEqual(
        listed.map((names) => names.length),
        [20, 20, 20, 1],
      );
      assert.deepEqual(listed.flat().sort(), expected);
      await see("61 total");

      for (let index = 0; index < 27; index++) await server.addNamespace(`more-${index}`);
      await open("#/ns/*/services");
      await see("This list covers the first 30 of 32 namespaces.");
    },
  },

  "the search finds pages by their present and former names": {
    async run({ page, server, open, logIn }) {
      const palette = page.getByRole("combobox", { name: "Search", exact: true });
      await server.addNamespace("prod", "Production");
      await open("#/ns/prod/services");
      for (const [text, route] of [
        ["drains", "#/drains?namespaceId=prod"],
        ["Recently deleted", "#/ns/prod/deleted"],
        ["client prob", "#/problems?namespaceId=prod"],
        ["集群管理", "#/node"],
        ["replace", "#/keys/replace?namespace=prod"],
      ]) {
        await page.keyboard.press("Control+k");
        await palette.fill(text);
        await page.keyboard.press("Enter");
        await page.waitForURL(`${server.url}/${route}`);
        await palette.waitFor({ state: "detached" });
      }

      await addTeamUser(server);
      await logIn("ann");
      await open();
      await page.keyboard.press("Control+k");
      await palette.fill("Roles");
      await page.getByRole("option", { name: "Search config contents" }).waitFor();
      assert.equal(await page.getByRole("listbox").getByRole("option").count(), 1);
    },
  },

  "no page has a retired word in English": retiredWords("en-US"),
  "no page has a retired word in Chinese": retiredWords("zh-CN"),
};
