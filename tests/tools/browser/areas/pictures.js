// The screenshots in docs/pictures. The console's README has the command.

const { once } = require("node:events");
const { createServer } = require("node:net");
const { setTimeout: sleep } = require("node:timers/promises");

const PROD = "7f3c9a52-1b6e-4d08-9c41-e2a85b7d6f10";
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

/** Seconds of traffic before the overview's screenshot, so that its charts have samples. */
const TRAFFIC_S = Number(process.env.TRAFFIC_S ?? 190);

async function addServices(server) {
  // Only the third instance of `payments` passes its health check.
  const healthy = createServer((socket) => socket.on("error", () => {}).end());
  await once(healthy.listen(0, "127.0.0.3").unref(), "listening");
  const value = JSON.stringify({ max: 3000, min: 500, factor: 0 });
  await server.api("PUT", "v1/ns/operator/switches", { entry: "tcpHealthParams", value });
  for (const last of [1, 2, 3]) {
    const metadata = { zone: `cn-hangzhou-${"abc"[last - 1]}`, version: "2.1.0" };
    const instance = {
      namespaceId: PROD,
      ip: `127.0.0.${last}`,
      port: healthy.address().port,
      ephemeral: false,
    };
    await server.api("POST", "v1/ns/instance", {
      ...instance,
      serviceName: "payments",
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

module.exports = {
  documentation: {
    manual: true,
    async run({ page, server, open, see, dialog, shot }) {
      const publish = (dataId, content, appName) =>
        server.publish({ tenant: PROD, dataId, content, appName, type: dataId.split(".").at(-1) });
      const save = async (name) => {
        await page.mouse.move(0, 0);
        await shot(name, { all: Boolean(process.env.ALL_VARIANTS) });
      };
      await server.addNamespace(PROD, "Production");
      await server.addNamespace("staging", "Staging");
      await addServices(server);
      for (let second = 0; second < TRAFFIC_S; second++) {
        await publish("stock.yaml", `batch-size: ${second}\n`, "stock");
        await sleep(1000);
      }
      await publish("gateway.yaml", "routes: []\n", "gateway");
      await publish("orders.yaml", "timeout: 3s\n", "orders");
      await publish("feature-flags.json", '{"checkout": true}\n', "gateway");
      await publish("logging.properties", "logging.level.root=INFO\n", "");
      await publish("payments.yaml", PAYMENTS.replace("20\n", "10\n"), "payments");
      await publish("payments.yaml", PAYMENTS, "payments");

      const config = `#/ns/${PROD}/configs/DEFAULT_GROUP/payments.yaml`;
      await open(`#/ns/${PROD}/configs`);
      await save("configurations");
      await open();
      await see("1 of 3 healthy");
      await page.locator("canvas").first().waitFor();
      await save("now");
      await open(`#/ns/${PROD}/services/DEFAULT_GROUP/payments`);
      await save("service");
      await open(`#/ns/${PROD}/dependencies`);
      await save("dependencies");
      await open(`${config}/versions`);
      await save("versions");
      await open(`${config}/edit`);
      // `fill` can type before CodeMirror has seen its selection. Chromium then replaces the text
      // itself, with inline styles that violate the content security policy.
      await page.locator(".cm-content").press("Control+a");
      await page.keyboard.insertText(PAYMENTS.replace("db1", "db2"));
      await page.keyboard.press("Control+s");
      await dialog.getByText("db2").first().waitFor();
      await save("review");
    },
  },
};
