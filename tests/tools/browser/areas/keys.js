// Configs as keys: search, comparison, promotion, editing, replacement and reviews.

const assert = require("node:assert/strict");
const { passwordOf } = require("../harness/server.js");

const groupName = "SHOP";
const PASSWORD_KEY = "spring.datasource.password";

const ordersOf = (environment, poolSize) => `spring:
  datasource:
    url: jdbc:mysql://${environment}-db/orders
    password: ${environment}-s3cret
orders:
  pool-size: ${poolSize} # 周末
`;
const NEW_KEYS = "  express:\n    enabled: true\n    carrier: postal\n";
const PROD = ordersOf("prod", 50);
const TEST = ordersOf("test", 5) + NEW_KEYS;

const configPage = (namespace, dataId) => `#/ns/${namespace}/configs/${groupName}/${dataId}`;

/** Two environments. The developer dev is logged in, and has only one group in each. */
async function setUp(tab) {
  const { page, server, click, see } = tab;
  const publish = (tenant, dataId, content, fields = {}) =>
    server.publish({ tenant, group: groupName, dataId, content, type: "yaml", ...fields });
  const config = (dataId = "orders-prod.yml", namespaceId = "prod") =>
    server.json("GET", "v3/console/cs/config", { namespaceId, groupName, dataId });

  await server.addUser("dev");
  for (const namespace of ["test", "prod"]) {
    await server.addNamespace(namespace);
    const permission = { role: "dev", resource: `${namespace}:${groupName}:*`, action: "rw" };
    await server.api("POST", "v3/auth/permission", permission);
  }
  await publish("test", "orders-test.yml", TEST);
  await publish("prod", "orders-prod.yml", PROD, { desc: "Orders" });
  await publish("prod", "pay.yml", PROD, { group: "PAY" });
  await tab.logIn("dev");

  return {
    ...tab,
    publish,
    config,
    content: async (...name) => (await config(...name)).content,
    protect: () =>
      server.sendJson("PUT", "v3/console/cs/policy", { namespaceId: "prod" }, { name: "all" }),
    select: (label, value) => page.getByLabel(label, { exact: true }).selectOption(value),
    unfold: (title) => page.locator("summary", { hasText: title }).click(),
    async submit(name) {
      await click(name);
      await page.locator("dialog[open]").first().waitFor({ state: "detached" });
    },
    /** Checks that the dialog's form is blocked until `checkbox` is selected, and selects it. */
    async acknowledge(checkbox) {
      await see(checkbox);
      assert.equal(
        await tab.dialog.locator("form").evaluate((form) => form.checkValidity()),
        false,
      );
      await click(checkbox, "checkbox");
    },
    async checkPage(text, picture) {
      await see(text);
      assert.doesNotMatch(await page.content(), /s3cret|pay\.yml/);
      await tab.checkAccessibility();
      await tab.checkPhone();
      await tab.shot(picture);
    },
  };
}

/** Starts a Spring application in production. Returns a function that reads three of its keys. */
async function startSpring(server) {
  await server.addUser("orders", { prod: "r" });

  const { hostname, host, port } = new URL(server.nodes[0].url);
  const ownPort = Number(port) + 3;
  const url = `http://${hostname}:${ownPort}/color`;
  const keys = ["orders.express.enabled", "orders.express.carrier", PASSWORD_KEY];
  const settings = {
    "server.address": hostname,
    "server.port": ownPort,
    "spring.application.name": "orders",
    "spring.config.import": `nacos:orders-prod.yml?group=${groupName}`,
    "spring.cloud.nacos.server-addr": host,
    "spring.cloud.nacos.username": "orders",
    "spring.cloud.nacos.password": passwordOf("orders"),
    "spring.cloud.nacos.config.namespace": "prod",
    "spring.cloud.nacos.discovery.enabled": false,
    "spring.cloud.sentinel.enabled": false,
    color: keys.map((key) => `\${${key}:none}`).join(" "),
  };
  const args = Object.entries(settings).map(([key, value]) => `--${key}=${value}`);
  await server.startApplication("spring2023", args, url);
  return async () => (await fetch(url)).text();
}

const ENGLISH = {
  suffix: "",
  compare: "Compare",
  target: "Target namespace",
  choose: "Choose keys",
  promote: "Promote 2 keys",
  summary: "2 keys added, 0 changed, 0 removed",
  propose: "Submit for approval",
  approve: "Approve",
  publish: "Publish",
  done: "No key is missing in prod.",
};
const CHINESE = {
  suffix: "-zh",
  compare: "配置对比",
  target: "目标命名空间",
  choose: "选择配置项",
  promote: "同步 2 个配置项",
  summary: "新增 2 个配置项，修改 0 个，删除 0 个",
  propose: "提交审批",
  approve: "批准",
  publish: "发布",
  done: "prod 不缺少配置项。",
};

