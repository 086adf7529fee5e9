// Client problems, and the explanations of configs and services, in both languages.

const assert = require("node:assert/strict");

const PROD = "7f3c2a9e-prod";
const CONFIG = { module: "config" };

/** Metadata with which an instance becomes unhealthy immediately, and stays registered. */
const UNHEALTHY = { "preserved.heart.beat.interval": "100", "preserved.heart.beat.timeout": "500" };

async function setUp(tab, language) {
  const { page, server } = tab;
  const say = (en, zh) => (language === "zh" ? zh : en);
  await server.addNamespace(PROD, "Production");
  await server.addUser("shop", { [PROD]: "rw" });
  const token = await server.tokenOf("shop");
  return {
    ...tab,
    say,
    connect: (app, ip, options) => server.client({ app, ip, token, namespace: PROD, ...options }),
    /** Waits for a row that has all the texts, and returns it. */
    async row(...texts) {
      const rows = texts.reduce(
        (all, hasText) => all.filter({ hasText }),
        page.locator("tbody tr"),
      );
      await rows.first().waitFor();
      return rows.first();
    },
    async checkPage(picture) {
      await tab.settled();
      await tab.checkAccessibility(say(undefined, ["light"]));
      await tab.checkPhone();
      await tab.shot(`${picture}-${language}`);
    },
  };
}

async function problems(tab) {
  const { page, server, open, see, click, fill, until, say, connect, row, checkPage, MARKUP } = tab;
  const read = (client, dataId) =>
    client.call("ConfigQueryRequest", { dataId, group: "DEFAULT_GROUP", tenant: PROD });
  await open("#/problems");
  await see(say("No client problems", "没有客户端问题"));

  await server.publish({ tenant: PROD, dataId: "orders.yaml", content: "a: 1" });
  await server.addUser("reports", { public: "r" });
  await (await connect("storefront", "127.0.3.1", { labels: CONFIG })).listen("orders.yaml");
  await (await connect("storefront", "127.0.3.1")).register("storefront");
  await (await connect("orders", "127.0.3.2", { labels: CONFIG })).listen("orders.yml");
  const misplaced = { namespace: "Production", token: server.token };
  await (await connect("search", "127.0.3.3", misplaced)).subscribe("storefront");
  await read(
    await connect(MARKUP, "127.0.3.4", { token: await server.tokenOf("reports") }),
    "orders.yaml",
  );
  // The login and the connection come from the same address.
  await assert.rejects(server.tokenOf("shop", "mistyped"));
  await read(await connect("billing", undefined, { token: null, labels: CONFIG }), "orders.yaml");
  await until(async () => (await server.json("GET", "v3/console/nacre/problems")).total >= 5);

  await open("#/?namespaceId=*");
  await row(say("Wrong password", "密码错误"), "shop", say("Resetting it would", "重置密码会"));
  await row("billing", say("fix it first.", "请先解决登录问题。"));
  await row(
    MARKUP,
    "reports",
    say(
      "Production, group DEFAULT_GROUP, config orders.yaml",
      "Production，分组 DEFAULT_GROUP，配置 orders.yaml",
    ),
  );
  await row("search", say(`Use its ID instead: ${PROD}`, `请改用其 ID：${PROD}`));
  await checkPage("problems-overview");
  await open("#/?namespaceId=public");
  await click(say("Production (not created) (1)", "Production（未创建） (1)"), "link");
  await see(say("No namespace has the ID Production.", "不存在 ID 为 Production 的命名空间。"));
  await row("search");
  await checkPage("problems-namespace");
  await open("#/ns/Production/configs");
  await see(say("is the name of the namespace", "是命名空间的名称"));
  await checkPage("unknown-namespace");
  await click(say("Open it", "前往"), "link");
  await see(say(`Production (ID: ${PROD})`, `Production（ID：${PROD}）`));

  await open("#/problems");
  await row("billing");
  await fill(say("Exact address, application or ID", "完整的地址、应用名或 ID"), "orders");
  await until(async () => (await page.locator("tbody tr").count()) === 1);
  await click("orders.yaml", "link");
  await page.getByRole("heading", { name: "orders.yaml" }).waitFor();

  await open("#/clients");
  await row("billing", say("Wrong password", "密码错误"));
  await row(
    "storefront",
    "shop",
    "Production",
    say("Discovery", "服务发现"),
    say("Active", "正常"),
  );
  await row("storefront", "shop", "Production", say("Config", "配置管理"));
  await checkPage("problems-clients");
  await click("127.0.3.2", "link");
  await see(say("another extension: orders.yaml", "扩展名不同的配置：orders.yaml"));
  const listens = await row("orders.yml", say("Does not exist", "不存在"));
  await checkPage("problems-client");
  await listens.getByRole("link", { name: say("Explain", "诊断") }).click();
  await see(say("What 127.0.3.2 receives", "127.0.3.2 收到的内容"));
  await see(say("has no content for the client", "收不到内容"));
  await checkPage("explain-missing");
  await click("orders.yml", "link");
  await row("127.0.3.2", say("No content", "无内容"));

  // A user sees no problem of another namespace.
  await tab.logIn("reports");
  await open("#/problems");
  await row(MARKUP);
  assert.equal(await page.locator("tbody tr").count(), 1);
}

/** Lets the namespace dev use everything of one kind in production. */
async function share(server, kind) {
  const rule = { kind, groupName: "*", pattern: "*" };
  const put = (type, namespaceId, fields) =>
    server.sendJson(
      "PUT",
      `v3/console/core/sharing/${type}`,
      { namespaceId, name: "shared" },
      { ...rule, ...fields },
    );
  await server.addNamespace("dev", "Development");
  await put("export", PROD, { consumers: ["dev"] });
  await put("link", "dev", { sources: [{ namespaceId: PROD }] });
}

