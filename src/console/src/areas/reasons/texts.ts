// The server's reasons, by code. `{name}` is an argument, and `{cause}` the nested reason.

import { defineTexts } from "@/lib/i18n";
import type { ReasonCode } from "@/lib/messages";

/** The server's own text serves for the codes that name no namespace. */
const ENGLISH: Partial<Record<ReasonCode, string>> = {
  "namespace-lacks-export": "namespace {namespace} does not export {kind} {pattern} to {consumer}",
  "link-broken": "link {link}: {cause}",
  "dependents-cut-off":
    "These would lose services or configs of {namespace}. Links: {links}. Site roles: {roles}.",
  "force-required": "{cause}",
  "namespace-empty": "namespace {namespace} has no instances and no links",
  "no-known-clients": "no client is known to use a service in namespace {namespace}",
};

const CHINESE: Record<ReasonCode, string> = {
  "namespace-unused": "命名空间 {namespace} 不存在，也没有客户端使用过",
  "node-unreadable": "{node}无法访问",
  "clients-unchecked": "{node}未检查客户端，请设置 nacre.auth.observe=true",
  "observation-short": "{node}只观察了 {seconds} 秒，需要 {window} 秒",
  "observation-lost":
    "{node}只观察了 {seconds} 秒，需要 {window} 秒；有 {count} 条记录因容量不足而丢失",

  "node-silent": "{node}无响应",
  "clients-reconnecting": "客户端正在重连",
  "subscribers-reconnecting": "订阅者可能正在重连",
  "address-still-served": "仍有节点向客户端下发该地址",

  "namespace-lacks-export": "命名空间 {namespace} 未向 {consumer} 开放匹配 {pattern} 的{kind}",
  "site-lacks-export": "站点 {site} 未向角色 {role} 开放匹配 {pattern} 的{kind}",
  "link-broken": "引用 {link}：{cause}",
  "dependents-cut-off":
    "以下使用方将失去 {namespace} 的服务或配置。引用：{links}。站点角色：{roles}。",
  "force-required": "{cause}",

  "queries-truncated": "客户端的查询种类超出了节点的记录上限",
  "namespace-empty": "命名空间 {namespace} 中没有实例，也没有引用",
  "no-known-clients": "未发现有客户端使用命名空间 {namespace} 中的服务",
  "taken-over": "由 {mirrors} 接管",
  "no-link": "没有引用匹配它的分组和名称",
  "link-without-mirror": "最精确匹配的引用 {name} 没有以镜像为来源",
  "service-not-exported": "{mirror} 的源站点未向本站点开放 {group}/{name}",
  "no-remote-instances": "{mirror} 中没有 {group}/{name} 的实例",
  "remote-unavailable":
    "{mirror} 中没有可用实例：{unhealthy} 个不健康，{disabled} 个已在源站点或本站点下线，{weightless} 个权重为 0",
  "same-instances": "{mirror} 中只有本地提供者的地址",
  "mirror-starting": "{mirror} 正在启动",
  "mirror-stale": "{node}上的 {mirror} 已过期。{cause}",
  "mirror-waiting": "{node}上的 {mirror} 正在等待源站点。{cause}",
  "cluster-mismatch": "客户端选择集群 {selected}，但其他站点只有 {offered}。请为镜像设置集群重命名",
  "protection-threshold": "保护阈值会把已停止的持久化实例报告为健康，请将其设为 0",
  "instance-unchecked": "有本地持久化实例没有健康检查，注销之前会一直被使用",
  "dubbo-mapping-missing":
    "Dubbo 消费者找不到此接口的应用。请在开放规则和引用上启用 Dubbo，检查开放的接口，或重启一个本地提供者",
  "dubbo-mapping-unapplied": "Dubbo 消费者尚未应用此映射，请重启它们",
  "dubbo-metadata-missing":
    "Dubbo 消费者无法读取版本 {revision} 的元数据。请在开放规则和引用上启用 Dubbo",
  "dubbo-interface-missing": "其他站点的版本未提供 {name}",

  "site-awaited": "正在等待站点 {site}",
  "site-exports-nothing": "站点 {site} 的命名空间 {source} 未开放任何内容",
  "origin-replaced": "源站点已从备份恢复或被替换，配置复制已暂停。请检查待应用的更新后确认",
  "mass-deletion": "源站点删除了大量配置，其中 {count} 个仍被保留。请检查待应用的更新后确认",
  "mirror-quota": "配置超出了镜像的配额（{quota} 字节）",
  "config-rejected": "无法保存 {group}/{name}",
  "configs-not-stored": "无法保存配置",
  "instances-not-saved": "无法将实例保存到磁盘",
  "origin-unavailable": "无法连接 {server}，或连接已中断",
  "origin-not-ready": "{server} 暂时无法提供服务",
  "origin-denied": "{server} 拒绝了令牌",
  "origin-too-large": "{server} 开放的内容超出了限额或配额",
  "origin-invalid": "{server} 的响应无效",

  "accepted-key-used": "最近一次使用是在 {age} 前",
  "accepted-key-unused": "自 {age} 前加载以来未被使用",
  "setting-differs": "{nodes} 上的 {key} 与 {others} 不一致",
  "webhook-differs": "{nodes} 上的 Webhook {number} 与 {others} 不一致",
  "webhook-failing": "Webhook {number} 无法投递到 {receiver}",
  "filter-unchecked": "无法读取命名空间，因此未检查",
  "filter-matches-name":
    "Webhook {number} 的过滤条件“{pattern}”匹配的是命名空间的名称，请改用其 ID {id}",
  "filter-matches-nothing": "Webhook {number} 的过滤条件“{pattern}”未匹配任何命名空间",
};

export const t = defineTexts(
  {
    templates: ENGLISH,
    original: "Original message",
    node: (address: string): string => (address ? `node ${address}` : "this node"),
    kinds: {
      service: "any service that matches",
      config: "any config that matches",
      dubbo: "the Dubbo metadata of",
    } as Record<string, string>,
  },
  {
    templates: CHINESE,
    original: "原始信息",
    node: (address) => (address ? `节点 ${address} ` : "本节点"),
    kinds: { service: "服务", config: "配置", dubbo: " Dubbo 元数据" },
  },
);
