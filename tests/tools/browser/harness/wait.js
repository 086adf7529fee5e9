const { setTimeout: sleep } = require("node:timers/promises");

/** How long a condition may take. A browser can be starved of CPU for half a minute during builds. */
const TIMEOUT_MS = Number(process.env.TIMEOUT_MS ?? 120_000);

/** Waits until `condition` returns a truthy value, and returns it. */
async function until(condition) {
  const deadline = Date.now() + TIMEOUT_MS;
  for (;;) {
    const value = await condition();
    if (value) return value;
    if (Date.now() > deadline) throw new Error(`timed out waiting for ${condition}`);
    await sleep(25);
  }
}

module.exports = { TIMEOUT_MS, until };
