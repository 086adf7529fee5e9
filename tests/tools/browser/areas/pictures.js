// The screenshots in docs/pictures. The console's README has the command.

const { once } = require("node:events");
const { createServer } = require("node:net");

const PROD = "prod";
const GROUP = "DEFAULT_GROUP";
const CHANGE = "v3/console/cs/change";
const DUBBO = "providers:com.example.trade.order.facade.OrderQueryFacadeService:1.0.0:";
const CALLS = {
  gateway: ["orders", "payments", "stock"],
  orders: ["payments", "stock"],
  stock: [],
};
const PAYMENTS = `server:
  port: 8080
spring:
  datasource:
    url: jdbc:mysql://db1/payments
    hikari:
      maximum-pool-size: 20
retry:
  attempts: 3
  backoff: 200ms
`;

const ordersOf = (environment, poolSize) => `spring:
  datasource:
    url: jdbc:mysql://${environment}-db/orders
    password: ${environment}-s3cret
orders:
  pool-size: ${poolSize}
`;

function helpers(tab) {
  const { page, server, shot, until } = tab;
  return {
    ...tab,
    publish: (dataId, content, more) =>
      server.publish({ tenant: PROD, dataId, content, type: dataId.split(".").at(-1), ...more }),
    recorded: (filter) =>
      until(async () => (await server.json("GET", "v3/console/nacre/timeline", filter)).rows[0]),
    async save(name) {
      await page.mouse.move(0, 0);
      await tab.settled();
      await shot(name, { all: Boolean(process.env.ALL_VARIANTS) });
    },
  };
}

async function speedUpHealthChecks({ server }) {
  const value = JSON.stringify({ max: 3000, min: 500, factor: 0 });
  await server.api("PUT", "v1/ns/operator/switches", { entry: "tcpHealthParams", value });
}

async function addConfigs({ publish }) {
  await publish("stock.yaml", "batch-size: 100\n", { appName: "stock" });
  await publish("gateway.yaml", "routes: []\n", { appName: "gateway" });
  await publish("orders.yaml", "timeout: 3s\n", { appName: "orders" });
  await publish("feature-flags.json", '{"checkout": true}\n', { appName: "gateway" });
  await publish("logging.properties", "logging.level.root=INFO\n");
  await publish("payments.yaml", PAYMENTS.replace("20\n", "10\n"), { appName: "payments" });
}

async function addServices({ server }) {
  // Only the third instance of `payments` passes its health check.
  const healthy = createServer((socket) => socket.on("error", () => {}).end());
  await once(healthy.listen(0, "127.0.0.3").unref(), "listening");

  for (const last of [1, 2, 3]) {
    const metadata = { zone: `cn-hangzhou-${"abc"[last - 1]}`, version: "2.1.0" };
    await server.api("POST", "v1/ns/instance", {
      namespaceId: PROD,
      serviceName: "payments",
      ip: `127.0.0.${last}`,
      port: healthy.address().port,
      ephemeral: false,
      metadata: JSON.stringify(metadata),
    });

    for (const [index, [app, callees]] of Object.entries(CALLS).entries()) {
      const ip = `127.0.${index + 1}.${last}`;
      const client = await server.client({ app, ip, namespace: PROD });
      await client.register(app, { ip, metadata });
      if (app === "orders") await client.register(DUBBO, { ip, port: 20880, metadata });
      for (const callee of callees) await client.subscribe(callee);
      for (const dataId of ["payments.yaml", `${app}.yaml`]) await client.listen(dataId);
    }
  }
}

/** Creates a draft of ann's with three stages, which needs an approval. */
async function propose({ server }) {
  const key = { namespaceId: PROD, groupName: GROUP, dataId: "orders.yaml" };
  const { namespaceId, ...name } = key;
  await server.addUser("ann", { [PROD]: "rw" });
  await server.sendJson(
    "PUT",
    "v3/console/cs/policy",
    { namespaceId },
    { name: "orders", ...name },
  );

  const baseMd5 = (await server.json("GET", "v3/console/cs/config", key)).md5;
  const item = { action: "publish", ...name, type: "yaml", content: "timeout: 5s\n", baseMd5 };
  const sizes = [{ clients: 1 }, { percent: 50 }, { percent: 100 }];
  const plan = { stages: sizes.map((size) => ({ ...size, bakeSeconds: 600 })) };
  const draft = { comment: "Wait longer for the bank", items: [item], plan };
  await server.sendJson("POST", CHANGE, { namespaceId }, draft, await server.tokenOf("ann"));
}

