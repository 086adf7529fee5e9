import { defineTexts, plural } from "@/lib/i18n";

export const t = defineTexts(
  {
    restoreSelected: "Restore selected",
    title: (n: number) => `Restore ${plural(n, "config")}?`,
    reach:
      "Each returns as it was when it was deleted, and its listeners are notified immediately. One that exists again is left unchanged.",
    exists: "Exists again",
    restored: "Restored",
    restoredCount: (n: number) => `${plural(n, "config")} restored.`,
    incomplete: (n: number) => `${plural(n, "config")} could not be restored.`,
    mixed:
      "A policy covers only some of these. They stay selected, and the others are restored first.",
  },
  {
    restoreSelected: "批量恢复",
    title: (n) => `恢复 ${n} 个配置？`,
    reach: "配置将恢复为删除时的状态，并立即通知其监听者。已重新创建的配置保持不变。",
    exists: "已重新创建",
    restored: "已恢复",
    restoredCount: (n) => `已恢复 ${n} 个配置。`,
    incomplete: (n) => `${n} 个配置未能恢复。`,
    mixed: "只有部分配置需要审批。将先恢复无需审批的配置，其余的保持选中。",
  },
);
