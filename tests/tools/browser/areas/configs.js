// The config pages. Starting a server and a tab is expensive, so a journey runs several steps,
// each with configs of its own.

const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { request } = require("node:http");
const { ADMIN, passwordOf } = require("../harness/server.js");

const GROUP = "DEFAULT_GROUP";
const PRODUCTION = "5f1c9a4e-7b2d-4c58-9e36-0d8a41b7c2f3";

function helpers(tab) {
  const { page, server, open, click, see, dialog, settled } = tab;
  const editor = page.getByRole("textbox", { name: /^(Content|配置内容)$/ });
  const url = (dataId, namespace = "public") => `#/ns/${namespace}/configs/${GROUP}/${dataId}`;
  const config = (dataId, namespaceId = "public", groupName = GROUP) =>
    server.json("GET", "v3/console/cs/config", { dataId, groupName, namespaceId });
  const self = {
    editor,
    url,
    config,
    content: async (...key) => (await config(...key)).content,
    details: async (...key) => {
      const { type, desc, appName, configTags } = await config(...key);
      return [type, desc, appName, configTags];
    },
    exists: async (dataId, tenant = "public") =>
      (await server.request("GET", "v1/cs/configs", { dataId, group: GROUP, tenant })).ok,
    publish: (dataId, content, more, headers) =>
      server.publish({ dataId, content, type: "yaml", ...more }, headers),
    press: (keys) => page.keyboard.press(keys),
    select: (label, option) =>
      page.getByLabel(label, { exact: true }).selectOption({ label: option }),
    lines: () => editor.locator(".cm-line").allTextContents(),
    async edit(dataId, query = "") {
      await open(`${url(dataId)}/edit${query}`);
      await editor.waitFor();
    },
    async write(text) {
      await editor.press("Control+a");
      await page.keyboard.insertText(text);
    },
    async review() {
      await click("Review and publish");
      await dialog.waitFor();
    },
    /** Confirms the open dialog, and waits for the page behind it. */
    async submit(name) {
      await click(name);
      await page.locator("dialog[open]").waitFor({ state: "detached" });
      await settled();
    },
    async reviewAndPublish(name = "Publish") {
      await self.review();
      await self.submit(name);
    },
    async menu(label, item) {
      await click(label);
      await click(item);
    },
    /** Waits until the list has exactly these data IDs. */
    listed: (names) =>
      tab.until(
        async () =>
          String((await page.locator("td.cell-name a").allInnerTexts()).sort()) === String(names),
      ),
    /** A 1.x client that has the current content and waits for a change. */
    async longPoll(dataId) {
      const listening = `${dataId}\u0002${GROUP}\u0002${(await config(dataId)).md5}\u0001`;
      const values = { "Listening-Configs": listening };
      const response = server
        .api("POST", "v1/cs/configs/listener", values, { "Long-Pulling-Timeout": "600000" })
        .catch(String);
      await tab.until(
        async () =>
          (await server.json("GET", "v3/console/cs/config/delivery", { dataId, groupName: GROUP }))
            .longPolls,
      );
      return () => response;
    },
    /** What an HTTP client with this address and tag receives. */
    readAs: (dataId, localAddress, tag) =>
      new Promise((resolve, reject) => {
        const headers = {
          authorization: `Bearer ${server.token}`,
          ...(tag && { "Vipserver-Tag": tag }),
        };
        request(
          `${server.nodes[0].url}/v1/cs/configs?dataId=${dataId}&group=${GROUP}`,
          { localAddress, headers },
          (response) => response.toArray().then((parts) => resolve(parts.join("")), reject),
        )
          .on("error", reject)
          .end();
      }),
    async checkPage(text) {
      await see(text);
      await tab.checkAccessibility();
      await tab.checkPhone();
    },
  };
  return { ...tab, ...self };
}

const journey = (steps, options) => ({
  ...options,
  async run(tab) {
    for (const step of steps) await step(helpers(tab));
  },
});

async function publishWithKeyboard({
  page,
  server,
  open,
  see,
  until,
  press,
  publish,
  config,
  details,
  url,
  editor,
  longPoll,
  checkPage,
}) {
  await publish("pay.yaml", "url: one\n", {
    desc: "Payments",
    appName: "pay",
    config_tags: "a,b",
    use: "u",
    effect: "e",
    schema: "s",
  });
  const client = await server.client({ app: "pay-api" });
  await client.listen("pay.yaml");
  const polled = await longPoll("pay.yaml");
  const scripts = () =>
    page.evaluate(
      () =>
        performance.getEntriesByType("resource").filter(({ name }) => name.endsWith(".js")).length,
    );
  await open("#/ns/public/configs");
  const withoutEditor = await scripts();
  await open(url("pay.yaml"));
  await see("url: one");
  assert.ok((await scripts()) > withoutEditor, "the editor is loaded on demand");
  await checkPage("1 long-polling client");
  await press("e");
  await page.locator(".config-editor .cm-focused").waitFor();
  await editor.press("Control+End");
  await page.keyboard.type("path: /e?v");
  await press("Control+s");
  await see("2 listeners (pay-api) will be notified immediately.");
  await press("Control+Enter");
  await see("Config published.");
  await until(() => client.contents["pay.yaml"] === "url: one\npath: /e?v");
  assert.match(await polled(), /pay\.yaml/);
  await see("1 of 1 client up to date");
  assert.deepEqual(await details("pay.yaml"), ["yaml", "Payments", "pay", "a,b"]);
  const { use, effect, schema } = await config("pay.yaml");
  assert.deepEqual([use, effect, schema], ["u", "e", "s"]);
}

