import { useData } from "vitepress";
import { defineComponent, h, onMounted, ref, watch } from "vue";

// Mermaid removes any element that has the ID of the diagram that it draws.
let drawings = 0;

/** Draws a Mermaid diagram in the browser, in the colours of the current theme. */
export const MermaidDiagram = defineComponent({
  props: { source: { type: String, required: true } },

  setup(props) {
    const { isDark } = useData();
    const svg = ref("");

    async function draw(): Promise<void> {
      if (import.meta.env.SSR) return;

      const { default: mermaid } = await import("mermaid");
      const theme = isDark.value ? "dark" : "neutral";
      const sequence = { mirrorActors: false, width: 100, actorMargin: 20, diagramMarginX: 0 };
      // A wide diagram is scaled down to the page, so wider nodes would mean smaller text.
      const flowchart = { minNodeWidth: 0 };
      mermaid.initialize({ theme, sequence, flowchart });
      svg.value = (await mermaid.render(`diagram-${drawings++}`, props.source)).svg;
    }

    onMounted(draw);
    watch(isDark, draw);
    return () => h("div", { class: "diagram", innerHTML: svg.value });
  },
});
