// The namespaces and users that all tasks share, and functions that prepare and inspect their data.

const { ADMIN, Server } = require("../harness/server.js");
const { until } = require("../harness/wait.js");

const GROUP = "DEFAULT_GROUP";
const NAMESPACES = { dev: "Development", test: "Test", prod: "Production" };

/** The resources that each user may use. Each user has a role of the same name. */
const USERS = {
  lead: { "dev:*:*": "rw", "test:*:*": "rw", "prod:*:*": "rw" },
  dev1: { "prod:PAY:*": "rw" },
  oncall: { "prod:*:*": "r", "console/on-call": "r" },
};

/** Configs of this group need an approval in production. */
const PROTECTED = { namespaceId: "prod", groupName: "PAY" };

function fixtures(server) {
  const otherClusters = [];
  const config = (dataId, { namespaceId = "prod", groupName = GROUP } = {}) =>
    server.json("GET", "v3/console/cs/config", { namespaceId, groupName, dataId });

  return {
    server,
    config,
    content: async (...key) => (await config(...key))?.content,

    publish: (dataId, content, { namespaceId = "prod", groupName = GROUP } = {}) =>
      server.publish({
        tenant: namespaceId,
        group: groupName,
        dataId,
        content,
        type: dataId.endsWith(".json") ? "json" : "yaml",
      }),

    /** Connects an application in production. It registers services at its address. */
    async application(app, ip, { listens = [], provides = [], calls = [], metadata } = {}) {
      const client = await server.client({ app, ip, namespace: "prod" });
      for (const dataId of listens) await client.listen(dataId);
      for (const service of provides) await client.register(service, { ip, metadata });
      for (const service of calls) await client.subscribe(service);
      return client;
    },

    /** Starts a second cluster, which has only the namespace prod and its administrator. */
    async startOtherCluster() {
      const other = new Server({ binary: server.binary, auth: true });
      otherClusters.push(other);
      await other.start();
      await other.createAdministrator();
      await other.addNamespace("prod", NAMESPACES.prod);
      return other;
    },

    stopOtherClusters: () => Promise.all(otherClusters.map((other) => other.stop())),

    /** Waits until the timeline has an event that matches. */
    recorded: (filter) =>
      until(async () => (await server.json("GET", "v3/console/nacre/timeline", filter)).rows[0]),
  };
}

async function setUpCompany(server) {
  for (const [id, name] of Object.entries(NAMESPACES)) await server.addNamespace(id, name);

  for (const [role, permissions] of Object.entries(USERS)) {
    await server.addUser(role);
    for (const [resource, action] of Object.entries(permissions))
      await server.api("POST", "v3/auth/permission", { role, resource, action });
  }

  // The exemption lets `publish` prepare protected configs.
  const { namespaceId, groupName } = PROTECTED;
  const policy = { name: "payments", groupName, exemptUsers: [ADMIN] };
  await server.sendJson("PUT", "v3/console/cs/policy", { namespaceId }, policy);
  return fixtures(server);
}

module.exports = { PROTECTED, setUpCompany };
