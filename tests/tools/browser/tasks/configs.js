// Finding, editing and rolling back configs.

const assert = require("node:assert/strict");
const { passwordOf } = require("../harness/server.js");

async function edit({ go, write }, dataId, text) {
  await go("Configs", dataId, "Edit");
  await write(text);
}

async function submitLogin({ page, fill }, username) {
  await fill("Username", username);
  await fill("Password", passwordOf(username));
  await page.keyboard.press("Enter");
  await page.getByLabel("Password", { exact: true }).waitFor({ state: "detached" });
}

module.exports = {
  "find a config, and go back to the filtered list": {
    clicks: 3,
    async prepare({ publish }) {
      await publish("cart.yml", "ttl: 60\n");
      await publish("mail.yml", "sender: shop\n");
    },
    async run({ page, go, fill, click, see, back, row }) {
      await go("Configs");
      await fill("Data ID", "cart");
      await see("1 total");
      await click("cart.yml");
      await see("ttl: 60");

      await back();
      await see("1 total");
      await row("cart.yml").waitFor();
      assert.equal(await page.getByRole("searchbox", { name: "Data ID" }).inputValue(), "cart");
    },
  },

  "see which environment a publish goes to": {
    clicks: 5,
    prepare: ({ publish }) => publish("banner.yml", "text: old\n", { namespaceId: "test" }),
    async run(user) {
      await user.selectNamespace("Test");
      await edit(user, "banner.yml", "text: new\n");
      await user.click("Review and publish");
      await user.see("Publish banner.yml to Test?");
    },
  },

  "edit a config, review it and add a comment": {
    clicks: 5,
    async prepare({ publish, application }) {
      await publish("orders.yml", "timeout: 3s\n");
      return application("orders", "127.0.1.1", { listens: ["orders.yml"] });
    },
    async run(user, orders) {
      const { click, see, fill, confirm, until } = user;
      await edit(user, "orders.yml", "timeout: 5s\n");
      await click("Review and publish");
      await see("0 keys added, 1 changed");
      await see("1 listener (orders)");
      await fill("Comment", "The bank is slow");
      await confirm("Publish");

      await until(() => orders.contents["orders.yml"] === "timeout: 5s\n");
      await see("The bank is slow");
    },
  },

  "notice broken YAML": {
    clicks: 3,
    prepare: ({ publish }) => publish("broken.yml", "a: 1\n"),
    async run(user) {
      await edit(user, "broken.yml", "db:\n  url: a\n  url: b\n");
      await user.see("Line 3, column 3: ");
    },
  },

  "search for a value": {
    clicks: 2,
    prepare: ({ publish }) => publish("report.yml", "db:\n  host: warehouse-7\n"),
    async run({ search, click, row }) {
      await search("warehouse-7");
      await click(/^Search .*contents/);
      await row("report.yml").getByText("Line 2, column 9").waitFor();
    },
  },

  "read the history, and roll back": {
    clicks: 6,
    async prepare({ publish }) {
      for (const size of [1, 2, 3]) await publish("pool.yml", `size: ${size}\n`);
    },
    async run({ go, click, row, see, confirm, content }) {
      await go("Configs", "pool.yml", "History");
      await click(row("Created").getByRole("link"));
      await see("1 line added, 0 removed");
      await click("Roll back to this version");
      await confirm("Roll back");
      assert.equal(await content("pool.yml"), "size: 1\n");
    },
  },

  "restore a deleted config": {
    clicks: 3,
    async prepare({ server, publish }) {
      await publish("lost.yml", "a: 1\n");
      const key = { tenant: "prod", group: "DEFAULT_GROUP", dataId: "lost.yml" };
      await server.api("DELETE", "v1/cs/configs", key);
    },
    async run({ go, click, confirm, content }) {
      await go("Configs > Deleted");
      await click("Restore lost.yml");
      await confirm("Restore");
      assert.equal(await content("lost.yml"), "a: 1\n");
    },
  },

  "see who uses a config": {
    clicks: 2,
    async prepare({ publish, application }) {
      await publish("redis.yml", "port: 6379\n");
      await application("cart", "127.0.2.1", { listens: ["redis.yml"] });
      await application("search", "127.0.2.2", { listens: ["redis.yml"] });
    },
    async run({ go, row }) {
      await go("Configs", "redis.yml");
      await row(/127\.0\.2\.1.*cart/).waitFor();
      await row(/127\.0\.2\.2.*search/).waitFor();
    },
  },

  "find unused configs": {
    clicks: 2,
    async prepare({ publish, application }) {
      for (const dataId of ["needed.yml", "forgotten.yml"]) await publish(dataId, "a: 1\n");
      await application("stock", "127.0.3.1", { listens: ["needed.yml"] });
    },
    async run({ go, select, see, row }) {
      await go("Configs");
      await select("Listeners", "Without listeners");
      await see("No client is listening to these now");
      await row("forgotten.yml").waitFor();
      assert.equal(await row("needed.yml").count(), 0);
    },
  },

  "try a gray release, and publish it to all": {
    clicks: 8,
    async prepare({ publish, application }) {
      await publish("ranking.yml", "model: a\n");
      const start = (ip) => application("ranking", ip, { listens: ["ranking.yml"] });
      return [await start("127.0.4.1"), await start("127.0.4.2")];
    },
    async run({ go, write, click, see, confirm, until }, clients) {
      const models = () => clients.map(({ contents }) => contents["ranking.yml"]).join("");
      await go("Configs", "ranking.yml", "New gray release");
      await write("model: b\n");
      await click("127.0.4.1 (ranking)");
      await click("Review and publish");
      await see("The rule matches 1 of 2 listeners");
      await confirm("Publish gray release");
      await until(() => models() === "model: b\nmodel: a\n");

      await click("Publish to all beta");
      await confirm("Publish to all clients");
      await until(() => models() === "model: b\nmodel: b\n");
    },
  },

  "edit a config at the same time as a colleague": {
    clicks: 5,
    prepare: ({ publish }) => publish("shared.yml", "a: 1\nb: 1\nc: 1\n"),
    async run(user) {
      const { publish, click, see, confirm, content } = user;
      await edit(user, "shared.yml", "a: mine\nb: 1\nc: 1\n");
      await publish("shared.yml", "a: 1\nb: 1\nc: theirs\n");
      await click("Review and publish");
      await see("Merged with");
      await confirm("Publish");
      assert.equal(await content("shared.yml"), "a: mine\nb: 1\nc: theirs\n");
    },
  },

  "finish an edit after the login has expired": {
    clicks: 5,
    prepare: ({ publish }) => publish("session.yml", "a: 1\n"),
    async run(user) {
      const { page, click, see, confirm, content } = user;
      await edit(user, "session.yml", "a: 2\n");
      await page.evaluate(() => sessionStorage.setItem("nacre.token", "expired"));
      await see("Your session has ended.");
      await submitLogin(user, "lead");

      await click("Review and publish");
      await confirm("Publish");
      assert.equal(await content("session.yml"), "a: 2\n");
    },
  },

  "send a colleague a link to a version": {
    clicks: 4,
    async prepare({ publish }) {
      for (const level of ["info", "debug"]) await publish("logging.yml", `level: ${level}\n`);
    },
    async run(user) {
      const { page, go, click, row, see } = user;
      await go("Configs", "logging.yml", "History");
      await click(row("Created").getByRole("link"));
      await page.waitForURL(/version=/);

      await page.evaluate(() => sessionStorage.clear());
      await page.reload();
      await submitLogin(user, "oncall");
      await see("level: info");
      assert.doesNotMatch(await page.locator("main").innerText(), /level: debug/);
    },
  },

  "flip a flag on a phone": {
    clicks: 5,
    async prepare({ publish, application }) {
      await publish("flags.yml", "checkout: false\n");
      return application("shop", "127.0.5.1", { listens: ["flags.yml"] });
    },
    async run(user, shop) {
      const { page, click, confirm, see, until } = user;
      await page.setViewportSize({ width: 390, height: 844 });
      await user.search("flags.yml");
      await click(/^flags\.yml/);
      await click("Edit");
      await user.write("checkout: true\n");
      await click("Review and publish");
      await confirm("Publish");

      await until(() => shop.contents["flags.yml"] === "checkout: true\n");
      await see("1 of 1 client up to date");
    },
  },
};