async function promoteToSpring(tab, words) {
  const { server, dialog, open, see, click, submit, checkPage } = tab;
  await server.addUser("lead", { prod: "rw" });
  await tab.protect();
  const readKeys = await startSpring(server);
  assert.equal(await readKeys(), "none none prod-s3cret");

  await open("#/ns/test/configs");
  await click(words.compare, "link");
  await tab.select(words.target, "prod");
  await checkPage("orders.express.carrier", `keys-compare${words.suffix}`);
  await click(`${words.choose}: orders-test.yml`, "link");
  await checkPage(words.promote, `promote${words.suffix}`);
  await click(words.promote);
  await checkPage(words.summary, `keys-propose${words.suffix}`);
  await submit(words.propose);
  assert.equal(await tab.content(), PROD);

  await tab.logIn("lead");
  await open("#/ns/prod/changes/1");
  await click(words.approve);
  await dialog.getByText(words.summary).waitFor();
  await checkPage(words.summary, `keys-approve${words.suffix}`);
  await submit(words.approve);
  await click(words.publish);
  await submit(words.publish);

  await tab.until(async () => (await readKeys()) === "true postal prod-s3cret");
  const { content, desc } = await tab.config();
  assert.deepEqual([content, desc], [PROD + NEW_KEYS, "Orders"]);
  await tab.logIn("dev");
  await open("#/ns/test/compare/prod");
  await see(words.done);
}

async function chooseKeys(tab) {
  const { open, see, click, fill, submit, publish, content, checkPage } = tab;
  const otherProfile = "---\nspring.config.activate.on-profile: test\nmock: true\n";
  await publish("test", "orders-test.yml", `${TEST}sms-token: sms-s3cret\n${otherProfile}`);
  await open(configPage("test", "orders-test.yml"));
  await tab.page.locator("main").getByRole("link", { name: "Compare" }).click();
  await tab.select("Target namespace", "prod");
  await click("Promote 3 keys");
  await see("These secrets are copied from the source");
  await submit("Cancel");

  await click("Enter another value for sms-token");
  await fill("Value", "own-s3cret");
  await submit("Apply");
  await tab.unfold("Different values");
  await click(`Select ${PASSWORD_KEY}`, "checkbox");
  await checkPage("Overwrites 1 value", "keys-choose");
  await click("Promote 4 keys");
  await tab.acknowledge("Overwrite these secrets");
  await submit("Cancel");
  await click(`Select ${PASSWORD_KEY}`, "checkbox");

  // A key that a colleague adds meanwhile is no longer missing, and keeps the colleague's value.
  const newer = `${PROD}  express:\n    enabled: false\n`;
  await publish("prod", "orders-prod.yml", newer);
  await click("Promote 3 keys");
  await see("a config changed meanwhile");
  await click("Promote 2 keys");
  await see("2 keys added");
  await submit("Publish");
  await see("No key is missing in prod.");
  assert.equal(await content(), `${newer}    carrier: postal\nsms-token: own-s3cret\n`);

  await publish("prod", "old.properties", "orders.pool-size=5\n", { type: "properties" });
  await fill("Data ID", "old.properties");
  await click("Compare");
  await see("1 key is identical.");
  await see("Promote 5 keys");
  await publish("prod", "log.xml", "<log/>", { type: "xml" });
  await fill("Data ID", "log.xml");
  await click("Compare");
  await see("Only YAML, properties and JSON have keys.");
  await see("<log/>");
}

async function promoteMany(tab) {
  const { open, see, click, submit, publish, content } = tab;
  await publish("test", "cart.yml", "ttl: 1\nlimit: 9\n");
  await publish("prod", "cart.yml", "ttl: 60\n");
  await publish("test", "mail-test.yml", "sender: shop\n");
  await open("#/ns/test/compare/prod");
  await click("Select all", "checkbox");
  await click("Promote 3 keys");
  await see("Publish 2 configs to prod?");
  await submit("Publish");
  await see("is published in prod");
  assert.deepEqual(
    [await content(), await content("cart.yml")],
    [PROD + NEW_KEYS, "ttl: 60\nlimit: 9\n"],
  );

  await click("Compare: mail-test.yml", "link");
  await see("mail-prod.yml does not exist in prod.");
  await click("Promote 1 key");
  await see("1 key added");
  await submit("Publish");
  assert.equal(await content("mail-prod.yml"), "sender: shop\n");
}

