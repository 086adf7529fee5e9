// Sites and mirrors. The journey starts a second server as the origin.

const assert = require("node:assert/strict");
const { ADMIN, Server } = require("../harness/server.js");

const ROLE = "site-beijing";

/** Adds helpers to those of a tab. */
const extend = (tab) => ({
  ...tab,
  async submit(name) {
    await tab.click(name);
    await tab.page.locator("dialog[open]").waitFor({ state: "detached" });
    // A table under the pointer keeps its rows.
    await tab.page.mouse.move(0, 0);
  },
  async show(text, picture) {
    await tab.see(text);
    await tab.shot(picture);
  },
  async checkPage(text, picture) {
    await tab.see(text);
    await tab.checkAccessibility();
    await tab.checkPhone();
    await tab.shot(picture);
  },
});

const publish = (origin, content) =>
  origin.publish({ tenant: "prod", dataId: "app.yaml", content });

/** Exports the origin's data to a role, and returns a token of that role. */
async function exportToRole({ server, page, open, click, fill, submit, dialog }) {
  await server.addNamespace("prod");
  await server.register({ namespaceId: "prod", serviceName: "orders", ip: "127.0.1.1" });
  await publish(server, "version: 1");
  await server.sendJson(
    "PUT",
    "v3/console/core/sharing/export",
    { namespaceId: "prod", name: "configs" },
    { kind: "config", groupName: "*", pattern: "*", consumers: [], roles: [ROLE] },
  );
  await open("#/ns/prod/sharing");
  await click("Create export");
  await fill("Name", "failover");
  await fill("Service name", "*");
  await fill("Roles of other sites", ROLE);

  await submit("Save");
  await click("Edit failover");
  await dialog.waitFor();
  await fill("Comment", "For Beijing");
  await submit("Save");
  await page.getByRole("row", { name: new RegExp(`For Beijing.*${ROLE}`) }).waitFor();

  await open("#/tokens");
  await click("Create token");
  await dialog.waitFor();
  await fill("Name", "beijing");
  await fill("Role", ROLE);
  await click("Create");
  const token = await dialog.locator("code").innerText();
  await submit("Close");
  return token;
}

async function createMirror(tab, origin, token) {
  const { page, dialog, open, see, click, fill, submit, checkPage } = tab;
  await open("#/sites");
  await tab.show("No other sites", "sites-empty");
  await click("Add site");
  await fill("Name", "shanghai");
  await fill("Servers", new URL(origin.url).origin);
  await fill("API token", "wrong");
  await click("Save");
  await dialog.getByRole("alert").getByText(/token/).waitFor();
  await checkPage("Trusted CAs", "sites-add");
  await fill("API token", token);
  await submit("Save");
  await see("No mirrors");

  await click("Edit site shanghai");
  assert.equal(await dialog.getByLabel("API token").inputValue(), "");
  await submit("Save");
  assert.ok(!(await page.content()).includes(token));

  await click("Create mirror");
  await fill("Namespace ID at the origin", "prod");
  await click("prod", "checkbox");
  await fill("Renamed clusters", "DEFAULT=shanghai");
  await checkPage("A new, read-only namespace.", "sites-create");
  await submit("Create");
  await see("1 service, 1 instance");
  await tab.show(/^Current$/, "sites");
}

/** More than 20 deletions within a minute pause a mirror. */
async function confirmMassDeletion({ see, click, submit, show, checkPage }, origin) {
  const configs = Array.from({ length: 21 }, (_, index) => ({
    tenant: "prod",
    group: "OLD",
    dataId: `old-${index}`,
  }));
  await Promise.all(configs.map((config) => origin.publish({ ...config, content: "old" })));
  await see("22 configs");
  await Promise.all(configs.map((config) => origin.api("DELETE", "v1/cs/configs", config)));
  await show(/^Paused$/, "sites-paused");
  await click("Confirm shanghai-prod");
  await checkPage("Confirm the paused updates?", "sites-confirm");
  await submit("Confirm");
  await see(/^Current$/);
}

async function applyDelayedChange(tab, origin, client) {
  const { dialog, see, click, fill, submit, until, checkPage } = tab;
  await click("Edit mirror shanghai-prod");
  await fill("Config delay (s)", "3600");
  await submit("Save");
  await see("60 min");
  await publish(origin, "version: 2");
  await checkPage("1 pending config update", "sites-pending");
  assert.equal(client.contents["app.yaml"], "version: 1");
  await click("Apply now shanghai-prod");
  await dialog.getByText("app.yaml").waitFor();

  await submit("Apply now");
  await until(() => client.contents["app.yaml"] === "version: 2");
}

