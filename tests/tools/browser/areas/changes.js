// Changes, approval policies and API tokens.

const assert = require("node:assert/strict");

const namespaceId = "prod";
const groupName = "DEFAULT_GROUP";
const ORDERS = "datasource:\n  url: jdbc:mysql://db1/orders\n  password: s3cret\n  pool-size: 10\n";

const withPool = (size) => ORDERS.replace("10", size);

/** A production namespace with one config, which ann and bob may write. */
async function setUp(tab) {
  const { page, server, click, see } = tab;
  const config = (dataId = "orders.yaml") =>
    server.json("GET", "v3/console/cs/config", { namespaceId, groupName, dataId });
  const publish = (dataId, content, tenant = namespaceId) =>
    server.publish({ tenant, dataId, content, type: "yaml" });
  async function submit(name) {
    await click(name);
    await page.locator("dialog[open]").waitFor({ state: "detached" });
  }
  await server.addNamespace(namespaceId, "Production");
  for (const user of ["ann", "bob"]) await server.addUser(user, { prod: "rw", public: "r" });
  await publish("orders.yaml", ORDERS);
  return {
    ...tab,
    config,
    publish,
    submit,
    protect: () =>
      server.sendJson("PUT", "v3/console/cs/policy", { namespaceId }, { name: "production" }),
    /** Creates a draft as ann, or replaces the given one. */
    async propose(content, { id, digest, plan } = {}) {
      const item = { action: "publish", groupName, dataId: "orders.yaml", type: "yaml", content };
      const items = [{ ...item, baseMd5: (await config()).md5 }];
      const draft = { comment: "Raise the connection pool for the weekend sale", items, plan };
      const [method, query] = id ? ["PUT", { namespaceId, id, digest }] : ["POST", { namespaceId }];
      return server.sendJson(
        method,
        "v3/console/cs/change",
        query,
        draft,
        await server.tokenOf("ann"),
      );
    },
    async act(name) {
      await click(name);
      await tab.dialog.getByText("Production · Protected").waitFor();
      await submit(name);
    },
    async write(text) {
      await page.getByRole("textbox", { name: "Content" }).press("Control+a");
      await page.keyboard.insertText(text);
    },
    buttons: (name) => page.locator("main button").filter({ hasText: name }).allTextContents(),
    async checkPage(text, picture) {
      await see(text);
      await tab.checkAccessibility();
      await tab.checkPhone();
      await tab.shot(picture);
    },
  };
}

async function author({
  page,
  server,
  logIn,
  open,
  see,
  click,
  fill,
  submit,
  write,
  publish,
  protect,
  config,
  buttons,
  checkPage,
  shot,
}) {
  await publish("legacy.yaml", "a: 1\n");
  for (const name of ["flags.yaml", "test.yaml"]) await publish(name, "checkout: true\n", "public");
  await protect();
  await logIn("ann");
  await open(`#/ns/prod/configs/${groupName}/orders.yaml/edit`);
  await write(withPool("[20"));
  await click("Review and propose");
  await see("1 format error");
  await click("Roll out in stages", "checkbox");
  await fill("Stage 2: Total size", "25");
  await checkPage("What the gate cannot detect", "change-propose");
  await submit("Submit for approval");
  await see("Needs 1 approval");
  assert.deepEqual(await buttons(/Approve|Start rollout|Emergency/), []);
  await click("Edit orders.yaml");
  await write(withPool("20"));
  await shot("change-edit");
  await click("Save change");
  await page.locator(".diff").getByText("pool-size: 20").waitFor();

  async function addToDraft() {
    await page.getByLabel("Add to").selectOption("1");
    await submit("Submit for approval");
  }
  await open(`#/ns/prod/configs/${groupName}/legacy.yaml`);
  for (const name of ["More actions", "Delete", "Propose change"]) await click(name);
  await addToDraft();
  await open("#/ns/public/compare/prod?view=files");
  await page.getByRole("searchbox", { name: "Data ID" }).fill("FLAG");
  await see("1 matching difference");
  await click("Select all", "checkbox");
  await shot("change-compare");
  assert.deepEqual(await buttons("Propose"), ["Propose change in Production"]);
  await click("Propose change in Production");
  await addToDraft();
  await checkPage("checkout: true", "change-draft");

  const key = { namespaceId, id: 1, groupName, dataId: "orders.yaml" };
  const { items, plan } = await server.json("GET", "v3/console/cs/change", key);
  assert.deepEqual(items.map(({ action, dataId }) => `${action} ${dataId}`).sort(), [
    "delete legacy.yaml",
    "publish flags.yaml",
    "publish orders.yaml",
  ]);
  assert.equal(plan.stages[1].percent, 25);
  const { after } = await server.json("GET", "v3/console/cs/change/item", key);
  assert.deepEqual([after.content, (await config()).content], [withPool("20"), ORDERS]);
}

