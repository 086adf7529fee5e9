import { useState } from "preact/hooks";
import { api } from "@/lib/api";
import { formatClock, formatNumber } from "@/lib/format";
import { useQuery } from "@/lib/query";
import { Async, Card, lazy } from "@/ui";
import { t } from "./texts";

const Plot = lazy(() => import("./Plot").then((module) => module.Plot));

/** The server takes a sample this often. */
const SAMPLE_MS = 10_000;

type Series = (number | null)[];

interface ChartProps {
  title: string;
  time: number[];
  values: Series;
  format?: (value: number) => string;
  /** Displayed if there are samples, but none has a value. */
  absent?: string;
}

function Chart({ title, time, values, format = formatNumber, absent = "—" }: ChartProps) {
  const [hovered, setHovered] = useState<number | null>(null);
  const present = values.filter((value) => value !== null);
  const text = (value: number | null | undefined) =>
    value == null ? "—" : format(Number(value.toFixed(value < 100 ? 1 : 0)));
  const hoveredTime = hovered === null ? undefined : time[hovered];
  return (
    <div class="chart">
      <h3>{title}</h3>
      <p class="chart-value">
        {text(values.at(hovered ?? -1))}{" "}
        {hoveredTime && <span class="muted small">{formatClock(hoveredTime)}</span>}
      </p>
      {present.length === 0 ? (
        <p class="chart-plot chart-empty">{time.length > 0 ? absent : t.collecting}</p>
      ) : (
        <div
          class="chart-plot"
          role="img"
          aria-label={t.chartSummary(title, text(present.at(-1)), text(Math.max(...present)))}
        >
          <Plot time={time} values={values} onHover={setHovered} />
        </div>
      )}
    </div>
  );
}

/** `isReplicated` is false on a standalone node, which has no replication lag. */
export function Charts({ isReplicated }: { isReplicated: boolean }) {
  const query = useQuery((signal) => api.get("console/nacre/history", {}, { signal }), [], {
    live: SAMPLE_MS,
  });
  return (
    <Card flush title={t.lastHour}>
      <Async query={query}>
        {({ time, ...history }) => (
          <div class="charts">
            <Chart title={t.connections} time={time} values={history.connections} />
            <Chart title={t.requests} time={time} values={history.requestsPerSecond} />
            <Chart
              title={t.pushLatency}
              time={time}
              values={history.pushP99Ms}
              format={(ms) => `${formatNumber(ms)} ms`}
              absent={t.noPushes}
            />
            {isReplicated && (
              <Chart
                title={t.replicationLag}
                time={time}
                values={history.replicationLag}
                format={t.entries}
              />
            )}
          </div>
        )}
      </Async>
    </Card>
  );
}
