// Who listens: gray releases, the list of configs, and the search for an address.

const assert = require("node:assert/strict");
const { createHash } = require("node:crypto");

const groupName = "DEFAULT_GROUP";
const CONFIGS = "v3/console/nacre/configs";
const CONFIG_COUNT = 20_000;
const BATCH_SIZE = 1000;

const md5 = (text) => createHash("md5").update(text).digest("hex");

async function grayRelease({
  page,
  server,
  dialog,
  open,
  see,
  click,
  fill,
  until,
  shot,
  checkAccessibility,
  checkPhone,
}) {
  const dataId = "app.yaml";
  await server.publish({ dataId, content: "old" });
  await server.publish({ dataId, content: "new" }, { betaIps: "127.0.0.22" });
  const canary = await server.client({ ip: "127.0.0.2", app: "pay", node: 2 });
  const other = await server.client({ ip: "127.0.0.3", app: "pay" });
  for (const client of [canary, other]) await client.listen(dataId);

  await open(`#/ns/public/configs/${groupName}/${dataId}`);
  await see("Gray release beta reaches no listener");
  assert.equal(await page.getByText("clients up to date").count(), 0);
  await checkAccessibility(["light"]);
  await checkPhone();
  await shot("gray-for-nobody", { all: false });
  await click("Publish to all beta");
  await see("No listener has this gray release");
  await click("Cancel");

  await click("Edit beta", "link");
  await fill("IP addresses", "127.0.0.23");
  await click("Review and publish");
  await see("The rule matches no client");
  await click("Cancel");
  await click("127.0.0.2 (pay)", "checkbox");
  await shot("gray-addresses", { all: false });
  await click("Review and publish");
  await see("The rule matches 1 of 2 listeners");
  await click("Publish gray release");
  await until(() => canary.contents[dataId] === "new");
  await page.getByRole("cell", { name: "1 of 2 listeners 127.0.0.2 (pay)" }).waitFor();
  const { listens } = await server.json("GET", "v3/console/nacre/clients/one", {
    clientId: canary.id,
  });
  assert.equal(listens[0].hasNewest, true);

  await click("Publish to all beta");
  await dialog.getByText("In use by 1 of 2 listeners").waitFor();
  await server.nodes[2].kill();
  await dialog.getByText("It is unknown whether any listener has").waitFor();
  assert.equal(await page.getByText("reaches no listener").count(), 0);
}

/** All configs but c0, c1 and c2 get a listener on one of the nodes. */
async function createListenedConfigs(server) {
  for (let first = 0; first < CONFIG_COUNT; first += BATCH_SIZE) {
    const names = Array.from({ length: BATCH_SIZE }, (_, index) => `c${first + index}`);
    const items = names.map((dataId) => ({
      action: "publish",
      groupName,
      dataId,
      content: "x",
      baseMd5: "",
    }));
    await server.sendJson("POST", "v3/console/cs/config/batch", {}, { items });

    const client = await server.client({ node: (first / BATCH_SIZE) % 3 });
    const configListenContexts = names
      .slice(first === 0 ? 3 : 0)
      .map((dataId) => ({ dataId, group: groupName, tenant: "public", md5: md5("x") }));
    await client.succeed("ConfigBatchListenRequest", { listen: true, configListenContexts });
  }
}

async function listenThroughLink(server, dataId) {
  const rule = { kind: "config", groupName, pattern: dataId };
  const put = (side, namespaceId, body) =>
    server.sendJson(
      "PUT",
      `v3/console/core/sharing/${side}`,
      { namespaceId, name: "one" },
      { ...rule, ...body },
    );
  await server.addNamespace("dev");
  await put("export", "public", { consumers: ["dev"] });
  await put("link", "dev", { sources: [{ namespaceId: "public" }] });
  await (await server.client({ namespace: "dev", node: 1 })).listen(dataId);
}

/** Holds a long poll until the server stops. */
function poll(server, dataId) {
  const values = { "Listening-Configs": `${dataId}\x02${groupName}\x02${md5("x")}\x01` };
  server
    .request("POST", "v1/cs/configs/listener", values, { "Long-Pulling-Timeout": "120000" })
    .catch(() => {});
}

