// Servers for journeys: one node, or three behind nginx. Each process has a random loopback address
// of its own, so concurrent runs do not compete for ports.

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { randomBytes, randomInt } = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const { tmpdir } = require("node:os");
const { basename, join } = require("node:path");
const { Client } = require("./client.js");
const { until } = require("./wait.js");

const PORT = Number(process.env.PORT ?? 7848);
const ADMIN = "nacos";

/** The prepared tools. These files run from a copy in that directory. */
const TOOLS = process.env.TOOLS ?? join(__dirname, "../..");

/** Metadata with which an instance needs no heartbeats. */
const NO_HEARTBEATS = {
  "preserved.heart.beat.timeout": "3600000",
  "preserved.ip.delete.timeout": "3600000",
};

const passwordOf = (username) => `password-of-${username}`;

const randomHost = () => `127.${randomInt(64, 255)}.${randomInt(256)}.${randomInt(2, 255)}`;

const children = new Set();
process.on("exit", () => children.forEach((child) => child.kill("SIGKILL")));

/** A child process that logs to a file and is ready when `probe` responds. */
class Process {
  constructor(command, args, home, probe) {
    Object.assign(this, { command, args, home, probe });
    fs.mkdirSync(home, { recursive: true });
  }

  async start() {
    const log = fs.openSync(join(this.home, "log"), "a");
    const child = spawn(this.command, this.args, { cwd: this.home, stdio: ["ignore", log, log] });
    fs.closeSync(log);
    await once(child, "spawn");
    children.add((this.child = child));
    child.on("exit", () => children.delete(child));
    await until(() => {
      assert.ok(children.has(child), `${this.command} exited:\n${this.logTail()}`);
      return fetch(this.probe).then(
        (response) => response.ok,
        () => false,
      );
    });
  }

  async kill() {
    if (!children.has(this.child)) return;
    this.child.kill("SIGKILL");
    await once(this.child, "exit");
  }

  logTail() {
    return fs.readFileSync(join(this.home, "log"), "utf8").slice(-2000);
  }
}

/** Puts a command under the guard that tests/testkit/README.md describes. */
function localOnly(command) {
  const interfaces = fs.readFileSync("/proc/self/net/dev", "utf8").match(/\S+(?=:)/g);
  if (interfaces.every((name) => name === "lo")) return command;
  return [join(TOOLS, "local_only"), ...command];
}

function createNode(binary, home, host, settings) {
  const defines = Object.entries(settings).flatMap(([key, value]) => ["-D", `${key}=${value}`]);
  const args = ["--host", host, "--port", PORT, "--data", "data", ...defines];
  const url = `http://${host}:${PORT}/nacos`;
  const probe = `${url}/v1/console/health/readiness`;
  const [command, ...rest] = localOnly([binary, ...args.map(String)]);
  const node = new Process(command, rest, home, probe);
  return Object.assign(node, { host, url });
}

function createProxy(home, nodes) {
  const address = `${randomHost()}:${PORT + 2}`;
  const url = `http://${address}/gateway/nacos`;
  const args = ["-p", home, "-c", "nginx.conf", "-e", "stderr"];
  const proxy = new Process(
    process.env.NGINX ?? "/usr/sbin/nginx",
    args,
    home,
    `http://${address}/up`,
  );
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  const config = `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; client_max_body_size 0;
      ${temporary.map((name) => `${name}_temp_path ${name};`).join(" ")}
      upstream nacre { ${nodes.map(({ host }) => `server ${host}:${PORT} max_fails=0;`).join(" ")} }
      server {
        listen ${address};
        location = /up { return 200; }
        location /gateway/ { proxy_pass http://nacre/; proxy_http_version 1.1; }
      }
    }`;
  fs.writeFileSync(join(home, "nginx.conf"), config);
  return Object.assign(proxy, { url });
}

class Server {
  /** `proxy` puts nginx in front, with a path prefix; `cluster` implies it. */
  constructor({ binary, auth, settings = {}, cluster = false, proxy = cluster }) {
    this.home = fs.mkdtempSync(join(tmpdir(), "nacre-console-"));
    this.binary = binary;
    this.clients = [];
    this.applications = [];
    const hosts = Array.from({ length: cluster ? 3 : 1 }, randomHost);
    const secret = join(this.home, "secret");
    fs.writeFileSync(secret, randomBytes(32).toString("base64"), { mode: 0o600 });
    const all = {
      "nacos.core.auth.enabled": auth,
      "nacre.shards": 1,
      "nacos.console.port": PORT + 1,
      // The test client sends no health checks.
      "nacre.connection.idle-ms": 3_600_000,
      ...(cluster && {
        "nacos.member.list": hosts.map((host) => `${host}:${PORT}`).join(","),
        "nacre.cluster.secret.file": secret,
        "nacre.cluster.bootstrap": "all",
      }),
      ...settings,
    };
    this.nodes = hosts.map((host, index) =>
      createNode(binary, join(this.home, `node${index}`), host, all),
    );
    this.proxy = proxy ? createProxy(join(this.home, "nginx"), this.nodes) : null;
    /** Where the browser finds the console, without a trailing slash. */
    this.url = (this.proxy ?? this.nodes[0]).url;
  }

