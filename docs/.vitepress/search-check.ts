// Runs the queries that Nacos' users type against the indexes of the built site.

import MiniSearch from "minisearch";
import { readFileSync, readdirSync } from "node:fs";
import path from "node:path";
import { miniSearch } from "./search";

const RANK_MAX = 3;

/** For each locale: queries, and the page that each must find. */
const EXPECTED_PAGES = {
  root: {
    "Client not connected": "/troubleshooting",
    "bootstrap.yml": "/guides/spring-cloud-alibaba",
  },
  zh: {
    集群部署: "/zh/guides/production",
    单机部署: "/zh/guides/getting-started",
    忘记密码: "/zh/troubleshooting",
    保护阈值: "/zh/glossary",
    开启鉴权: "/zh/authentication",
    "Client not connected": "/zh/troubleshooting",
    验证脚本: "/zh/changes",
    // These pages are not translated.
    分布式锁: "/zh/locks",
    扩容: "/zh/clustering",
    "nacre.config.linearizable-reads": "/zh/clustering",
  },
};

async function loadIndex(site: string, locale: string): Promise<MiniSearch> {
  const chunks = path.join(site, "assets/chunks");
  const name = readdirSync(chunks).find((name) => name.startsWith(`@localSearchIndex${locale}.`));
  if (name === undefined) throw new Error(`${chunks} has no search index for ${locale}`);

  const source = readFileSync(path.join(chunks, name), "base64");
  const chunk = (await import(`data:text/javascript;base64,${source}`)) as { default: string };
  const fields = ["title", "titles", "text"];
  return MiniSearch.loadJSON(chunk.default, { fields, ...miniSearch.options });
}

/** Throws unless each expected page is among the first results of its query. */
export async function checkSearch(site: string): Promise<void> {
  for (const [locale, queries] of Object.entries(EXPECTED_PAGES)) {
    const index = await loadIndex(site, locale);

    for (const [query, page] of Object.entries(queries)) {
      const results = index.search(query, miniSearch.searchOptions).slice(0, RANK_MAX);
      const found = results.map(({ id }) => String(id));
      if (!found.some((id) => id.startsWith(`${page}.html`))) {
        throw new Error(`the search for "${query}" finds [${found.join(", ")}], expected ${page}`);
      }
    }
  }
}
