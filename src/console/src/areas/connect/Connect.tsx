// The snippets, with a line that tells when the first client arrives.

import { useState } from "preact/hooks";
import { reportedName } from "@/lib/format";
import { useQuery } from "@/lib/query";
import { clientUrl } from "@/lib/router";
import { Alert, Card } from "@/ui";
import { listClients } from "../clients/api";
import { type Delivery, listenerCount } from "../configs/api";
import { problemsUrl } from "../diagnosis/api";
import { SnippetTabs } from "./SnippetTabs";
import type { ConfigName } from "./snippets";
import { t } from "./texts";
import "./connect.css";

interface ArrivalProps {
  namespace: string;
  client: { clientId: string; appName: string; ip: string } | undefined;
  /** Whether all nodes have reported their clients. */
  isKnown: boolean;
}

function Arrival({ namespace, client, isKnown }: ArrivalProps) {
  if (!client) {
    return (
      <Alert tone="neutral">
        {isKnown ? t.waiting : t.unknown}{" "}
        <a href={problemsUrl({ namespaceId: namespace })}>{t.problems}</a>
      </Alert>
    );
  }
  return (
    <Alert tone="success">
      {t.arrived}{" "}
      <a href={clientUrl(client.clientId)}>
        {[reportedName(client.appName), client.ip].filter(Boolean).join(" · ")}
      </a>
    </Alert>
  );
}

export function ConnectSnippets({ namespace }: { namespace: string }) {
  const { data, error, loading } = useQuery(
    (signal) => listClients({ namespaceId: namespace }, null, signal),
    [namespace],
    { live: true },
  );
  const isKnown = !error && data?.silent.length === 0 && data.next === null;
  return (
    <div class="connect stack">
      <div role="status">
        {!loading && <Arrival namespace={namespace} client={data?.rows[0]} isKnown={isKnown} />}
      </div>
      <SnippetTabs namespace={namespace} />
    </div>
  );
}

export const ConnectNamespace = ({ namespace }: { namespace: string }) => (
  <Card title={t.title}>
    <ConnectSnippets namespace={namespace} />
  </Card>
);

interface ConnectConfigProps {
  namespace: string;
  config: ConfigName;
  delivery: Delivery;
}

/** It starts folded if the config has listeners, and does not fold when the first one arrives. */
export function ConnectConfig({ namespace, config, delivery }: ConnectConfigProps) {
  const [wasUnused] = useState(listenerCount(delivery) === 0);
  const [isOpen, setOpen] = useState(wasUnused);
  const [client] = delivery.rows;
  return (
    <details
      class="card connect-card"
      open={isOpen}
      onToggle={(event) => setOpen(event.currentTarget.open)}
    >
      <summary>{t.title}</summary>
      {isOpen && (
        <div class="connect card-body stack">
          {wasUnused && (
            <div role="status">
              {!client && delivery.longPolls > 0 ? (
                <Alert tone="success">{t.polling}</Alert>
              ) : (
                <Arrival
                  namespace={namespace}
                  client={client}
                  isKnown={delivery.silent.length === 0}
                />
              )}
            </div>
          )}
          <SnippetTabs namespace={namespace} config={config} />
        </div>
      )}
    </details>
  );
}
