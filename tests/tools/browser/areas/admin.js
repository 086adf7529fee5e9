// Users, roles and namespaces.

const assert = require("node:assert/strict");
const { passwordOf } = require("../harness/server.js");

const PROD = "7f3c9a52-1b6e-4d08-9c41-e2a85b7d6f10";

/** The HTTP status of a publish by a user. */
async function publishAs(server, username, namespaceId = "public") {
  const config = { namespaceId, groupName: "G", dataId: "a", content: "1" };
  const authorization = `Bearer ${await server.tokenOf(username)}`;
  return (await server.request("POST", "v3/console/cs/config", config, { authorization })).status;
}

async function grant({ dialog, click }, access) {
  for (const [namespace, action] of Object.entries(access)) {
    await click("Add permission");
    await dialog.getByLabel("Namespace").last().selectOption({ label: namespace });
    await dialog.getByLabel("Access").last().selectOption({ label: action });
  }
}

async function addUser(tab, username, access = {}) {
  await tab.click("Add user");
  await tab.fill("Username", username);
  await tab.fill("Password", passwordOf(username));
  await grant(tab, access);
  await submit(tab, "Add user");
  await tab.page.getByRole("button", { name: `Edit ${username}`, exact: true }).waitFor();
}

async function submit({ page, click }, label) {
  await click(label);
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await page.mouse.move(0, 0);
}