async function applyOneChange({ see, click, submit }, origin) {
  for (const dataId of ["a.txt", "b.txt"])
    await origin.publish({ tenant: "prod", dataId, content: "new" });
  await see("2 pending config updates");
  await click("Apply only this a.txt");
  await submit("Apply now");
  await see("1 pending config update");
}

async function checkFailover({ server, dialog, see, click, fill, submit, checkPage }) {
  await server.api("GET", "v1/ns/instance/list", { namespaceId: "prod", serviceName: "orders" });
  await click("Disable an instance");
  await dialog.waitFor();
  await fill("Service", "orders");
  await fill("IP", "127.0.1.1");
  await fill("Port", "8080");
  await submit("Disable");
  await checkPage("Remote instances unavailable", "sites-failover");

  await click("Enable 127.0.1.1:8080");
  await see("Other sites could take over the services that clients use.");
}

async function checkReadOnly({ page, open, see, show }) {
  const writes = /^(Create|Edit|Delete|Disable|Import)\b/;
  for (const [path, text] of [
    ["configs", "app.yaml"],
    ["services/DEFAULT_GROUP/orders", "127.0.1.1:8080"],
    ["sharing", "mirror of shanghai/prod"],
  ]) {
    await open(`#/ns/shanghai-prod/${path}`);
    await see(text);
    await show("read-only mirror of shanghai/prod", `sites-${path.split("/")[0]}`);
    for (const role of ["button", "link"])
      assert.equal(await page.getByRole(role, { name: writes }).count(), 0, path);
  }
}

async function loseOrigin({ open, see, show }, origin) {
  await origin.kill();
  await open("#/sites");
  await show(/^Stale$/, "sites-stale");
  await open("#/ns/prod/services/DEFAULT_GROUP/orders?tab=sources");
  await show(/^Stale$/, "sites-source");
  await open("#/ns/prod/services/DEFAULT_GROUP/orders/explain");
  await see("127.0.1.1:8080");
  await show("shanghai-prod is a mirror of shanghai/prod. Status: Stale.", "sites-explain");
}

async function removeAll({ open, see, click, fill, submit }) {
  await open("#/sites");
  await see("Other sites");
  await click("Remove site shanghai");
  await see("Delete its mirrors first: shanghai-prod.");
  await submit("Close");
  await click("Delete mirror shanghai-prod");
  await see("prod/services");
  await fill("Type shanghai-prod to confirm", "shanghai-prod");
  await submit("Delete");
  await see("No mirrors");
  await click("Remove site shanghai");
  await submit("Remove");
  await see("No other sites");
}

async function mirror(tab, originTab) {
  const { server, open, click, submit, until } = tab;
  const origin = originTab.server;
  await server.addNamespace("prod");
  await createMirror(tab, origin, await exportToRole(originTab));
  await originTab.open("#/sites");
  await originTab.show(ROLE, "sites-readers");
  await originTab.page.close();

  const client = await server.client({ namespace: "prod" });
  await client.listen("app.yaml");
  await open("#/ns/prod/sharing");
  for (const name of ["services", "configs"]) {
    await click(`Link ${name}`);
    await submit("Save");
  }
  await until(() => client.contents["app.yaml"] === "version: 1");

  await open("#/sites");
  await confirmMassDeletion(tab, origin);
  await applyDelayedChange(tab, origin, client);
  await applyOneChange(tab, origin);
  await checkFailover(tab);
  await checkAsOnCall(tab);
  await checkReadOnly(tab);
  await loseOrigin(tab, origin);
  await removeAll(tab);
}

/** A user on call, without any namespace, gets the failover check but no buttons. */
async function checkAsOnCall({ page, server, logIn, open, click, see, settled, shot }) {
  await server.addUser("sre");
  const permission = { role: "sre", resource: "console/on-call", action: "r" };
  await server.api("POST", "v3/auth/permission", permission);
  await logIn("sre");
  await open("#/sites");
  await click("中文");

  await see("容灾检查");
  await settled();
  assert.equal(await page.getByLabel("要检查的命名空间").inputValue(), "prod");
  assert.doesNotMatch(await page.locator("main").innerText(), /缺少权限|添加站点|编辑/);
  await shot("sites-on-call", { all: false });

  await click("English");
  await see("Failover check");
  await logIn(ADMIN);
  await open("#/sites");
}

async function withOrigin(tab) {
  const origin = new Server({ binary: tab.server.binary, auth: true });
  try {
    await origin.start();
    await origin.createAdministrator();
    const originTab = await tab.newTab(origin);
    await originTab.logIn(ADMIN);
    await mirror(extend(tab), extend(originTab));
  } finally {
    await origin.stop();
  }
}

module.exports = {
  "another site's exports are mirrored, paused, delayed, stale and removed": { run: withOrigin },
};
