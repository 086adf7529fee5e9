// The lines that connect an application.

const assert = require("node:assert/strict");

const FRAMEWORKS = ["Spring", "Dubbo", "Go", "Python"];

async function snippet({ page, click }, framework) {
  await click(framework);
  await page.locator(".connect [aria-current]", { hasText: framework }).waitFor();
  return page.locator(".connect pre").innerText();
}

async function expectLines(tab, expected) {
  for (const [framework, lines] of Object.entries(expected)) {
    const code = await snippet(tab, framework);
    for (const line of lines) assert.ok(code.includes(line), `${line} in\n${code}`);
  }
}

async function emptyNamespace(tab) {
  const { server, open, see, shot, checkAccessibility, checkPhone } = tab;
  const { host, hostname, port } = new URL(server.url);
  await server.addNamespace("prod-id", "Production");
  await server.client({ app: "stranger" });
  await open("#/?namespaceId=prod-id");
  await see("Waiting for the first client");
  await see(`the ports ${port} and ${Number(port) + 1000}`);
  await expectLines(tab, {
    Python: [`server_address("${host}")`, `.namespace_id("prod-id")`, `"PASSWORD"`],
    Go: [`NewServerConfig("${hostname}", ${port})`, `WithNamespaceId("prod-id")`, `"PASSWORD"`],
    Dubbo: [`address=nacos://${host}?namespace=prod-id&username=USERNAME&password=PASSWORD`],
    Spring: [`server-addr=${host}\n`, "config.namespace=prod-id", "discovery.namespace=prod-id"],
  });
  const problems = tab.page.getByRole("link", { name: "See why a client fails" });
  assert.equal(await problems.getAttribute("href"), "#/problems?namespaceId=prod-id");
  await shot("connect");
  await checkAccessibility();
  await checkPhone();

  const client = await server.client({ app: "orders", namespace: "prod-id" });
  await client.register("orders");
  await see("A client has connected: orders");
}

async function config(tab) {
  const { page, server, open, see, checkAccessibility, checkPhone } = tab;
  await server.publish({ dataId: "orders", group: "PAY", type: "yaml", content: "a: 1" });
  await open("#/ns/public/configs/PAY/orders");
  await see("Waiting for the first client");
  for (const framework of FRAMEWORKS)
    assert.doesNotMatch(await snippet(tab, framework), /public|PASSWORD|context.?path/i);
  await expectLines(tab, {
    Spring: ["spring.config.import=nacos:orders?group=PAY", "file-extension=yaml"],
    Dubbo: ["config-center.group=PAY", "config-center.config-file=orders"],
    Go: [`DataId: "orders", Group: "PAY"`],
    Python: [`add_listener("orders", "PAY", on_change)`],
  });
  await checkAccessibility();
  await checkPhone();

  const client = await server.client({ app: "orders" });
  await client.listen("orders", "PAY");
  await see("A client has connected: orders");

  await page.reload();
  await see("Connect an application");
  assert.equal(await page.locator(".connect pre").count(), 0);
  await page.getByText("Connect an application").click();
  await see("add_listener");
}

async function oneGroup(tab) {
  const { server, open, logIn } = tab;
  await server.addNamespace("prod");
  await server.addUser("ann");
  const permission = { role: "ann", resource: "prod:PAY:*", action: "rw" };
  await server.api("POST", "v3/auth/permission", permission);
  await logIn("ann");
  await open("#/?namespaceId=prod");
  await expectLines(tab, {
    Spring: ["discovery.group=PAY\n", "my-app.properties?group=PAY"],
    Dubbo: ["registry.group=PAY\n", "config-center.group=PAY"],
    Go: [`GroupName: "PAY"`],
    Python: [`group_name="PAY"`],
  });

  await server.publish({ tenant: "prod", group: "PAY", dataId: "pay.yml", content: "a: 1" });
  await open("#/ns/prod/configs/PAY/pay.yml");
  await tab.see(`add_listener("pay.yml", "PAY"`);
  await expectLines(tab, {
    Spring: ["discovery.group=PAY\n", "nacos:pay.yml?group=PAY"],
    Dubbo: ["registry.group=PAY\n", "config-center.group=PAY"],
  });

  await open("#/ns/prod/configs/new");
  await tab.page.getByLabel("Data ID", { exact: true }).waitFor();
  assert.equal(await tab.page.getByLabel("Group", { exact: true }).inputValue(), "PAY");
}

async function escaping(tab) {
  const { page, server, open } = tab;
  // The server accepts no such name, but an external database can have one.
  const name = `a "b" \\#订单.yml`;
  await server.publish({ dataId: "plain", content: "a: 1" });
  await page.route(/\/v3\/console\/.*dataId=/, (route) => {
    const url = new URL(route.request().url());
    url.searchParams.set("dataId", "plain");
    return route.continue({ url: String(url) });
  });
  await open(`#/ns/public/configs/DEFAULT_GROUP/${encodeURIComponent(name)}`);
  const quoted = String.raw`"a \"b\" \\#` + `订单.yml"`;
  await expectLines(tab, {
    Spring: ["nacos:a%20%22b%22%20%5C%23%E8%AE%A2%E5%8D%95.yml?group=DEFAULT_GROUP"],
    Dubbo: [`config-file=a "b" \\\\#\\u8ba2\\u5355.yml`],
    Go: [`DataId: ${quoted},`],
    Python: [`add_listener(${quoted},`],
  });
}

async function otherAddresses(tab) {
  const { page, server, open, see, fill } = tab;
  await open("#/");
  await see("You opened the console through a proxy");
  await expectLines(tab, {
    Spring: [`server-addr=${new URL(server.url).host}\n`, "config.context-path=/gateway/nacos"],
    Dubbo: ["&contextPath=/gateway/nacos"],
    Go: [`WithContextPath("/gateway/nacos")`],
    Python: [`.context_path("/gateway/nacos")`],
  });

  await fill("Server address", "registry.test");
  await see("Enter an address such as");
  assert.equal(await page.locator(".connect pre").count(), 0);
  await fill("Server address", "https://registry.test");
  await see("the ports 443 and 1443");
  await expectLines(tab, {
    Spring: ["server-addr=https://registry.test:443\n"],
    Dubbo: ["nacos://registry.test:443?", "&serverAddr=https://registry.test:443"],
    Go: [`443, constant.WithScheme("https"))`, "WithTLS"],
    Python: [`"https://registry.test:443"`, "TLSConfig(enabled=True"],
  });
}

async function consolePort(tab) {
  const { host, hostname, port } = new URL(tab.server.url);
  await tab.page.goto(`http://${hostname}:${Number(port) + 1}/`);
  await expectLines(tab, { Spring: [`server-addr=${host}\nspring.config.import`] });
}

module.exports = {
  "an empty namespace shows its lines, and then its first client": { run: emptyNamespace },
  "a config shows its lines until it has a listener": { auth: false, run: config },
  "the user of one group gets lines for that group": { run: oneGroup },
  "names are escaped for each language": { auth: false, run: escaping },
  "a proxy's prefix and TLS are in the lines": { proxy: true, run: otherAddresses },
  "the console's own port is not offered to applications": { auth: false, run: consolePort },
};
