import { type ResourceKey, configUrl, listUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { t } from "./texts";

const lastQueries = new Map<string, string>();

/** Lets the breadcrumb return to the list with its filters and page. */
export function rememberList(namespace: string, query: URLSearchParams): void {
  lastQueries.set(namespace, query.toString());
}

/** The breadcrumb of a configuration's page, or with `subpage` of a page below it. */
export function useCrumbs(key: ResourceKey, subpage?: string) {
  const list = listUrl(key.namespace, "configs");
  const lastQuery = lastQueries.get(key.namespace);
  return [
    { label: useMe().namespaceTitle(key.namespace) },
    { label: t.configs, href: lastQuery ? `${list}?${lastQuery}` : list },
    ...(key.name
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