async function copyFiles(tab) {
  const { page, dialog, open, see, click, submit, publish, acknowledge } = tab;
  for (const [namespace, content] of Object.entries({ test: TEST, prod: PROD })) {
    await publish(namespace, "db.yml", content);
    await publish(namespace, "db.xml", `<password>${namespace}-s3cret</password>`, { type: "xml" });
  }
  await open("#/ns/test/compare/prod?view=files");
  await click("Copy to prod: db.xml");
  await acknowledge("Overwrite these secrets");
  await submit("Cancel");
  await click("Copy to prod: db.yml");
  await tab.checkPage(`db.yml: ${PASSWORD_KEY}`, "keys-copy");
  await page.keyboard.press("Control+Enter");
  await click("Promote only new keys", "link");
  await see("Promote 2 keys");

  await open("#/ns/test/compare/prod?view=files");
  await click("Select all", "checkbox");
  await click("Propose change in prod");
  await acknowledge("Overwrite these secrets");
  assert.doesNotMatch(await dialog.innerText(), /orders-prod/);
  await click("Promote only new keys", "link");
  await dialog.waitFor({ state: "detached" });
  assert.equal(await tab.content("db.yml"), PROD);

  await open(configPage("test", "db.yml"));
  for (const name of ["More actions", "Clone"]) await click(name);
  await tab.select("Target namespace", "prod");
  await tab.select("If a config exists", "OVERWRITE");
  await click("Clone");
  await acknowledge("Overwrite these secrets");
  await submit("Overwrite");
  assert.equal(await tab.content("db.yml"), TEST);
}

/** Production has no config of its own, and receives its password through a link. */
async function linkedTarget(tab) {
  const { server, open, see, click, submit, publish } = tab;
  const scope = { kind: "config", groupName, pattern: "db.yml" };
  const share = (kind, namespaceId, fields) =>
    server.sendJson(
      "PUT",
      `v3/console/core/sharing/${kind}`,
      { namespaceId, name: "db" },
      { ...scope, ...fields },
    );
  await publish("public", "db.yml", PROD);
  await publish("test", "db.yml", TEST);
  await share("export", "public", { consumers: ["prod"] });
  await share("link", "prod", { sources: [{ namespaceId: "public" }] });

  await open("#/ns/test/compare/prod?view=files");
  await click("Copy to prod: db.yml");
  await tab.acknowledge("Overwrite these secrets");
  await click("Promote only new keys", "link");
  await see("Promoting overrides it with a copy.");
  await click("Promote 2 keys");
  await see("2 keys added, 0 changed");
  await submit("Publish");
  assert.equal(await tab.content("db.yml"), PROD + NEW_KEYS);
}

async function editTable(tab) {
  const { page, open, see, click, fill, submit, publish, content, checkPage } = tab;
  const withCrlf = (text) => text.replaceAll("\n", "\r\n");
  await open(configPage("prod", "orders-prod.yml"));
  await click("Keys");
  await checkPage("orders.pool-size", "keys-table");

  // A colleague changes another key during the input, and the same key during the review.
  await click("Edit orders.pool-size");
  await fill("Value", "20");
  await checkPage("Without quotes", "keys-value");
  await publish("prod", "orders-prod.yml", `${PROD}a: 1\n`);
  await page.keyboard.press("Enter");
  await checkPage("0 keys added, 1 changed", "keys-publish");
  await publish("prod", "orders-prod.yml", withCrlf(`${ordersOf("prod", 70)}a: 1\n`));
  await click("Publish");
  await see("a config changed meanwhile");
  await click("Cancel");
  await click("Review");
  await tab.acknowledge("Overwrite that value");
  await submit("Publish");
  assert.equal(await content(), withCrlf(`${ordersOf("prod", 20)}a: 1\n`));

  await open(`${configPage("prod", "orders-prod.yml")}/edit`);
  await click("Keys");
  await click("Remove a");
  await see("3 keys");
  await click(`Edit ${PASSWORD_KEY}`);
  await fill("Value", "new-s3cret");
  await submit("Apply");
  await click("Add key");
  await fill("Key", "spring.datasource");
  await fill("Value", tab.MARKUP);
  await click("Apply");
  await see("a key cannot have both a value and keys below it");
  await fill("Key", "banner");
  await submit("Apply");
  await see(tab.MARKUP);
  await click("Review and publish");
  await see("1 key added, 1 changed, 1 removed");
  await checkPage("Secret changed", "keys-review");
  await click("Show secrets");
  await page.getByRole("group", { name: "Changed keys" }).getByText("new-s3cret").waitFor();
  await submit("Publish");
  const [edited] = (await content()).split("banner: ");
  assert.equal(edited, withCrlf(ordersOf("prod", 20).replace("prod-s3cret", "new-s3cret")));

  await tab.server.addUser("reader", { prod: "r" });
  await tab.logIn("reader");
  await open(`${configPage("prod", "orders-prod.yml")}?view=keys`);
  await see("orders.pool-size");
  assert.equal(await page.getByRole("button", { name: /^(Edit|Remove|Add) / }).count(), 0);
}

