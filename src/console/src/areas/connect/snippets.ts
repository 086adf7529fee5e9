// The lines that connect an application. They follow docs/guides and the clients in tests/sdk.

import { DEFAULT_CONTEXT_PATH, type Server } from "./server";

export interface ConfigName {
  group: string;
  name: string;
  /** Its format, such as "yaml". */
  type?: string;
}

export interface Target extends Server {
  /** Empty for `public`, which is every SDK's default. */
  namespace: string;
  config?: ConfigName;
  /** The groups to register in and, without `config`, to read from. Empty for the default one. */
  serviceGroup: string;
  configGroup: string;
  needsLogin: boolean;
}

/** Empty values are left out. */
type Lines = (string | false | undefined)[];

const join = (lines: Lines, separator = "\n") => lines.filter(Boolean).join(separator);

/** JSON's strings are also valid in Go and Python. */
const quote = (text: string) => JSON.stringify(text);

/** Java reads a properties file as ISO 8859-1. */
function property(key: string, value: string): string {
  const escape = (unit: string) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return `${key}=${value.replaceAll("\\", "\\\\").replace(/[^ -~]|^ /g, escape)}`;
}

const addressOf = ({ isTls, host, port }: Server) => `${isTls ? "https://" : ""}${host}:${port}`;

const customPath = ({ contextPath }: Server) =>
  contextPath === DEFAULT_CONTEXT_PATH ? "" : contextPath;

function spring(target: Target): string {
  const { namespace, config, serviceGroup, configGroup, needsLogin } = target;
  const setting = (key: string, value: string) =>
    value && property(`spring.cloud.nacos.${key}`, value);
  const forBoth = (key: string, value: string) =>
    ["config", "discovery"].map((module) => setting(`${module}.${key}`, value));

  // The import is a URI, and Spring takes the format from the data ID's extension if it has one.
  const location = config
    ? `nacos:${encodeURIComponent(config.name)}?group=${encodeURIComponent(config.group)}`
    : `optional:nacos:my-app.properties${configGroup && `?group=${encodeURIComponent(configGroup)}`}`;
  const format = config && !config.name.includes(".") && config.type;
  return join([
    "spring.application.name=my-app",
    setting("server-addr", addressOf(target)),
    ...forBoth("context-path", customPath(target)),
    ...forBoth("namespace", namespace),
    setting("discovery.group", serviceGroup),
    needsLogin && setting("username", "USERNAME"),
    needsLogin && setting("password", "PASSWORD"),
    format && ["yaml", "json", "xml"].includes(format) && setting("config.file-extension", format),
    property("spring.config.import", location),
  ]);
}

function dubbo(target: Target): string {
  const { isTls, host, port, namespace, config, serviceGroup, needsLogin } = target;
  const configGroup = config?.group ?? target.configGroup;
  const parameters: Lines = [
    namespace && `namespace=${encodeURIComponent(namespace)}`,
    needsLogin && "username=USERNAME&password=PASSWORD",
    customPath(target) && `contextPath=${target.contextPath}`,
    isTls && `serverAddr=${addressOf(target)}`,
  ];
  const address = join([`nacos://${host}:${port}`, join(parameters, "&")], "?");
  return join([
    "dubbo.application.name=my-app",
    property("dubbo.registry.address", address),
    serviceGroup && property("dubbo.registry.group", serviceGroup),
    configGroup && property("dubbo.config-center.address", address),
    configGroup && property("dubbo.config-center.group", configGroup),
    config && property("dubbo.config-center.config-file", config.name),
  ]);
}

function go(target: Target): string {
  const { isTls, host, port, namespace, config, serviceGroup, needsLogin } = target;
  const server: Lines = [
    quote(host),
    String(port),
    isTls && `constant.WithScheme("https")`,
    customPath(target) && `constant.WithContextPath(${quote(target.contextPath)})`,
  ];
  return join([
    `client, err := clients.New${config ? "Config" : "Naming"}Client(vo.NacosClientParam{`,
    "\tServerConfigs: []constant.ServerConfig{",
    `\t\t*constant.NewServerConfig(${join(server, ", ")}),`,
    "\t},",
    "\tClientConfig: constant.NewClientConfig(",
    `\t\tconstant.WithAppName("my-app"),`,
    namespace && `\t\tconstant.WithNamespaceId(${quote(namespace)}),`,
    needsLogin && `\t\tconstant.WithUsername("USERNAME"), constant.WithPassword("PASSWORD"),`,
    isTls && "\t\tconstant.WithTLS(constant.TLSConfig{Appointed: true, Enable: true}),",
    "\t),",
    "})",
    "if err != nil {\n\tlog.Fatal(err)\n}",
    ...(config
      ? [
          "err = client.ListenConfig(vo.ConfigParam{",
          `\tDataId: ${quote(config.name)}, Group: ${quote(config.group)},`,
          "\tOnChange: func(namespace, group, dataID, content string) { log.Print(content) },",
          "})",
        ]
      : [
          "_, err = client.RegisterInstance(vo.RegisterInstanceParam{",
          `\tServiceName: "my-app", Ip: "127.0.0.1", Port: 8080,`,
          serviceGroup && `\tGroupName: ${quote(serviceGroup)},`,
          "\tWeight: 1, Enable: true, Healthy: true, Ephemeral: true,",
          "})",
        ]),
  ]);
}

function python(target: Target): string {
  const { isTls, namespace, config, serviceGroup, needsLogin } = target;
  const imports: Lines = [
    "ClientConfigBuilder",
    config ? "NacosConfigService" : "NacosNamingService, RegisterInstanceParam",
    isTls && "TLSConfig",
  ];
  const instance: Lines = [
    `service_name="my-app", ip="127.0.0.1", port=8080`,
    serviceGroup && `group_name=${quote(serviceGroup)}`,
  ];
  const files = `ca_file="authority.pem", cert_file="client.pem", key_file="client-key.pem"`;
  return join([
    "import asyncio",
    `from v2.nacos import ${join(imports, ", ")}\n`,
    config && "async def on_change(namespace, group, data_id, content):\n    print(content)\n",
    "async def main():",
    "    settings = (",
    `        ClientConfigBuilder().server_address(${quote(addressOf(target))})`,
    customPath(target) && `        .context_path(${quote(target.contextPath)})`,
    namespace && `        .namespace_id(${quote(namespace)})`,
    needsLogin && `        .username("USERNAME").password("PASSWORD")`,
    isTls && `        .tls_config(TLSConfig(enabled=True, ${files}))`,
    "        .build()",
    "    )",
    ...(config
      ? [
          "    client = await NacosConfigService.create_config_service(settings)",
          `    await client.add_listener(${quote(config.name)}, ${quote(config.group)}, on_change)`,
        ]
      : [
          "    client = await NacosNamingService.create_naming_service(settings)",
          `    instance = RegisterInstanceParam(${join(instance, ", ")})`,
          "    await client.register_instance(instance)",
        ]),
    "    await asyncio.Event().wait()\n",
    "asyncio.run(main())",
  ]);
}

export const SNIPPETS = { Spring: spring, Dubbo: dubbo, Go: go, Python: python };

export type Framework = keyof typeof SNIPPETS;
