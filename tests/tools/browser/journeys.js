// Runs the console's browser tests:
//   journeys.js [--nacre BINARY | --url URL | --list] [--failures DIRECTORY] [AREA[/PART OF A NAME]]...
//
// A failed journey leaves its logs and a Playwright trace in DIRECTORY, by default target/failures.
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
//   TOOLS         the directory of the prepared tools, if this is not the copy in target/tools

const assert = require("node:assert/strict");
const { mkdirSync, readdirSync } = require("node:fs");
const { join, parse, resolve } = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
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

/** Rejects if `promise` takes too long. Playwright's own timeouts do not cover every call. */
function withDeadline(promise, ms) {
  const timeout = sleep(ms, undefined, { ref: false }).then(() => {
    throw new Error(`did not finish within ${ms} ms`);
  });
  return Promise.race([promise, timeout]);
}

/** Prints the state of a failed journey, and saves its logs, a screenshot and the trace. */
async function keepFailure(directory, server, page, faults) {
  mkdirSync(directory, { recursive: true });
  server.saveLogs(directory);
  console.log([...faults, server.nodes[0]?.logTail(), `files: ${directory}`].join("\n"));
  if (!page) return;

  await page.context().tracing.stop({ path: join(directory, "trace.zip") });
  await page.screenshot({ path: join(directory, "failure.png") });
  console.log(`${page.url()}\n${(await page.locator("body").innerText()).slice(0, 2000)}`);
}

async function runJourney(browser, target, name, journey) {
  const { run, auth = true, locale = "en-US", ...options } = journey;
  const server = target.url
    ? runningServer(target.url)
    : new Server({ ...options, binary: target.binary, auth: auth !== false });
  const faults = [];
  let tab;

  async function steps() {
    await Promise.all([server.start(), server.proxy?.start()]);
    const context = await newContext(browser, server, faults, { locale });
    await context.tracing.start({ snapshots: true });
    tab = helpers(await context.newPage(), server);
    if (auth === true) {
      await server.createAdministrator();
      await tab.logIn(ADMIN);
    }
    await run(tab);
    assert.deepEqual(faults, []);
  }

  try {
    await withDeadline(steps(), 3 * TIMEOUT_MS);
  } catch (error) {
    const directory = join(target.failures, name.replace(/\W+/g, "-"));
    const keeping = keepFailure(directory, server, tab?.page, faults);
    await withDeadline(keeping, TIMEOUT_MS).catch(console.log);
    throw error;
  } finally {
    await tab?.page.context().close();
    await server.stop();
  }
}

async function main() {
  const options = {
    nacre: { type: "string" },
    url: { type: "string" },
    list: { type: "boolean" },
    failures: { type: "string", default: "target/failures" },
  };
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  const journeys = select(positionals);
  if (values.list) {
    for (const [name] of journeys) console.log(name);
    return;
  }

  const binary = values.nacre ?? process.env.NACRE;
  assert.ok(binary || values.url, "give the server's binary with --nacre, or its URL with --url");
  const target = { url: values.url, failures: values.failures, binary: binary && resolve(binary) };
  const browser = await launch();
  for (const [name, journey] of journeys) {
    const start = Date.now();
    try {
      await runJourney(browser, target, name, journey);
      console.log(`ok ${name} (${Date.now() - start} ms)`);
    } catch (error) {
      console.log(`FAILED ${name}\n${error.stack}`);
      process.exitCode = 1;
    }
  }
  await browser.close();
}

for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
