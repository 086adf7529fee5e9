// Distributed locks.

const assert = require("node:assert/strict");

module.exports = {
  "a lock is listed with its holder and waiters until it is free": {
    async run({
      page,
      server,
      open,
      see,
      fill,
      click,
      goTo,
      shot,
      checkAccessibility,
      checkPhone,
    }) {
      const client = await server.client({ labels: { module: "lock" } });
      const call = async (lockOperationEnum, owner, waitTime = -1) => {
        const lock = { key: "jobs/nightly", lockType: "REENTRANT", expiredTime: 600_000 };
        const lockInstance = { ...lock, owner, waitTime };
        const response = await client.succeed("LockOperationRequest", {
          lockInstance,
          lockOperationEnum,
        });
        return response.result;
      };
      const cell = (label, hasText) =>
        page.locator(`td[data-label="${label}"]`, { hasText }).waitFor();
      await open("#/");
      await goTo("Applications", "Locks");
      await see("No locks are held");

      assert.ok(await call("ACQUIRE", "worker-a"));
      assert.ok(await call("ACQUIRE", "worker-a"));
      assert.ok(!(await call("ACQUIRE", "worker-b", 600_000)));
      await cell("Waiters", "1. worker-b");
      await cell("Holder", /worker-a\s*Held 2 times/);
      await cell("Lease", "of 10 min left");
      const [{ holder }] = (
        await server.json("GET", "v3/console/nacre/locks", { pageNo: 1, pageSize: 1 })
      ).pageItems;
      await cell("Fencing token", holder.fencingToken);
      await checkAccessibility();
      await checkPhone();
      await shot("locks");

      await fill("Name", "daily");
      await see("No results");
      await click("Clear filters");
      await see("jobs/nightly");
      client.close();
      await page.mouse.move(0, 0);
      await see("No locks are held");
    },
  },
};