async function editorCommands({
  page,
  see,
  click,
  fill,
  press,
  publish,
  edit,
  editor,
  lines,
  content,
  reviewAndPublish,
  checkPage,
}) {
  await publish("keys.yaml", "db:\n  host: old\n  replica: old\nport: 1");
  await edit("keys.yaml");
  await editor.press("Control+a");
  await press("Tab");
  assert.deepEqual(await lines(), ["  db:", "    host: old", "    replica: old", "  port: 1"]);
  await press("Shift+Tab");
  await press("Control+Home");
  await press("Control+Shift+BracketLeft");
  assert.deepEqual(await lines(), ["db:…", "port: 1"]);
  await click("Find and replace");
  await page.keyboard.type("old");
  await page.getByRole("textbox", { name: "Replace" }).pressSequentially("new");
  await click("Replace all");
  await checkPage("No format errors");
  await editor.press("Escape");
  await press("Escape");
  await press("Tab");
  await page.locator(".cm-focused").waitFor({ state: "detached" });
  await fill("Description", "described");
  await reviewAndPublish();
  await see("described");
  assert.equal(await content("keys.yaml"), "db:\n  host: new\n  replica: new\nport: 1");
}

async function lineEndings({ page, see, press, publish, edit, editor, content, review, submit }) {
  const before = "\uFEFF名: 珍珠 \r\n\tb: 1\r\nlf: 😀\n\r\ncr: \u00a0+%20\rlast: 1";
  await publish("bytes.txt", before, { type: "text" });
  await edit("bytes.txt");
  await editor.press("Control+Home");
  await press("End");
  await page.keyboard.type("x");
  await press("Control+End");
  await press("Enter");
  await page.keyboard.type("y");
  await review();
  await see("No newline at end of file");
  await submit("Publish");
  assert.equal(await content("bytes.txt"), `${before.replace("珠 ", "珠 x")}\r\ny`);
}

async function drafts({ page, open, see, click, fill, publish, edit, write, lines, url, submit }) {
  await publish("draft.yaml", "a: 1");
  await edit("draft.yaml");
  await write("a: draft");
  await fill("Tags", "kept");
  await open("#/ns/public/configs");
  await edit("draft.yaml");
  await see("Your unpublished draft was restored.");
  assert.deepEqual(
    [await lines(), await page.getByLabel("Tags").inputValue()],
    [["a: draft"], "kept"],
  );
  await click("Discard draft");
  assert.deepEqual(await lines(), ["a: 1"]);

  await write("a: cancelled");
  await click("Cancel");
  await submit("Discard");
  await page.waitForURL((at) => at.hash === url("draft.yaml"));
  const leaving = () => [
    dispatchEvent(new Event("beforeunload", { cancelable: true })),
    Object.keys(sessionStorage).filter((key) => key.includes("draft")),
  ];
  assert.deepEqual(await page.evaluate(leaving), [true, []]);
}

async function create({
  page,
  open,
  see,
  click,
  fill,
  press,
  select,
  write,
  editor,
  lines,
  content,
  config,
  review,
  submit,
  url,
  MARKUP,
}) {
  await open("#/ns/public/configs/new");
  await click("Review and publish");
  await see("This field is required.");
  await see("The content must not be empty.");
  await fill("Data ID", "app.properties");
  assert.equal(await page.getByLabel("Format").inputValue(), "properties");

  await fill("Data ID", "pay.yaml");
  await write("other: 1");
  await click("Review and publish");
  await see("A config with this data ID and group already exists.");
  assert.equal(
    await page.getByRole("link", { name: "Open" }).getAttribute("href"),
    url("pay.yaml"),
  );
  assert.match(await content("pay.yaml"), /url: one/);

  await fill("Data ID", "wrong");
  await fill("Description", MARKUP);
  for (const [format, text, line, column] of [
    ["yaml", "x:\n  url: a\n  url: b\n", 3, 3],
    ["xml", "<a>\n <b></a>\n", 2, 5],
    ["properties", "a=1\n b=2\na=3\n", 3, 1],
    ["toml", "a = 1\nb = x\n", 2, 5],
    ["json", '{\n  "😀": }\n', 2, 8],
  ]) {
    await select("Format", format);
    await write(text);
    await see(`Line ${line}, column ${column}: `);
    await editor.press("F8");
    await press("ArrowLeft");
    await page.keyboard.insertText("^");
    assert.equal([...(await lines())[line - 1]].indexOf("^"), column - 1, format);
    await press("Backspace");
  }
  await review();
  await press("Control+Enter"); // Publishes only content without errors.
  await submit("Publish with errors");
  await see(MARKUP);
  assert.deepEqual(
    [await content("wrong"), (await config("wrong")).type],
    ['{\n  "😀": }\n', "json"],
  );
}

