// The page of a service that is no longer registered. One that is down still has callers.

import { formatTime } from "@/lib/format";
import { useQuery } from "@/lib/query";
import { type ResourceKey, serviceUrl } from "@/lib/router";
import { Alert, Async, Tabs } from "@/ui";
import { ServiceTimeline } from "../timeline";
import { useOutages } from "../timeline/outages/store";
import { t as outageTexts } from "../timeline/outages/texts";
import { getDelivery } from "./api";
import { Dependencies } from "./graph";
import { UnreachableNodes } from "./status";
import { SubscribersTab } from "./SubscribersTab";
import { t } from "./texts";

const TABS = ["timeline", "subscribers", "dependencies"] as const;

interface Props {
  service: ResourceKey;
  query: URLSearchParams;
}

function Subscribers({ service, query }: Props) {
  const loaded = useQuery((signal) => getDelivery(service, signal), [], { live: true });
  return (
    <Async query={loaded}>
      {(delivery) => (
        <>
          <SubscribersTab service={service} delivery={delivery} query={query} />
          <UnreachableNodes nodes={delivery.silent} />
        </>
      )}
    </Async>
  );
}

export function RemovedService({ service, query }: Props) {
  const outage = useOutages().of(service);
  const tab = (outage && TABS.find((id) => id === query.get("tab"))) ?? "timeline";
  const tabs = TABS.map((id) => ({
    label: id === "timeline" ? outageTexts.timeline : t[id],
    active: id === tab,
    href: `${serviceUrl(service)}?tab=${id}`,
  }));
  return (
    <>
      {outage ? (
        <Alert tone="danger" title={outageTexts.since(formatTime(outage.since))} />
      ) : (
        <Alert title={outageTexts.notRegistered}>{outageTexts.notRegisteredHint}</Alert>
      )}
      {outage && <Tabs label={t.service} items={tabs} />}
      {tab === "timeline" && <ServiceTimeline service={service} query={query} />}
      {tab === "subscribers" && <Subscribers service={service} query={query} />}
      {tab === "dependencies" && (
        <Dependencies
          service={service}
          urlOf={(other) => `${serviceUrl(other)}?tab=dependencies`}
        />
      )}
    </>
  );
}
