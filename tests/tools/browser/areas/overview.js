// The overview: what is broken, what waits for the user, and what has just changed.

const assert = require("node:assert/strict");

const groupName = "DEFAULT_GROUP";

const card = (page, name) =>
  page.locator(".card", { has: page.getByRole("heading", { name, level: 2 }) });

async function takeDown({ server, until }, namespace, service) {
  const provider = await server.client({ namespace });
  await provider.register(service);
  const consumer = await server.client({ namespace });
  await consumer.subscribe(service);
  const filter = { serviceName: service };
  await until(async () => (await server.json("GET", "v3/console/nacre/timeline", filter)).rows[0]);
  provider.close();
}

async function scope(tab) {
  const { page, server, open, see, click, shot, checkAccessibility, checkPhone } = tab;
  await server.addNamespace("prod", "Production");
  await server.addNamespace("dev", "Development");
  await server.publish({ tenant: "prod", dataId: "shop.yml", content: "a: 1" });
  await server.publish({ tenant: "dev", dataId: "sandbox.yml", content: "a: 1" });
  await takeDown(tab, "dev", "orders");

  await open("#/?namespaceId=prod");
  await see("Service down in another namespace");
  await see("Nothing needs attention");
  await card(page, "Timeline").getByText("nacos published shop.yml").waitFor();
  assert.doesNotMatch(await page.locator("main").innerText(), /orders|sandbox|Connections/);
  const titles = await page.locator("main h2").allInnerTexts();
  assert.deepEqual(
    titles.map((title) => title.trim()),
    ["Needs attention", "Waiting for you", "Timeline"],
  );

  await page.getByRole("combobox", { name: "Namespace" }).selectOption("*");
  await page.getByRole("row", { name: /orders.*Development.*Down for/ }).waitFor();
  await card(page, "Timeline").getByText("sandbox.yml").waitFor();
  await page.getByRole("alert").getByText("Service down", { exact: true }).waitFor();
  await shot("overview");
  await checkAccessibility();
  await checkPhone();

  await click("orders", "link");
  await see("Before the outage");
}

async function lostInstance({ page, server, open, see, click, until }) {
  const events = async (filter) =>
    (await server.json("GET", "v3/console/nacre/timeline", filter)).rows;
  const provider = await server.client();
  await provider.register("orders");
  await until(async () => (await events({ serviceName: "orders" }))[0]);
  provider.close();
  await until(async () => (await events({ kind: "instance-removed" }))[0]);

  await open("#/?namespaceId=public");
  const timeline = card(page, "Timeline");
  await timeline.getByText(/orders.*connection closed/).waitFor();
  assert.doesNotMatch(await timeline.innerText(), /Node started|Leader elected/);
  await page.getByRole("combobox", { name: "Namespace" }).selectOption("*");
  await timeline.getByText("Node started").waitFor();

  await open("#/ns/public/applications/orders");
  await click("Search the timeline for this name", "link");
  await see("Name: orders");
  await page.getByRole("row", { name: /orders.*connection closed/ }).waitFor();
}

async function waiting({ page, server, open, see, click, logIn }) {
  const namespaceId = "prod";
  await server.addNamespace(namespaceId, "Production");
  await server.addUser("ann", { prod: "rw" });
  await server.sendJson("PUT", "v3/console/cs/policy", { namespaceId }, { name: "all" });
  const token = await server.tokenOf("ann");
  for (let count = 1; count <= 6; count++) {
    const item = { action: "publish", groupName, dataId: `c${count}`, baseMd5: "", content: "a" };
    await server.sendJson(
      "POST",
      "v3/console/cs/change",
      { namespaceId },
      { items: [item] },
      token,
    );
  }

  await open("#/?namespaceId=public");
  await see("Nothing waits for you in this namespace");
  await page.getByRole("link", { name: "Production · Change 6" }).waitFor();
  await open("#/?namespaceId=prod");
  await click("Show 2 more");
  await page.getByRole("row", { name: /Change 1 .*Waits for your approval/ }).waitFor();

  await logIn("ann");
  await open("#/?namespaceId=prod");
  await see(/^Nothing waits for you$/);
}

async function unknown({ page, open, see }) {
  for (const route of ["troubles", "verdict/details", "timeline/outages", "problems"]) {
    const url = new RegExp(`/v3/console/nacre/${route}`);
    await page.route(url, (request) => request.fulfill({ status: 500, json: { code: 500 } }));
    await page.goto("about:blank");
    await open("#/");
    await see("It is unknown whether anything needs attention.");
    await page.unroute(url);
  }
  await see("Nothing needs attention");

  await open("#/?namespaceId=typo");
  await see("This namespace has not been created.");
  assert.equal(await page.getByText("Nothing needs attention").count(), 0);
}

const rollBackFrom = (title) =>
  async function run({ page, server, open, see, click, until }) {
    for (const content of ["good", "bad"]) await server.publish({ dataId: "a.yml", content });
    await open("#/");
    const rows = card(page, title).getByText("a.yml", { exact: true });
    await until(async () => (await rows.count()) === 2);

    await card(page, title).getByLabel("Roll back a.yml").click();
    await see("Roll back a.yml?");
    await click("Roll back");
    const read = () => server.json("GET", "v3/console/cs/config", { groupName, dataId: "a.yml" });
    await until(async () => (await read()).content === "good");

    await open("#/ns/public/configs/DEFAULT_GROUP/a.yml/versions");
    await page
      .getByRole("row", { name: /Created/ })
      .getByRole("link")
      .click();
    await see("there is no earlier version to roll back to");
  };

module.exports = {
  "it follows the namespace selector": { run: scope },
  "it shows a lost instance that had no subscribers": { run: lostInstance },
  "it lists the approvals that wait for the user": { run: waiting },
  "it says unknown if a check fails": { run: unknown },
  "the latest publish is rolled back from its event": { run: rollBackFrom("Timeline") },
  "without a timeline, it shows the history of the configs": {
    settings: { "nacre.timeline.enabled": false },
    run: rollBackFrom("History of the configs in public"),
  },
};
