// Rate limits for requests and connections.

const assert = require("node:assert/strict");

module.exports = {
  "a request type is limited, counted and released": {
    settings: { "nacos.plugin.control.manager.type": "nacos" },
    async run({ page, server, open, see, click, fill, dialog, checkAccessibility, checkPhone }) {
      const query = async () =>
        (await server.request("GET", "v1/cs/configs", { dataId: "absent", group: "G" })).text();
      const cell = (text) => page.getByRole("cell", { name: text, exact: true }).waitFor();
      await open("#/limits");
      await see("No request type is limited.");
      await click("Add rule");
      await dialog.getByLabel("Request type").selectOption("ConfigQuery");
      await fill("Maximum requests", "0");
      await dialog.getByLabel("Per", { exact: true }).selectOption("hour");
      await see("Every request of this type will be rejected.");
      await click("Save");
      await cell("0 / hour");
      assert.match(await query(), /tps over limit :0/);
      await page
        .getByRole("table", { name: "Requests" })
        .locator("td[data-label=Rejected]", { hasText: "1" })
        .waitFor();
      await checkAccessibility();
      await checkPhone();

      await click("Add rule");
      assert.ok(
        await dialog.getByRole("option", { name: "ConfigQuery", exact: true }).isDisabled(),
        "adding cannot replace a rule",
      );
      await click("Cancel");
      await click("Edit ConfigQuery");
      await dialog.getByLabel("Over the limit").selectOption("Count only");
      await click("Save");
      await cell("Count only");
      await cell("0 / hour");
      assert.match(await query(), /not exist/);
      await click("Delete ConfigQuery");
      await see("will no longer be limited on 1 node.");
      await click("Delete");
      await see("No request type is limited.");

      await click("Edit connection limit");
      await fill("Maximum connections", "5000");
      await fill("Logged clients", "192.0.2.1, me");
      await click("Save");
      await dialog.getByRole("alert").getByText("'me' is not an IP address").waitFor();
      await fill("Logged clients", "192.0.2.1");
      await click("Save");
      await cell("192.0.2.1");
      await cell("5,000");
    },
  },

  "the page says how to enable rate limiting": {
    locale: "zh-CN",
    async run({ page, open, see }) {
      await open("#/limits");
      await see("未启用限流");
      await see("nacos.plugin.control.manager.type=nacos");
      assert.equal(await page.getByRole("button", { name: "添加规则" }).count(), 0);
    },
  },
};
