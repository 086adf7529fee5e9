// Opens every page of the navigation in Chinese, with data and faults. No page may show an English
// phrase, or a namespace's ID without its name. The data itself therefore has no phrases.

const assert = require("node:assert/strict");
const { Server } = require("../harness/server.js");

const namespaceId = "5f1c9a2e-77b0-4c1d";
const NAME = "支付生产";
const groupName = "DEFAULT_GROUP";
const CHANGE = "v3/console/cs/change";

/** Two words in a row, of which the second is no proper name, or a capitalized word by itself. */
const ENGLISH = /(?<![\w./:-])[A-Za-z][a-z]+ [a-z]{2,}(?![\w/:=-]|\.\w)|^[A-Z][a-z]+$/;

/** Commands, and terms that Chinese texts keep. */
const KEPT = /nacre( [a-z-]+)+|\b(Leader|Follower|Agent|Prompt|Skill|Dubbo|Ctrl|English)\b/g;

/** The visible texts and the labels of a page, except for code. */
function readTexts() {
  const texts = [];
  for (const element of document.body.querySelectorAll("*")) {
    const isShown = (element.closest("select") ?? element).checkVisibility();
    if (!isShown || element.closest("code, pre, kbd")) continue;

    const own = [...element.childNodes].filter((node) => node instanceof Text);
    texts.push(
      own
        .map((node) => node.data)
        .join("")
        .trim(),
    );
    texts.push(element.title, element.ariaLabel, element.placeholder);
  }
  return texts.filter(Boolean);
}

/** The rows and blocks that show `id`, but not `name`. */
function findUnnamed([id, name]) {
  const blocks = [...document.body.querySelectorAll("*")]
    .filter((element) => element.checkVisibility() && !element.closest("pre"))
    .filter((element) => [...element.childNodes].some((node) => node.data?.includes(id)))
    .map((element) => element.closest("tr, li") ?? element.closest("p, div"));
  return blocks.map((block) => block.innerText).filter((text) => !text.includes(name));
}

const share = (server, side, query, body) =>
  server.sendJson("PUT", `v3/console/core/sharing/${side}`, query, {
    kind: "service",
    groupName: "*",
    pattern: "*",
    ...body,
  });

async function addConfigs(server) {
  const config = (dataId) => ({ tenant: namespaceId, group: groupName, dataId, content: "a=1" });
  for (const dataId of ["app", "old"]) await server.publish(config(dataId));
  await server.publish(config("app"), { betaIps: "127.0.0.22" });
  await server.api("DELETE", "v1/cs/configs", config("old"));

  const create = (dataId, baseMd5, plan) => {
    const items = [{ action: "publish", groupName, dataId, baseMd5, content: "a=2" }];
    return server.sendJson("POST", CHANGE, { namespaceId }, { items, plan });
  };
  const act = ({ id, digest }, action) =>
    server.api("POST", `${CHANGE}/action`, { namespaceId, id, digest, action });
  const reverted = await create("new", "");
  for (const action of ["publish", "revert"]) await act(reverted, action);

  const stale = await create("taken", "");
  const ann = { authorization: `Bearer ${await server.tokenOf("ann")}` };
  await server.api(
    "POST",
    `${CHANGE}/action`,
    { namespaceId, id: stale.id, digest: stale.digest, action: "approve" },
    ann,
  );
  await server.publish(config("taken"));

  const { md5 } = await server.json("GET", "v3/console/cs/config", {
    namespaceId,
    groupName,
    dataId: "app",
  });
  await act(await create("app", md5, { stages: [{ clients: 1, bakeSeconds: 600 }] }), "publish");
}

async function addClients(server) {
  const client = await server.client({ namespace: namespaceId, token: null });
  await client.register("orders");
  for (const service of ["orders", "order"]) await client.subscribe(service);
  for (const dataId of ["app", "App"]) await client.listen(dataId);

  await server.register({ namespaceId, serviceName: "stock", ip: "127.0.0.5" });
  await server.api("POST", "v3/console/ns/drain", { ip: "127.0.0.5", force: true });
  await (
    await server.client()
  ).succeed("LockOperationRequest", {
    lockInstance: {
      key: "job",
      lockType: "REENTRANT",
      expiredTime: 600_000,
      owner: "a",
      waitTime: -1,
    },
    lockOperationEnum: "ACQUIRE",
  });
  await server.api("PUT", "v3/console/nacre/limits", {
    pointName: "ConfigPublish",
    maxCount: 1000,
  });
  await server.api("POST", "v3/console/ai/prompt/draft", {
    namespaceId,
    promptKey: "greeting",
    template: "你好",
  });
  return client;
}