async function secondEdit(tab) {
  const { server, dialog, open, see, click, fill, submit } = tab;
  await tab.protect();
  await open(`${configPage("test", "orders-test.yml")}/compare?namespace=prod`);
  await click("Promote 2 keys");
  await see("2 keys added");
  await submit("Submit for approval");

  await open(`${configPage("prod", "orders-prod.yml")}?view=keys`);
  await click("Remove orders.pool-size");
  await see("already includes SHOP/orders-prod.yml");
  assert.equal(await dialog.getByLabel("Add to").count(), 0);

  await click("Change 1", "link");
  await dialog.waitFor({ state: "detached" });
  for (const name of ["Edit orders-prod.yml", "Keys", "Edit orders.pool-size"]) await click(name);
  await fill("Value", "20");
  await submit("Apply");
  await click("Save change");
  await see("2 keys added, 1 changed, 0 removed");

  await tab.publish("test", "pay.yml", TEST, { group: "PAY" });
  await server.api("POST", "v3/auth/permission", {
    role: "dev",
    resource: "test:PAY:*",
    action: "r",
  });
  await open("#/ns/test/configs/PAY/pay.yml/compare?namespace=prod");
  await see("You may not read the counterpart");
}

/** Secrets that only the server recognizes, in changed lines and in their context. */
async function maskedLines(tab) {
  const { dialog, open, click, fill, publish } = tab;
  const cases = [
    ["cipher-aes-db.yml", "yaml", "dsn", "dsn: s3cret\npem: |\n  s3cret==\nplain: true\n"],
    ["anchor.yml", "yaml", "aes.key", "a: &a s3cret\npwd: *a\naes:\n  key: s3cret\nb: plain\n"],
    ["jwt", "properties", "jwt.token.value", "jwt.token.value=s3cret\\\n  s3cret\nb=plain\n"],
  ];
  for (const [dataId, type, key, content] of cases) {
    await publish("prod", dataId, content, { type });
    await open(`${configPage("prod", dataId)}?view=keys`);
    await click(`Edit ${key}`);
    await fill("Value", "new-s3cret");
    await click("Review");
    await dialog.locator(".diff").getByText("plain").waitFor();
    assert.match(await dialog.textContent(), /Secret changed/);
    assert.doesNotMatch(await dialog.textContent(), /s3cret/);

    await tab.submit("Publish");
    await tab.page.locator(".alert", { hasText: "is published" }).getByRole("link").click();
    await tab.page.locator(".diff").getByText("plain").waitFor();
    assert.doesNotMatch(await tab.page.content(), /s3cret/);
  }
}

async function searchAndReplace(tab) {
  const { page, open, see, click, fill, submit, publish, content, checkPage } = tab;
  for (const name of ["report.yml", "audit.yml"]) await publish("test", name, "host: prod-db\n");
  await publish("prod", "other.yml", "host: prod-db-2\n");
  await publish("prod", "broken.yml", "spring:\n  datasource: [prod-db\n", { type: "text" });
  await tab.protect();

  await open("#/ns/test/configs");
  await page.keyboard.press("Control+k");
  await page.getByRole("combobox", { name: "Search", exact: true }).fill("spring.datasource");
  await page.keyboard.press("Enter");
  for (const text of ["//test-db/orders", "//prod-db/orders", "broken.yml"]) await see(text);
  await checkPage("The content has a syntax error.", "keys-search");

  // Another spelling or profile is still the same key.
  await publish("test", "pool.properties", "pool.maxActive=1\n", { type: "properties" });
  await publish("test", "pool.yml", "spring.profiles: eu\npool.max-active: 2\n");
  await fill("Key or prefix", "pool.max");
  await page.keyboard.press("Enter");
  for (const text of ["pool.properties", "Profile eu"]) await see(text);
  assert.equal(await page.locator("main h2").count(), 1);

  await click("Replace a value", "link");
  await fill("Current value", "prod-db");
  await fill("New value", "new-db");
  await click("Preview");
  await click("Select audit.yml", "checkbox");
  await checkPage("Not replaced", "keys-replace");
  assert.doesNotMatch(page.url(), /-db/);
  for (const [namespace, action] of Object.entries({
    prod: "Submit for approval",
    test: "Publish",
  })) {
    await click(`Review 1 config: ${namespace}`);
    await see("0 keys added, 1 changed");
    await submit(action);
  }
  await see("is a draft in prod");
  const contents = [content(), content("report.yml", "test"), content("audit.yml", "test")];
  assert.deepEqual(await Promise.all(contents), [PROD, "host: new-db\n", "host: prod-db\n"]);

  await page.locator(".alert", { hasText: "is published in test" }).getByRole("link").click();
  await click("Roll back");
  await submit("Roll back");
  assert.equal(await content("report.yml", "test"), "host: prod-db\n");
}