async function merge({
  page,
  see,
  click,
  publish,
  edit,
  write,
  content,
  details,
  review,
  submit,
  reviewAndPublish,
  checkPage,
}) {
  await publish("shared.yaml", "a: 1\nb: 1\nc: 1\n", { desc: "old" });
  await edit("shared.yaml");
  await write("a: mine\nb: 1\nc: 1\n");
  await review();
  // After the review, so that only the compare-and-swap can notice it.
  await publish("shared.yaml", "a: 1\nb: 1\nc: theirs\n", { desc: "old" });
  await click("Publish");
  await see("Merged with the changes that nacos published meanwhile.");
  await publish("shared.yaml", "a: 1\nb: 1\nc: theirs\n", { desc: "new", config_tags: "theirs" });
  await submit("Publish");
  assert.equal(await content("shared.yaml"), "a: mine\nb: 1\nc: theirs\n");
  assert.deepEqual(await details("shared.yaml"), ["yaml", "new", "", "theirs"]);

  await edit("shared.yaml");
  await write("a: mine\nb: left\nc: theirs\n");
  await publish("shared.yaml", "a: mine\nb: right\nc: theirs\n");
  await review();
  await checkPage("You and nacos changed the same lines.");
  assert.ok(await page.getByRole("button", { name: "Continue" }).isDisabled());
  await page.getByRole("radio", { name: /^Your version/ }).check();
  await click("Continue");
  await checkPage("1 line added, 1 removed");
  assert.equal(await content("shared.yaml"), "a: mine\nb: right\nc: theirs\n");
  await submit("Publish");
  assert.equal(await content("shared.yaml"), "a: mine\nb: left\nc: theirs\n");

  // Too large for a diff or a merge, but never overwritten unnoticed.
  await edit("shared.yaml");
  await write("a: small");
  await publish("shared.yaml", `a: ${"x".repeat(1024 * 1024)}`);
  await review();
  await see("nacos published changes that cannot be merged automatically.");
  await submit("Cancel");
  await reviewAndPublish();
  assert.equal(await content("shared.yaml"), "a: small");
}

async function failedPublish({
  page,
  server,
  see,
  click,
  publish,
  edit,
  write,
  content,
  review,
  submit,
}) {
  await publish("offline.yaml", "a: 1");
  await edit("offline.yaml");
  await write("a: 2");
  await review();
  await server.kill();
  await click("Publish");
  const error = page.getByRole("dialog").getByRole("alert");
  assert.match(await error.innerText(), /not responding/);
  assert.doesNotMatch(await error.innerText(), /retrying|automatically/i);
  await server.start();
  assert.equal(await content("offline.yaml"), "a: 1");
  await submit("Publish");
  await see("Config published.");
  assert.equal(await content("offline.yaml"), "a: 2");
}

async function expiredSession({ page, see, click, fill, publish, edit, write, content, submit }) {
  await publish("session.yaml", "a: 1");
  await edit("session.yaml");
  await write("a: 2");
  await see("No format errors");
  await page.evaluate(() => sessionStorage.setItem("nacre.token", "expired"));
  await page.keyboard.press("Control+s");
  await see("Your session has ended.");
  await fill("Username", ADMIN);
  await fill("Password", passwordOf(ADMIN));
  await click("Log in");
  await page.getByText("Your session has ended.").waitFor({ state: "detached" });
  await see("1 line added, 1 removed");
  await submit("Publish");
  assert.equal(await content("session.yaml"), "a: 2");
}

async function grayByAddress({
  open,
  see,
  click,
  fill,
  select,
  publish,
  edit,
  write,
  lines,
  details,
  url,
  readAs,
  review,
  submit,
  reviewAndPublish,
  checkPage,
}) {
  const received = () =>
    Promise.all([2, 3, 4].map((host) => readAs("beta.yaml", `127.0.0.${host}`)));
  await publish("beta.yaml", "v: 1", { desc: "kept", appName: "shop", config_tags: "x" });
  await edit("beta.yaml");
  await write("v: 2");
  await select("Publish to", "Clients by IP");
  await click("Review and publish");
  await see("This field is required.");
  await fill("IP addresses", "127.0.0.0/8");
  await see("127.0.0.0/8 is not an IP address.");
  await fill("IP addresses", "127.0.0.2");
  await reviewAndPublish("Publish gray release");
  assert.deepEqual(await received(), ["v: 2", "v: 1", "v: 1"]);
  await checkPage("Gray releases");

  // An abandoned edit for all clients does not leak into the editor of the release.
  await edit("beta.yaml");
  await write("v: oops");
  await open(url("beta.yaml"));
  await click("Edit beta", "link");
  await see("Gray release beta");
  await see("v: 2");
  assert.deepEqual(await lines(), ["v: 2"]);
  await write("v: 3");
  await fill("IP addresses", "");
  await click("Review and publish");
  await see("This field is required.");
  await fill("IP addresses", "127.0.0.2， 127.0.0.3");
  await reviewAndPublish("Publish gray release");
  assert.deepEqual(await received(), ["v: 3", "v: 3", "v: 1"]);

  // A new release does not replace the one that exists.
  await edit("beta.yaml", "?newGray=true");
  await fill("IP addresses", "127.0.0.4");
  await click("Review and publish");
  await see("The gray release beta already exists.");

  // A release from the API has no description, application or tags.
  await edit("beta.yaml", "?beta=true");
  await write("v: mine");
  await publish("beta.yaml", "v: 4", {}, { betaIps: "127.0.0.2" });
  await review();
  await see("Publishing overwrites them");
  await submit("Cancel");
  await open(url("beta.yaml"));
  await click("Publish to all beta");
  await see("This applies to all clients.");
  assert.deepEqual(await received(), ["v: 4", "v: 1", "v: 1"]);
  await submit("Publish to all clients");
  assert.deepEqual(await received(), ["v: 4", "v: 4", "v: 4"]);
  assert.deepEqual(await details("beta.yaml"), ["yaml", "kept", "shop", "x"]);
  await publish("beta.yaml", "v: 5");
  assert.deepEqual(await received(), ["v: 5", "v: 5", "v: 5"]);
}

