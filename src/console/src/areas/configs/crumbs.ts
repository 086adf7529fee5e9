import { type ResourceKey, configUrl, listUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { t } from "./texts";

/** The breadcrumb of a configuration's page, or with `subpage` of a page below it. */
export function useCrumbs(key: ResourceKey, subpage?: string) {
  const list = listUrl(key.namespace, "configs");
  return [
    { label: useMe().namespaceTitle(key.namespace) },
    { label: t.configs, href: list },
    ...(key.group
      ? [
          {
            label: key.group,
            href: `${list}?${new URLSearchParams({ group: key.group, exact: "true" })}`,
          },
        ]
      : []),
    ...(subpage ? [{ label: key.name, href: configUrl(key) }, { label: subpage }] : []),
  ];
}
