// Exports, links, and the sources of services and configs.

const assert = require("node:assert/strict");

async function setUp(tab) {
  const { page, server, click, see } = tab;
  await server.addNamespace("base", "Base environment");
  await server.addNamespace("dev-ann");
  return {
    ...tab,
    client: await server.client({ namespace: "dev-ann" }),
    async submit(name) {
      await click(name);
      await page.locator("dialog[open]").waitFor({ state: "detached" });
      // A table under the pointer keeps its rows.
      await page.mouse.move(0, 0);
    },
    async checkPage(text, picture) {
      await see(text);
      await tab.checkAccessibility();
      await tab.checkPhone();
      await tab.shot(picture);
    },
  };
}

async function services({
  page,
  server,
  client,
  open,
  see,
  click,
  fill,
  submit,
  until,
  checkPage,
  shot,
}) {
  for (const [namespaceId, serviceName, ip] of [
    ["base", "orders", "127.0.1.1"],
    ["base", "payments", "127.0.1.2"],
    ["dev-ann", "orders", "127.0.2.1"],
  ])
    await server.register({ namespaceId, serviceName, ip });
  await client.subscribe("orders");
  const receives = (ips) =>
    until(() => String(client.instances.orders.map(({ ip }) => ip)) === ips);
  await open("#/ns/base/sharing");
  await click("Create export");
  await fill("Name", "all-services");
  await fill("Service name", "*");
  await click("dev-ann", "checkbox");
  await submit("Save");
  await click("dev-ann", "link");
  await click("Link all-services");
  await checkPage("Minimum available instances", "sharing-link");
  await submit("Save");
  await checkPage("Falls back below 1 available instance", "sharing");

  await open("#/ns/dev-ann/services");
  await see("Standby");
  await shot("sharing-services");
  await click("payments", "link");
  await page.getByRole("row", { name: /127\.0\.1\.2:8080.*Base environment/ }).waitFor();
  await checkPage("Served from Base environment", "sharing-service");
  await open("#/ns/dev-ann/services/DEFAULT_GROUP/orders");
  await see("Sources");
  await click("Disable 127.0.2.1:8080");
  await see("Calls will go to the instances of Base environment");
  await submit("Disable");
  await receives("127.0.1.1");

  await open("#/ns/base/sharing");
  await click("Edit all-services");
  await see("This export is used by 1 link.");
  await shot("sharing-export");
  await click("Cancel");
  await click("Delete all-services");
  await see("Loses this export");
  await fill("Type all-services to confirm", "all-services");
  await submit("Delete");
  await receives("");
  await open("#/ns/dev-ann/sharing");
  await see("Not exported");
  await click("Delete all-services");
  await submit("Delete");
  await see("No links");
}

async function unexportedLink({ page, open, see, click, fill, submit }) {
  await open("#/ns/base/sharing");
  await click("Create export");
  await fill("Name", "all-services");
  await fill("Service name", "*");
  await click("dev-ann", "checkbox");
  await submit("Save");
  await click("dev-ann", "link");
  await click("Link all-services");
  await page.getByRole("checkbox", { name: "Include Dubbo metadata" }).check();

  const question = page.getByRole("dialog", { name: "Save anyway?" });
  await click("Save");
  await question.getByText("does not export the Dubbo metadata").waitFor();
  await question.getByRole("button", { name: "Cancel" }).click();
  await question.waitFor({ state: "detached" });

  await click("Save");
  await question.getByRole("button", { name: "Save" }).click();
  await see("Not exported");
}

async function configs({
  page,
  server,
  client,
  logIn,
  open,
  see,
  click,
  fill,
  submit,
  until,
  checkPage,
  shot,
}) {
  const [dataId, shared] = ["common.yaml", "redis:\n  host: cache.base\n  password: s3cret\n"];
  await server.publish({ tenant: "base", dataId, type: "yaml", content: shared });
  await server.publish({ tenant: "dev-ann", dataId, content: "redis: local" });
  const record = { kind: "config", groupName: "*", pattern: "common*", consumers: ["dev-ann"] };
  await server.sendJson(
    "PUT",
    "v3/console/core/sharing/export",
    { namespaceId: "base", name: "common" },
    record,
  );
  await client.listen(dataId);
  await open("#/ns/dev-ann/sharing");
  await click("Link common");
  await submit("Save");
  await page.getByText("Linked", { exact: true }).waitFor();
  assert.equal(await page.getByRole("button", { name: "Link common" }).count(), 0);
  await open(`#/ns/base/configs/DEFAULT_GROUP/${dataId}`);
  await see("Source of 1 linked name");

  // This user has no permission in the source.
  await server.addUser("ann", { "dev-ann": "rw" });
  await logIn("ann");
  await open("#/ns/dev-ann/linked/configs");
  await click(dataId, "link");
  for (const name of ["More actions", "Delete"]) await click(name);
  await see("clients receive common.yaml from base / DEFAULT_GROUP instead");
  await shot("sharing-delete");
  await fill(`Type ${dataId} to confirm`, dataId);
  await submit("Delete");
  await until(() => client.contents[dataId] === shared);
  await see("cache.base");
  await checkPage("Served from base", "sharing-config");
  assert.equal(await page.getByText("s3cret").count(), 0);
  assert.equal(await page.getByRole("link", { name: /Edit|base/ }).count(), 0);

  await click("Override here", "link");
  await checkPage("cache.base", "sharing-override");
  await page.getByRole("textbox", { name: "Content" }).press("Control+End");
  await page.keyboard.insertText("timeout: 5");
  await page.keyboard.press("Control+s");
  await see("This replaces it completely");
  assert.doesNotMatch(await page.getByRole("dialog").innerText(), /deleted/);
  await submit("Publish");
  await until(() => client.contents[dataId] === `${shared}timeout: 5`);
  const key = { namespaceId: "dev-ann", groupName: "DEFAULT_GROUP", dataId };
  assert.equal((await server.json("GET", "v3/console/cs/config", key)).type, "yaml");
}

const journey = (steps) => ({ run: async (tab) => steps(await setUp(tab)) });

module.exports = {
  "services are exported, linked and withdrawn": journey(services),
  "a link that its source cannot supply is saved after a question": journey(unexportedLink),
  "deleting a config activates its source, which can be overridden": journey(configs),
};