/** Adds a mirror whose origin then stops, and a link that gets nothing from it. */
async function addBrokenMirror(server, until) {
  const origin = new Server({ binary: server.binary, auth: true });
  try {
    await origin.start();
    await origin.createAdministrator();
    await share(
      origin,
      "export",
      { namespaceId: "public", name: "all" },
      { consumers: [], roles: ["site"] },
    );
    const { token } = await origin.json("POST", "v3/auth/token", {
      name: "site",
      role: "site",
      ttlSeconds: 3600,
    });

    await server.sendJson(
      "PUT",
      "v3/console/core/site",
      { name: "sh" },
      { servers: [new URL(origin.url).origin], token },
    );
    await server.sendJson(
      "PUT",
      "v3/console/core/mirror",
      { namespaceId: "sh" },
      { site: "sh", sourceNamespaceId: "public", consumers: [namespaceId] },
    );
    for (const kind of ["service", "config"]) {
      await share(
        server,
        "link",
        { namespaceId, name: kind, force: true },
        { kind, sources: [{ namespaceId: "sh" }] },
      );
    }
    await until(async () =>
      (await server.api("GET", "v3/console/core/sites")).includes("link-broken"),
    );
  } finally {
    await origin.stop();
  }
}

async function run({ page, server, open, see, settled, until, shot, pageUrls }) {
  await server.addNamespace(namespaceId, NAME);
  await server.addUser("ann", { [namespaceId]: "rw" });
  await server.api("POST", "v3/auth/token", { name: "ci", role: "ann", ttlSeconds: 3600 });
  await addConfigs(server);
  const client = await addClients(server);
  await addBrokenMirror(server, until);
  await server.addNamespace("test", "测试");
  await server.api("PUT", "v3/auth/enforcement", { namespaceId: "test", enforced: true });
  await server.sendJson("PUT", "v3/console/cs/policy", { namespaceId: "test" }, { name: "review" });
  await server.nodes[2].kill();

  const base = `#/ns/${namespaceId}`;
  const config = `${base}/configs/${groupName}/app`;
  const expected = {
    "#/?namespaceId=*": ["有成员无法访问", "有镜像未同步", "无法投递到", "未匹配任何命名空间"],
    "#/enforcement": ["只观察了", `${NAME}（ID：${namespaceId}）`],
    "#/ns/test/policies": ["review"],
    "#/sites": ["未向角色 site 开放", "无法连接"],
    [`${base}/sharing`]: ["未向角色 site 开放"],
    [`${base}/changes/2`]: ["回滚变更单 1"],
    [`${base}/changes/3`]: ["已被其他写入方"],
    [`${base}/changes/4`]: ["观察的监听者"],
    [`${base}/configs/${groupName}/new/versions`]: ["变更单 1"],
    [`${config}/explain`]: ["127.0.0.22"],
    [`${base}/services/${groupName}/order/explain`]: ["orders"],
    [config]: ["接收方"],
    [`${config}/versions`]: ["开始灰度"],
    [`${config}/edit?gray=beta`]: ["监听者的地址"],
    [`${base}/services/${groupName}/orders`]: ["127.0.0.1:8080"],
    [`#/clients/${client.id}`]: ["orders"],
    "#/find?text=127.0.0.5": ["stock"],
  };

  await open(`${base}/configs`);
  const navigation = await pageUrls();
  assert.ok(navigation.includes("#/enforcement"), `the navigation has only ${navigation}`);

  const faults = [];
  for (const route of new Set([...navigation, ...Object.keys(expected)])) {
    await open(route);
    for (const text of expected[route] ?? []) await see(text);
    await settled();
    await shot(`zh${route.replace(base, "").replace(/\W+/g, "-")}`, { all: false });

    const texts = await page.evaluate(readTexts);
    const english = texts.filter((text) => ENGLISH.test(text.replace(KEPT, "_")));
    const unnamed = await page.evaluate(findUnnamed, [namespaceId, NAME]);
    faults.push(...[...english, ...unnamed].map((text) => `${route}: ${text}`));
  }
  assert.equal(faults.length, 0, faults.join("\n"));
}

module.exports = {
  "every page is in Chinese, and names its namespaces": {
    locale: "zh-CN",
    cluster: true,
    settings: {
      "nacos.core.auth.enabled": false,
      "nacre.auth.observe": true,
      "nacos.plugin.control.manager.type": "nacos",
      "nacre.webhook.1.url": "http://127.0.0.1:0/hook",
      "nacre.webhook.1.namespaces": `${namespaceId},shop`,
    },
    run,
  },
};
