// The graph as SVG: callers, the service and its dependencies, left to right or top to bottom.

import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { ResourceKey } from "@/lib/router";
import { useMe } from "@/lib/session";
import { applicationUrl } from "../../applications/api";
import { formatSpan, useNow } from "../../timeline/clock";
import { useOutages } from "../../timeline/outages/store";
import { t as outageTexts } from "../../timeline/outages/texts";
import { t } from "../texts";
import type { Graph, Neighbour } from "./model";

/** Nodes on each side. With more, the last one states the remainder. */
export const MAX_NODES = 10;

const HEIGHT = 48;
const STEP = HEIGHT + 10;
const HEADING = 28;
const MARGIN = 3;
const RAIL = 28;
const NARROW_WIDTH = 620;
const PADDING = 12;

interface Box {
  x: number;
  y: number;
  width: number;
}

interface Node {
  title: string;
  detail?: string;
  href?: string;
  kind: "service" | "client" | "center" | "note" | "down";
}

interface Layout {
  height: number;
  center: Box;
  caller: (index: number) => Box;
  dependency: (index: number) => Box;
  headings: [Box, Box];
  inbound: (from: Box) => string;
  outbound: (to: Box) => string;
}

const middle = (box: Box) => box.y + HEIGHT / 2;

function columns(total: number, callers: number, dependencies: number): Layout {
  const width = Math.min(320, total * 0.28);
  const rows = Math.max(callers, dependencies);
  const column = (x: number, count: number) => (index: number) => ({
    x,
    y: HEADING + ((rows - count) / 2 + index) * STEP,
    width,
  });
  const [left, right] = [MARGIN, total - width - MARGIN];
  const center = column((total - width) / 2, 1)(0);
  const curve = (from: Box, to: Box) => {
    const [start, end] = [from.x + from.width, to.x - 8];
    const bend = (start + end) / 2;
    return `M${start} ${middle(from)}C${bend} ${middle(from)} ${bend} ${middle(to)} ${end} ${middle(to)}h7`;
  };
  return {
    height: HEADING + rows * STEP,
    center,
    caller: column(left, callers),
    dependency: column(right, dependencies),
    headings: [
      { x: left, y: 0, width },
      { x: right, y: 0, width },
    ],
    inbound: (from) => curve(from, center),
    outbound: (to) => curve(center, to),
  };
}

function stack(total: number, callers: number, dependencies: number): Layout {
  const row = (y: number) => ({ x: RAIL, y, width: total - RAIL - MARGIN });
  const center = { x: MARGIN, y: HEADING + callers * STEP + 10, width: total - 2 * MARGIN };
  const below = center.y + STEP + 6;
  const rail = RAIL / 2;
  return {
    height: below + HEADING + dependencies * STEP,
    center,
    caller: (index) => row(HEADING + index * STEP),
    dependency: (index) => row(below + HEADING + index * STEP),
    headings: [row(0), row(below)],
    inbound: (from) => `M${from.x} ${middle(from)}H${rail}V${center.y - 1}`,
    outbound: (to) => `M${rail} ${center.y + HEIGHT}V${middle(to)}H${to.x - 1}`,
  };
}

/** A Dubbo interface without its prefix and package; any other name as it is. */
export const shortName = (name: string) =>
  name.replace(/^providers:(?:[^:]*\.)?([^:]+.*?):*$/, "$1");

/** Shortens a text to a width. */
function fit(text: string, width: number, characterWidth: number): string {
  const fits = (each: string) =>
    [...each].reduce((sum, c) => sum + (c > "\u2e80" ? 2 : 1), 0) * characterWidth <= width;
  if (fits(text)) return text;
  let short = shortName(text);
  if (fits(short)) return short;
  short = short.slice(0, Math.floor(width / characterWidth));
  while (short && !fits(`${short}…`)) short = short.slice(0, -1);
  return `${short}…`;
}

function NodeView({ node, box, edge }: { node: Node; box: Box; edge?: ComponentChildren }) {
  const { title, detail, href, kind } = node;
  const [x, room] = [box.x + PADDING, box.width - 2 * PADDING];
  const shape = (
    <>
      <title>{detail ? `${title}, ${detail}` : title}</title>
      <rect {...box} height={HEIGHT} rx={8} />
      <text class="graph-title" x={x} y={box.y + (detail ? 21 : 28)}>
        {fit(title, room, 7.6)}
      </text>
      {detail && (
        <text class="graph-detail" x={x} y={box.y + 37}>
          {fit(detail, room, 6.6)}
        </text>
      )}
    </>
  );
  return (
    <g class={`graph-node graph-${kind}`}>
      {edge}
      {href ? <a href={href}>{shape}</a> : <g>{shape}</g>}
    </g>
  );
}

