import { defineTexts, plural } from "@/lib/i18n";

export const t = defineTexts(
  {
    timeline: "Timeline",
    eventsOf: (host: string) => `Events of ${host}`,
    outages: "Current outages",
    headline: (n: number, elsewhere: number) =>
      n === 1
        ? "Service down"
        : plural(n, "outage") + (elsewhere ? `, ${elsewhere} of them elsewhere` : ""),
    headlineElsewhere: (n: number) =>
      n === 1 ? "Service down in another namespace" : `${plural(n, "outage")} in other namespaces`,
    downFor: (span: string) => `Down for ${span}`,
    lasting: (span: string) => `for ${span}`,
    since: (time: string) => `No available instance since ${time}`,
    otherServices: (n: number) => `and ${plural(n, "more service")}`,
    viewAll: "View all",
    investigate: "Investigate",
    dismiss: "Dismiss outage",
    dismissTitle: (name: string) => `Dismiss the outage of ${name}?`,
    dismissHint:
      "Do this if the service was shut down on purpose. The banner ends for all users, although its subscribers still get no instance.",
    dismissed: "Outage dismissed.",
    notRegistered: "This service is not registered",
    notRegisteredHint: "A service without instances is removed after a few minutes.",
  },
  {
    timeline: "时间线",
    eventsOf: (host) => `${host} 的事件`,
    outages: "当前的服务中断",
    headline: (n, elsewhere) =>
      n === 1
        ? "服务中断"
        : `${n} 起服务中断${elsewhere ? `，其中 ${elsewhere} 起在其他命名空间` : ""}`,
    headlineElsewhere: (n) =>
      n === 1 ? "其他命名空间有服务中断" : `其他命名空间有 ${n} 起服务中断`,
    downFor: (span) => `已中断 ${span}`,
    lasting: (span) => `已持续 ${span}`,
    since: (time) => `自 ${time} 起没有可用实例`,
    otherServices: (n) => `及另外 ${n} 个服务`,
    viewAll: "查看全部",
    investigate: "排查",
    dismiss: "忽略此中断",
    dismissTitle: (name) => `忽略 ${name} 的中断？`,
    dismissHint: "适用于有意停用的服务。所有用户都将不再看到横幅，但订阅者仍然获取不到实例。",
    dismissed: "已忽略此中断。",
    notRegistered: "此服务当前未注册",
    notRegisteredHint: "没有实例的服务会在几分钟后被清理。",
  },
);
