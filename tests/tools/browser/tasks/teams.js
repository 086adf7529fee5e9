// Approvals, permissions, and people who join or leave.

const assert = require("node:assert/strict");
const { passwordOf } = require("../harness/server.js");
const { PROTECTED } = require("./company.js");

async function propose({ go, write, click, confirm }, dataId, text) {
  await go("Configs", dataId, "Edit");
  await write(text);
  await click("Review and propose");
  await confirm("Submit for approval");
}

/** The HTTP status of a request with a token. */
const statusWith = async (server, token, ...request) =>
  (await server.request(...request, { authorization: `Bearer ${token}` })).status;

const listIn = (namespaceId) => ["GET", "v3/console/cs/config/list", { namespaceId }];

module.exports = {
  "connect a first Spring application": {
    clicks: 2,
    async run({ server, page, selectNamespace, click, see }) {
      await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
      await selectNamespace("Development");
      await see("Waiting for the first client");
      await click("Copy");
      const copied = await page.evaluate(() => navigator.clipboard.readText());
      assert.ok(copied.includes(`server-addr=${new URL(server.url).host}`), copied);
      assert.match(copied, /spring\.cloud\.nacos\..*namespace=dev/);

      await server.client({ app: "first", namespace: "dev" });
      await see("A client has connected: first");
    },
  },

  "see what has just changed": {
    clicks: 1,
    async prepare({ publish, recorded }) {
      await publish("fresh.yml", "a: 1\n");
      await recorded({ dataId: "fresh.yml" });
    },
    async run({ go, row }) {
      await go("Timeline");
      await row("nacos published fresh.yml").waitFor();
    },
  },

  "propose a change, and have it approved and published": {
    as: "dev1",
    clicks: 10,
    prepare: ({ publish }) => publish("fees.yml", "fee: 1\n", PROTECTED),
    async run(user) {
      const { logIn, click, see, confirm, content } = user;
      await propose(user, "fees.yml", "fee: 2\n");
      await see("Needs 1 approval");
      assert.equal(await content("fees.yml", PROTECTED), "fee: 1\n");

      await logIn("lead");
      await click(/Change \d+/);
      await see("fee: 2");
      for (const action of ["Approve", "Publish"]) {
        await click(action);
        await confirm(action);
      }
      assert.equal(await content("fees.yml", PROTECTED), "fee: 2\n");
    },
  },

  "reject a change with a reason, and propose it again": {
    clicks: 7,
    async prepare({ server, publish, config }) {
      await publish("refunds.yml", "days: 14\n", PROTECTED);
      const { namespaceId, groupName } = PROTECTED;
      const baseMd5 = (await config("refunds.yml", PROTECTED)).md5;
      const item = { action: "publish", groupName, dataId: "refunds.yml", type: "yaml", baseMd5 };
      const draft = { items: [{ ...item, content: "days: 90\n" }] };
      const token = await server.tokenOf("dev1");
      return server.sendJson("POST", "v3/console/cs/change", { namespaceId }, draft, token);
    },
    async run(user, { id }) {
      const { page, logIn, click, fill, see, confirm } = user;
      await click(`Change ${id}`);
      await click("Reject");
      await fill("Comment", "At most 30 days");
      await confirm("Reject");

      await logIn("dev1");
      await see("At most 30 days");
      await click(`Change ${id}`);
      await click("Edit and propose again");
      await click("Edit refunds.yml");
      await user.write("days: 30\n");
      await confirm("Submit for approval");
      await see("Needs 1 approval");
      await page.locator(".diff").getByText("days: 30").waitFor();
    },
  },

  "work in a team's group": {
    as: "dev1",
    clicks: 3,
    async prepare({ server, publish }) {
      const { groupName: group } = PROTECTED;
      for (const dataId of ["pay.yml", "pay-old.yml"]) await publish(dataId, "a: 1\n", PROTECTED);
      await server.api("DELETE", "v1/cs/configs", { tenant: "prod", group, dataId: "pay-old.yml" });
      await publish("other-team.yml", "a: 1\n");
      const client = await server.client({ app: "pay-api", namespace: "prod" });
      await client.register("pay-api", {}, group);
    },
    async run({ go, click, row }) {
      await go("Configs");
      await row("pay.yml").waitFor();
      assert.equal(await row("other-team.yml").count(), 0);
      await click("Deleted");
      await row("pay-old.yml").waitFor();
      await go("Applications > Clients");
      await row("pay-api").waitFor();
    },
  },

  // A team cannot have an administrator of its own.
  "add a second administrator": {
    as: "nacos",
    clicks: 4,
    prepare: ({ server }) => server.addUser("deputy"),
    async run({ server, go, click, confirm }) {
      await go("Access");
      await click("More actions for deputy");
      await click("Make administrator");
      await confirm("Make administrator");

      const token = await server.tokenOf("deputy");
      assert.equal(await statusWith(server, token, "GET", "v3/auth/token/list", {}), 200);
    },
  },

  "read production on call, with secrets masked": {
    as: "oncall",
    clicks: 3,
    prepare: ({ publish }) => publish("vault.yml", "user: shop\npassword: s3cret\n"),
    async run({ server, page, go, see }) {
      await go("Configs", "vault.yml");
      await see("user: shop");
      assert.doesNotMatch(await page.locator(".cm-content").textContent(), /s3cret/);
      assert.equal(await page.getByRole("link", { name: "Edit", exact: true }).count(), 0);

      await go("Cluster");
      await see(server.nodes[0].host);
    },
  },

  "add a colleague with two permissions": {
    as: "nacos",
    clicks: 8,
    async run({ server, go, click, fill, select, confirm }) {
      await go("Access");
      await click("Add user");
      await fill("Username", "newcomer");
      await fill("Password", passwordOf("newcomer"));
      await click("Add permission");
      await select("Namespace", "Production");
      await click("Add permission");
      await select("Namespace", "Test");
      await select("Access", "Read and write");
      await confirm("Add user");

      const token = await server.tokenOf("newcomer");
      const config = { groupName: "G", dataId: "a", content: "1" };
      const write = (namespaceId) => ["POST", "v3/console/cs/config", { namespaceId, ...config }];
      const requests = [listIn("prod"), write("prod"), write("test"), listIn("dev")];
      const statuses = requests.map((request) => statusWith(server, token, ...request));
      assert.deepEqual(await Promise.all(statuses), [200, 403, 200, 403]);
    },
  },

  "remove an administrator who leaves, with their API token": {
    as: "nacos",
    clicks: 8,
    async prepare({ server }) {
      await server.addUser("leaver");
      await server.api("PUT", "v3/auth/administrator", { username: "leaver" });
      const authorization = `Bearer ${await server.tokenOf("leaver")}`;
      const request = { name: "pipeline", role: "oncall", ttlSeconds: 86_400 };
      return server.json("POST", "v3/auth/token", request, { authorization });
    },
    async run({ server, go, click, confirm }, { token }) {
      assert.equal(await statusWith(server, token, ...listIn("prod")), 200);
      await go("Access");
      await click("More actions for leaver");
      await click("Remove as administrator");
      await confirm("Remove as administrator");
      await click("More actions for leaver");
      await click("Delete");
      await click("Revoke these tokens too");
      await confirm("Delete");

      assert.equal(await statusWith(server, token, ...listIn("prod")), 403);
      await assert.rejects(server.tokenOf("leaver"), /403/);
    },
  },
};