function useWidth() {
  const element = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    if (!element.current) return;
    setWidth(element.current.clientWidth);
    const observer = new ResizeObserver(
      ([entry]) => entry && setWidth(Math.floor(entry.contentRect.width)),
    );
    observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return { element, width };
}

export type UrlOf = (service: ResourceKey) => string;

/** A caller that registers no service links to its application. */
export const neighbourUrl = ({ service, namespace, label }: Neighbour, urlOf: UrlOf) =>
  service ? urlOf(service) : applicationUrl(namespace, label);

export function Diagram({
  service,
  graph,
  urlOf,
}: {
  service: ResourceKey;
  graph: Graph;
  urlOf: UrlOf;
}) {
  const me = useMe();
  const arrow = useId();
  const { element, width } = useWidth();
  const place = ({ namespace, group }: ResourceKey) =>
    namespace === service.namespace ? group : `${me.namespaceName(namespace)} / ${group}`;
  const outages = useOutages();
  const now = useNow();
  function ifDown(key?: ResourceKey): Partial<Node> {
    const outage = key && outages.of(key);
    if (!outage) return {};
    return { kind: "down", detail: outageTexts.downFor(formatSpan(now - outage.since)) };
  }
  function nodesOf(neighbours: Neighbour[], none: string): Node[] {
    if (neighbours.length === 0) return [{ title: none, kind: "note" }];
    const shown = neighbours.length > MAX_NODES ? neighbours.slice(0, MAX_NODES - 1) : neighbours;
    const nodes = shown.map((each): Node => ({
      title: each.label,
      detail: `${t.processCount(each.processes)} · ${each.service ? place(each.service) : t.notRegistered}`,
      href: neighbourUrl(each, urlOf),
      kind: each.service ? "service" : "client",
      ...ifDown(each.service),
    }));
    const rest = neighbours.length - shown.length;
    return rest > 0 ? [...nodes, { title: t.moreBelow(rest), kind: "note" }] : nodes;
  }
  const callers = nodesOf(graph.callers, t.noCallers);
  const dependencies = nodesOf(graph.dependencies, t.noDependencies);
  const layout = (width < NARROW_WIDTH ? stack : columns)(
    width,
    callers.length,
    dependencies.length,
  );
  const side = (
    label: string,
    heading: Box,
    nodes: Node[],
    boxOf: Layout["caller"],
    pathOf: Layout["inbound"] | false,
  ) => (
    <g role="group" aria-label={label}>
      <text class="graph-heading" x={heading.x} y={heading.y + 16} aria-hidden="true">
        {label}
      </text>
      {nodes.map((node, index) => (
        <NodeView
          key={node.href ?? ""}
          node={node}
          box={boxOf(index)}
          edge={
            pathOf && (
              <path class="graph-edge" d={pathOf(boxOf(index))} marker-end={`url(#${arrow})`} />
            )
          }
        />
      ))}
    </g>
  );
  return (
    <div ref={element} class="graph">
      {width > 0 && (
        <svg width={width} height={layout.height} role="group" aria-label={t.graphOf(service.name)}>
          <marker
            id={arrow}
            viewBox="0 0 8 8"
            refX={8}
            refY={4}
            markerWidth={8}
            markerHeight={8}
            markerUnits="userSpaceOnUse"
            orient="auto"
          >
            <path class="graph-arrow" d="M0 0L8 4L0 8z" />
          </marker>
          {side(
            t.callers,
            layout.headings[0],
            callers,
            layout.caller,
            graph.callers.length > 0 && layout.inbound,
          )}
          <NodeView
            node={{
              title: service.name,
              detail: t.instanceCount(graph.instances),
              kind: "center",
              ...ifDown(service),
            }}
            box={layout.center}
          />
          {side(
            t.dependsOn,
            layout.headings[1],
            dependencies,
            layout.dependency,
            graph.dependencies.length > 0 && layout.outbound,
          )}
        </svg>
      )}
    </div>
  );
}