async function approver({
  page,
  server,
  logIn,
  open,
  see,
  click,
  until,
  protect,
  propose,
  act,
  checkPage,
  shot,
}) {
  await protect();
  const clients = [];
  for (let last = 1; last <= 8; last++) {
    const client = await server.client({
      app: "orders",
      ip: `127.0.1.${last}`,
      namespace: namespaceId,
    });
    await client.register("orders", { ip: client.ip });
    await client.listen("orders.yaml");
    clients.push(client);
  }
  const updated = (count) =>
    until(
      () =>
        clients.filter(({ contents }) => contents["orders.yaml"] === withPool("30")).length ===
        count,
    );
  const stages = [{ clients: 1 }, { percent: 50 }, { percent: 100 }].map((size) => ({
    ...size,
    bakeSeconds: 600,
  }));
  const change = await propose(withPool("20"), { plan: { stages } });
  await logIn("bob");
  await open("#/ns/prod/changes?view=toApprove");
  await checkPage("Needs 1 approval", "change-list");
  await click("Change 1", "link");
  await see("pool-size: 20");

  // An edit after the review is not approved.
  await click("Approve");
  await propose(withPool("30"), change);
  await click("Approve");
  await see("conflicts with the current state");
  await click("Cancel");
  await see("ann edited this change after you opened it");
  await see("pool-size: 30");
  await act("Approve");
  await act("Start rollout");
  await updated(1);
  await see("Stage 1 of 3");
  await see("orders (1/8)");
  await see("remaining");
  await act("Advance");
  await updated(4);
  await page.mouse.move(0, 0);
  await checkPage("4 of 8 clients selected, 4 updated", "change");
  await click("orders.yaml", "link");
  await see("pool-size: 10");
  await see("A rollout is serving other content");
  assert.equal(await page.getByText("gray release").count(), 0);
  await shot("change-config");
  await click("Change 1", "link");
  for (const action of ["Pause", "Resume", "Roll back"]) await act(action);
  await updated(0);
  await see("Rolled back · bob");
  await shot("change-rolled-back");

  await open("#/");
  await click(/Change 1\b/, "link");
  await act("Retry");
  await updated(1);
}

async function rejection({
  logIn,
  open,
  see,
  click,
  fill,
  submit,
  protect,
  propose,
  buttons,
  checkPage,
}) {
  await protect();
  await propose(withPool("20"));
  await logIn("bob");
  await open("#/ns/public/changes");
  await checkPage("Waits for your approval", "change-waiting");
  await click(/^Production · Change 1 · Raise the connection pool/, "link");

  for (const [action, comment] of [
    ["Add comment", "Is the database large enough?"],
    ["Reject", "It allows only 100 connections"],
  ]) {
    await click(action);
    await fill("Comment", comment);
    await submit(action);
    await see(comment);
  }
  await see("Rejected by bob");
  assert.deepEqual(await buttons(/Approve|Retry|Publish/), []);
}

/** ann's change of four configs is rejected, and then all but one of them are published again. */
async function rejectSeveral({ server, publish, protect, config }) {
  const edits = { "orders.yaml": withPool("500"), "cache.yaml": "ttl: 5\n" };
  const deletions = ["legacy.yaml", "revived.yaml"];
  for (const dataId of ["cache.yaml", ...deletions]) await publish(dataId, "ttl: 1\n");

  const items = [];
  for (const dataId of [...Object.keys(edits), ...deletions]) {
    const content = edits[dataId];
    const write = content ? { action: "publish", type: "yaml", content } : { action: "delete" };
    items.push({ groupName, dataId, baseMd5: (await config(dataId)).md5, ...write });
  }
  const draft = { comment: "Prepare the sale", items };
  const path = "v3/console/cs/change";
  const token = await server.tokenOf("ann");
  const { id, digest } = await server.sendJson("POST", path, { namespaceId }, draft, token);

  await publish("orders.yaml", ORDERS.replace("db1", "db2"));
  await publish("cache.yaml", "ttl: 9\n");
  await publish("revived.yaml", "ttl: 2\n");
  await protect();
  const rejection = { namespaceId, id, digest, action: "reject", comment: "At most 100" };
  const authorization = `Bearer ${await server.tokenOf("bob")}`;
  await server.api("POST", `${path}/action`, rejection, { authorization });
}

