import type { ResourceKey } from "@/lib/router";
import { useStore } from "@/lib/store";
import { Card } from "@/ui";
import { serviceParams } from "../naming/api";
import { AvailabilityChart, AvailabilityLegend } from "./charts/AvailabilityChart";
import { EventTable } from "./events/EventTable";
import { OutageSequence } from "./events/OutageSequence";
import { timelineEnabled, useOutages } from "./outages/store";
import { TimelineDisabled } from "./parts";
import { useRange } from "./range";
import { RangePicker } from "./RangePicker";
import { t } from "./texts";
import { timelineUrl } from "./urls";

interface ServiceTimelineProps {
  service: ResourceKey;
  query: URLSearchParams;
}

/** A service's current outage, its available instances over time, and its events. */
export function ServiceTimeline({ service, query }: ServiceTimelineProps) {
  const range = useRange(query);
  const outage = useOutages().of(service);
  if (!useStore(timelineEnabled)) return <TimelineDisabled />;

  const everything = timelineUrl({ since: range.since, until: range.until });
  return (
    <>
      {outage && (
        <Card title={t.beforeOutage}>
          <OutageSequence service={service} start={outage.since} />
        </Card>
      )}
      <Card flush title={t.availability} actions={<AvailabilityLegend />}>
        <RangePicker range={range} />
        <AvailabilityChart service={service} range={range} downSince={outage?.since} />
      </Card>
      <Card flush title={t.events} actions={<a href={everything}>{t.everything}</a>}>
        <EventTable filter={serviceParams(service)} range={range} oldestFirst={false} />
      </Card>
    </>
  );
}
