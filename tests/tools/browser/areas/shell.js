module.exports = {
  smoke: {
    async run({ server, open, see, shot, until, checkAccessibility }) {
      await server.publish({ dataId: "a.yaml", content: "a: 1" });
      const client = await server.client();
      await client.register("x");
      await client.subscribe("x");
      await client.listen("a.yaml");
      await server.publish({ dataId: "a.yaml", content: "a: 2" });
      await until(() => client.contents["a.yaml"] === "a: 2");
      await open("#/find?text=a");
      await see("a.yaml");
      await shot("smoke", { all: false });
      await checkAccessibility();
    },
  },
};
