// Undoing changes and deletions, with and without an approval policy.

const assert = require("node:assert/strict");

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
  await click("Undo");
  await see("This reverts all 2 configurations");
  await see("good");
  await shot("undo-reverts", { all: false });
  await click("Revert");
  await see("Change reverted.");
  assert.equal((await read(server, "b")).content, "good");

  // Undoing the revert would publish the bad content again.
  await page.reload();
  await click("Undo");
  await see("A policy requires approval");
  await click("Propose change");
  await click("Submit for approval");
  await see("Needs 1 approval");

  await publishChange(server, { a: null, b: null });
  await open("#/ns/public/deleted");
  await click("Select all", "checkbox");
  await click("Restore selected");
  await click("Revert");
  await see("No deleted configurations");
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
  await see("Restore 12 configurations?");
  await server.publish({ dataId: "c0", content: "newer" });
  await click("Restore");
  await see("1 configuration could not be restored.");
  await see(/^Exists again$/);
  await shot("restore-many", { all: false });

  assert.equal((await read(server, "c0")).content, "newer");
  for (const dataId of names.slice(1)) {
    const { content, type, desc } = await read(server, dataId);
    assert.deepEqual([content, type, desc], [`name: ${dataId}`, "yaml", "kept"]);
  }
}

module.exports = {
  "a change is reverted without approval": { run: revert },
  "many deletions are restored, and nothing is overwritten": { run: restore },
};
