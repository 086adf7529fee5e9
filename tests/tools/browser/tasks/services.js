// Services, their instances and their outages.

const assert = require("node:assert/strict");

/** The addresses to which a client would send calls. */
const targets = (client, service) =>
  client.instances[service]
    .filter(({ weight }) => weight > 0)
    .map(({ ip }) => ip)
    .sort()
    .join();

module.exports = {
  "see what is down": {
    as: "oncall",
    clicks: 0,
    async prepare({ application, recorded }) {
      const provider = await application("invoices", "127.0.1.1", { provides: ["invoices"] });
      await application("portal", "127.0.1.2", { calls: ["invoices"] });
      await recorded({ kind: "instance-registered", serviceName: "invoices" });
      provider.close();
      await recorded({ kind: "service-down", serviceName: "invoices" });
    },
    async run({ row }) {
      await row(/invoices.*Down for/)
        .filter({ hasText: "portal" })
        .waitFor();
    },
  },

  "disable an instance, and change another's weight": {
    clicks: 7,
    async prepare({ application }) {
      for (const ip of ["127.0.2.1", "127.0.2.2"])
        await application("stock", ip, { provides: ["stock"] });
      return application("shop", "127.0.2.9", { calls: ["stock"] });
    },
    async run({ go, click, fill, confirm, until }, shop) {
      await go("Services", "stock");
      await click("Disable 127.0.2.1:8080");
      await confirm("Disable");
      await until(() => targets(shop, "stock") === "127.0.2.2");

      await click("Actions for 127.0.2.2:8080");
      await click("Set weight");
      await fill("Weight", "5");
      await confirm("Save");
      await until(() => shop.instances.stock[0].weight === 5);
    },
  },

  "find out what an IP address is": {
    clicks: 2,
    prepare: ({ application }) => application("mailer", "127.0.3.1", { provides: ["mail"] }),
    async run({ search, see, click, row }) {
      await search("127.0.3.1");
      await see("127.0.3.1:8080 · mail");
      await click("Show the clients at 127.0.3.1");
      await row("mailer").waitFor();
    },
  },

  "see a service's callers and dependencies": {
    clicks: 2,
    async prepare({ application }) {
      await application("ledger", "127.0.4.1", { provides: ["ledger"] });
      await application("billing", "127.0.4.2", { provides: ["billing"], calls: ["ledger"] });
      await application("checkout", "127.0.4.3", { calls: ["billing"] });
    },
    async run({ page, go }) {
      const side = (name) => page.getByRole("group", { name, exact: true });
      await go("Applications > Dependencies", /^billing/);
      await side("Callers").getByRole("link", { name: "checkout" }).waitFor();
      await side("Depends on").getByRole("link", { name: "ledger" }).waitFor();
    },
  },

  "see when and why an instance left": {
    clicks: 2,
    async prepare({ application, recorded }) {
      const provider = await application("search", "127.0.5.1", { provides: ["search"] });
      await recorded({ kind: "instance-registered", serviceName: "search" });
      provider.close();
      await recorded({ kind: "instance-removed", serviceName: "search" });
    },
    async run({ search, click, row }) {
      await search("127.0.5.1");
      await click(/timeline|events/i);
      await row("connection closed").getByText("127.0.5.1:8080").waitFor();
    },
  },

  // The console has only the last push to each client. `nacre trace` records the next ones.
  "see the last push to a subscriber": {
    clicks: 3,
    async prepare({ application }) {
      await application("app", "127.0.6.1", { calls: ["prices"] });
      await application("prices", "127.0.6.2", { provides: ["prices"] });
    },
    async run({ go, row }) {
      await go("Services", "prices", /^Subscribers/);
      await row(/127\.0\.6\.1.*Up to date/)
        .locator("time")
        .waitFor();
    },
  },

  "find what preceded last night's outage": {
    as: "oncall",
    clicks: 2,
    async prepare({ publish, application, recorded }) {
      await publish("cart.yml", "port: 6379\n");
      const roles = { provides: ["cart"], listens: ["cart.yml"] };
      const provider = await application("cart", "127.0.7.1", roles);
      await application("web", "127.0.7.2", { calls: ["cart"] });
      await recorded({ kind: "instance-registered", serviceName: "cart" });

      await publish("cart.yml", "port: 6397\n");
      await publish("unrelated.yml", "a: 1\n");
      await recorded({ dataId: "unrelated.yml" });
      provider.close();
      await recorded({ kind: "service-down", serviceName: "cart" });
      await application("cart", "127.0.7.1", roles);
      await recorded({ kind: "service-recovered", serviceName: "cart" });
    },
    async run({ page, go, click, row }) {
      await go("Timeline");
      await click(row(/Service down.*cart/).getByText("Before the outage"));
      const sequence = page.locator(".timeline-sequence");
      await sequence.filter({ hasText: /nacos published cart\.yml.*connection closed/ }).waitFor();
      assert.doesNotMatch(await sequence.innerText(), /unrelated/);
    },
  },

  "drain a host": {
    clicks: 4,
    async prepare({ application }) {
      for (const ip of ["127.0.8.1", "127.0.8.2"])
        await application("media", ip, { provides: ["images", "videos"] });
      return application("feed", "127.0.8.9", { calls: ["images", "videos"] });
    },
    async run({ go, click, fill, see }, feed) {
      await go("Services > Drains");
      await click("Drain a host");
      await fill("IP address", "127.0.8.1");
      await click("Continue");
      await see("videos");
      await click("Drain");
      await see("acknowledged the new list: 2 of 2");
      for (const service of ["images", "videos"]) assert.equal(targets(feed, service), "127.0.8.2");
    },
  },

  "set the weight of the old version to 0": {
    clicks: 5,
    async prepare({ application }) {
      for (const [index, version] of ["1", "1", "2"].entries()) {
        const roles = { provides: ["orders"], metadata: { version } };
        await application("orders", `127.0.9.${index + 1}`, roles);
      }
      return application("gateway", "127.0.9.9", { calls: ["orders"] });
    },
    async run({ go, fill, see, click, confirm, until }, gateway) {
      await go("Services", "orders");
      await fill("Address or metadata", "version=1");
      await see("2 total");
      await click("Select all");
      await click("Weight of selected");
      await fill("Weight", "0");
      await confirm("Save");
      await until(() => targets(gateway, "orders") === "127.0.9.3");
    },
  },
};
