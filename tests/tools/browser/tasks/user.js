// A user of the console, whose clicks are counted. A selection or a shortcut counts as one click.
// Typing, pointing, scrolling and logging in do not count.

const VIEWPORT = { width: 1366, height: 768 };

/** The actions in one browser tab. `counter` is shared by all tabs of a task. */
function actions(tab, counter) {
  const { page } = tab;
  const dialog = page.locator("dialog[open]").last();
  /** The open dialog, or else the page's content. */
  const view = page.locator("dialog[open], body:not(:has(dialog[open])) main").last();
  const sidebar = page.getByRole("navigation", { name: "Main navigation" });
  const picker = page.getByRole("banner").getByLabel("Namespace", { exact: true });
  const field = (label) => view.getByLabel(label, { exact: true });

  const control = (name, within) =>
    ["button", "link", "option", "checkbox"]
      .map((role) => within.getByRole(role, { name, exact: true }))
      .reduce((all, one) => all.or(one));

  async function count(action) {
    await action;
    counter.clicks++;
    // A table under the pointer keeps its rows.
    await page.mouse.move(0, 0);
  }

  const self = {
    page,
    until: tab.until,
    clickCount: () => counter.clicks,

    /** Clicks a control by its name, or a locator. */
    click: (target, within = view) =>
      count((target.click ? target : control(target, within)).first().click()),
    select: (label, option) => count(field(label).last().selectOption({ label: option })),
    press: (keys) => count(page.keyboard.press(keys)),
    back: () => count(page.goBack()),
    upload: (label, path) => count(field(label).setInputFiles(path)),
    fill: (label, text) => field(label).fill(text),

    see: (text) => view.getByText(text).filter({ visible: true }).first().waitFor(),
    row: (hasText) => view.getByRole("row").filter({ hasText }).first(),

    /** Opens an entry of the sidebar, or "Entry > Tab" from its flyout, and follows links. */
    async go(destination, ...links) {
      const [entry, tabName] = destination.split(" > ");
      if (tabName) await control(entry, sidebar).hover();
      await self.click(tabName ?? entry, sidebar);
      await tab.settled();
      for (const link of links) {
        await self.click(link);
        await tab.settled();
      }
    },

    async selectNamespace(label) {
      await count(picker.selectOption({ label }));
      await tab.settled();
    },

    async search(text) {
      await self.press("Control+k");
      await dialog.getByRole("combobox").fill(text);
    },

    /** Clicks a button of the dialog, and waits until the dialog has closed. */
    async confirm(name) {
      await self.click(name, dialog);
      await dialog.waitFor({ state: "detached" });
    },

    /** Replaces the text in the editor. */
    async write(text) {
      await page.locator('.cm-content[contenteditable="true"]').press("Control+a");
      await page.keyboard.insertText(text);
    },

    /** Opens the home page as this user, with Production selected. */
    async logIn(username) {
      await page.setViewportSize(VIEWPORT);
      await tab.logIn(username);
      await tab.open("#/?namespaceId=prod");
    },

    /** The same user in a new tab, with the console of another cluster. */
    newTab: async (server) => actions(await tab.newTab(server), counter),
  };
  return self;
}

async function startSession(tab, username) {
  const user = actions(tab, { clicks: 0 });
  await user.logIn(username);
  return user;
}

module.exports = { startSession };