async function saveLists({ open, see, save }) {
  await open(`#/?namespaceId=${PROD}`);
  for (const text of ["1 of 3 healthy", "Change 1", "published payments.yaml"]) await see(text);
  await save("now");

  for (const [name, path, text] of [
    ["application", "applications/gateway", "gateway.yaml"],
    ["configurations", "configs", "stock.yaml"],
    ["service", `services/${GROUP}/payments`, "Unhealthy"],
    ["dependencies", "dependencies", "Depends on"],
    ["versions", `configs/${GROUP}/payments.yaml/versions`, "1 line added"],
  ]) {
    await open(`#/ns/${PROD}/${path}`);
    await see(text);
    await save(name);
  }
}

async function saveReview({ page, dialog, open, click, save }) {
  await open(`#/ns/${PROD}/configs/${GROUP}/payments.yaml/edit`);
  // `fill` can type before CodeMirror has seen its selection. Chromium then replaces the text
  // itself, with inline styles that violate the content security policy.
  await page.locator(".cm-content").press("Control+a");
  await page.keyboard.insertText(PAYMENTS.replace("db1", "db2"));
  await page.keyboard.press("Control+s");
  await dialog.getByText("db2").first().waitFor();
  await save("review");

  await click("Publish");
  await dialog.waitFor({ state: "detached" });
  await page.reload();
}

async function saveRollout({ server, open, see, save }) {
  const key = { namespaceId: PROD, id: 1 };
  const { digest } = await server.json("GET", CHANGE, key);
  const act = (action) => server.api("POST", `${CHANGE}/action`, { ...key, digest, action });
  for (const action of ["approve", "publish"]) await act(action);
  await open(`#/ns/${PROD}/changes/1`);
  await see("1 of 3 clients selected, 1 updated");
  await act("advance");
  await see("2 of 3 clients selected, 2 updated");
  await save("change");
}

/** A service goes down after a publish, and recovers. */
async function saveOutage({ page, server, open, publish, recorded, save }) {
  async function startCart() {
    const ip = "127.0.4.1";
    const client = await server.client({ app: "cart", ip, namespace: PROD });
    await client.register("cart", { ip });
    await client.listen("redis.yaml");
    return client;
  }
  await publish("redis.yaml", "port: 6379\n");
  const cart = await startCart();
  await (await server.client({ app: "shop", namespace: PROD })).subscribe("cart");
  await recorded({ kind: "instance-registered", serviceName: "cart" });

  const since = Date.now();
  await publish("redis.yaml", "port: 6397\n");
  await recorded({ dataId: "redis.yaml", since });
  cart.close();
  await recorded({ kind: "service-down" });
  await startCart();
  await recorded({ kind: "service-recovered" });

  await open(`#/timeline?namespaceId=${PROD}`);
  await page.getByRole("region", { name: "Current outages" }).waitFor({ state: "detached" });
  await page.getByText("Before the outage").click();
  await page.locator(".timeline-sequence", { hasText: "redis.yaml" }).waitFor();
  await save("timeline");
}

async function savePromotion({ open, see, click, publish, save }) {
  const newKeys = "  express:\n    enabled: true\n    carrier: postal\n";
  const shop = { group: "SHOP", type: "yaml" };
  await publish("orders-test.yml", ordersOf("test", 5) + newKeys, { ...shop, tenant: "test" });
  await publish("orders-prod.yml", ordersOf("prod", 50), shop);

  await open(`#/ns/test/configs/SHOP/orders-test.yml/compare?namespace=${PROD}`);
  await see("Promote 2 keys");
  await save("promote");
  await click("中文");
  await see("同步 2 个配置项");
  await save("promote-zh");
}

module.exports = {
  documentation: {
    manual: true,
    async run(plainTab) {
      const tab = helpers(plainTab);
      await tab.server.addNamespace(PROD, "Production");
      await tab.server.addNamespace("test", "Test");
      for (const step of [speedUpHealthChecks, addConfigs, addServices, propose]) await step(tab);
      await tab.recorded({ kind: "instance-unhealthy" });
      await tab.publish("payments.yaml", PAYMENTS, { appName: "payments" });

      for (const step of [saveLists, saveReview, saveRollout, saveOutage, savePromotion])
        await step(tab);
    },
  },
};