async function proposeAgain(tab) {
  const { page, server, dialog, logIn, open, see, click, write, submit, checkPage } = tab;
  await rejectSeveral(tab);
  await logIn("ann");
  await open("#/?namespaceId=prod");
  await page.getByRole("row", { name: /Change 1.*Rejected by bob.*At most 100/ }).waitFor();
  await click("Change 1 · Prepare the sale", "link");
  await page
    .getByRole("alert")
    .filter({ hasText: /Rejected by bob.*At most 100/ })
    .waitFor();

  await click("Edit and propose again");
  const item = (dataId) => dialog.getByRole("region", { name: `${groupName}/${dataId}` });
  await item("revived.yaml").getByText("cannot be merged").waitFor();
  assert.ok(await dialog.getByRole("button", { name: "Submit for approval" }).isDisabled());
  await item("cache.yaml")
    .getByRole("radio", { name: /^Change 1/ })
    .check();
  await checkPage("Merged with the changes that nacos published", "change-again");
  await click("Edit orders.yaml");
  await dialog.getByText("db2").waitFor();
  await write(withPool("100").replace("db1", "db2"));
  await submit("Submit for approval");
  await see("Needs 1 approval");

  const key = { namespaceId, id: 2 };
  const { items, comment } = await server.json("GET", "v3/console/cs/change", key);
  const contents = {};
  for (const { dataId } of items) {
    const query = { ...key, groupName, dataId };
    const { after } = await server.json("GET", "v3/console/cs/change/item", query);
    contents[dataId] = after?.content ?? null;
  }
  assert.equal(comment, "Prepare the sale");
  assert.deepEqual(contents, {
    "orders.yaml": withPool("100").replace("db1", "db2"),
    "cache.yaml": "ttl: 5\n",
    "legacy.yaml": null,
  });

  await open("#/?namespaceId=prod");
  await see("Nothing waits for you");
}

async function proposeOutdated({ server, open, see, click, publish, propose, config }) {
  const { id, digest } = await propose(withPool("20"));
  const rejection = { namespaceId, id, digest, action: "reject", comment: "Not now" };
  await server.api("POST", "v3/console/cs/change/action", rejection);
  await open("#/ns/prod/changes/1");
  await click("Edit and propose again");
  await see("Propose change 1 again");
  await publish("orders.yaml", withPool("15"));
  await click("Save change");
  await see("Nothing was saved");
  assert.equal((await config()).content, withPool("15"));
}

async function gateInChinese({ open, see, propose }) {
  await propose(withPool("20"), { plan: { stages: [{ clients: 1, bakeSeconds: 600 }] } });
  await open("#/ns/prod/changes/1");
  await see("没有客户端监听 DEFAULT_GROUP/orders.yaml");
}

async function failedCheck({ server, open, see, propose, until, checkPage }) {
  const client = await server.client({ namespace: namespaceId });
  await client.listen("orders.yaml");
  const plan = { stages: [{ clients: 1, bakeSeconds: 600 }], check: true };
  const { id, digest } = await propose(withPool("0"), { plan });
  const report = (action, fields) =>
    server.sendJson(
      "POST",
      "v3/console/cs/change/runner",
      { namespaceId, id },
      { action, digest, runner: 1, stage: 1, name: "smoke", ...fields },
    );

  await open("#/ns/prod/changes/1");
  await see("nacre change publish 1 -n prod --check COMMAND");
  await server.json("POST", "v3/console/cs/change/action", { namespaceId, id, action: "publish" });
  await until(async () => {
    await report("attach");
    return (await server.json("GET", "v3/console/cs/change/clients", { namespaceId, id })).gate
      ?.checkDue;
  });
  await see("1 of 1 applications received the content");

  await report("start");
  await report("fail", { failure: "exit code 1", output: "<b>code: 500</b>" });
  await see("Rolled back · The check failed");
  await checkPage("<b>code: 500</b>", "change-check");
}