module.exports = {
  "a namespace's networks are previewed, and then refuse a registration": {
    async run(tab) {
      const { server, open, see, click, dialog } = tab;
      const instance = { serviceName: "orders", ip: "127.0.0.1", port: 1, ephemeral: false };
      const register = async () =>
        (await server.request("POST", "v1/ns/instance", instance)).status;
      assert.equal(await register(), 200);

      await open("#/namespaces");
      await click("Allowed networks of public");
      await dialog.getByRole("textbox").fill("10.0.0.0/8");
      await click("Preview");
      await see("1 instance could not register again after a reconnect or restart.");
      await submit(tab, "Save");
      await see("Restricted networks");
      assert.equal(await register(), 403);

      await open("#/problems");
      await see("Registration refused");
    },
  },

  "a namespace is enforced despite a listed client, and switched back": {
    settings: { "nacos.core.auth.enabled": false, "nacre.auth.observe": true },
    async run(tab) {
      const { server, open, see, click, dialog } = tab;
      const read = async () => (await fetch(`${server.url}/v1/cs/configs?dataId=a&group=G`)).status;
      assert.equal(await read(), 404);
      await open("#/enforcement");
      await see("Clients need no login in: public, any new namespace.");
      await see("Read G:config/a");

      await click("Enforce public");
      await see("Some clients lack a permission, and will be denied.");
      await dialog.getByRole("textbox").fill("public");
      await submit(tab, "Enforce");
      await see("Clients need no login in: any new namespace.");
      assert.equal(await read(), 403);

      await click("Stop enforcing public");
      await submit(tab, "Stop enforcing");
      assert.equal(await read(), 404);
    },
  },

  "a new user neither widens a role nor inherits one": {
    async run(tab) {
      const { page, server, open, see, click, fill, dialog } = tab;
      await server.addUser("intern");
      for (const role of ["dev", "user-dev"]) {
        await server.api("POST", "v3/auth/role", { role, username: "intern" });
        await server.api("POST", "v3/auth/permission", {
          role,
          resource: "public:*:*",
          action: "r",
        });
      }
      await open("#/people");
      await addUser(tab, "dev", { public: "Read and write" });
      assert.deepEqual(
        [await publishAs(server, "dev"), await publishAs(server, "intern")],
        [200, 403],
      );

      await click("More actions for dev");
      await click("Delete");
      await see("clients that log in as this user lose access");
      await submit(tab, "Delete");
      await page.getByRole("button", { name: "Edit dev" }).waitFor({ state: "detached" });
      await addUser(tab, "dev");
      assert.equal(await publishAs(server, "dev"), 403);

      // A role applies to its members, and an existing one is not extended by accident.
      await click("Roles", "link");
      await click("Create role");
      await fill("Role name", "dev");
      await dialog.getByLabel("dev", { exact: true }).check();
      await grant(tab, { public: "Read and write" });
      await see("These permissions apply to 1 member immediately.");
      await click("Create");
      await see("A role with this name already exists.");
      await fill("Role name", "publishers");
      await tab.shot("role-dialog", { all: false });
      await submit(tab, "Create");
      assert.deepEqual(
        [await publishAs(server, "dev"), await publishAs(server, "intern")],
        [200, 403],
      );
      await page.getByRole("button", { name: "Edit publishers" }).waitFor();
      await tab.shot("roles");
      await tab.checkAccessibility();
      await tab.checkPhone();

      await click("Users", "link");
      await click("Edit intern");
      await dialog.getByLabel("publishers").check();
      await tab.shot("user-dialog");
      await tab.checkAccessibility();
      await submit(tab, "Save");
      assert.equal(await publishAs(server, "intern"), 200);
      await click("More actions for dev");
      await click("Reset password");
      await fill("New password", "a-new-password");
      await fill("Confirm password", "a-new-password");
      await submit(tab, "Reset password");
      assert.ok(await server.tokenOf("dev", "a-new-password"));

      await click("Roles", "link");
      await click("Delete publishers");
      await see("This removes 1 permission from 2 members immediately.");
      await submit(tab, "Delete");
      assert.equal(await publishAs(server, "intern"), 403);
    },
  },

  "a user sees what the permissions allow": {
    async run(tab) {
      const { page, server, open, see, click, until } = tab;
      await server.addNamespace(PROD, "prod");
      await server.addNamespace("dev");
      await open("#/people");
      await addUser(tab, "ann", { prod: "Read", dev: "Read and write" });
      await see("prod: Read");
      await tab.shot("users");
      await tab.checkAccessibility();
      await tab.checkPhone();
      const picker = page.getByRole("banner").getByLabel("Namespace");
      const readOnly = page.getByRole("banner").getByText("Read-only");
      const users = page.locator(".sidebar").getByRole("link", { name: "Access" });
      const expectAnnsView = async () => {
        await until(
          async () =>
            (await picker.locator("option").allInnerTexts()).sort().join() ===
            "All namespaces,dev,prod",
        );
        assert.equal(await users.count(), 0);
        await picker.selectOption({ label: "prod" });
        await readOnly.waitFor();
        await picker.selectOption({ label: "dev" });
        await readOnly.waitFor({ state: "detached" });
      };
      await click("More actions for ann");
      await click("View as this user");
      await see("Viewing as ann.");
      await expectAnnsView();
      await click("Stop viewing");
      await users.waitFor();

      await tab.logIn("ann");
      await open();
      await expectAnnsView();
      await open("#/ns/public/services");
      await see("You do not have permission to do this.");
      assert.deepEqual(
        [await publishAs(server, "ann", PROD), await publishAs(server, "ann", "dev")],
        [403, 200],
      );
    },
  },

  "namespaces are created, renamed, and deleted only when empty": {
    async run(tab) {
      const { page, server, open, see, click, fill, dialog, MARKUP } = tab;
      await server.addNamespace(PROD, "Production", "Customer-facing workloads");
      await server.register({ serviceName: "orders", namespaceId: PROD });
      await open("#/namespaces");
      await click("Create namespace");
      await fill("Name", "Test");
      await fill("Namespace ID", PROD);
      await fill("Description", MARKUP);
      await click("Create");
      await dialog.getByRole("alert").waitFor();
      assert.equal(await dialog.getByLabel("Name", { exact: true }).inputValue(), "Test");
      await tab.shot("namespace-dialog", { all: false });
      await fill("Namespace ID", "test");
      await submit(tab, "Create");
      await see(MARKUP);
      await click("Edit Test");
      await fill("Name", "Staging");
      await submit(tab, "Save");
      await tab.goTo("Services");
      await page
        .getByRole("banner")
        .getByRole("option", { name: "Staging" })
        .waitFor({ state: "attached" });
      await tab.goTo("Namespaces");
      await tab.shot("namespaces");
      await tab.checkAccessibility();
      await tab.checkPhone();

      await click("Delete Production");
      await see("It contains 0 configs and 1 service.");
      await submit(tab, "Close");
      await click("Delete Staging");
      await dialog.waitFor();
      await submit(tab, "Delete");
      const left = await server.json("GET", "v3/console/core/namespace/list");
      assert.deepEqual(left.map(({ namespace }) => namespace).sort(), [PROD, "public"]);

      await click("Production", "link");
      await page.waitForURL(new RegExp(`ns/${PROD}/configs$`));
      await page.getByRole("banner").getByLabel("Namespace").selectOption("public");
      await page.waitForURL(/ns\/public\/configs$/);
      await click("中文");
      await page.getByRole("link", { name: "服务", exact: true }).waitFor();
    },
  },
};
