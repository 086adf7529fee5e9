// Keys, and the differences between environments.

const assert = require("node:assert/strict");

const TEST = { namespaceId: "test" };

/** Publishes a config in the test and the production namespace. */
const inBoth =
  (dataId, test, production) =>
  async ({ publish }) => {
    await publish(dataId, test, TEST);
    await publish(dataId, production);
  };

async function compareTestWithProduction({ selectNamespace, go, select }) {
  await selectNamespace("Test");
  await go("Configs > Compare");
  await select("Target namespace", "Production");
}

module.exports = {
  "edit one key": {
    clicks: 6,
    prepare: ({ publish }) => publish("pool.yml", "pool:\n  size: 10 # per node\n"),
    async run({ go, click, fill, confirm, content }) {
      await go("Configs", "pool.yml", "Keys");
      await click("Edit pool.size");
      await fill("Value", "20");
      await click("Review");
      await confirm("Publish");
      assert.equal(await content("pool.yml"), "pool:\n  size: 20 # per node\n");
    },
  },

  "see a key's values in all environments": {
    clicks: 2,
    prepare: inBoth("cache.yml", "redis:\n  host: cache-test\n", "redis.host: cache-prod\n"),
    async run({ search, click, see }) {
      await search("redis.host");
      await click(/^Find the key/);
      await see("cache-test");
      await see("cache-prod");
    },
  },

  "replace a value everywhere": {
    clicks: 7,
    prepare: inBoth("queue.yml", "url: amqp://old-mq/test\n", "url: amqp://old-mq/prod\n"),
    async run({ go, fill, click, confirm, content }) {
      await go("Configs > Keys", "Replace a value");
      await fill("Current value", "old-mq");
      await fill("New value", "new-mq");
      await click("In all namespaces");
      for (const namespace of ["Test", "Production"]) {
        await click(`Review 1 config: ${namespace}`);
        await confirm("Publish");
      }

      assert.equal(await content("queue.yml", TEST), "url: amqp://new-mq/test\n");
      assert.equal(await content("queue.yml"), "url: amqp://new-mq/prod\n");
    },
  },

  "compare one config with its counterpart": {
    clicks: 4,
    prepare: inBoth("mail.yml", "sender: shop\n", "sender: shop\nretries: 3\n"),
    async run({ go, select, see, row }) {
      await go("Configs", "mail.yml", "Compare");
      await select("Target namespace", "Test");
      await see("Missing in Test");
      await row("retries").waitFor();
    },
  },

  "compare two environments": {
    clicks: 3,
    async prepare(company) {
      await inBoth("gateway.yml", "routes:\n- id: a\n- id: b\n", "routes:\n- id: a\n")(company);
      await company.publish("coupons.yml", "limit: 1\n", TEST);
    },
    async run(user) {
      await compareTestWithProduction(user);
      await user.see("routes[id=b]");
      await user.see("missing in Production");
      await user.see("coupons.yml");
    },
  },

  "promote new keys": {
    clicks: 6,
    prepare: inBoth("orders.yml", "db: test\nexpress: true\n", "db: prod\n"),
    async run(user) {
      await compareTestWithProduction(user);
      await user.click("Select orders.yml");
      await user.click("Promote 1 key");
      await user.confirm("Publish");
      assert.equal(await user.content("orders.yml"), "db: prod\nexpress: true\n");
    },
  },

  "clone a config to another namespace": {
    clicks: 5,
    prepare: ({ publish }) => publish("search.yml", "shards: 2\n"),
    async run({ go, click, select, confirm, content }) {
      await go("Configs");
      await click("Actions for search.yml");
      await click("Clone");
      await select("Target namespace", "Test");
      await confirm("Clone");
      assert.equal(await content("search.yml", TEST), "shards: 2\n");
    },
  },

  "find who changed a key": {
    clicks: 4,
    async prepare({ server, publish }) {
      await publish("limits.yml", "rate: 10\nburst: 0\n");
      const authorization = `Bearer ${await server.tokenOf("lead")}`;
      const config = { tenant: "prod", dataId: "limits.yml", type: "yaml" };
      await server.publish({ ...config, content: "rate: 99\nburst: 0\n" }, { authorization });
      for (const burst of [1, 2, 3]) await publish("limits.yml", `rate: 99\nburst: ${burst}\n`);
    },
    async run({ go, click, row }) {
      await go("Configs", "limits.yml", "Keys");
      await click("History of rate");
      await row(/lead.*10.*99/).waitFor();
    },
  },

  "rotate a password on a shared screen, and roll it back": {
    clicks: 9,
    prepare: ({ publish }) => publish("db.yml", "db:\n  password: old-s3cret\n"),
    async run({ page, search, click, fill, see, confirm, content }) {
      const isMasked = (label) =>
        page
          .getByLabel(label)
          .evaluate((input) => getComputedStyle(input).webkitTextSecurity === "disc");
      await search("db.password");
      await click(/^Find the key/);
      await click("Replace this value");
      await fill("New value", "new-s3cret");
      await click("Preview");
      await see("Secret changed");
      assert.ok((await isMasked("Current value")) && (await isMasked("New value")));
      assert.doesNotMatch(await page.locator("main").innerText(), /s3cret/);

      await click("Review 1 config: Production");
      await confirm("Publish");
      assert.equal(await content("db.yml"), "db:\n  password: new-s3cret\n");

      await click(/^Change \d+$/);
      await click("Roll back");
      await confirm("Roll back");
      assert.equal(await content("db.yml"), "db:\n  password: old-s3cret\n");
    },
  },

  // The console cannot rename or move a config, so the user clones and deletes it.
  "rename a config, and retire its namespace": {
    as: "nacos",
    clicks: 12,
    async prepare({ server, publish }) {
      await server.addNamespace("legacy", "Legacy");
      await publish("old.yml", "a: 1\n", { namespaceId: "legacy" });
    },
    async run({ server, selectNamespace, go, click, select, fill, confirm, content }) {
      await selectNamespace("Legacy");
      await go("Configs");
      await click("Actions for old.yml");
      await click("Clone");
      await select("Target namespace", "Production");
      await fill("New data ID of old.yml", "new.yml");
      await confirm("Clone");
      assert.equal(await content("new.yml"), "a: 1\n");

      await click("Actions for old.yml");
      await click("Delete");
      await confirm("Delete");
      await go("Namespaces");
      await click("Delete Legacy");
      await confirm("Delete");
      assert.doesNotMatch(await server.api("GET", "v3/console/core/namespace/list"), /legacy/);
    },
  },
};
