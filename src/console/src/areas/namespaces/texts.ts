import { defineTexts, plural } from "@/lib/i18n";

export const t = defineTexts(
  {
    title: "Namespaces",
    subtitle: "Namespaces isolate configurations and services, for example by environment.",
    id: "Namespace ID",
    idHint: "Clients use the ID, and it cannot be changed. Leave it empty to generate one.",
    idInvalid: "Use only letters, digits, hyphens and underscores.",
    idFixed: "Clients use the ID, so renaming does not affect them.",
    nameTaken: "Another namespace has this name.",
    copyId: (name: string) => `Copy the ID of ${name}`,
    configs: "Configurations",
    isDefault: "Default",
    filter: "Filter by name or ID",
    create: "Create namespace",
    edit: "Edit namespace",
    saved: (name: string) => `Namespace ${name} saved.`,
    deleteTitle: (name: string) => `Delete namespace ${name}?`,
    deleteReach: (id: string) =>
      `It contains no configurations or services. Its ID is ${id}. This cannot be undone.`,
    notEmptyTitle: (name: string) => `${name} is not empty`,
    notEmpty: (configs: number, services: number) =>
      `It contains ${plural(configs, "configuration")} and ${plural(services, "service")}. Delete them first.`,
    deleted: (name: string) => `Namespace ${name} deleted.`,
  },
  {
    title: "命名空间",
    subtitle: "命名空间用于隔离配置和服务，例如区分不同环境。",
    id: "命名空间 ID",
    idHint: "客户端使用此 ID，创建后不可修改。留空则自动生成。",
    idInvalid: "只能包含字母、数字、连字符和下划线。",
    idFixed: "客户端使用的是 ID，重命名不会影响客户端。",
    nameTaken: "已存在同名的命名空间。",
    copyId: (name) => `复制 ${name} 的 ID`,
    configs: "配置数",
    isDefault: "默认",
    filter: "按名称或 ID 筛选",
    create: "创建命名空间",
    edit: "编辑命名空间",
    saved: (name) => `命名空间 ${name} 已保存。`,
    deleteTitle: (name) => `删除命名空间 ${name}？`,
    deleteReach: (id) => `其中没有配置或服务，ID 为 ${id}。此操作无法撤销。`,
    notEmptyTitle: (name) => `${name} 不为空`,
    notEmpty: (configs, services) =>
      `其中有 ${configs} 个配置和 ${services} 个服务，请先删除它们。`,
    deleted: (name) => `命名空间 ${name} 已删除。`,
  },
);
