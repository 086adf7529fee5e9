import { defineTexts } from "@/lib/i18n";

const reloadFailed = (what: string) =>
  `无法重新加载${what}。节点仍在使用之前的内容，请在重启前修复该文件。`;

/** What the failure of each health check means. In English, the server's message says it. */
export const CHECKS = defineTexts<Record<string, string>>(
  {},
  {
    backup: "定时备份失败。",
    behind: "节点尚未保存或应用已提交的日志，因此未就绪。请检查其磁盘和网络。",
    certificate: "服务器证书已过期。",
    cores: "有核心无响应。",
    database: "外部数据库异常。",
    "disk-failed": "磁盘写入失败或文件已被删除，节点拒绝写入。重启前请先运行“nacre status”。",
    "disk-full": "磁盘空间不足，存储处于只读状态。请释放空间。",
    diverged: "节点的数据与多数派不一致，已停止服务。请先备份，再用空的数据目录启动。",
    "duplicate-node": "有多个节点使用同一身份，主机或数据目录可能是克隆的。",
    "foreign-cluster": "成员列表中有节点属于另一个集群。请参阅手册的“灾难恢复”。",
    forked:
      "其他成员丢失了此节点已应用的日志，此节点保留数据且未就绪。请先备份，再参阅手册的“灾难恢复”。",
    "incomplete-view": "收不到部分运行中成员的实例，实例列表不完整。",
    "kubernetes-api": "无法监听 Kubernetes 资源。",
    "kubernetes-config": "Kubernetes 配置未同步。",
    "kubernetes-discovery": "Kubernetes 服务发现未同步。",
    "kubernetes-import": "从 Kubernetes 导入的服务未同步。",
    "kubernetes-publish": "发布到 Kubernetes 的服务未同步。",
    "links-down": "与部分成员的复制连接持续失败。请检查网络。",
    "locks-blocked": "集群恢复之后，暂时不能获取锁。",
    members: "有成员无法访问。",
    "members-not-joined": "成员列表中有节点尚未加入集群。",
    "members-not-ready": "有成员未就绪。",
    memory: "内存预算已耗尽，新增数据的请求会被拒绝。请删除配置或实例，或调高 nacre.memory.limit。",
    mirrors: "有镜像未同步，详见“站点”页面。",
    "nacos-conflicts": "沿用自 Nacos 的部分设置存在冲突。",
    node: "节点未就绪，或其存储、数据库异常。",
    "open-files": "打开的文件数已达上限，新连接会被关闭。请调高该上限。",
    quorum: "集群失去多数派，写入会被拒绝。",
    readiness: "节点未就绪，可能正在启动或停止。",
    "reload-cluster-secret": reloadFailed("集群密钥"),
    "reload-grpc-tls": reloadFailed(" gRPC 端口的证书"),
    "reload-http-tls": reloadFailed(" HTTP 端口的证书"),
    "reload-rules": reloadFailed("限流规则"),
    "reload-signing-key": reloadFailed("令牌签名密钥"),
    "rolling-change": "有设置正在逐个节点变更，目前尚不一致。",
    settings: "必须一致的设置在各节点上不同。",
    startup: "节点正在启动，仍在等待其他成员或数据。",
    "state-mismatch": "部分成员的数据与此节点不一致。",
    store: "存储尚未打开。",
    unreadable: "无法获取节点的健康状态。",
  },
);
