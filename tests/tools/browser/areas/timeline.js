// The timeline, and services that are down.

const assert = require("node:assert/strict");
const { isDeepStrictEqual } = require("node:util");

const CHANGE = "v3/console/cs/change";
const NAMESPACE = "prod";
const SERVICES = `#/ns/${NAMESPACE}/services`;
const SEARCH = "Service, data ID or IP address";
const ORDERS = `${SERVICES}/DEFAULT_GROUP/orders`;

const rows = (page, hasText) => page.locator(".timeline-table tbody tr", { hasText });
const queryOf = (page) => new URLSearchParams(new URL(page.url()).hash.split("?")[1]);

const publish = (server, dataId, content, tenant = NAMESPACE) =>
  server.publish({ tenant, dataId, content });

async function startProvider(server, ip, names = ["orders"]) {
  const client = await server.client({ namespace: NAMESPACE, app: names[0], ip });
  for (const name of names) await client.register(name, { ip });
  return client;
}

/** Waits until the server has stored `count` events that match. */
const stored = ({ server, until }, filter, count = 1) =>
  until(async () => {
    const page = await server.json("GET", "v3/console/nacre/timeline", filter);
    return page.rows.length >= count;
  });

async function logInAsReader({ server, logIn }) {
  await server.addNamespace(NAMESPACE, "Production");
  await server.addUser("oncall", { [NAMESPACE]: "r" });
  await logIn("oncall");
}

/** Two providers with two subscribers get a new config. Returns the function that kills them. */
async function prepareOutage(tab, names = ["orders"]) {
  const { server, until } = tab;
  await logInAsReader(tab);
  await publish(server, "redis.yml", "port: 6379");

  const providers = [];
  for (const ip of ["127.0.0.11", "127.0.0.12"]) {
    providers.push(await startProvider(server, ip, names));
    await providers.at(-1).listen("redis.yml");
  }
  for (const app of ["cart", "gateway"]) {
    const consumer = await server.client({ namespace: NAMESPACE, app });
    for (const name of names) await consumer.subscribe(name);
  }
  await stored(tab, { kind: "instance-registered", address: "127.0.0.12" });

  await publish(server, "redis.yml", "port: 6397");
  await until(() => providers.every(({ contents }) => contents["redis.yml"] === "port: 6397"));
  await publish(server, "unrelated.yml", "a: 1");
  await stored(tab, { dataId: "unrelated.yml" });
  return () => providers.forEach((provider) => provider.close());
}

async function checkPage({ shot, settled, checkAccessibility, checkPhone }, name) {
  await settled();
  await shot(name);
  await checkAccessibility();
  await checkPhone();
}

/** Makes one action of each kind whose request and effect are separate records. */
async function operate(tab) {
  const { server } = tab;
  const namespaceId = NAMESPACE;
  await logInAsReader(tab);
  await startProvider(server, "127.0.0.11");
  await startProvider(server, "127.0.0.12", ["search"]);
  await startProvider(server, "127.0.0.13", ["billing"]);
  const edit = (serviceName, ip, values) => {
    const instances = JSON.stringify([{ ip, port: 8080, clusterName: "DEFAULT" }]);
    const request = { namespaceId, serviceName, instances, ...values };
    return server.api("PUT", "v3/console/nacre/instances", request);
  };
  await edit("orders", "127.0.0.11", { enabled: false });
  await edit("search", "127.0.0.12", { weight: 0.3 });
  const drain = { namespaceId, ip: "127.0.0.13", port: 8080, force: true };
  await server.api("POST", "v3/console/ns/drain", drain);
  await publish(server, "plain.yml", "a: 1");

  async function change(dataIds, token) {
    const write = { action: "publish", groupName: "DEFAULT_GROUP", baseMd5: "", content: "a: 1" };
    const items = dataIds.map((dataId) => ({ ...write, dataId }));
    const { id, digest } = await server.sendJson("POST", CHANGE, { namespaceId }, { items }, token);
    await server.api("POST", `${CHANGE}/action`, { namespaceId, id, digest, action: "publish" });
  }
  await server.addUser("ann", { [NAMESPACE]: "rw" });
  await change(["a.yml", "b.yml"]);
  await change(["c.yml"], await server.tokenOf("ann"));
  await stored(tab, { dataId: "c.yml" });
}

/** The sentences of the rows, without their time, their badge and their buttons. */
async function expectSentences({ page, until }, pattern, expected) {
  const read = async () =>
    (await page.locator(".timeline-text > p:first-child").allInnerTexts())
      .map((text) => text.replace(/ · (View diff|查看差异)/, "").trim())
      .filter((text) => pattern.test(text));
  await until(async () => isDeepStrictEqual(await read(), expected)).catch(async () =>
    assert.deepEqual(await read(), expected),
  );
}

