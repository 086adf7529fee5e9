// The list of clients, and one client's page.

const assert = require("node:assert/strict");

module.exports = {
  "a stalled client is found, and its instances are disabled everywhere": {
    async run({ page, server, open, see, click, fill, until, checkAccessibility, checkPhone }) {
      const rows = page.locator("tbody tr");
      const served = async (serviceName) =>
        (await server.json("GET", "v1/ns/instance/list", { serviceName })).hosts.length;
      await server.publish({ dataId: "app.yaml", content: "a: 1" });
      const [active, stalled] = [
        await server.client({ app: "OrderCenter" }),
        await server.client({ app: "billing" }),
      ];
      await active.subscribe("invoices");
      await stalled.register("invoices");
      await stalled.listen("app.yaml");
      await stalled.stall();
      await open("#/clients");
      await rows.filter({ hasText: "billing" }).getByText("Stalled").waitFor();
      await checkAccessibility();
      await checkPhone();
      await fill("Address, application, user or ID", "ordercenter");
      await until(async () => (await rows.count()) === 1);
      assert.match(await rows.innerText(), /OrderCenter/);

      await open("#/clients?stuck=true");
      await rows.filter({ hasText: "billing" }).waitFor();
      await rows.getByRole("link").click();
      await see("This client is not reading from its connection.");
      await see("501 total");
      await checkAccessibility(["light"]);
      await checkPhone();
      await click("Disable all instances");
      await see("This disables 501 instances in 2 services.");
      assert.equal(await served("invoices"), 1);
      await click("Disable all instances");
      await see("Disabled in 2 services.");
      assert.equal(await served("invoices"), 0);
      await click("Enable all instances");
      await click("Enable all instances");
      await see("Enabled in 2 services.");
      assert.equal(await served("invoices"), 1);

      await server.publish({ dataId: "app.yaml", content: "a: 2" });
      await page.getByRole("link", { name: "Configs 1" }).click();
      await rows.filter({ hasText: "app.yaml" }).getByText("Outdated").waitFor();
      await open("#/clients/unknown");
      await see("Client not connected");
    },
  },
};
