import type { DefaultTheme } from "vitepress";
import { read, resolveLink, sitePath } from "./sources";

/** The sections of an index page, each with the links that begin the rows of its table. */
export function sidebarOf(index: string): DefaultTheme.SidebarItem[] {
  const sections = read(index).split(/^## /m).slice(1);

  return sections.map((section, position) => {
    const rows = [...section.matchAll(/^\| \[([^\]]+)\]\(([^)#]+)/gm)];
    const items = rows.map(([, text, target = ""]) => {
      const link = sitePath(resolveLink(index, target)).replace(/(index)?\.md$/, "");
      return { text, link };
    });
    return { text: section.slice(0, section.indexOf("\n")), collapsed: position > 0, items };
  });
}