async function grayByTagAndLabel({
  server,
  open,
  see,
  click,
  fill,
  until,
  select,
  publish,
  edit,
  write,
  content,
  url,
  readAs,
  review,
  submit,
  menu,
  reviewAndPublish,
}) {
  await publish("rules.yaml", "v: all");
  const north = await server.client({ labels: { app_zone: "north" } });
  await north.listen("rules.yaml");
  await edit("rules.yaml", "?newGray=true");
  await select("Publish to", "Clients by tag");
  await fill("Client tag", "canary");
  await write("v: canary");
  await reviewAndPublish("Publish gray release");
  assert.equal(await readAs("rules.yaml", "127.0.0.2", "canary"), "v: canary");

  await edit("rules.yaml", "?newGray=true");
  await select("Publish to", "Clients by label");
  await fill("Release name", "north");
  await fill("Label rule", "zone north");
  await fill("Priority", "7");
  await write("v: north");
  await review();
  await click("Publish gray release");
  await see("The gray release rule is invalid.");
  await submit("Cancel");
  await fill("Label rule", "zone=north,east || canary=true");
  await reviewAndPublish("Publish gray release");
  await until(() => north.contents["rules.yaml"] === "v: north");
  assert.equal(await content("rules.yaml"), "v: all");
  await click("View diff north");
  await see("v: north");
  await submit("Close");

  await click("Stop north");
  await see("immediately return to the config");
  await submit("Stop gray release");
  await until(() => north.contents["rules.yaml"] === "v: all");
  await open(`${url("rules.yaml")}/versions`);
  await see("Gray stopped");

  await open("#/ns/public/configs?name=rules");
  await see("1 gray release");
  await menu("Actions for rules.yaml", "Delete");
  await see("This also stops 1 gray release.");
  await fill("Type rules.yaml to confirm", "rules.yaml");
  await submit("Delete");
  assert.match(await readAs("rules.yaml", "127.0.0.2", "canary"), /not exist/);
}

async function orphanedGray({
  page,
  server,
  open,
  see,
  click,
  publish,
  readAs,
  submit,
  checkPage,
}) {
  await publish("orphan.yaml", "v: all");
  await publish("orphan.yaml", "v: canary", { tag: "canary" });
  await server.api("DELETE", "v1/cs/configs", { dataId: "orphan.yaml", group: GROUP });
  await open();
  await open("#/ns/public/configs");
  await checkPage("Gray releases are still served for 1 config that does not exist");
  await click(`${GROUP}/orphan.yaml`, "link");
  await see("matching clients still receive these releases");
  await click("Stop tag_canary");
  await submit("Stop gray release");
  await page.getByText("matching clients still receive").waitFor({ state: "detached" });
  assert.match(await readAs("orphan.yaml", "127.0.0.2", "canary"), /not exist/);
}

async function comments({
  page,
  server,
  open,
  see,
  click,
  fill,
  press,
  dialog,
  publish,
  edit,
  write,
  content,
  url,
  review,
  submit,
  checkPage,
  MARKUP,
}) {
  await publish("why.yaml", "a: 1");
  await edit("why.yaml");
  await write("a: 2");
  await review();
  await fill("Comment", "x".repeat(513));
  await see("Use at most 512 characters.");
  assert.ok(await dialog.getByRole("button", { name: "Publish", exact: true }).isDisabled());
  await fill("Comment", MARKUP);
  await press("Enter");
  await submit("Cancel");
  assert.equal(await content("why.yaml"), "a: 1");
  await review();
  await submit("Publish");
  await see(MARKUP);
  await click("Roll back");
  await see("1 line added, 1 removed");
  await fill("Comment", "Too many retries");
  await submit("Roll back");
  await open(`${url("why.yaml")}/versions`);
  await checkPage("Too many retries");
  assert.deepEqual(await page.locator(".config-comment-line").allTextContents(), [
    "Too many retries",
    MARKUP,
  ]);
}

