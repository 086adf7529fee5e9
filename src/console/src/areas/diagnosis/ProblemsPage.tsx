import CircleCheck from "~icons/circle-check";
import { type PageProps, setQuery } from "@/lib/router";
import { useMe } from "@/lib/session";
import { Async, Card, Empty, NoResults, Page, SearchField, SelectField, Toolbar } from "@/ui";
import { t as configTexts } from "../configs/texts";
import { UnknownNamespace } from "../namespaces/UnknownNamespace";
import { UnreachableNodes } from "../naming/status";
import { useProblems } from "./api";
import { ProblemTable } from "./Problems";
import { t } from "./texts";

export function ProblemsPage({ query }: PageProps) {
  const me = useMe();
  const [namespaceId, client] = [query.get("namespaceId") ?? "", query.get("client") ?? ""];
  const problems = useProblems({ namespaceId, client: client.trim() });
  const filter = (changes: Parameters<typeof setQuery>[0]) => setQuery(changes, { replace: true });
  const ids = new Set(["", ...me.namespaceIds, namespaceId]);
  const options = [...ids].map((id) => ({
    value: id,
    label: id ? me.namespaceTitle(id) : t.allNamespaces,
  }));
  const empty = problems.data?.silent.length ? (
    <Empty title={t.noneReported} />
  ) : namespaceId || client ? (
    <NoResults onClear={() => filter({ namespaceId: null, client: null })} />
  ) : (
    <Empty icon={CircleCheck} tone="success" title={t.noProblems}>
      {t.noProblemsHint}
    </Empty>
  );
  return (
    <Page title={t.problems} subtitle={t.problemsHint}>
      {namespaceId && <UnknownNamespace namespace={namespaceId} section="services" />}
      <Card flush>
        <Toolbar>
          <SearchField
            label={t.clientFilter}
            value={client}
            onChange={(client) => filter({ client })}
          />
          <SelectField
            inline
            label={t.namespaceFilter}
            options={options}
            value={namespaceId}
            onChange={(namespaceId) => filter({ namespaceId })}
          />
        </Toolbar>
        <Async query={problems}>
          {(data) =>
            data ? (
              <>
                <ProblemTable rows={data.rows} empty={empty} />
                {data.total > data.rows.length && (
                  <p class="pagination muted">
                    {configTexts.showing(data.rows.length, data.total)}
                  </p>
                )}
              </>
            ) : (
              <Empty title={t.unavailable} />
            )
          }
        </Async>
      </Card>
      <UnreachableNodes nodes={problems.data?.silent ?? []} />
    </Page>
  );
}
