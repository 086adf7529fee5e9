// Moving to a cluster. It runs in the observe mode.

const assert = require("node:assert/strict");
const { ADMIN } = require("../harness/server.js");

module.exports = {
  "copy configs from another cluster": {
    as: ADMIN,
    clicks: 6,
    async prepare({ startOtherCluster }) {
      const other = await startOtherCluster();
      await other.publish({ tenant: "prod", dataId: "moved.yml", content: "a: 1\n" });
      return other;
    },
    async run({ newTab, go, click, upload, confirm, see, content }, other) {
      const source = await newTab(other);
      await source.logIn(ADMIN);
      await source.go("Configs");
      const downloading = source.page.waitForEvent("download");
      await source.click("Download all");
      const archive = await (await downloading).path();
      await source.page.close();

      await go("Configs");
      await click("Import");
      await upload("ZIP file", archive);
      await confirm("Import");
      await see("1 imported, 0 skipped, 0 failed");
      assert.equal(await content("moved.yml"), "a: 1\n");
    },
  },

  "require a login in a namespace": {
    as: ADMIN,
    clicks: 3,
    async run({ server, go, click, fill, see, confirm }) {
      const url = `${server.url}/v1/cs/configs?tenant=test&group=G&dataId=a`;
      assert.equal((await fetch(url)).status, 404);
      await go("Access > Enforcement");
      await see("Read G:config/a");
      await click("Enforce Test");
      await fill("Type test to confirm", "test");
      await confirm("Enforce");
      assert.equal((await fetch(url)).status, 403);
    },
  },

  "check whether another site could take over": {
    as: "oncall",
    clicks: 1,
    async prepare({ server, application, startOtherCluster }) {
      const other = await startOtherCluster();
      const put = (target, path, query, body) =>
        target.sendJson("PUT", `v3/console/core/${path}`, query, body);
      const rule = { namespaceId: "prod", name: "failover" };
      const services = { kind: "service", groupName: "*", pattern: "*" };
      await other.register({ namespaceId: "prod", serviceName: "orders", ip: "127.0.1.1" });
      await put(other, "sharing/export", rule, { ...services, consumers: [], roles: ["site"] });
      const request = { name: "site", role: "site", ttlSeconds: 3600 };
      const { token } = await other.json("POST", "v3/auth/token", request);

      const mirror = { namespaceId: "shanghai-prod" };
      const servers = [new URL(other.url).origin];
      await put(server, "site", { name: "shanghai" }, { servers, token });
      const origin = { site: "shanghai", sourceNamespaceId: "prod", consumers: ["prod"] };
      await put(server, "mirror", mirror, origin);
      await put(server, "sharing/link", rule, { ...services, sources: [mirror] });
      await application("gateway", "127.0.2.1", { calls: ["orders"] });
    },
    async run({ go, see }) {
      await go("Namespaces > Sites");
      await see("Other sites could take over the services that clients use.");
    },
  },
};