async function ciphertext({
  page,
  open,
  see,
  click,
  fill,
  select,
  publish,
  edit,
  write,
  lines,
  config,
  url,
  submit,
  reviewAndPublish,
}) {
  const name = "cipher-kms-db.json";
  const stored = async (dataId = name) => {
    const { content, encryptedDataKey } = await config(dataId);
    return [content, encryptedDataKey];
  };
  await publish(name, "first", { type: "json", encryptedDataKey: "key-1" });
  await publish(name, "second", { type: "json", encryptedDataKey: "key-2" });
  await edit(name);
  await see("only that client can change it");
  await write("damage");
  assert.deepEqual(await lines(), ["second"]);
  await fill("Description", "Database");
  await reviewAndPublish();
  assert.deepEqual(await stored(), ["second", "key-2"]);

  await edit(name, "?newGray=true");
  await select("Publish to", "Clients by tag");
  await fill("Client tag", "canary");
  await reviewAndPublish("Publish gray release");
  await publish(name, "third", { type: "json", encryptedDataKey: "key-3" });
  await open(url(name));
  await click("Publish to all tag_canary");
  await see("1 line added, 1 removed");
  await submit("Publish to all clients");
  assert.deepEqual(await stored(), ["second", "key-2"]);
  await page.getByRole("table", { name: "Gray releases" }).waitFor({ state: "detached" });
  await click("Roll back");
  await see("1 line added, 1 removed");
  await submit("Roll back");
  assert.deepEqual(await stored(), ["third", "key-3"]);

  // The server decrypts this one, and encrypts it again.
  await publish("cipher-aes-db", "a: 1");
  await edit("cipher-aes-db");
  await write("a: 2");
  await reviewAndPublish();
  const [content, key] = await stored("cipher-aes-db");
  assert.deepEqual([content, key !== ""], ["a: 2", true]);
}

async function rollBack({
  page,
  open,
  see,
  click,
  publish,
  content,
  details,
  url,
  submit,
  checkPage,
}) {
  await publish("kept", '{"a": 1}', { type: "json", desc: "first", config_tags: "x" });
  await publish("kept", "a: 2\n", { desc: "second" });
  await publish("kept", "a: 3\n");
  await open(`${url("kept")}/versions`);
  await page.getByRole("row", { name: "Created" }).getByRole("link").click();
  await click("Compared with current");
  await checkPage("1 line added, 1 removed");
  await click("Roll back to this version");
  await page.getByRole("dialog").getByText("a: 3").waitFor();
  await publish("kept", "a: 4\n");
  await click("Roll back");
  await see("Nothing was published, because the config changed meanwhile.");
  await page.getByRole("dialog").getByText("a: 4").waitFor();
  await submit("Roll back");
  assert.deepEqual(
    [await content("kept"), ...(await details("kept"))],
    ['{"a": 1}', "json", "first", "", "x"],
  );
  await open(`${url("kept")}/versions`);
  assert.match(await page.locator("tbody tr").first().innerText(), /Updated\s+nacos/);
}

async function undo({ page, server, open, see, click, publish, content, url, submit }) {
  await publish("undone.yaml", "a: 1\n");
  await publish("undone.yaml", "a: 2\n");
  const history = await server.json("GET", "v3/console/cs/history/list", {
    dataId: "undone.yaml",
    groupName: GROUP,
  });
  await open(`${url("undone.yaml")}/versions?version=${history.pageItems[0].id}&undo=true`);
  await see("1 line added, 1 removed");
  await page.getByRole("dialog", { name: "Roll back undone.yaml?" }).waitFor();
  await submit("Roll back");
  assert.equal(await content("undone.yaml"), "a: 1\n");
  await click("Roll back");
  await see("Roll back undone.yaml?");
  await submit("Roll back");
  assert.equal(await content("undone.yaml"), "a: 2\n");
}

async function deleteAndRestore({
  open,
  see,
  click,
  fill,
  dialog,
  details,
  exists,
  url,
  longPoll,
  menu,
  submit,
  checkPage,
}) {
  await open(url("undone.yaml"));
  await menu("More actions", "Delete");
  await see("No client is listening now.");
  assert.ok(await exists("undone.yaml"));
  await submit("Delete");
  await see("This config was deleted.");
  await click("Restore");
  await see("Restore undone.yaml?");
  await submit("Restore");
  await see("a: 2");

  const polled = await longPoll("kept");
  await open(url("kept"));
  await menu("More actions", "Delete");
  await see("1 listener will lose the content immediately.");
  assert.ok(await dialog.getByRole("button", { name: "Delete" }).isDisabled());
  await fill("Type kept to confirm", "kept");
  await submit("Delete");
  assert.match(await polled(), /kept/);
  await open("#/ns/public/deleted");
  await checkPage("kept");
  await click("Restore kept");
  await see("Restore kept?");
  await submit("Restore");
  assert.deepEqual(await details("kept"), ["json", "first", "", "x"]);
}

async function filterAndExport({ page, open, see, click, select, publish, listed, checkPage }) {
  await open("#/ns/public/configs");
  await see("No configs");
  await publish("cache.yaml", "redis: 1", {
    appName: "shop",
    config_tags: "hot,eu",
    desc: "Cache",
  });
  await publish("db.json", "{}", { type: "json", appName: "shop" });
  await publish("mail.yaml", "smtp: 1", { config_tags: "eu" });
  await listed(["cache.yaml", "db.json", "mail.yaml"]);
  await checkPage("3 total");
  const filter = (name, text) => page.getByRole("searchbox", { name }).fill(text);
  async function exported(button) {
    const [download] = await Promise.all([page.waitForEvent("download"), click(button)]);
    const zip = readFileSync(await download.path());
    return ["cache.yaml", "db.json", "mail.yaml"].filter((name) => zip.includes(name));
  }
  await filter("Tag", "eu");
  await listed(["cache.yaml", "mail.yaml"]);
  assert.deepEqual(await exported("Download results"), ["cache.yaml", "mail.yaml"]);
  await filter("Application", "SHOP");
  await listed(["cache.yaml"]);
  await select("Format", "json");
  await click("Clear filters");
  await filter("Content", "Redis");
  await listed(["cache.yaml"]);
  assert.deepEqual(await exported("Download results"), ["cache.yaml"]);
  await open("#/ns/public/configs");
  await page.getByLabel("Select db.json").check();
  assert.deepEqual(await exported("Download selected"), ["db.json"]);
}

