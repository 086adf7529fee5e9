import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { formatClock } from "@/lib/format";

const HEIGHT = 112;

/** The time axis grows from this span to an hour after the server's start. */
const MIN_SPAN_S = 180;

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

function options(host: HTMLElement, onHover: (index: number | null) => void): uPlot.Options {
  // A canvas cannot use CSS variables, so the browser resolves them on an element.
  const color = (token: string) => () => {
    host.style.color = `var(--${token})`;
    return getComputedStyle(host).color;
  };
  const axis = {
    stroke: color("text-muted"),
    font: `10px ${getComputedStyle(host).fontFamily}`,
    ticks: { show: false },
    gap: 4,
  };
  return {
    width: host.clientWidth,
    height: HEIGHT,
    padding: [6, 12, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: {
      x: {
        range: (plot) => {
          const end = plot.data[0].at(-1) ?? 0;
          return [Math.min(plot.data[0][0] ?? end, end - MIN_SPAN_S), end];
        },
      },
      y: { range: (_plot, _min, max) => [0, max > 0 ? max * 1.1 : 1] },
    },
    axes: [
      {
        ...axis,
        size: 20,
        space: 48,
        incrs: [60, 120, 300, 600, 900, 1800],
        grid: { show: false },
        values: (_, ticks) => ticks.map((s) => formatClock(s * 1000).slice(0, 5)),
      },
      {
        ...axis,
        size: 34,
        space: 24,
        grid: { stroke: color("border"), width: 1 },
        values: (_, ticks) => ticks.map((value) => compact.format(value)),
      },
    ],
    series: [
      {},
      {
        stroke: color("accent"),
        fill: () => color("accent")().replace("rgb(", "rgba(").replace(")", ", 0.12)"),
        width: 1.5,
        // A sample between two gaps has no line, so it gets a point.
        points: {
          show: false,
          size: 4,
          filter: ({ data: [, values = []] }) =>
            [...values.keys()].filter(
              (at) => values[at] != null && values[at - 1] == null && values[at + 1] == null,
            ),
        },
      },
    ],
    hooks: { setCursor: [({ cursor }) => onHover(cursor.idx ?? null)] },
  };
}

interface PlotProps {
  /** Unix milliseconds. */
  time: number[];
  values: (number | null)[];
  onHover: (index: number | null) => void;
}

export function Plot({ time, values, onHover }: PlotProps) {
  const host = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  useLayoutEffect(() => {
    const element = host.current;
    if (!element) return;
    const chart = (plot.current = new uPlot(options(element, onHover), [[], []], element));
    const redraw = () => chart.redraw(false);
    const resize = new ResizeObserver(() =>
      chart.setSize({ width: element.clientWidth, height: HEIGHT }),
    );
    const theme = new MutationObserver(redraw);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    resize.observe(element);
    theme.observe(document.documentElement, { attributeFilter: ["data-theme"] });
    scheme.addEventListener("change", redraw);
    return () => {
      resize.disconnect();
      theme.disconnect();
      scheme.removeEventListener("change", redraw);
      chart.destroy();
    };
  }, [onHover]);
  useLayoutEffect(
    () => plot.current?.setData([time.map((ms) => ms / 1000), values]),
    [time, values],
  );
  return <div ref={host} />;
}