async function counts({ page, server, open, see, click, until, shot }) {
  await createListenedConfigs(server);
  await listenThroughLink(server, "c1");
  for (const node of [1, 2]) await (await server.client({ node })).listen("c3");
  poll(server, "c2");

  const unused = { withoutListeners: true };
  await until(async () => (await server.json("GET", CONFIGS, unused)).totalCount === 1);
  const archive = await server.api("GET", `${CONFIGS}/export`, unused);
  assert.deepEqual([...new Set(archive.match(/GROUP\/c\d/g))], ["GROUP/c0"]);

  const hasCount = (dataId, name) =>
    page
      .getByRole("row")
      .filter({ has: page.getByRole("link", { name: dataId, exact: true }) })
      .getByRole("cell", { name, exact: true })
      .waitFor();
  const select = (label) => page.getByLabel("Listeners", { exact: true }).selectOption({ label });
  await open("#/ns/public/configs?sort=modifyTime&name=c3");
  await hasCount("c3", "3");
  await open("#/ns/public/configs");
  await hasCount("c1", "1");
  await select("Without listeners");
  await see(/^1 total$/);
  await hasCount("c0", "0");
  await shot("configs-without-listeners", { all: false });
  await click("c0", "link");
  await page.getByLabel("Breadcrumb").getByRole("link", { name: "Configs" }).click();
  await see("No client is listening to these now");

  await server.nodes[2].kill();
  await see("It is unknown which configs have no listeners");
  assert.equal((await server.request("GET", CONFIGS, unused)).status, 503);
  await select("Any listeners");
  await hasCount("c0", "Unknown");
  await hasCount("c1", "≥ 1");
}

async function addresses({ page, server, open, see, click, fill, logIn }) {
  await server.register({ serviceName: "orders", ip: "127.0.0.2" });
  await server.register({ serviceName: "stock", ip: "127.0.0.2", port: 81, groupName: "OTHER" });
  await server.register({ serviceName: "neighbour", ip: "127.0.0.22" });
  await server.register({ serviceName: "six", ip: "::1" });
  await server.client({ ip: "127.0.0.2", app: "orders-app" });
  await server.addUser("ann");
  await server.api("POST", "v3/auth/permission", {
    role: "ann",
    resource: `public:${groupName}:*`,
    action: "r",
  });
  const ann = { authorization: `Bearer ${await server.tokenOf("ann")}` };

  for (const [text, expected, headers] of [
    ["127.0.0.2", ["orders", "stock"]],
    ["127.0.0.2:81", ["stock"]],
    ["[0::1]:8080", ["six"]],
    ["127.0.0.2", ["orders"], ann],
  ]) {
    const { instances } = await server.json("GET", "v3/console/nacre/find", { text }, headers);
    assert.deepEqual(
      instances.map(({ serviceName }) => serviceName),
      expected,
    );
  }

  const own = `${groupName}/a`;
  const { counts } = await server.json(
    "POST",
    `${CONFIGS}/listeners`,
    { configs: `${own},OTHER/a` },
    ann,
  );
  assert.deepEqual(counts, { [own]: 0 });
  const rule = { groupName, dataId: "a", grayVersion: "1.1.0" };
  for (const [path, values, status] of [
    ["audience", { groupName: "OTHER", dataId: "a" }, 403],
    ["audience", { ...rule, grayRuleExp: "zone" }, 400],
    ["audience", { ...rule, grayRuleExp: `a=${"b,".repeat(9000)}b` }, 400],
    ["listeners", { configs: Array(501).fill(own) }, 400],
  ]) {
    assert.equal((await server.request("POST", `${CONFIGS}/${path}`, values, ann)).status, status);
  }

  await open("#/drains");
  await click("Drain a host");
  await fill("IP address", "127.0.0.2");
  await click("Continue");
  await see("127.0.0.2:81");
  await click("Cancel");

  await page.keyboard.press("Control+k");
  await page.getByRole("combobox", { name: "Search" }).fill("127.0.0.2");
  await see("127.0.0.2:81 · stock");
  await click("Show the clients at 127.0.0.2", "option");
  await see("orders-app");

  await logIn("ann");
  await open("#/find?text=127.0.0.2");
  await click("127.0.0.2:8080 · orders", "link");
  await page.getByRole("row", { name: "127.0.0.2:8080" }).waitFor();
}

module.exports = {
  "a gray release shows whom it reaches": { cluster: true, run: grayRelease },
  "counts include all nodes, links and long polls": {
    cluster: true,
    settings: { "nacre.shards": 2 },
    run: counts,
  },
  "an address leads to what the user may read": { run: addresses },
};