async function bypass({
  page,
  dialog,
  open,
  see,
  click,
  fill,
  submit,
  publish,
  propose,
  config,
  act,
  buttons,
  checkPage,
  shot,
}) {
  await propose(withPool("20"));
  await publish("orders.yaml", withPool("15").replace("db1", "db2"));
  await open("#/ns/prod/policies");
  await click("Create policy");
  await fill("Name", "production");
  await click("Require at least these stages", "checkbox");
  await checkPage("Bypass roles", "policy-dialog");
  await submit("Save");
  await see("Policy production covers 1 config, and 3 stored users can approve.");
  await page.getByRole("banner").getByText("Protected").waitFor();
  await shot("policies");

  await open("#/ns/prod/changes/1");
  await see("Stale base");
  assert.deepEqual(await buttons(/Approve|Emergency/), []);
  await click("Merge");
  await dialog.getByRole("radio", { name: /^Change 1/ }).check();
  await dialog.getByText("1 line added").waitFor();
  assert.doesNotMatch(await dialog.textContent(), /s3cret/);
  await shot("change-merge");
  await submit("Save change");
  await see("Edit comment and plan");
  await click("More actions");
  await click("Emergency publish");
  assert.ok(await dialog.getByRole("button", { name: "Emergency publish" }).isDisabled());
  await fill("Comment", "The pool is exhausted");
  await shot("change-bypass");
  await submit("Emergency publish");
  await see("Completed · Emergency bypass · nacos");
  assert.equal((await config()).content, withPool("20").replace("db1", "db2"));
  await act("Roll back");
  await see("Change 2");
  assert.equal((await config()).content, withPool("15").replace("db1", "db2"));
}

async function emergency({ server, open, see, click, fill, act, submit, protect, propose, shot }) {
  await protect();
  const plan = { stages: [{ clients: 1, bakeSeconds: 3600 }] };
  const client = await server.client({ namespace: namespaceId });
  await client.listen("orders.yaml");
  await propose(withPool("20"), { plan });
  await propose(withPool("30"), { plan });
  await open("#/ns/prod/changes/1");
  for (const name of ["Approve", "Start rollout"]) await act(name);
  await open("#/ns/prod/changes/2");
  for (const name of ["More actions", "Emergency publish"]) await click(name);
  await see("Change 1 is rolling out orders.yaml. This write rolls back that whole change.");
  await fill("Comment", "The pool is exhausted");
  await shot("change-bypass-rollout");
  await submit("Emergency publish");
  const first = await server.json("GET", "v3/console/cs/change", { namespaceId, id: 1 });
  assert.equal(first.state, "rolled-back");
}

async function tokens({ page, server, dialog, open, see, click, fill, submit, checkPage, shot }) {
  await open("#/tokens");
  await click("Create token");
  await fill("Name", "deploy");
  await fill("Role", "ann");
  await click("Create");
  const authorization = `Bearer ${await dialog.locator("code").innerText()}`;
  const status = async () =>
    (await server.request("GET", "v3/console/cs/config/list", { namespaceId }, { authorization }))
      .status;
  await shot("token-created");
  await submit("Close");
  await checkPage("Revoke", "tokens");
  assert.equal(await status(), 200);
  await click("Revoke deploy");
  await submit("Revoke");
  await page.mouse.move(0, 0);
  await see("No API tokens");
  assert.equal(await status(), 403);
}

const journey = (steps) => ({ run: async (tab) => steps(await setUp(tab)) });

module.exports = {
  "an emergency publish warns that it ends a rollout": journey(emergency),
  "an author drafts an edit, a deletion and a difference": journey(author),
  "an approver reviews a change and controls its rollout": journey(approver),
  "an approver finds a change in another namespace, comments and rejects it": journey(rejection),
  "an author edits a rejected change, and proposes it again": journey(proposeAgain),
  "a publish during the edit of a rejected change is not overwritten": journey(proposeOutdated),
  "the gate's warnings are translated": { ...journey(gateInChinese), locale: "zh-CN" },
  "an administrator merges a stale draft, bypasses the policy and rolls back": journey(bypass),
  "a rollout shows its evidence, and the output of a failed check": journey(failedCheck),
  "an API token is created and revoked": journey(tokens),
};
