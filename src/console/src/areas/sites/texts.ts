import { formatNumber } from "@/lib/format";
import { defineTexts, plural } from "@/lib/i18n";

export const t = defineTexts(
  {
    sites: "Sites",
    subtitle: "A mirror is a read-only namespace with what another cluster exports to this one.",
    unsupported: "This server does not support sites",
    unsupportedHint: "It was built without this feature, or runs an earlier release.",
    saved: "Saved.",

    // Sites.
    site: "Site",
    otherSites: "Other sites",
    noSites: "No other sites",
    steps: [
      "At the other site, export services or configurations to a role, and create an API token for that role.",
      "Here, add that site with the token, and create a mirror of its namespace.",
      "On the Sharing page, link to the mirror. Clients then fail over to its instances, or receive its configurations.",
    ],
    addSite: "Add site",
    editSite: (name: string) => `Edit site ${name}`,
    siteExists: "A site with this name exists.",
    servers: "Servers",
    serversHint: "Its nodes or load balancers, one per line, such as https://sh1:8848.",
    trust: "Trusted CAs",
    trusts: {
      system: "System trust store",
      saved: "Saved certificates",
      new: "Enter certificates",
    },
    ca: "CA certificates (PEM)",
    token: "API token",
    tokenHint: "Created at that site, for the role that it exports to. It is never shown again.",
    keepTokenHint: "Leave it empty to keep the saved token. Required with a new server or CA.",
    siteIsChecked: "The site is contacted before it is saved. This can take 10 seconds.",
    modified: "Modified",
    remove: "Remove",
    removeSite: (name: string) => `Remove site ${name}`,
    removeSiteTitle: (name: string) => `Remove site ${name}?`,
    removeSiteReach:
      "This cluster deletes the saved token. It stays valid until that site revokes it.",
    siteInUse: (name: string) => `Site ${name} is in use`,
    deleteMirrorsFirst: (names: string) => `Delete its mirrors first: ${names}.`,

    // Mirrors.
    noMirrors: "No mirrors",
    noMirrorsHint:
      "Create a mirror to copy what a site exports from one of its namespaces. Other namespaces are not affected until they link to it.",
    createMirror: "Create mirror",
    editMirror: (id: string) => `Edit mirror ${id}`,
    source: "Namespace ID at the origin",
    localId: "Local namespace ID",
    localIdHint: "A new, read-only namespace.",
    namespaceExists: "This namespace exists. A mirror needs a new one.",
    consumers: "Exported to",
    consumersHint:
      "These namespaces may link to the mirror. Their readers can then read what is linked, including secrets.",
    delay: "Configuration delay",
    delaySeconds: "Configuration delay (s)",
    delayHint: "A change is copied after it has been in effect at the origin for this long.",
    quota: "Quota (MiB)",
    quotaHint: "For instances, and again for configurations. The default is 256.",
    clusterNames: "Renamed clusters",
    clusterNamesHint: "Pairs of origin=local, separated by commas, such as DEFAULT=shanghai.",
    deleteMirror: (id: string) => `Delete mirror ${id}`,
    deleteMirrorTitle: (id: string) => `Delete mirror ${id}?`,
    deleteMirrorReach: (origin: string) =>
      `This deletes its namespace with all copies and their history. The origin, ${origin}, is not affected.`,
    linksLoseMirror: (links: string) =>
      `Clients immediately lose the mirrored instances and configurations of these links: ${links}.`,

    // The state of a mirror.
    states: {
      connecting: "Connecting",
      current: "Current",
      stale: "Stale",
      paused: "Paused",
      failing: "Failing",
    },
    origin: "Origin",
    server: "Origin server",
    notConnected: "Not connected",
    lastMatch: "Last in sync",
    never: "never",
    services: "Services",
    instances: "Instances",
    configs: "Configurations",
    serviceCount: (services: number, instances: number) =>
      `${plural(services, "service")}, ${plural(instances, "instance")}`,
    configCount: (n: number) => plural(n, "configuration"),
    ofQuota: (used: string, quota: string) => `${used} of ${quota}`,
    usedBy: "Used by",
    lastError: (text: string) => `Last error: ${text}`,
    node: "Node",
    nodesOf: (id: string) => `Nodes of ${id}`,
    nodesDiffer: (n: number) => `Differs on ${plural(n, "node")}`,
    explanation: (id: string, origin: string, state: string, age: string) =>
      `${id} is a mirror of ${origin}. Status: ${state}. Last in sync: ${age}.`,

    // Pending changes.
    pendingOf: (id: string) => `Pending changes of ${id}`,
    pendingCount: (n: number) => plural(n, "pending configuration change"),
    change: "Change",
    actions: { publish: "Publish", delete: "Delete" },
    waitsFor: "Waiting for",
    waits: { confirmation: "Confirmation", write: "Write to this cluster" },
    delayLeft: (duration: string) => `Delay, ${duration} left`,
    apply: { confirm: "Confirm", release: "Apply now" },
    applyTitle: {
      confirm: "Confirm the paused changes?",
      release: "Apply the delayed changes now?",
    },
    applyReach: {
      confirm: "The mirror copies these changes. They also reach the clients that link to it.",
      release:
        "These changes skip the rest of the delay, and reach the clients that link to the mirror. Later changes are delayed as usual.",
    },

    // Readers.
    readers: "Readers of this cluster's exports",
    noReaders: "No other site reads from this cluster",
    noReadersHint: "To allow it, export to a role, and give that site an API token of the role.",
    openSharing: "Open Sharing",
    address: "Address",
    role: "Role",
    connected: "Connected",
  },
  {
    sites: "站点",
    subtitle: "镜像是只读的命名空间，包含另一个集群开放给本集群的内容。",
    unsupported: "此服务器不支持站点",
    unsupportedHint: "它在构建时未包含此功能，或运行的是较早的版本。",
    saved: "已保存。",

    // Sites.
    site: "站点",
    otherSites: "其他站点",
    noSites: "暂无其他站点",
    steps: [
      "在另一个站点将服务或配置开放给某个角色，并为该角色创建 API 令牌。",
      "在此处用该令牌添加站点，并为其命名空间创建镜像。",
      "在“跨空间共享”页面引用镜像。客户端即可故障转移到其中的实例，或获取其中的配置。",
    ],
    addSite: "添加站点",
    editSite: (name) => `编辑站点 ${name}`,
    siteExists: "已存在同名的站点。",
    servers: "服务器",
    serversHint: "该站点的节点或负载均衡器，每行一个，例如 https://sh1:8848。",
    trust: "信任的 CA",
    trusts: {
      system: "系统信任库",
      saved: "已保存的证书",
      new: "输入证书",
    },
    ca: "CA 证书（PEM）",
    token: "API 令牌",
    tokenHint: "由该站点为其开放的角色创建。保存后不再显示。",
    keepTokenHint: "留空则保留已保存的令牌。新增服务器或更换 CA 时必须填写。",
    siteIsChecked: "保存前会先连接该站点，最多需要 10 秒。",
    modified: "修改时间",
    remove: "移除",
    removeSite: (name) => `移除站点 ${name}`,
    removeSiteTitle: (name) => `移除站点 ${name}？`,
    removeSiteReach: "本集群将删除已保存的令牌。在该站点吊销之前，令牌仍然有效。",
    siteInUse: (name) => `站点 ${name} 正在使用中`,
    deleteMirrorsFirst: (names) => `请先删除它的镜像：${names}。`,

    // Mirrors.
    noMirrors: "暂无镜像",
    noMirrorsHint:
      "创建镜像，以复制站点的某个命名空间所开放的内容。其他命名空间在引用它之前不受影响。",
    createMirror: "创建镜像",
    editMirror: (id) => `编辑镜像 ${id}`,
    source: "源站点的命名空间 ID",
    localId: "本地命名空间 ID",
    localIdHint: "将新建一个只读的命名空间。",
    namespaceExists: "此命名空间已存在。镜像需要新的命名空间。",
    consumers: "开放给",
    consumersHint:
      "这些命名空间可以引用镜像。引用后，其有读权限的用户即可读取引用的内容，包括敏感值。",
    delay: "配置延迟",
    delaySeconds: "配置延迟（秒）",
    delayHint: "变更在源站点生效达到此时长后才会被复制。",
    quota: "配额（MiB）",
    quotaHint: "实例和配置分别计算。默认为 256。",
    clusterNames: "集群重命名",
    clusterNamesHint: "格式为“源名称=本地名称”，以逗号分隔，例如 DEFAULT=shanghai。",
    deleteMirror: (id) => `删除镜像 ${id}`,
    deleteMirrorTitle: (id) => `删除镜像 ${id}？`,
    deleteMirrorReach: (origin) =>
      `将删除其命名空间、所有副本及历史版本。源站点的 ${origin} 不受影响。`,
    linksLoseMirror: (links) => `客户端将立即失去通过以下引用获得的镜像实例和配置：${links}。`,

    // The state of a mirror.
    states: {
      connecting: "连接中",
      current: "已同步",
      stale: "已过期",
      paused: "已暂停",
      failing: "异常",
    },
    origin: "源站点",
    server: "源站点服务器",
    notConnected: "未连接",
    lastMatch: "上次同步",
    never: "从未同步",
    services: "服务",
    instances: "实例",
    configs: "配置",
    serviceCount: (services, instances) =>
      `${formatNumber(services)} 个服务，${formatNumber(instances)} 个实例`,
    configCount: (n) => `${formatNumber(n)} 个配置`,
    ofQuota: (used, quota) => `${used} / ${quota}`,
    usedBy: "使用方",
    lastError: (text) => `最近的错误：${text}`,
    node: "节点",
    nodesOf: (id) => `${id} 的节点`,
    nodesDiffer: (n) => `${n} 个节点状态不同`,
    explanation: (id, origin, state, age) =>
      `${id} 是 ${origin} 的镜像。状态：${state}。上次同步：${age}。`,

    // Pending changes.
    pendingOf: (id) => `${id} 待应用的变更`,
    pendingCount: (n) => `${formatNumber(n)} 个待应用的配置变更`,
    change: "变更",
    actions: { publish: "发布", delete: "删除" },
    waitsFor: "等待",
    waits: { confirmation: "确认", write: "写入本集群" },
    delayLeft: (duration) => `延迟，剩余 ${duration}`,
    apply: { confirm: "确认", release: "立即应用" },
    applyTitle: {
      confirm: "确认已暂停的变更？",
      release: "立即应用延迟中的变更？",
    },
    applyReach: {
      confirm: "镜像将复制这些变更，引用它的客户端也会收到。",
      release: "这些变更将跳过剩余的延迟，引用镜像的客户端也会收到。之后的变更仍照常延迟。",
    },

    // Readers.
    readers: "本集群开放内容的读取方",
    noReaders: "没有其他站点在读取本集群",
    noReadersHint: "如需允许读取，请向某个角色开放，并将该角色的 API 令牌交给对方站点。",
    openSharing: "前往跨空间共享",
    address: "地址",
    role: "角色",
    connected: "连接时间",
  },
);
