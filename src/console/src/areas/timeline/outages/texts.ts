import { defineTexts, plural } from "@/lib/i18n";

export const t = defineTexts(
  {
    timeline: "Timeline",
    eventsOf: (host: string) => `Events of ${host}`,
    outages: "Current outages",
    headline: (n: number) => (n === 1 ? "Service down" : plural(n, "outage")),
    downFor: (span: string) => `Down for ${span}`,
    lasting: (span: string) => `for ${span}`,
    since: (time: string) => `No available instance since ${time}`,
    otherServices: (n: number) => `and ${plural(n, "more service")}`,
    viewAll: "View all",
    investigate: "Investigate",
    notRegistered: "This service is not registered",
    notRegisteredHint: "A service without instances is removed after a few minutes.",
  },
  {
    timeline: "时间线",
    eventsOf: (host) => `${host} 的事件`,
    outages: "当前的服务中断",
    headline: (n) => (n === 1 ? "服务中断" : `${n} 起服务中断`),
    downFor: (span) => `已中断 ${span}`,
    lasting: (span) => `已持续 ${span}`,
    since: (time) => `自 ${time} 起没有可用实例`,
    otherServices: (n) => `及另外 ${n} 个服务`,
    viewAll: "查看全部",
    investigate: "排查",
    notRegistered: "此服务当前未注册",
    notRegisteredHint: "没有实例的服务会在几分钟后被清理。",
  },
);
