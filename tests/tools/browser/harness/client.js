// A minimal client of Nacos' gRPC protocol: JSON bodies in a protobuf `Payload`.

const assert = require("node:assert/strict");
const { once } = require("node:events");
const http2 = require("node:http2");
const net = require("node:net");
const { until } = require("./wait.js");

const GROUP = "DEFAULT_GROUP";

const varint = (value) => (value < 128 ? [value] : [(value & 127) | 128, ...varint(value >>> 7)]);

/** A length-delimited protobuf field. */
function field(number, ...parts) {
  const bytes = Buffer.concat(parts.map((part) => Buffer.from(part)));
  return Buffer.concat([Buffer.from([(number << 3) | 2, ...varint(bytes.length)]), bytes]);
}

/** The fields of a message that has only length-delimited ones, by number. */
function fields(bytes) {
  const found = {};
  for (let at = 0; at < bytes.length;) {
    const number = bytes[at++] >> 3;
    let length = 0;
    for (let shift = 0, more = true; more; shift += 7) {
      length |= (bytes[at] & 127) << shift;
      more = bytes[at++] > 127;
    }
    found[number] = bytes.subarray(at, (at += length));
  }
  return found;
}

function encode(type, body, headers) {
  const entries = Object.entries(headers).map(([key, value]) =>
    field(7, field(1, key), field(2, value)),
  );
  const payload = Buffer.concat([
    field(2, field(3, type), ...entries),
    field(3, field(2, JSON.stringify(body))),
  ]);
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(payload.length, 1);
  return Buffer.concat([prefix, payload]);
}

function onMessage(stream, handle) {
  let buffer = Buffer.alloc(0);
  stream.on("data", (chunk) => {
    buffer = Buffer.concat([buffer, chunk]);
    while (buffer.length >= 5 && buffer.length >= 5 + buffer.readUInt32BE(1)) {
      const end = 5 + buffer.readUInt32BE(1);
      const payload = fields(buffer.subarray(5, end));
      buffer = buffer.subarray(end);
      handle(String(fields(payload[2])[3]), JSON.parse(fields(payload[3])[2]));
    }
  });
}

class Client {
  /** The latest content of each configuration that is listened to, by data ID. */
  contents = {};
  /** The latest instances of each subscribed service, by name. */
  instances = {};

  constructor({ token, app = "test-app", labels = {}, ip, namespace = "public" }) {
    Object.assign(this, { namespace, ip });
    this.labels = { source: "sdk", module: "naming", AppName: app, ...labels };
    this.headers = { app, "Client-AppName": app, ...(token && { accessToken: token }) };
  }

  async connect(host, port) {
    // A relay in between lets `stall` stop reading from the socket.
    this.upstream = net
      .connect({ host, port, localAddress: this.ip })
      .on("error", () => this.close());
    const relay = net.createServer((socket) => {
      relay.close();
      socket
        .on("error", () => this.close())
        .pipe(this.upstream)
        .pipe(socket);
    });
    await once(relay.listen(0, "127.0.0.1"), "listening");
    const settings = { initialWindowSize: 2 ** 30 };
    this.session = http2.connect(`http://127.0.0.1:${relay.address().port}`, { settings });
    this.session.on("error", () => this.close());
    await once(this.session, "connect");
    this.session.setLocalWindowSize(2 ** 30);
    this.id = (await this.call("ServerCheckRequest", {})).connectionId;
    const stream = this.open("/BiRequestStream/requestBiStream");
    onMessage(stream, (type, body) => {
      stream.write(
        encode(
          type.replace("Request", "Response"),
          { resultCode: 200, requestId: body.requestId },
          {},
        ),
      );
      if (type === "NotifySubscriberRequest")
        this.instances[body.serviceInfo.name] = body.serviceInfo.hosts;
      if (type === "ConfigChangeNotifyRequest")
        this.listen(body.dataId, body.group).catch(() => this.close());
    });
    const setup = {
      clientVersion: "Nacos-Java-Client:v2.5.1",
      tenant: this.namespace,
      labels: this.labels,
    };
    stream.write(encode("ConnectionSetupRequest", setup, {}));
    await until(async () => (await this.call("HealthCheckRequest", {})).resultCode === 200);
  }

  open(path) {
    const headers = {
      ":method": "POST",
      ":path": path,
      "content-type": "application/grpc",
      te: "trailers",
    };
    return this.session.request(headers).on("error", () => this.close());
  }

  /** Sends a request and returns the body of the response. */
  call(type, body) {
    return new Promise((resolve, reject) => {
      const stream = this.open("/Request/request");
      onMessage(stream, (_, response) => resolve(response));
      stream.on("close", () => reject(new Error(`no response to ${type}`)));
      stream.end(encode(type, body, this.headers));
    });
  }

  async succeed(type, body) {
    const response = await this.call(type, body);
    assert.equal(response.resultCode, 200, `${type}: ${response.message}`);
    return response;
  }

  register(serviceName, instance = {}, groupName = GROUP) {
    const defaults = {
      ip: "127.0.0.1",
      port: 8080,
      weight: 1,
      healthy: true,
      enabled: true,
      ephemeral: true,
    };
    const service = { namespace: this.namespace, groupName, serviceName };
    return this.succeed("InstanceRequest", {
      ...service,
      type: "registerInstance",
      instance: { ...defaults, ...instance },
    });
  }

  async subscribe(serviceName, groupName = GROUP) {
    const request = {
      namespace: this.namespace,
      groupName,
      serviceName,
      subscribe: true,
      clusters: "",
    };
    const { serviceInfo } = await this.succeed("SubscribeServiceRequest", request);
    this.instances[serviceName] ??= serviceInfo.hosts;
  }

  /** Reads a configuration, now and after each change, as an SDK does. */
  async listen(dataId, group = GROUP) {
    const config = { dataId, group, tenant: this.namespace };
    const { content, md5 } = await this.call("ConfigQueryRequest", config);
    this.contents[dataId] = content ?? null;
    const configListenContexts = [{ ...config, md5: md5 ?? "" }];
    const { changedConfigs } = await this.succeed("ConfigBatchListenRequest", {
      listen: true,
      configListenContexts,
    });
    if (changedConfigs?.length) await this.listen(dataId, group);
  }

  /** Stops reading, and requests more than the socket buffers hold, but not the server's backlog. */
  async stall() {
    const service = { namespace: this.namespace, groupName: GROUP, serviceName: "stall-filler" };
    const metadata = { padding: "x".repeat(900) };
    const instances = Array.from({ length: 500 }, (_, index) => ({
      ip: "127.0.0.1",
      port: index + 1,
      ephemeral: true,
      metadata,
    }));
    await this.succeed("BatchInstanceRequest", {
      ...service,
      type: "batchRegisterInstance",
      instances,
    });
    this.upstream.unpipe().pause();
    for (let count = 0; count < 20; count++) {
      this.open("/Request/request").end(encode("ServiceQueryRequest", service, this.headers));
    }
  }

  close() {
    this.session?.destroy();
    this.upstream?.destroy();
  }
}

module.exports = { Client };