async function configs({ server, open, see, click, fill, say, connect, row, checkPage }) {
  const config = { tenant: PROD, dataId: "orders.yaml" };
  const address = say("Client's IP address", "客户端 IP 地址");
  await server.publish({ ...config, content: "pool: 10" });
  await server.publish({ ...config, content: "pool: 20" }, { betaIps: "127.0.3.2" });
  await share(server, "config");
  const linked = { namespace: "dev", token: server.token };
  for (const [ip, options] of [["127.0.3.1"], ["127.0.3.2"], ["127.0.3.3", linked]])
    await (await connect("orders", ip, options)).listen("orders.yaml");

  await open(`#/ns/${PROD}/configs/DEFAULT_GROUP/orders.yaml`);
  await click(say("Explain", "诊断"), "link");
  await see(say("this namespace's own config", "此命名空间自己的配置"));
  await row("127.0.3.3", "Development");
  await checkPage("explain-config");
  await fill(address, "127.0.3");
  await see(say("Enter a complete IP address.", "请输入完整的 IP 地址。"));
  await fill(address, "127.0.3.2");
  await see(say("It is the gray release beta", "因此收到灰度版本 beta"));
  await fill(address, "127.0.3.1");
  await see(say("matches none of the gray rules", "不匹配下列任何灰度规则"));
  await fill(address, "127.0.3.9");
  await see(say("No client at 127.0.3.9 listens", "127.0.3.9 上没有客户端监听"));
  await open("#/ns/dev/configs/DEFAULT_GROUP/orders.yaml/explain?client=127.0.3.3");
  await see(say("through the link shared", "通过引用 shared"));
  await checkPage("explain-linked");

  const key = { groupName: "DEFAULT_GROUP", dataId: "flags.yaml" };
  await server.publish({ tenant: PROD, ...key, content: "on: false" });
  await (await connect("orders", "127.0.3.4")).listen(key.dataId);
  const { md5 } = await server.json("GET", "v3/console/cs/config", { namespaceId: PROD, ...key });
  const { id, digest } = await server.sendJson(
    "POST",
    "v3/console/cs/change",
    { namespaceId: PROD },
    {
      items: [{ action: "publish", ...key, baseMd5: md5, content: "on: true" }],
      plan: { stages: [{ clients: 1, bakeSeconds: 3600 }] },
    },
  );
  await server.api("POST", "v3/console/cs/change/action", {
    namespaceId: PROD,
    id,
    digest,
    action: "publish",
  });
  await open(`#/ns/${PROD}/configs/DEFAULT_GROUP/flags.yaml/explain?client=127.0.3.4`);
  await see(say("a rollout, which has selected this client", "分批发布已选中此客户端"));
  await checkPage("explain-rollout");
  await click(say(`Rollout of change ${id}`, `变更单 ${id} 的分批发布`), "link");
  await see("on: true");
}

async function services({ server, open, see, click, until, say, connect, row, checkPage }) {
  const service = { namespaceId: PROD, serviceName: "payments" };
  const instances = [{}, { weight: 0 }, {}, { metadata: UNHEALTHY }, { clusterName: "west" }];
  for (const [index, instance] of instances.entries())
    await server.register({
      ...service,
      clusterName: "east",
      ip: `127.0.4.${index + 1}`,
      ...instance,
    });
  const third = { ...service, clusterName: "east", ip: "127.0.4.3", port: 8080 };
  await server.api("PUT", "v1/ns/instance", { ...third, enabled: false });
  await server.api("PUT", "v1/ns/service", { ...service, protectThreshold: 0.8 });
  await share(server, "service");
  await (
    await connect("orders", "127.0.3.1")
  ).succeed("SubscribeServiceRequest", {
    namespace: PROD,
    groupName: "DEFAULT_GROUP",
    serviceName: "payments",
    subscribe: true,
    clusters: "east",
  });
  await (
    await connect("checkout", "127.0.3.2", { namespace: "dev", token: server.token })
  ).subscribe("payments");
  await until(
    async () => (await server.json("GET", "v3/console/nacre/explain/service", service)).protected,
  );

  await open(`#/ns/${PROD}/services/DEFAULT_GROUP/payments?tab=subscribers`);
  await row("checkout", "Development");
  await checkPage("linked-subscribers");
  await click(say("Explain", "诊断"), "link");
  await see(say("Calls can go to 3 of 5 instances.", "5 个实例中有 3 个可被调用。"));
  await click("127.0.3.1", "link");
  await click(say("Explain payments", "诊断 payments"), "link");
  await see(
    say("cluster filter, east, excludes 1 instance", "只订阅集群 east，因此排除了 1 个实例"),
  );
  await see(say("protection threshold of 0.8", "保护阈值 0.8"));
  await row("127.0.4.3", say("Disabled", "已下线"), say("Overridden", "已覆盖"));
  await checkPage("explain-service");
  await open("#/ns/dev/services/DEFAULT_GROUP/payments/explain");
  await see(
    say("The link shared adds the instances of Production", "引用 shared 提供了来自 Production"),
  );
  await open(`#/ns/${PROD}/services/DEFAULT_GROUP/payment`);
  await click(say("Explain", "诊断"), "link");
  await see(say("A similar name exists: payments", "存在相似的名称：payments"));
}

const JOURNEYS = {
  "problems are shown with their causes": problems,
  "a config is explained": configs,
  "a service is explained": services,
};

for (const [name, steps] of Object.entries(JOURNEYS)) {
  const journey = (locale, language) => ({
    locale,
    run: async (tab) => steps(await setUp(tab, language)),
  });
  module.exports[`${name}, in English`] = journey("en-US", "en");
  module.exports[`${name}, in Chinese`] = journey("zh-CN", "zh");
}
