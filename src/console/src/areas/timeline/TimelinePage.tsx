import { useLayoutEffect } from "preact/hooks";
import { type PageProps, setQuery } from "@/lib/router";
import { useMe } from "@/lib/session";
import { useStore } from "@/lib/store";
import { common } from "@/lib/texts";
import { Button, Card, Checkbox, Page, SearchField, SelectField, Toolbar } from "@/ui";
import { CATEGORIES, EventChart } from "./charts/EventChart";
import { titleOf } from "./events/describe";
import { EventTable } from "./events/EventTable";
import { timelineEnabled } from "./outages/store";
import { TimelineDisabled } from "./parts";
import { useRange } from "./range";
import { RangePicker } from "./RangePicker";
import { RollbackButton } from "./rollback/RollbackDialog";
import { t } from "./texts";
import { FILTER_NAMES, type Filter } from "./urls";

const TEXT_FILTERS = ["serviceName", "dataId", "groupName", "address", "user"] as const;

const change = (values: Parameters<typeof setQuery>[0]) => setQuery(values, { replace: true });

const clearFilters = () => setQuery(Object.fromEntries(FILTER_NAMES.map((name) => [name, null])));

function filterOf(query: URLSearchParams): Filter {
  const entries = FILTER_NAMES.map((name) => [name, query.get(name)?.trim()] as const);
  return Object.fromEntries(entries.filter(([, value]) => value));
}

function NamespaceFilter({ selected = "" }: { selected?: string }) {
  const me = useMe();
  const ids = new Set(["", ...me.namespaceIds, selected]);
  const labelOf = (id: string) => (id ? me.namespaceName(id) : t.allNamespaces);
  return (
    <SelectField
      inline
      label={t.namespaceFilter}
      value={selected}
      options={[...ids].map((id) => ({ value: id, label: labelOf(id) }))}
      onChange={(namespaceId) => change({ namespaceId })}
    />
  );
}

/** Offers the categories, and any single kind that the URL names. */
function KindFilter({ kind = "" }: { kind?: string }) {
  const selected = kind.split(",").filter(Boolean);
  const labels: Record<string, string> = t.categories;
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
          label={labels[name] ?? titleOf(name)}
          checked={selected.includes(name)}
          onChange={(isChecked) => toggle(name, isChecked)}
        />
      ))}
    </div>
  );
}

export function TimelinePage({ query }: PageProps) {
  const range = useRange(query);
  const filter = filterOf(query);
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

  const clear = Object.keys(filter).length > 0 && (
    <Button onClick={clearFilters}>{common.clearFilters}</Button>
  );
  const actions = (
    <>
      {clear}
      <RollbackButton filter={filter} range={range} />
    </>
  );
  return (
    <Page title={t.title} actions={actions}>
      <Card flush>
        <RangePicker range={range} />
        <EventChart filter={filter} range={range} />
      </Card>
      <Card flush>
        <Toolbar>
          <div class="timeline-filters">
            <NamespaceFilter selected={filter.namespaceId} />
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
