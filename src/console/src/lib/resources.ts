// Permissions as people read them, such as "Production, group PAY" for `prod:PAY:*`.

import { defineTexts } from "./i18n";
import { common } from "./texts";

const t = defineTexts(
  {
    separator: ", ",
    group: (name: string) => `group ${name}`,
    kinds: {
      config: ["configs", "config"],
      naming: ["services", "service"],
      ai: ["AI resources", "AI resource"],
      lock: ["locks", "lock"],
    } as Record<string, [all: string, one: string]>,
  },
  {
    separator: "，",
    group: (name) => `分组 ${name}`,
    kinds: {
      config: ["配置", "配置"],
      naming: ["服务", "服务"],
      ai: ["AI 资源", "AI 资源"],
      lock: ["锁", "锁"],
    },
  },
);

let nameOf = (id: string) => id;

/** The session supplies the names. It cannot be imported here, because its errors use this file. */
export function setNamespaceNames(lookUp: (id: string) => string): void {
  nameOf = lookUp;
}

/** A resource that is not of the form `namespace:group:kind/name` stays as it is. */
export function describeResource(resource: string): string {
  const parts = /^([^:]*):([^:]+):(?:\*|(config|naming|ai|lock)\/(.+))$/.exec(resource);
  if (!parts) return resource;

  const [, id, group = "*", kind = "", name = "*"] = parts;
  const [all, one] = t.kinds[kind] ?? [];
  return [
    id === "*" ? common.allNamespaces : nameOf(id || "public"),
    group !== "*" && t.group(group),
    name === "*" ? all : `${one} ${name}`,
  ]
    .filter(Boolean)
    .join(t.separator);
}
