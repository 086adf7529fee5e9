import { useLayoutEffect, useState } from "preact/hooks";
import ChartColumn from "~icons/chart-column";
import ListFilter from "~icons/list-filter";
import { type PageProps, namespaceFilter, setQuery } from "@/lib/router";
import { useStore } from "@/lib/store";
import { common } from "@/lib/texts";
import { Badge, Button, Card, Checkbox, Page, SearchField, Toolbar } from "@/ui";
import { CATEGORIES, EventChart } from "./charts/EventChart";
import { titleOf } from "./events/describe";
import { EventTable } from "./events/EventTable";
import { timelineEnabled } from "./outages/store";
import { TimelineDisabled } from "./parts";
import { useRange } from "./range";
import { RangePicker } from "./RangePicker";
import { RollbackButton } from "./rollback/RollbackDialog";
import { t } from "./texts";
import type { Filter } from "./urls";

const TEXT_FILTERS = ["serviceName", "dataId", "groupName", "address", "user"] as const;

/** The page's own filters. The namespace is that of the top bar. */
const FILTERS = [...TEXT_FILTERS, "kind"] as const;

/** An IPv4 or IPv6 address, with or without a port. */
const IP_ADDRESS = /^(\d+(\.\d+){3}(:\d+)?|\[?[\da-f]*(:[\da-f]*){2,}(\]:\d+)?)$/i;

const change = (values: Parameters<typeof setQuery>[0]) => setQuery(values, { replace: true });

const clearFilters = () => setQuery(Object.fromEntries(FILTERS.map((name) => [name, null])));

function filterOf(query: URLSearchParams): Filter {
  const entries = FILTERS.map((name) => [name, query.get(name)?.trim()] as const);
  return Object.fromEntries(entries.filter(([, value]) => value));
}

const kindLabel = (name: string) => (t.categories as Record<string, string>)[name] ?? titleOf(name);

/** A name selects both the service and the config that have it. */
function Search({ query }: { query: URLSearchParams }) {
  const name = query.get("serviceName") || query.get("dataId");
  const address = query.get("address") ?? "";
  const showsAddress = !name && IP_ADDRESS.test(address.trim());
  const search = (text: string) =>
    IP_ADDRESS.test(text.trim())
      ? change({ address: text, serviceName: null, dataId: null })
      : change({ serviceName: text, dataId: text, ...(showsAddress && { address: null }) });
  return (
    <SearchField label={t.search} value={showsAddress ? address : (name ?? "")} onChange={search} />
  );
}

/** Lists the filters, because their fields may be folded. */
function ActiveFilters({ filter }: { filter: Filter }) {
  const { serviceName, dataId, kind } = filter;
  const isOneName = serviceName === dataId;
  const shown = TEXT_FILTERS.filter((name) => filter[name] && !(isOneName && name === "dataId"));
  return (
    <Toolbar>
      {shown.map((name) => (
        <span key={name} class="badge badge-wrap tone-neutral">
          {isOneName && name === "serviceName" ? t.name : t.filters[name]}: {filter[name]}
        </span>
      ))}
      {kind?.split(",").map((name) => (
        <Badge key={name}>{kindLabel(name)}</Badge>
      ))}
      <Button small variant="ghost" onClick={clearFilters}>
        {common.clearFilters}
      </Button>
    </Toolbar>
  );
}

/** Offers the categories, and any single kind that the URL names. */
function KindFilter({ kind = "" }: { kind?: string }) {
  const selected = kind.split(",").filter(Boolean);
  const toggle = (name: string, isChecked: boolean) => {
    const next = isChecked ? [...selected, name] : selected.filter((other) => other !== name);
    change({ kind: next.join(",") });
  };
  return (
    <div class="timeline-kinds row" role="group" aria-label={t.showOnly}>
      <span class="muted">{t.showOnly}</span>
      {[...new Set([...CATEGORIES, ...selected])].map((name) => (
        <Checkbox
          key={name}
          label={kindLabel(name)}
          checked={selected.includes(name)}
          onChange={(isChecked) => toggle(name, isChecked)}
        />
      ))}
    </div>
  );
}

export function TimelinePage({ query, scope }: PageProps) {
  const range = useRange(query);
  const own = filterOf(query);
  const filter = { ...own, namespaceId: namespaceFilter(scope) };
  const [showsFilters, setShowsFilters] = useState(false);
  const showsChart = query.has("chart");
  const oldestFirst = query.has("oldestFirst");

  // A link in a row changes only the query, and the new filters must be in view.
  const search = query.toString();
  useLayoutEffect(() => {
    if (!document.activeElement?.closest(".toolbar")) scrollTo(0, 0);
  }, [search]);

  if (!useStore(timelineEnabled)) {
    return (
      <Page title={t.title}>
        <TimelineDisabled />
      </Page>
    );
  }

  return (
    <Page title={t.title} actions={<RollbackButton filter={filter} range={range} />}>
      <Card flush>
        <RangePicker range={range}>
          <Search query={query} />
          <Button
            icon={ListFilter}
            pressed={showsFilters}
            onClick={() => setShowsFilters(!showsFilters)}
          >
            {t.moreFilters}
          </Button>
          <Button
            icon={ChartColumn}
            pressed={showsChart}
            onClick={() => change({ chart: !showsChart })}
          >
            {t.chart}
          </Button>
        </RangePicker>
        {showsFilters && (
          <Toolbar>
            <div class="timeline-filters">
              {TEXT_FILTERS.map((name) => (
                <SearchField
                  key={name}
                  label={t.filters[name]}
                  value={query.get(name) ?? ""}
                  onChange={(value) => change({ [name]: value })}
                />
              ))}
            </div>
            <KindFilter kind={filter.kind} />
            <Checkbox
              label={t.oldestFirst}
              checked={oldestFirst}
              onChange={(oldestFirst) => change({ oldestFirst })}
            />
          </Toolbar>
        )}
        {Object.keys(own).length > 0 && <ActiveFilters filter={own} />}
        {showsChart && <EventChart filter={filter} range={range} />}
        <EventTable
          filter={filter}
          range={range}
          oldestFirst={oldestFirst}
          emptyHint={TEXT_FILTERS.some((name) => filter[name]) && t.exactNames}
        />
      </Card>
    </Page>
  );
}
