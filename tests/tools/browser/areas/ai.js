// The AI registry.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { json } = require("node:stream/consumers");

const TOOL = {
  name: "forecast",
  description: "Gets the forecast",
  inputSchema: { type: "object" },
};

/** An MCP server on loopback with one tool. Resolves with its port. */
async function startMcpServer() {
  const mock = createServer(async (request, response) => {
    const { id, method } = request.method === "POST" ? await json(request) : {};
    if (id === undefined) return response.writeHead(202).end();
    const result =
      method === "tools/list"
        ? { tools: [TOOL] }
        : { protocolVersion: "2025-06-18", capabilities: { tools: {} } };
    response.writeHead(200, { "content-type": "application/json", connection: "close" });
    response.end(JSON.stringify({ jsonrpc: "2.0", id, result }));
  });
  await once(mock.listen(0, "127.0.0.1").unref(), "listening");
  return mock.address().port;
}

/** Selects an entry of a menu, and confirms it. */
async function confirm({ page, click, dialog }, menu, action, typed) {
  await click(menu);
  await click(action);
  if (typed) await dialog.getByRole("textbox").fill(typed);
  await dialog.getByRole("button", { name: action, exact: true }).click();
  await dialog.waitFor({ state: "detached" });
  await page.mouse.move(0, 0);
}

const hasStatus = ({ page }, version, status) =>
  page.getByRole("row").filter({ hasText: version }).filter({ hasText: status }).waitFor();

async function mcpServer(tab) {
  const { page, server, open, see, click, fill, dialog, shot } = tab;
  await open("#/");
  await click("AI registry", "link");
  await see("No MCP servers");
  await click("Create MCP server");
  await dialog.waitFor();
  await fill("Name", "io.example/weather");
  await dialog.getByLabel("Endpoints").selectOption("REF");
  await fill("Service", "weather");
  await fill("Tools", "[");
  await click("Save draft");
  await see("Tools: invalid JSON.");
  await click("Fetch tools from a URL");
  await fill("URL", `http://127.0.0.1:${await startMcpServer()}/mcp`);
  await click("Fetch");
  await tab.until(async () => (await page.getByRole("dialog").count()) === 1);
  await shot("ai-mcp-form");
  await click("Save draft");
  await hasStatus(tab, "1.0.0", "Draft");
  await click("Edit draft");
  await dialog.waitFor();
  await fill("Description", "Weather forecasts");
  await click("Save draft");
  await dialog.waitFor({ state: "detached" });
  await confirm(tab, "Actions for 1.0.0", "Submit");
  await hasStatus(tab, "1.0.0", "Online");
  await (await server.client()).register("weather", { port: 8001 }, "DEFAULT_GROUP");
  await see("127.0.0.1:8001/mcp");
  const read = await server.json("GET", "v3/client/ai/mcp", { mcpName: "io.example/weather" });
  assert.deepEqual([read.description, read.toolSpec.tools], ["Weather forecasts", [TOOL]]);
  await tab.checkAccessibility();
  await tab.checkPhone();
  await shot("ai-mcp");
}

async function prompt(tab) {
  const { server, open, see, click, fill, dialog, shot, MARKUP } = tab;
  const read = async (label) =>
    (await server.json("GET", "v3/client/ai/prompt", { promptKey: "greeting", label })).template;
  await open("#/ns/public/ai/prompt");
  for (const [button, version, template] of [
    ["Create prompt", "1.0.0", MARKUP],
    ["New version", "1.1.0", "Hello {{who}}"],
  ]) {
    await click(button);
    await dialog.waitFor();
    if (version === "1.0.0") await fill("Name", "greeting");
    await fill("Version", version);
    await fill("Template", template);
    await click("Save draft");
    await dialog.waitFor({ state: "detached" });
    await confirm(tab, `Actions for ${version}`, "Submit");
    await hasStatus(tab, version, "Online");
    await see(template);
  }
  await click("Actions");
  await click("Edit labels");
  await dialog.waitFor();
  await fill("Labels", "stable=1.0.0");
  await click("Save");
  await hasStatus(tab, "1.0.0", "stable");
  assert.equal(await read("stable"), MARKUP);
  await confirm(tab, "Actions for 1.1.0", "Take offline");
  await hasStatus(tab, "1.0.0", "latest");
  await shot("ai-prompt");
  await confirm(tab, "Actions for 1.1.0", "Bring online");
  assert.equal(await read("latest"), "Hello {{who}}");
}

async function skill(tab) {
  const { page, open, see, click, fill, dialog, shot } = tab;
  await open("#/ns/public/ai/skills");
  await click("Create skill");
  await dialog.waitFor();
  await fill("Name", "review");
  await fill("SKILL.md", "---\nname: review\ndescription: Reviews a change\n---\nBe exact.\n");
  await click("Save draft");
  await dialog.waitFor({ state: "detached" });
  await click("Actions for 1.0.0");
  const [download] = await Promise.all([page.waitForEvent("download"), click("Download")]);
  await confirm(tab, "Actions", "Delete", "review");
  await see("No skills");
  await click("Upload");
  const file = dialog.getByLabel("ZIP file");
  await file.setInputFiles({
    name: "bad.zip",
    mimeType: "application/zip",
    buffer: Buffer.from("text"),
  });
  await click("Upload");
  await dialog.getByRole("alert").waitFor();
  await file.setInputFiles(await download.path());
  await click("Upload");
  await see("Be exact.");
  await confirm(tab, "Actions", "Make public");
  await page.getByText("Public", { exact: true }).waitFor();
  await shot("ai-skill");
}

async function agents({ open, see, click, fill, dialog, shot }) {
  await open("#/ns/public/ai/agentspecs");
  await click("Create agent spec");
  await dialog.waitFor();
  await fill("Name", "reviewer");
  await fill("manifest.json", '{"description": "Reviews everything"}');
  await click("Save draft");
  await see("Version 1.0.0");
  await open("#/ns/public/ai/a2a");
  await click("Create agent card");
  await dialog.waitFor();
  await fill("Name", "Travel Agent");
  await click("Publish");
  await see("https://agent.example.com");
  await see("latest");
  await shot("ai-agent");
}

async function reader({ page, server, logIn, open, see, click, fill, shot, checkPhone }) {
  await server.addUser("reader", { public: "r" });
  await logIn("reader");
  await open("#/ns/public/ai");
  await see("Weather forecasts");
  await checkPhone();
  await shot("ai-list");
  assert.equal(await page.getByRole("button", { name: "Create MCP server" }).count(), 0);
  await fill("Name", "absent");
  await click("Clear filters");
  await click("io.example/weather", "link");
  await see(TOOL.description);
  assert.equal(await page.getByRole("button", { name: /Actions|New version/ }).count(), 0);
  await open("#/ns/public/ai/agentspecs/reviewer");
  await see("Not found.");
}

module.exports = {
  "each type is created, published and read": {
    settings: { "nacos.console.ai.mcp.import.allowed-private-addresses": "127.0.0.1" },
    async run(tab) {
      for (const step of [mcpServer, prompt, skill, agents, reader]) await step(tab);
    },
  },

  "the section is hidden while the module is disabled": {
    settings: { "nacos.extension.ai.enabled": "false" },
    locale: "zh-CN",
    async run({ page, open, see }) {
      await open("#/ns/public/services");
      await see("访问控制");
      assert.equal(await page.getByRole("link", { name: "AI 注册中心" }).count(), 0);
    },
  },
};