async function largeResults(tab) {
  const { server, page, open, see, click, fill, submit } = tab;
  const lines = Array.from({ length: 500 }, (_, index) => `limit.n${index}=1\n`).join("");
  const items = Array.from({ length: 130 }, (_, index) => ({
    action: "publish",
    groupName,
    dataId: `app${index}.properties`,
    baseMd5: "",
    content: `cache=old-cache\n${lines}`,
  }));
  await server.sendJson("POST", "v3/console/cs/config/batch", { namespaceId: "test" }, { items });

  await open("#/keys?key=limit");
  await see("The result is incomplete");
  await click("Continue");
  await see("Found in 130 of");
  assert.equal(await page.locator("main h2").count(), 20);

  await open("#/keys?key=cache");
  await click("Replace this value");
  await fill("New value", "new-cache");
  await click("Preview");
  for (const count of [100, 30]) {
    await click(`Review ${count} configs: test`);
    await see(`Publish ${count} configs to test?`);
    await submit("Publish");
  }
  await click("Preview");
  await see("No value contains this text");
}

async function listElements(tab) {
  const { page, open, see, click, fill, submit, publish, content, checkPage } = tab;
  const own = "open: [/a]\nroutes:\n  - id: a # own\n    uri: lb://a\n";
  const added = "  - id: b\n    uri: ${host}\n";
  await publish("test", "gateway.yml", own.replace("/a]", "/a, /b]") + added);
  await publish("prod", "gateway.yml", own);

  await open(
    `${configPage("test", "gateway.yml")}/compare?namespace=prod&group=SHOP&name=gateway.yml`,
  );
  await tab.unfold("Different values");
  await checkPage("routes[id=b]", "keys-elements");
  await click("Promote 1 key");
  await see("gateway.yml: ${host}");
  await submit("Publish");

  await open(`${configPage("prod", "gateway.yml")}?view=keys`);
  await click("Edit routes[id=a]");
  await fill("Value", '{"id": "a", "uri": "lb://new"}');
  await click("Review");
  await submit("Publish");
  assert.equal(await content("gateway.yml"), own.replace("lb://a", "lb://new") + added);

  await click("History of routes[id=a]");
  await checkPage("2 of 3 versions", "keys-history");
  await page.keyboard.press("Escape");

  const secrets = [
    "privateKeyStr: s3cret",
    "obsSk: s3cret",
    "a: MIIEvQIBADANs3cret",
    "b:\n- AddRequestHeader=X-Api-Key, s3cret",
  ];
  await publish("prod", "secrets.yml", secrets.join("\n"));
  await open(configPage("prod", "secrets.yml"));
  await checkPage("privateKeyStr", "keys-private");

  await open(`#/keys?key=${PASSWORD_KEY}`);
  await page.getByRole("button", { name: "Replace this value" }).first().click();
  await checkPage("Mask both fields", "keys-masked-fields");
  const field = page.getByLabel("Current value");
  assert.equal(await field.evaluate((it) => getComputedStyle(it).webkitTextSecurity), "disc");
}

const journey = (steps, words) => ({ run: async (tab) => steps(await setUp(tab), words) });

module.exports = {
  "Spring in English": { ...journey(promoteToSpring, ENGLISH), manual: true },
  "Spring in Chinese": { ...journey(promoteToSpring, CHINESE), manual: true, locale: "zh-CN" },
  "choosing keys": journey(chooseKeys),
  "several configs": journey(promoteMany),
  "whole files": journey(copyFiles),
  "linked target": journey(linkedTarget),
  "masked lines": journey(maskedLines),
  "second edit": journey(secondEdit),
  "list elements": journey(listElements),
  table: journey(editTable),
  "search and replacement": journey(searchAndReplace),
  "large results": journey(largeResults),
};
