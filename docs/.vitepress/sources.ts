// Collects the site's sources: the manual, and every file of the repository that it links to.

import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { posix as path } from "node:path";

const repository = path.resolve(import.meta.dirname, "../..");
const pagesDirectory = path.join(import.meta.dirname, "pages");

const CODE_OR_LINK = /^ *```[^]*?^ *```|`[^`\n]*`|\]\(([^)#:\s]+)(#[^)]*)?\)/gm;

/** Reads a file, given by its path in the repository. */
export function read(file: string): string {
  return readFileSync(path.join(repository, file), "utf8");
}

/** Where a file of the repository is in the site. Files outside `docs` are below `repository`. */
export function sitePath(file: string): string {
  const inSite = file.startsWith("docs/") ? file.slice("docs".length) : `/repository/${file}`;
  return inSite.replace(/\/README\.md$/, "/index.md");
}

/** The path in the repository of a link's target. Throws if there is no such file. */
export function resolveLink(page: string, target: string): string {
  const file = path.join(path.dirname(page), target);
  const readme = path.join(file, "README.md");
  if (!existsSync(path.join(repository, file))) {
    throw new Error(`${page} links to ${target}, which does not exist`);
  }
  return existsSync(path.join(repository, readme)) ? readme : file;
}

/** Copies the given pages, and all that they lead to, into `pages`. */
export function collectSources(indexes: string[]): void {
  rmSync(pagesDirectory, { recursive: true, force: true });

  const files = new Set(indexes);
  for (const file of files) {
    if (!file.endsWith(".md")) {
      const copy = path.join(pagesDirectory, "public", sitePath(file));
      cpSync(path.join(repository, file), copy, { recursive: true });
      continue;
    }

    const text = read(file).replace(CODE_OR_LINK, (match, target?: string, anchor = "") => {
      if (target === undefined) return match;
      const linked = resolveLink(file, target);
      files.add(linked);
      return `](${sitePath(linked)}${anchor})`;
    });

    const copy = path.join(pagesDirectory, sitePath(file));
    mkdirSync(path.dirname(copy), { recursive: true });
    writeFileSync(copy, text.replace(/^<!--.*-->$/gm, ""));
  }
}
