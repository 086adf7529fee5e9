// Daily tasks, and the most clicks that each may take. The tasks are in `../tasks`.
//
// A task has these fields:
//   as       the user, by default "lead"; see `../tasks/company.js`
//   clicks   the limit; see `../tasks/user.js` for what counts
//   prepare  optional: creates the task's data, and returns the second argument of `run`
//   run      starts on the home page, with Production selected, and checks the outcome

const assert = require("node:assert/strict");
const { setUpCompany } = require("../tasks/company.js");
const { startSession } = require("../tasks/user.js");

async function runTask(tab, company, name, { as = "lead", clicks, prepare, run }) {
  const prepared = await prepare?.(company);
  const user = await startSession(tab, as);
  await run({ ...company, ...user }, prepared);

  console.log(`${name}: ${user.clickCount()} of ${clicks} clicks`);
  assert.ok(user.clickCount() <= clicks, `"${name}" may take at most ${clicks} clicks`);
}

/** Runs the tasks of one file on one server. None of them depends on another. */
const journey = (tasks, options) => ({
  ...options,
  async run(tab) {
    const company = await setUpCompany(tab.server);
    try {
      for (const [name, task] of Object.entries(tasks)) await runTask(tab, company, name, task);
    } finally {
      await company.stopOtherClusters();
    }
  },
});

module.exports = {
  configs: journey(require("../tasks/configs.js")),
  keys: journey(require("../tasks/keys.js")),
  teams: journey(require("../tasks/teams.js")),
  services: journey(require("../tasks/services.js")),
  migration: journey(require("../tasks/migration.js"), {
    settings: { "nacos.core.auth.enabled": false, "nacre.auth.observe": true },
  }),
};