module.exports = {
  "each action is one sentence, and eight fit on the first screen": {
    async run(tab) {
      const { page, open, logIn, see } = tab;
      await operate(tab);
      await page.setViewportSize({ width: 1366, height: 768 });
      await open(`#/timeline?namespaceId=${NAMESPACE}`);
      await expectSentences(tab, /^(nacos|ann) /, [
        "nacos published c.yml in change 2 · proposed by ann · 0 listeners",
        "ann proposed change 2",
        "nacos published a.yml, b.yml in change 1 · 0 listeners",
        "nacos published plain.yml · 0 listeners",
        "nacos drained 127.0.0.13:8080 of billing · 1 of 1 instance",
        "nacos set the weight of 127.0.0.12:8080 of search to 0.3 · 1 of 1 instance",
        "nacos disabled 127.0.0.11:8080 of orders · 1 of 1 instance",
        "nacos created the namespace Production",
      ]);
      const { y, height } = await rows(page).nth(7).boundingBox();
      assert.ok(y + height <= 768, `the eighth row ends at ${y + height}`);
      assert.equal(await page.getByRole("combobox", { name: /namespace/i }).count(), 1);

      await logIn("nacos");
      await open("#/timeline?kind=operator");
      await see("nacos set the weight of 127.0.0.12:8080 of search to 0.3");
      await see("nacos gave ann the role ann");
      await see(/nacos granted the role ann read and write access to .*Production/);
      assert.doesNotMatch(await page.locator("main").innerText(), /=|\w\/\w|\*/);
      await checkPage(tab, "timeline-actions");
    },
  },

  "the maintenance of a host is one sentence": {
    async run(tab) {
      const { server, open } = tab;
      await logInAsReader(tab);
      await startProvider(server, "127.0.0.13", ["billing"]);
      const drain = { namespaceId: NAMESPACE, ip: "127.0.0.13", maintenance: true, force: true };
      await server.api("POST", "v3/console/ns/drain", drain);

      await open(`#/timeline?namespaceId=${NAMESPACE}`);
      await expectSentences(tab, /^nacos drained /, [
        "nacos drained 127.0.0.13 for maintenance · billing · 1 of 1 instance",
      ]);
    },
  },

  "an action without typed values, as of release 0.5.0, is still a sentence": {
    async run(tab) {
      const { page, open, see } = tab;
      await operate(tab);
      await page.route(/\/nacre\/timeline\?/, async (route) => {
        const json = await (await route.fetch()).json();
        // What the server sends for such a record.
        const instances = {
          type: "phrase",
          phrase: { key: "some-instances", template: "instances", words: {} },
        };
        for (const row of json.data.rows) {
          const phrase = {
            key: "instance.update",
            template: "{user} edited {instances} of {subject}",
            words: { ...row.sentence.phrase.words, instances },
          };
          Object.assign(row, { action: null, sentence: { phrase, facts: [] } });
        }
        await route.fulfill({ json });
      });

      await open("#/timeline?kind=operator&serviceName=search");
      await see("nacos edited instances of search");
      await page.getByText("Recorded values").click();
      await see("weight=0.3");
    },
  },

  "actions are sentences in Chinese": {
    locale: "zh-CN",
    async run(tab) {
      await operate(tab);
      await tab.open(`#/timeline?namespaceId=${NAMESPACE}`);
      await expectSentences(tab, /下线了|变更单 2/, [
        "nacos 通过变更单 2 发布了 c.yml · 由 ann 提交 · 0 个监听者",
        "ann 提交了变更单 2",
        "nacos 下线了 orders 的 127.0.0.11:8080 · 1 个实例中的 1 个",
      ]);
    },
  },

  "a reader follows an outage from any page to the change before it": {
    async run(tab) {
      const { page, server, open, see, click } = tab;
      const kill = await prepareOutage(tab);
      const banner = page.getByRole("region", { name: "Current outages" });

      await open(`#/ns/${NAMESPACE}/configs`);
      const pointedAt = page.getByRole("link", { name: "redis.yml", exact: true });
      await pointedAt.hover();
      const { y } = await pointedAt.boundingBox();
      kill();
      await banner.getByText(/Production \/ orders for \d/).waitFor();
      assert.equal((await pointedAt.boundingBox()).y, y);

      await click("Investigate", "link");
      await page.locator(".page-header").getByText("Down for").waitFor();
      const sequence = page.locator(".timeline-sequence");
      const order = /nacos published redis\.yml · 2 listeners.*connection closed.*cart, gateway/;
      await sequence.filter({ hasText: order }).waitFor();
      assert.doesNotMatch(await sequence.innerText(), /unrelated/);
      await see("It does not prove a cause.");
      await page.locator(".timechart-outage").first().waitFor();
      await page.locator(".timechart-mark").first().waitFor();
      await checkPage(tab, "outage");

      await publish(server, "redis.yml", "port: 6380");
      await sequence.getByRole("button", { name: "View diff" }).last().click();
      await page.locator("main", { hasText: /6379.*6397/ }).waitFor();
      assert.doesNotMatch(await page.locator("main").innerText(), /port: 6380/);

      await open(`#/ns/${NAMESPACE}/configs/DEFAULT_GROUP/redis.yml`);
      await page.locator(".timeline-list li", { hasText: "2 listeners" }).waitFor();
      await click("Open in the timeline", "link");
      // The last publish may arrive later, and a table under the pointer keeps its rows.
      await page.mouse.move(0, 0);
      await rows(page, "redis.yml").nth(2).waitFor();
      assert.equal(await rows(page).count(), 3);

      const provider = await startProvider(server, "127.0.0.11");
      await banner.waitFor({ state: "detached" });
      await stored(tab, { kind: "service-recovered" });
      await open(`#/?namespaceId=${NAMESPACE}`);
      await see("Outages that ended in the last 24 hours");
      await open("#/timeline?since=15m");
      await rows(page, /Service recovered.*after \d/).waitFor();
      await rows(page, "Service down").getByText("Before the outage").click();
      await sequence.filter({ hasText: order }).waitFor();
      await sequence.evaluate((element) => element.scrollIntoView({ block: "end" }));
      await checkPage(tab, "timeline");

      await open(`#/clients/${encodeURIComponent(provider.id)}`);
      await see("Timeline of 127.0.0.11");
      await see("connection closed");
    },
  },

  "a dead service stays visible after its removal, as one row of the overview": {
    settings: {
      "nacos.naming.clean.empty-service.interval": 1000,
      "nacos.naming.clean.empty-service.expired-time": 1000,
    },
    async run(tab) {
      const { page, server, open, see, click, until, logIn } = tab;
      const kill = await prepareOutage(tab, ["orders", "providers:shop.OrderService::"]);
      kill();
      const service = { namespaceId: NAMESPACE, serviceName: "orders" };
      await until(async () => !(await server.request("GET", "v3/console/ns/service", service)).ok);

      await open(`#/?namespaceId=${NAMESPACE}`);
      await page.getByRole("row", { name: /orders and 1 more service.*Down for/ }).waitFor();
      assert.equal(await page.getByRole("row", { name: /order/i }).count(), 1);
      await checkPage(tab, "outage-overview");

      for (const route of [SERVICES, `${SERVICES}?unhealthy=true`, "#/find?text=orders"]) {
        await open(route);
        await page.getByRole("row", { name: /^orders .*Down for/ }).waitFor();
      }
      await open(ORDERS);
      await see("No available instance since");
      await rows(page, "Service down").waitFor();
      await checkPage(tab, "outage-removed");
      assert.equal(await page.getByText("Dismiss outage").count(), 0);
      await click("Subscribers", "link");
      await page.getByRole("table", { name: "Push status" }).getByText("gateway").waitFor();
      await open(`#/ns/${NAMESPACE}/dependencies`);
      await page.locator(".graph-down").waitFor();
      assert.doesNotMatch(await page.locator("main").innerText(), /not found/);

      await server.addUser("stranger", { public: "r" });
      await logIn("stranger");
      await open("#/timeline");
      await rows(page, "Node started").waitFor();
      assert.doesNotMatch(await page.locator("body").innerText(), /orders|redis/);

      await logIn("nacos");
      await open(ORDERS);
      await click("Dismiss outage");
      await see("Dismiss the outage of orders and 1 more service?");
      await click("Dismiss outage");
      await page.mouse.move(0, 0);
      await page.getByRole("region", { name: "Current outages" }).waitFor({ state: "detached" });
      await rows(page, "dismissed by an operator").waitFor();
    },
  },

  "periods and filters are in the URL": {
    async run(tab) {
      const { page, server, open, see, click, fill, until, settled } = tab;
      await logInAsReader(tab);
      await publish(server, "app.yml", "a: 1");
      await startProvider(server, "127.0.0.11");
      await stored(tab, { kind: "instance,config" }, 2);
      const showsOnly = (text) =>
        until(async () => (await rows(page).count()) === 1 && rows(page, text).count());
      const minutes = () => (queryOf(page).get("until") - queryOf(page).get("since")) / 60_000;

      await open("#/timeline?since=1h");
      await click("Filters");
      const filters = [
        [SEARCH, "orders", "Registered"],
        [SEARCH, "app.yml", "Config published"],
        [SEARCH, "127.0.0.11", "Registered"],
        ["Service", "orders", "Registered"],
        ["Data ID", "app.yml", "Config published"],
        ["Address", "127.0.0.11", "Registered"],
      ];
      for (const [label, value, expected] of filters) {
        await fill(label, value);
        await showsOnly(expected);
        await click("Clear filters");
        await rows(page, "Node started").waitFor();
      }
      await click("Configs", "checkbox");
      await fill("User", "nacos");
      await until(() => queryOf(page).get("user") === "nacos");
      await page.reload();
      await showsOnly("app.yml");
      await click("Chart");
      await page.getByText("Show as a table").click();
      await page.getByRole("cell", { name: "Configs: 1 event" }).waitFor();

      const chart = page.getByRole("slider", { name: "Events over time" });
      const { x, y, width } = await chart.boundingBox();
      await page.mouse.move(x + width / 2, y + 10);
      await page.mouse.down();
      await page.mouse.move(x + width / 4, y + 10);
      await page.mouse.up();
      await see("No events in this period");
      assert.ok(minutes() >= 15 && minutes() <= 16, page.url());

      await page.goBack();
      await showsOnly("app.yml");
      await settled();
      for (const key of ["End", "Shift+PageDown", "Shift+ArrowLeft", "Enter"])
        await chart.press(key);
      await until(() => minutes() === 6);
      await click("Zoom out");
      await until(() => minutes() === 18);

      await click("Set times");
      await fill("From", "2020-01-02T03:00");
      await fill("To", "2020-01-02T02:00");
      await see("The end must be after the start.");
      await fill("To", "2020-01-02T03:30");
      await click("Apply");
      await until(() => minutes() === 30);
      await see("Nothing is recorded before");

      await open("#/timeline?since=yesterday");
      await see("The time range in the URL is invalid.");
    },
  },

  "a deployment is one row, a crash loop is marked, and long lists continue": {
    async run(tab) {
      const { page, server, open, click, until } = tab;
      await logInAsReader(tab);
      const old = [];
      for (const ip of ["127.0.0.11", "127.0.0.12"]) old.push(await startProvider(server, ip));
      for (let count = 1; count <= 3; count++) {
        const provider = await startProvider(server, "127.0.0.31", ["search"]);
        await stored(tab, { kind: "instance-registered", serviceName: "search" }, count);
        provider.close();
        await stored(tab, { kind: "instance-removed", serviceName: "search" }, count);
      }

      const since = Date.now();
      for (const [index, provider] of old.entries()) {
        await startProvider(server, `127.0.0.2${index}`);
        await provider.succeed("InstanceRequest", {
          namespace: NAMESPACE,
          groupName: "DEFAULT_GROUP",
          serviceName: "orders",
          type: "deregisterInstance",
          instance: { ip: provider.ip, port: 8080, ephemeral: true },
        });
      }
      await open(`${ORDERS}?tab=timeline&since=${since}`);
      await rows(page, "2 instances added and 2 removed").getByText("4 steps").click();
      await page.locator("li", { hasText: "127.0.0.12:8080 · deregistered" }).waitFor();
      assert.equal(await rows(page).count(), 1);
      await checkPage(tab, "deployment");

      await open("#/timeline?address=127.0.0.31");
      assert.equal(await rows(page, "Lost repeatedly").count(), 3);

      for (let count = 0; count < 120; count++) await publish(server, "busy.yml", `a: ${count}`);
      await stored(tab, { dataId: "busy.yml", pageSize: 200 }, 120);
      await open("#/timeline?dataId=busy.yml");
      await click("Load more");
      await until(async () => (await rows(page).count()) === 120);
    },
  },

  "in Chinese, with a wrong clock and a missing node": {
    cluster: true,
    locale: "zh-CN",
    async run(tab) {
      const { page, server, open, see, click } = tab;
      await page.clock.setSystemTime(Date.now() + 3 * 3_600_000);
      const kill = await prepareOutage(tab);
      kill();
      await open("#/timeline?since=15m");
      await see(/已持续 \d+ (秒|分)/);
      await rows(page, /实例移除.*连接断开/).waitFor();
      await checkPage(tab, "timeline-zh");

      await click("排查", "link");
      await see("不代表因果关系");
      await checkPage(tab, "outage-zh");

      await server.nodes[2].kill();
      await see(`缺少节点 ${server.nodes[2].host}`);
    },
  },

  "the page says so if the timeline is turned off": {
    settings: { "nacre.timeline.enabled": false },
    async run({ open, see }) {
      await open("#/timeline");
      await see("The timeline is turned off");
    },
  },
};
