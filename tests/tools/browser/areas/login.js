// Logins and sessions.

const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { join } = require("node:path");
const { passwordOf } = require("../harness/server.js");

async function submitLogin({ page, fill, click }, username, password = passwordOf(username)) {
  await page.getByRole("heading", { name: "Log in" }).waitFor();
  await fill("Username", username);
  await fill("Password", password);
  await click("Log in");
}

async function submitFirstAdministrator({ fill, click }, password, token = "") {
  await fill("Password", password);
  await fill("Confirm password", password);
  await fill("Setup token", token);
  await click("Create");
}

module.exports = {
  "the first administrator needs the setup token on another machine": {
    auth: "setup",
    async run(tab) {
      const { page, server, open, see } = tab;
      await page.context().setExtraHTTPHeaders({ "x-forwarded-for": "10.9.9.9" });
      await open();
      await see("first-administrator.token");
      await tab.shot("first-administrator");
      await tab.checkAccessibility();
      await submitFirstAdministrator(tab, passwordOf("nacos"));
      await see("The setup token is missing or incorrect.");
      const slower = await tab.newTab();
      await slower.open();
      await slower.see("Create the administrator");
      const token = readFileSync(
        join(server.nodes[0].home, "data/first-administrator.token"),
        "utf8",
      );
      await submitFirstAdministrator(tab, passwordOf("nacos"), token);
      await see("Connect an application");
      await submitFirstAdministrator(slower, "of-the-second");
      await slower.see("An administrator already exists.");
      await submitLogin(slower, "nacos");
      await slower.see("Connect an application");
    },
  },

  "a session outlasts its token, serves all tabs and ends in all": {
    auth: "setup",
    settings: { "nacre.auth.metrics.enabled": true },
    async run(tab) {
      const { page, server, open, see, click, fill } = tab;
      await server.createAdministrator();
      await open("#/people");
      await submitLogin(tab, "nacos", "wrong");
      await see("Incorrect username or password.");
      assert.equal(await page.getByLabel("Username").inputValue(), "nacos");
      await tab.shot("login");
      await tab.checkPhone();
      await submitLogin(tab, "nacos");
      await page.getByRole("heading", { name: "Users" }).waitFor();

      // The token ends while a form is open: the write continues after the login.
      await click("Add user");
      await fill("Username", "ann");
      await fill("Password", passwordOf("ann"));
      await page.evaluate(() => sessionStorage.setItem("nacre.token", "expired"));
      await click("Add user");
      await see("Your session has ended.");
      await submitLogin(tab, "nacos");
      await see("User ann saved.");
      assert.ok(await server.tokenOf("ann"));

      const other = await tab.newTab();
      await other.open();
      await other.see("Connect an application");
      await other.page.getByRole("dialog").waitFor({ state: "detached" });
      await other.click("Account: nacos");
      await other.click("Log out");
      for (const each of [other, tab])
        await each.page.getByRole("heading", { name: "Log in" }).waitFor();
      await other.page.close();

      // A user who is no administrator changes their own password, and stays logged in.
      await submitLogin(tab, "ann");
      await page.getByRole("dialog").waitFor({ state: "detached" });
      await click("Account: ann");
      await click("Change password");
      await fill("Current password", "wrong");
      await fill("New password", "a-new-password");
      await fill("Confirm password", "a-new-password");
      await click("Change password");
      await see("The current password is incorrect.");
      await fill("Current password", passwordOf("ann"));
      await click("Change password");
      await see("Password changed.");
      assert.ok(await server.tokenOf("ann", "a-new-password"));
      await assert.rejects(server.tokenOf("ann"), /403/);

      // A missing permission is no reason to log in again.
      await open("#/people");
      await see("You do not have permission to do this.");
      assert.equal(await page.getByRole("dialog").count(), 0);
    },
  },

  // tests/tools/oidc.rs starts the server and the provider, which accepts any password.
  "single sign-on": {
    manual: true,
    auth: "setup",
    async run({ page, server, open, see, click, checkAccessibility }) {
      const enter = async (name) => {
        await open("#/people");
        const button = page.getByRole("button", { name: "Log in with single sign-on" });
        await button.waitFor();
        await checkAccessibility();
        assert.equal(await page.getByLabel("Password").count(), 0, "local users may not log in");
        await button.click();
        await page.locator("[name=login]").fill(name);
        await page.locator("[name=password]").fill("any");
        await page.locator("[type=submit]").click();
        await page.getByRole("button", { name: "Continue" }).click();
        await see(`OIDC_${name}`);
        assert.equal(page.url(), `${server.url}/#/people`, "the page before, without the code");
      };
      await enter("ann");
      await click("Add user");
      await page.keyboard.press("Escape");
      await page.getByRole("dialog").waitFor({ state: "detached" });
      await click("Account: OIDC_ann");
      await click("Log out");
      await page.getByRole("dialog").waitFor();
      // A group named like the administrator's role does not make an administrator.
      await page.context().clearCookies();
      await enter("bob");
      await see("You do not have permission to do this.");

      // A response that this browser did not ask for is rejected.
      const cookies = await page.context().cookies();
      assert.deepEqual(
        cookies.filter(({ name }) => name.includes("nacre")),
        [],
      );
      const form = { code: "c", state: "s" };
      const unsolicited = await page.request.post(`${server.url}/v3/auth/oidc/login`, { form });
      assert.equal(unsolicited.status(), 403);
    },
  },
};
