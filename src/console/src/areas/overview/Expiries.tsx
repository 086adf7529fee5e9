import { formatTime } from "@/lib/format";
import type { ClusterHealth, Expiry } from "@/lib/messages";
import { Alert, Badge, Card, Name, Table } from "@/ui";
import { FindingText } from "../reasons/onDemand";
import { t } from "./texts";

/** The page of the API tokens lists all of them. */
const TOKENS_MAX = 10;

const isToken = ({ kind }: Expiry) => kind === "API token";

function shorten(entries: Expiry[]): Expiry[] {
  const hidden = new Set(entries.filter(isToken).slice(TOKENS_MAX));
  return entries.filter((entry) => !hidden.has(entry));
}

export const needsRenewal = (entry: Expiry) => entry.near;

export function ExpiryWarning({ entries }: { entries: Expiry[] }) {
  const due = shorten(entries.filter(needsRenewal));
  if (due.length === 0) return null;

  return (
    <Alert tone="warning" title={t.expiry.warning}>
      {due.map(({ kind, name, expires_s }, index) => (
        <div key={index}>
          {t.expiry.kinds[kind]} · {name} · {formatTime(expires_s * 1000)}
        </div>
      ))}
    </Alert>
  );
}

function Deadline({ expires_s, left_s, near }: Expiry) {
  return (
    <>
      {formatTime(expires_s * 1000)}{" "}
      {near && (
        <Badge tone={left_s < 0 ? "danger" : "warning"}>
          {left_s < 0 ? t.expiry.expired : t.expiry.soon}
        </Badge>
      )}
    </>
  );
}

/** Everything that expires, soonest first, and the last use of a token key that is being rotated. */
export function Expiries({ findings, expiry = [] }: ClusterHealth) {
  const keyUses = findings.filter(({ check }) => check === "accepted-token-key");
  const rows = shorten(expiry);
  const hidden = expiry.length - rows.length;

  return (
    <>
      {expiry.length > 0 && (
        <Card flush title={t.expiry.title} actions={hidden > 0 && t.expiry.moreTokens(hidden)}>
          <Table
            label={t.expiry.title}
            rows={rows}
            rowKey={({ kind, name, expires_s }) => `${kind}/${name}/${expires_s}`}
            columns={[
              { header: t.expiry.name, kind: "name", cell: ({ name }) => <Name>{name}</Name> },
              { header: t.expiry.kind, cell: ({ kind }) => t.expiry.kinds[kind] },
              { header: t.expiry.nodes, cell: ({ nodes }) => nodes?.join(", ") ?? t.expiry.all },
              { header: t.expiry.time, cell: (entry) => <Deadline {...entry} /> },
            ]}
          />
        </Card>
      )}
      {keyUses.length > 0 && (
        <Card title={t.expiry.acceptedKey}>
          {keyUses.map((finding) => (
            <div key={finding.node}>
              <FindingText {...finding} />
            </div>
          ))}
        </Card>
      )}
    </>
  );
}
