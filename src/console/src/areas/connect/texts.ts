import { defineTexts } from "@/lib/i18n";

export const t = defineTexts(
  {
    title: "Connect an application",
    framework: "Framework or language",
    places: {
      Spring:
        "Add spring-cloud-starter-alibaba-nacos-config and spring-cloud-starter-alibaba-nacos-discovery, and put these lines in application.properties.",
      Dubbo: "Add nacos-client, and put these lines in application.properties or dubbo.properties.",
      Go: "Use the packages clients, common/constant and vo of github.com/nacos-group/nacos-sdk-go/v2.",
      Python: "Install nacos-sdk-python 3, and run this program.",
    },
    dubboReadsOnce:
      "Dubbo reads the config as properties when it starts, and does not listen to it.",
    dubboGroups:
      "Dubbo also keeps configs in the groups dubbo and mapping, so its login needs permission for them.",
    login: "Replace USERNAME and PASSWORD with the application's login.",
    javaTls:
      "For TLS, start Java with -Dnacos.remote.client.rpc.tls.enable=true, and make it trust the server's CA.",
    pythonTls: "For TLS, this SDK needs a client certificate even if the server requires none.",
    address: "Server address",
    ports: (http: number, grpc: number) =>
      `The application must reach the ports ${http} and ${grpc} (gRPC).`,
    indirect:
      "You opened the console through a proxy or another port, so check that this address serves applications.",
    invalidAddress: "Enter an address such as http://nacre.example.org:8848/nacos.",
    waiting: "Waiting for the first client…",
    unknown: "It is unknown whether a client has connected.",
    arrived: "A client has connected:",
    polling: "A client is listening over HTTP.",
    problems: "See why a client fails",
  },
  {
    title: "接入应用",
    framework: "框架或语言",
    places: {
      Spring:
        "添加依赖 spring-cloud-starter-alibaba-nacos-config 和 spring-cloud-starter-alibaba-nacos-discovery，并将以下内容写入 application.properties。",
      Dubbo: "添加依赖 nacos-client，并将以下内容写入 application.properties 或 dubbo.properties。",
      Go: "使用 github.com/nacos-group/nacos-sdk-go/v2 的 clients、common/constant 和 vo 包。",
      Python: "安装 nacos-sdk-python 3，然后运行以下程序。",
    },
    dubboReadsOnce: "Dubbo 只在启动时按 properties 格式读取此配置，不会监听它。",
    dubboGroups: "Dubbo 还会在 dubbo 和 mapping 分组中保存配置，因此其账号也需要这两个分组的权限。",
    login: "请将 USERNAME 和 PASSWORD 替换为应用的用户名和密码。",
    javaTls:
      "使用 TLS 时，请以 -Dnacos.remote.client.rpc.tls.enable=true 启动 Java，并让它信任服务端的 CA。",
    pythonTls: "使用 TLS 时，即使服务端不要求，此 SDK 也需要客户端证书。",
    address: "服务端地址",
    ports: (http, grpc) => `应用需要能访问端口 ${http} 和 ${grpc}（gRPC）。`,
    indirect: "您是通过代理或其他端口打开控制台的，请确认应用可以使用此地址。",
    invalidAddress: "请输入形如 http://nacre.example.org:8848/nacos 的地址。",
    waiting: "正在等待第一个客户端…",
    unknown: "无法确定是否已有客户端连接。",
    arrived: "已有客户端连接：",
    polling: "已有客户端通过 HTTP 监听。",
    problems: "查看客户端失败的原因",
  },
);