async function importAndCompare({
  page,
  server,
  open,
  see,
  click,
  select,
  publish,
  content,
  details,
  submit,
  checkPage,
}) {
  await server.addNamespace(PRODUCTION, "production");
  await open("#/ns/public/configs");
  const [download] = await Promise.all([page.waitForEvent("download"), click("Download all")]);
  await open(`#/ns/${PRODUCTION}/configs`);
  await click("Import");
  await page.getByLabel("ZIP file").setInputFiles({
    name: "bad.zip",
    mimeType: "application/zip",
    buffer: Buffer.from("no archive"),
  });
  await click("Import");
  await see("Not a valid ZIP file.");
  await page.getByLabel("ZIP file").setInputFiles(await download.path());
  await submit("Import");
  await see("3 imported, 0 skipped, 0 failed");
  await click("Import");
  await page.getByLabel("ZIP file").setInputFiles(await download.path());
  await submit("Import");
  await page.reload();
  await see("0 imported, 2 skipped, 1 failed");
  await checkPage("Aborted at the first failure.");
  await click("Dismiss");
  await page.getByText("Import report").waitFor({ state: "detached" });

  // An import overwrites only the versions that its preview has shown.
  await publish("mail.yaml", "smtp: reviewed", { tenant: PRODUCTION });
  for (const isEditedMeanwhile of [true, false]) {
    await click("Import");
    await page.getByLabel("ZIP file").setInputFiles(await download.path());
    await select("If a config exists", "Overwrite");
    await click("Import");
    await checkPage("This overwrites 3 configs in production.");
    await see(isEditedMeanwhile ? "smtp: reviewed" : "smtp: later");
    if (isEditedMeanwhile) await publish("mail.yaml", "smtp: later", { tenant: PRODUCTION });
    await submit("Overwrite");
    await see(isEditedMeanwhile ? "2 imported, 0 skipped, 1 failed" : "3 imported, 0 skipped");
    await click("Dismiss");
  }

  await open("#/ns/public/compare");
  await select("Target namespace", "production");
  await click("Whole files");
  await see("0 differences, 3 identical");
  await publish("cache.yaml", "redis: 2", {
    desc: "Test cache",
    appName: "test",
    config_tags: "test",
  });
  await publish("mail.yaml", "smtp: 2");
  await page.reload();
  await checkPage("2 differences, 1 identical");
  await click("Copy to production: cache.yaml");
  await see("redis: 2");
  await submit("Publish");
  await see("1 difference, 2 identical");
  assert.equal(await content("cache.yaml", PRODUCTION), "redis: 2");
  assert.deepEqual(await details("cache.yaml", PRODUCTION), ["yaml", "Cache", "shop", "hot,eu"]);
  await click("Copy to production: mail.yaml");
  await see("smtp: 2");
  await click("Promote only new keys", "link");
  await see("No key is missing in production.");
  assert.equal(await content("mail.yaml", PRODUCTION), "smtp: 1");
}

async function cloneAndDelete({
  page,
  open,
  see,
  click,
  fill,
  select,
  content,
  details,
  exists,
  listed,
  submit,
  checkPage,
}) {
  await open("#/ns/public/configs?name=cache");
  await page.getByLabel("Select cache.yaml").check();
  await click("Clone selected");
  await click("Clone");
  await checkPage("DEFAULT_GROUP/cache.yaml is a source.");
  await select("Target namespace", "production");
  await click("Clone");
  await page.getByRole("dialog").getByText("DEFAULT_GROUP/cache.yaml: ").waitFor();
  await fill("New data ID of cache.yaml", "cache-eu.yaml");
  await fill("New group of cache.yaml", "EU");
  await submit("Clone");
  await see("1 cloned, 0 skipped, 0 failed");
  assert.equal(await content("cache-eu.yaml", PRODUCTION, "EU"), "redis: 2");
  assert.deepEqual(await details("cache-eu.yaml", PRODUCTION, "EU"), [
    "yaml",
    "Test cache",
    "test",
    "test",
  ]);

  // Select all covers the displayed rows only.
  await open(`#/ns/${PRODUCTION}/configs?name=yaml`);
  await page.getByLabel("Select all").check();
  await click("Delete selected");
  await see("Delete 3 configs from production?");
  await fill("Type production to confirm", "production");
  await submit("Delete");
  await click("Clear filters");
  await listed(["db.json"]);
  assert.ok(await exists("cache.yaml"));
}

async function paging({ page, open, see, click, publish, until }) {
  await Promise.all(Array.from({ length: 21 }, (_, index) => publish(`many-${index}`, "a: 1")));
  await open("#/ns/public/configs?name=many&pageSize=20");
  await page.getByLabel("Select all").check();
  await see("20 selected");
  await click("Next page");
  await until(async () => (await page.locator("tbody tr").count()) === 1);
  assert.equal(await page.getByText("Delete selected").count(), 0);
}

