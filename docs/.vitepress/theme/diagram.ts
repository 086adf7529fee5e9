import { useData } from "vitepress";
import { defineComponent, h, onMounted, ref, useId, watch } from "vue";

/** Draws a Mermaid diagram in the browser, in the colours of the current theme. */
export const MermaidDiagram = defineComponent({
  props: { source: { type: String, required: true } },

  setup(props) {
    const { isDark } = useData();
    const id = useId();
    const svg = ref("");

    async function draw(): Promise<void> {
      if (import.meta.env.SSR) return;

      const { default: mermaid } = await import("mermaid");
      const theme = isDark.value ? "dark" : "neutral";
      mermaid.initialize({ startOnLoad: false, theme });
      svg.value = (await mermaid.render(`diagram-${id}-${theme}`, props.source)).svg;
    }

    onMounted(draw);
    watch(isDark, draw);
    return () => h("div", { class: "diagram", innerHTML: svg.value });
  },
});
