// Runs the console's browser tests: journeys.js [--nacre BINARY | --url URL] [AREA[/PART OF A NAME]]...
//
// Each file in `areas` exports journeys by name: `{ run(helpers), ...options }`. Options:
//   auth      false: authentication is off; "setup": it is on, and no administrator exists yet
//   settings  more settings of the server
//   proxy     the server is behind nginx
//   cluster   three nodes behind nginx
//   locale    of the browser
//   manual    runs only if it is named, usually against the running server at --url
//
// Environment:
//   NACRE         the default of --nacre
//   CONSOLE_DIST  a Vite build to use instead of the console in the binary
//   SHOTS         a directory for screenshots

const assert = require("node:assert/strict");
const { readdirSync } = require("node:fs");
const { join, parse, resolve } = require("node:path");
const { parseArgs } = require("node:util");
const { helpers, launch, newContext } = require("./harness/browser.js");
const { ADMIN, Server, runningServer } = require("./harness/server.js");
const { TIMEOUT_MS } = require("./harness/wait.js");

function select(filters) {
  const directory = join(__dirname, "areas");
  const areas = readdirSync(directory)
    .filter((file) => file.endsWith(".js"))
    .map((file) => parse(file).name);
  return (filters.length > 0 ? filters : areas).flatMap((filter) => {
    const [area, part] = filter.split("/");
    const matching = Object.entries(require(join(directory, `${area}.js`))).filter(
      ([name, { manual }]) => (part ? name.includes(part) : !manual),
    );
    assert.ok(matching.length > 0, `no journey matches ${filter}`);
    return matching.map(([name, journey]) => [`${area}/${name}`, journey]);
  });
}

async function runJourney(browser, target, { run, auth = true, locale = "en-US", ...options }) {
  const server = target.url
    ? runningServer(target.url)
    : new Server({ ...options, binary: target.binary, auth: auth !== false });
  const faults = [];
  let tab;
  try {
    await Promise.all([server.start(), server.proxy?.start()]);
    const context = await newContext(browser, server, faults, { locale });
    tab = helpers(await context.newPage(), server);
    if (auth === true) {
      await server.createAdministrator();
      await tab.logIn(ADMIN);
    }
    await run(tab);
    assert.deepEqual(faults, []);
  } catch (error) {
    const text = await tab?.page.locator("body").innerText().catch(String);
    console.log(
      [tab?.page.url(), text?.slice(0, 2000), ...faults, server.nodes[0]?.logTail()].join("\n"),
    );
    if (process.env.SHOTS)
      await tab?.page.screenshot({ path: join(process.env.SHOTS, "failure.png") }).catch(String);
    throw error;
  } finally {
    await tab?.page.context().close();
    await server.stop();
  }
}

async function main() {
  const options = { nacre: { type: "string" }, url: { type: "string" } };
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  const binary = values.nacre ?? process.env.NACRE;
  assert.ok(binary || values.url, "give the server's binary with --nacre, or its URL with --url");
  const target = { url: values.url, binary: binary && resolve(binary) };
  const journeys = select(positionals);
  const browser = await launch();
  for (const [name, journey] of journeys) {
    const start = Date.now();
    // Playwright's timeouts do not cover every call.
    const deadline = setTimeout(() => {
      console.log(`FAILED ${name}: it did not finish`);
      process.exit(1);
    }, 3 * TIMEOUT_MS);
    try {
      await runJourney(browser, target, journey);
      console.log(`ok ${name} (${Date.now() - start} ms)`);
    } catch (error) {
      console.log(`FAILED ${name}\n${error.stack}`);
      process.exitCode = 1;
    }
    clearTimeout(deadline);
  }
  await browser.close();
}

for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