  /** Starts or kills all nodes. The proxy keeps running. */
  start = () => Promise.all(this.nodes.map((node) => node.start()));
  kill = () => Promise.all(this.nodes.map((node) => node.kill()));

  async stop() {
    for (const client of this.clients) client.close();
    await Promise.all(this.applications.map((application) => application.kill()));
    await Promise.all([this.kill(), this.proxy?.kill()]);
    fs.rmSync(this.home, { recursive: true });
  }

  saveLogs(directory) {
    for (const { home } of [...this.nodes, ...this.applications, this.proxy].filter(Boolean)) {
      fs.copyFileSync(join(home, "log"), join(directory, `${basename(home)}.log`));
    }
  }

  /** Sends a request to the first node, as the administrator. Returns the `Response`. */
  request(method, path, values = {}, headers = {}) {
    const form = new URLSearchParams(values);
    const hasBody = ["POST", "PUT"].includes(method);
    return fetch(`${this.nodes[0].url}/${path}${hasBody ? "" : `?${form}`}`, {
      method,
      body: hasBody ? form : undefined,
      headers: { ...(this.token && { authorization: `Bearer ${this.token}` }), ...headers },
    });
  }

  /** The body of a response that must be successful. */
  async api(method, path, values, headers) {
    const response = await this.request(method, path, values, headers);
    const text = await response.text();
    assert.ok(response.ok, `${method} ${path}: ${response.status} ${text}`);
    return text;
  }

  /** The parsed body, without Nacos' `{code, data}` envelope. */
  async json(...request) {
    const body = JSON.parse(await this.api(...request));
    return body?.data === undefined ? body : body.data;
  }

  /** Sends a JSON body, and returns the data of the response, which must be successful. */
  async sendJson(method, path, query, body, token = this.token) {
    const response = await fetch(`${this.nodes[0].url}/${path}?${new URLSearchParams(query)}`, {
      method,
      body: JSON.stringify(body),
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
    });
    const text = await response.text();
    assert.ok(response.ok, `${method} ${path}: ${response.status} ${text}`);
    return JSON.parse(text).data;
  }

  async tokenOf(username, password = passwordOf(username)) {
    const login = await this.json(
      "POST",
      "v3/auth/user/login",
      { username, password },
      { authorization: "" },
    );
    return login.accessToken;
  }

  async createAdministrator() {
    await this.api("POST", "v3/auth/user/admin", { password: passwordOf(ADMIN) });
    this.token = await this.tokenOf(ADMIN);
  }

  /** Adds a user with a role of the same name. `access` maps namespaces to "r" or "rw". */
  async addUser(username, access = {}) {
    await this.api("POST", "v3/auth/user", { username, password: passwordOf(username) });
    await this.api("POST", "v3/auth/role", { role: username, username });
    for (const [namespace, action] of Object.entries(access)) {
      await this.api("POST", "v3/auth/permission", {
        role: username,
        resource: `${namespace}:*:*`,
        action,
      });
    }
  }

  addNamespace(customNamespaceId, namespaceName = customNamespaceId, namespaceDesc = "") {
    return this.api("POST", "v3/console/core/namespace", {
      customNamespaceId,
      namespaceName,
      namespaceDesc,
    });
  }

  publish(config, headers) {
    return this.api("POST", "v1/cs/configs", { group: "DEFAULT_GROUP", ...config }, headers);
  }

  /** Registers an instance over HTTP that stays healthy without heartbeats. */
  register({ metadata, ...instance }) {
    const all = JSON.stringify({ ...NO_HEARTBEATS, ...metadata });
    return this.api("POST", "v1/ns/instance", {
      ip: "127.0.0.1",
      port: 8080,
      metadata: all,
      ...instance,
    });
  }

  /** Runs a prepared tool until the journey ends. Resolves when the URL `probe` responds. */
  startApplication(tool, args, probe) {
    const application = new Process(join(TOOLS, tool), args, join(this.home, tool), probe);
    this.applications.push(application);
    return application.start();
  }

  /** Connects a gRPC client to the node with the index `node`. */
  async client({ node = 0, ...options } = {}) {
    const client = new Client({ token: this.token, ...options });
    this.clients.push(client);
    await client.connect(this.nodes[node].host, PORT + 1000);
    return client;
  }
}

/** A server that the caller has started. */
const runningServer = (url) => ({ url, nodes: [], start() {}, stop() {}, saveLogs() {} });

module.exports = { ADMIN, Server, passwordOf, runningServer };
