// Undoing changes and deletions, with and without an approval policy.

const assert = require("node:assert/strict");
const { until } = require("../harness/wait.js");

const namespaceId = "public";
const groupName = "DEFAULT_GROUP";
const CHANGE = "v3/console/cs/change";

const read = (server, dataId) => server.json("GET", "v3/console/cs/config", { groupName, dataId });

/** Publishes a change of ann's, which the administrator approves. A content of null deletes. */
async function publishChange(server, contents) {
  const items = [];
  for (const [dataId, content] of Object.entries(contents)) {
    const write = content ? { action: "publish", content } : { action: "delete" };
    items.push({ groupName, dataId, baseMd5: (await read(server, dataId)).md5, ...write });
  }

  const token = await server.tokenOf("ann");
  const { id, digest } = await server.sendJson("POST", CHANGE, { namespaceId }, { items }, token);
  for (const action of ["approve", "publish"]) {
    await server.api("POST", `${CHANGE}/action`, { namespaceId, id, digest, action });
  }
}

async function revert({ page, server, open, see, click, logIn, shot }) {
  await server.addUser("ann", { public: "rw" });
  for (const dataId of ["a", "b"]) await server.publish({ dataId, content: "good" });
  await server.sendJson("PUT", "v3/console/cs/policy", { namespaceId }, { name: "all" });
  await publishChange(server, { a: "bad", b: "bad" });

  await logIn("ann");
  await open(`#/ns/public/configs/${groupName}/a`);
  await click("Roll back");
  await see("This rolls back all 2 configs");
  await see("good");
  await shot("undo-reverts", { all: false });
  await click("Roll back");
  await see("Change rolled back.");
  assert.equal((await read(server, "b")).content, "good");

  // Undoing the revert would publish the bad content again.
  await page.reload();
  await click("Roll back");
  await see("A policy requires approval");
  await click("Propose change");
  await click("Submit for approval");
  await see("Needs 1 approval");

  await publishChange(server, { a: null, b: null });
  await open("#/ns/public/deleted");
  await click("Select all", "checkbox");
  await click("Restore selected");
  await see("Roll back change");
  await click("Roll back");
  await see("No deleted configs");
  assert.equal((await read(server, "a")).content, "good");
}

async function restore({ server, open, see, click, shot }) {
  const names = Array.from({ length: 12 }, (_, index) => `c${index}`);
  for (const dataId of names) {
    await server.publish({ dataId, content: `name: ${dataId}`, type: "yaml", desc: "kept" });
    await server.api("DELETE", "v3/console/cs/config", { groupName, dataId });
  }

  await open("#/ns/public/deleted");
  await click("Select all", "checkbox");
  await click("Restore selected");
  await see("Restore 12 configs?");
  await server.publish({ dataId: "c0", content: "newer" });
  await click("Restore");
  await see("1 config could not be restored.");
  await see(/^Exists again$/);
  await shot("restore-many", { all: false });

  assert.equal((await read(server, "c0")).content, "newer");
  for (const dataId of names.slice(1)) {
    const { content, type, desc } = await read(server, dataId);
    assert.deepEqual([content, type, desc], [`name: ${dataId}`, "yaml", "kept"]);
  }
}

async function undoRepeats({ server, open, see, click }) {
  await server.publish({ dataId: "a", content: "previous" });
  for (let count = 0; count < 600; count++) await server.publish({ dataId: "a", content: "same" });
  for (let count = 0; count < 40; count++)
    await server.publish({ dataId: "a", content: "gray", tag: "canary" });

  await open(`#/ns/public/configs/${groupName}/a`);
  await click("Roll back");
  await see("previous");
  await click("Roll back");
  await until(async () => (await read(server, "a")).content === "previous");
}

/** Edits, deletes and creates configs, and returns a whole second before that. */
async function makeMistakes(server) {
  for (const dataId of ["edited", "deleted", "busy"])
    await server.publish({ dataId, content: "good" });
  const since = Math.ceil(Date.now() / 1000 + 0.1) * 1000;
  await until(() => Date.now() > since + 100);

  for (const dataId of ["edited", "created", "busy"])
    await server.publish({ dataId, content: "bad" });
  await server.api("DELETE", "v3/console/cs/config", { groupName, dataId: "deleted" });
  return since;
}

async function rollBackToTime({ server, open, see, click, shot, checkAccessibility }) {
  await open(`#/timeline?since=${await makeMistakes(server)}`);
  await click("Roll back configs");
  await see("Choose a namespace");
  await click("public");
  await click("Preview");
  await see("1 to restore, 2 to roll back, 1 to delete.");
  await shot("rollback-preview");
  await checkAccessibility();
  assert.equal((await read(server, "edited")).content, "bad");

  await server.publish({ dataId: "busy", content: "newer" });
  await click("Roll back 4 configs");
  await see("3 configs rolled back.");
  await see("It has changed since the preview.");
  await shot("rollback-outcome", { all: false });

  const expected = { edited: "good", deleted: "good", busy: "newer" };
  for (const [dataId, content] of Object.entries(expected))
    assert.equal((await read(server, dataId)).content, content);
  assert.equal(await read(server, "created"), null);
}

async function rollBackUnderPolicy({ server, open, see, click, shot }) {
  const since = await makeMistakes(server);
  await server.sendJson("PUT", "v3/console/cs/policy", { namespaceId }, { name: "all" });

  await open("#/timeline?namespaceId=public&since=40d");
  await click("回滚配置");
  await click("预览");
  await see(/之前删除的配置可能未被列出/);
  await see("4 个配置无法回滚。");
  await shot("rollback-zh", { all: false });
  await click("取消");

  await open(`#/timeline?namespaceId=public&since=${since}`);
  await click("回滚配置");
  await click("预览");
  await see("部分配置受审批策略保护，其变更单需要审批。");
  await click("回滚 4 个配置");
  await see("4 个配置将在变更单完成后回滚。");
  assert.equal((await read(server, "edited")).content, "bad");
}

module.exports = {
  "the previous content is found behind repetitions": { run: undoRepeats },
  "the timeline rolls back to a time": { run: rollBackToTime },
  "a rollback to a time waits for approval, in Chinese": {
    locale: "zh-CN",
    run: rollBackUnderPolicy,
  },
  "a change is rolled back without approval": { run: revert },
  "many deletions are restored, and nothing is overwritten": { run: restore },
};
