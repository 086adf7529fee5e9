import type { MarkdownOptions } from "vitepress";

/** Renders pages as GitHub does, so that one text and one anchor work in both places. */
export const markdown: MarkdownOptions = {
  html: false,
  attrs: { disable: true },
  anchor: {
    slugify: (heading) =>
      heading
        .toLowerCase()
        .replace(/[^\p{L}\p{N} _-]/gu, "")
        .replaceAll(" ", "-"),
  },

  config({ renderer: { rules }, utils }) {
    // Vue would evaluate `{{ … }}`.
    for (const name of ["text", "code_inline", "code_block"]) {
      const render = rules[name];
      rules[name] = (...args) => render?.(...args).replaceAll("{{", "{<wbr>{") ?? "";
    }

    // VitePress would take a file with an unknown extension for a page.
    const renderLink = rules.link_open;
    rules.link_open = (tokens, index, ...rest) => {
      const isFile = /^\/(?!.*\.md(#|$))/.test(tokens[index]?.attrGet("href") ?? "");
      if (isFile) tokens[index]?.attrSet("download", "");
      return renderLink?.(tokens, index, ...rest) ?? "";
    };

    const renderFence = rules.fence;
    rules.fence = (tokens, index, ...rest) => {
      const token = tokens[index];
      return token?.info === "mermaid"
        ? `<MermaidDiagram source="${utils.escapeHtml(token.content)}" />`
        : (renderFence?.(tokens, index, ...rest) ?? "");
    };
  },
};