async function readOnly({ page, server, logIn, open, see, url }) {
  await server.addUser("reader", { public: "r" });
  await logIn("reader");
  const writes = page.locator("main :is(a, button)", {
    hasText: /^(Create|Import|Edit|New gray|Delete\b|Clone|Roll back)/,
  });
  for (const [route, text] of [
    ["#/ns/public/configs", "cache.yaml"],
    [url("cache.yaml"), "redis: 2"],
    [`${url("cache.yaml")}/versions`, "1 line added"],
    [`${url("cache.yaml")}/edit`, "You need write permission for configs in public."],
  ]) {
    await open(route);
    await see(text);
    assert.deepEqual(await writes.allTextContents(), [], route);
  }
}

async function someGroups({
  page,
  server,
  logIn,
  open,
  see,
  click,
  fill,
  submit,
  until,
  publish,
  listed,
  checkPage,
}) {
  await server.addUser("scoped");
  for (const [resource, action] of [
    ["public:TEAM-*:config/*", "rw"],
    ["public:PAY:*", "r"],
  ])
    await server.api("POST", "v3/auth/permission", { role: "scoped", resource, action });
  for (const [dataId, group] of [
    ["own-b", "TEAM-1"],
    ["read", "PAY"],
    ["own-a", "TEAM-2"],
    ["hidden", "HR"],
  ]) {
    await publish(dataId, "a: 1", { group });
    await server.register({ serviceName: dataId, groupName: group });
  }
  await logIn("scoped");
  await open("#/ns/public/services");
  await listed(["read"]);
  assert.equal(await page.getByRole("button", { name: "Create service" }).count(), 0);
  await open("#/ns/public/configs/PAY/read");
  await see("Read-only");
  assert.equal(await page.getByRole("link", { name: "Edit" }).count(), 0);

  await open("#/ns/public/configs");
  for (const order of ["own-a,own-b,read", "read,own-b,own-a"]) {
    await click("Data ID");
    await until(async () => String(await page.locator("td.cell-name a").allInnerTexts()) === order);
  }
  await checkPage("Only the configs that you may read");
  await click("Select all", "checkbox");
  const [download] = await Promise.all([page.waitForEvent("download"), click("Download selected")]);
  const archive = readFileSync(await download.path());
  assert.ok(archive.includes("PAY/read") && archive.includes("TEAM-1/own-b"));
  assert.equal(await page.getByRole("button", { name: /Delete selected|Import/ }).count(), 0);
  await click("Select read", "checkbox");
  await click("Delete selected");
  await fill("Type public to confirm", "public");
  await submit("Delete");
  await page.mouse.move(0, 0);
  await listed(["read"]);
}

/** Each `s3cret` must be masked, and each `plain` must stay visible. */
const SECRETS = `token-ttl: plain
db:
  password: s3cret with s3cret
  url: jdbc:mysql://db/a?password=s3cret&user=plain
  cache: redis://plain:s3cret@plain
  secret: \${plain}
{"apiKey":"s3cret\\"s3cret","user":"plain"}
<password>s3cret</password><p name="pwd" value="s3cret"/>plain
{"credentials":{"a":{"b":"s3cret}"},"c":["s3cret"]},"user":"plain"}
db.password s3cret
aes-key: s3cret
oss.accessKeySecret=s3cret
apiKeys: [s3cret, s3cret]
redis.auth=s3cret
routing-key: plain
auth:
  mode: plain
jwt:
  key: s3cret0s3cret0s3cret
mail: smtp://plain@plain:s3cret/s3cret,s3cret@plain
lettuce: redis://s3cret@plain:6379
oracle: jdbc:oracle:thin:plain/s3cret@plain
port: http://plain:8080/plain?to=plain@plain
oss.access-key=s3cret\\
s3cret
private-key: |
${"  s3cret\n".repeat(5)}pool: plain`;

async function secrets({
  page,
  open,
  see,
  click,
  press,
  publish,
  url,
  edit,
  editor,
  review,
  dialog,
  submit,
  content,
  checkPage,
  shot,
}) {
  const isMasked = async (view) => assert.doesNotMatch(await view.textContent(), /s3cret/);
  await publish("secrets", SECRETS, { type: "text" });
  await open(url("secrets"));
  await see("pool: plain");
  await isMasked(editor);
  assert.deepEqual((await editor.textContent()).match(/plain/g), SECRETS.match(/plain/g));
  await checkPage("Masking is not access control");
  await shot("secrets");
  await click("Show secrets");
  await see("password: s3cret");

  // Another page masks again. The value at the cursor is displayed while it is edited.
  await edit("secrets");
  await isMasked(editor);
  for (const key of ["ArrowDown", "ArrowDown", "End", "2"]) await press(key);
  await see("with s3cret2");
  for (const key of ["Control+End", "2"]) await press(key);
  await isMasked(editor);
  await review();
  await see("2 lines added");
  await isMasked(dialog);
  await shot("secrets-diff");
  await submit("Publish");
  assert.equal(await content("secrets"), `${SECRETS.replace("with s3cret", "with s3cret2")}2`);

  for (const route of [`${url("secrets")}/versions`, "#/find?text=password&contents=true"]) {
    await open(route);
    await see("Show secrets");
    await isMasked(page.locator("main"));
  }

  // The key of a secret is not part of its excerpt.
  await publish("nested", "credentials:\n  replica: s3cret\n");
  await open("#/find?text=replica&contents=true");
  await page.locator("code").getByText("replica:").waitFor();
  await isMasked(page.locator("main"));
}

