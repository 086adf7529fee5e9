// Journeys about rules for requests and connections. `journeys.js` runs them.

const assert = require("node:assert/strict");

module.exports = ({ api, see, click, mustBeAccessible, mustFitPhones }) => {
  /** Somebody limits a kind of request, sees it refused, lets it through again, and has a client watched. */
  async function limits(page, address) {
    const query = () => api(address, "GET", "v1/cs/configs", { dataId: "absent", group: "G" });
    const dialog = page.getByRole("dialog");
    const save = () => dialog.getByRole("button", { name: "Save" }).click();
    await page.goto(`${address}/`);
    await click(page, "Limits", "link");
    await see(page, "No kind of request is limited.");
    await click(page, "Limit requests");
    await dialog.locator("[name=pointName]").selectOption("ConfigQuery");
    await dialog.locator("[name=maxCount]").fill("0");
    await dialog.locator("[name=period]").selectOption("hour");
    await mustBeAccessible(page);
    await save();
    await see(page, "0 / hour");
    assert.match(await query(), /tps over limit :0/);
    // By itself: nobody has touched the page.
    await page.locator("td[data-title=Refused]", { hasText: "1" }).waitFor();
    await mustBeAccessible(page);
    await mustFitPhones(page);

    await click(page, "Change ConfigQuery");
    await dialog.locator("[name=monitorType]").selectOption("only count");
    await save();
    await page.locator("td", { hasText: "only count" }).waitFor();
    assert.match(await query(), /not exist/);
    await click(page, "End ConfigQuery");
    await dialog.getByRole("button", { name: "End" }).click();
    await see(page, "No kind of request is limited.");

    await click(page, "Change: Connections");
    await dialog.locator("[name=countLimit]").fill("5000");
    await dialog.locator("[name=monitorIpList]").fill("192.0.2.1, me");
    await save();
    await dialog.getByRole("alert").getByText("'me' is not an IP address").waitFor();
    assert.equal(await dialog.locator("[name=countLimit]").inputValue(), "5000", "what was typed stays");
    await dialog.locator("[name=monitorIpList]").fill("192.0.2.1");
    await save();
    await page.locator("td", { hasText: "192.0.2.1" }).waitFor();
    await page.locator("td", { hasText: "5000" }).waitFor();
    await inChinese(page);
  }

  /** The page says how rules are switched on. */
  async function unlimited(page, address) {
    await page.goto(`${address}/#/limits`);
    await see(page, "nacos.plugin.control.manager.type=nacos");
    await mustBeAccessible(page);
    await mustFitPhones(page);
    assert.equal(await page.getByRole("button", { name: "Limit requests" }).count(), 0);
    await inChinese(page);
  }

  async function inChinese(page) {
    await click(page, "中文");
    await page.getByRole("heading", { name: "限流" }).waitFor();
    assert.doesNotMatch(await page.locator("body").innerText(), /\b[a-z]+_[a-z_]+\b/, "a text without translation");
  }

  return { limits, unlimited };
};