async function misleadingUrls({ page, server, open, see, click, publish, listed, edit }) {
  await publish("prod-only", "a: 1", { group: "PROD" });
  await publish("preprod-only", "a: 1", { group: "PREPROD" });
  await open("#/ns/public/configs/PROD/prod-only");
  await click("PROD", "link");
  await listed(["prod-only"]);
  await open("#/ns/nosuch/configs");
  await see("No namespace has the ID nosuch.");

  const review = `${server.url}/v3/console/nacre/review`;
  await page.route(review, (route) =>
    route.fulfill({ status: 413, contentType: "text/html", body: "<html></html>" }),
  );
  await edit("cache.yaml");
  await click("Review and publish");
  await see("It exceeds the body size limit of a proxy.");
  await page.unroute(review);
}

async function slowClock({ page, open, listed }) {
  await page.clock.setFixedTime(Date.now() - 24 * 3600 * 1000);
  await open(`#/ns/public/configs?group=${GROUP}&name=cache`);
  await listed(["cache.yaml"]);
  const time = page.locator("tbody time");
  assert.equal(await time.innerText(), await time.getAttribute("title"));
}

async function promoteChanged({ open, see, click, publish, url, readAs, submit }) {
  await publish("moving.yaml", "v: 1");
  await publish("moving.yaml", "v: 2", { tag: "canary" });
  await open(url("moving.yaml"));
  await click("Publish to all tag_canary");
  await see("1 line added, 1 removed");
  await publish("moving.yaml", "v: 3", { tag: "canary" });
  await submit("Publish to all clients");
  await see("Gray release tag_canary was not stopped");
  assert.equal(await readAs("moving.yaml", "127.0.0.2", "canary"), "v: 3");
}

async function promoteAfterPublish({
  page,
  open,
  see,
  click,
  publish,
  url,
  content,
  submit,
  checkPage,
}) {
  const text = (size, mode, flag) => `size: ${size}\nmode: ${mode}\nurl: one\nflag: ${flag}\n`;
  await publish("later.yaml", text(20, "a", false));
  await publish("later.yaml", text(20, "a", true), { tag: "flag" });
  await publish("later.yaml", text(20, "gray", false), { tag: "mode" });
  await publish("later.yaml", text(200, "fixed", false));
  await open(url("later.yaml"));
  await click("Publish to all tag_flag");
  await checkPage("Those changes are kept.");
  await submit("Publish to all clients");
  assert.equal(await content("later.yaml"), text(200, "fixed", true));

  await click("Publish to all tag_mode");
  await see("changed the same lines after this release began");
  assert.ok(await page.getByRole("button", { name: "Publish to all clients" }).isDisabled());
  await page.getByRole("radio", { name: /^Gray release tag_mode/ }).check();
  await checkPage("1 line added, 1 removed");
  await submit("Publish to all clients");
  assert.equal(await content("later.yaml"), text(200, "gray", true));
}

async function cloneOverwrites({
  page,
  open,
  see,
  click,
  select,
  publish,
  content,
  submit,
  checkPage,
}) {
  const inProduction = { tenant: PRODUCTION };
  for (const name of ["over-a.yaml", "over-b.yaml"]) {
    await publish(name, "pool: 5\n");
    await publish(name, "pool: 50\n", inProduction);
  }
  await open("#/ns/public/configs?name=over-");
  for (const name of ["over-a.yaml", "over-b.yaml"])
    await page.getByLabel(`Select ${name}`).check();
  await click("Clone selected");
  await select("Target namespace", "production");
  await select("If a config exists", "Overwrite");
  await click("Clone");
  await checkPage("This overwrites 2 configs in production.");
  await see("pool: 50");
  await publish("over-b.yaml", "pool: 99\n", inProduction);
  await submit("Overwrite");
  await see("1 cloned, 0 skipped, 1 failed");
  assert.equal(await content("over-a.yaml", PRODUCTION), "pool: 5\n");
  assert.equal(await content("over-b.yaml", PRODUCTION), "pool: 99\n");
  await click("Dismiss");
}

async function inChinese({ page, see, click, publish, edit, editor, dialog, content, submit }) {
  await publish("zh.yaml", "a: 1");
  await edit("zh.yaml");
  await editor.press("Control+End");
  await page.keyboard.insertText("\n名称: 珍珠");
  await click("查找替换");
  await see("全部替换");
  await click("预览并发布");
  await dialog.waitFor();
  await submit("发布");
  assert.equal(await content("zh.yaml"), "a: 1\n名称: 珍珠");
}

module.exports = {
  editing: journey([publishWithKeyboard, editorCommands, lineEndings, drafts, create]),
  "conflicts and interruptions": journey([merge, failedPublish, expiredSession]),
  "gray releases": journey([
    grayByAddress,
    grayByTagAndLabel,
    orphanedGray,
    promoteChanged,
    promoteAfterPublish,
  ]),
  "comments and encryption": journey([ciphertext, comments]),
  "history on a cluster": journey([rollBack, undo, deleteAndRestore], { cluster: true }),
  "lists and transfers": journey([
    filterAndExport,
    importAndCompare,
    cloneAndDelete,
    cloneOverwrites,
    paging,
    misleadingUrls,
    readOnly,
    slowClock,
  ]),
  "secrets and group permissions": journey([secrets, someGroups]),
  Chinese: journey([inChinese], { locale: "zh-CN" }),
};
