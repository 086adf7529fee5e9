import CircleCheck from "~icons/circle-check";
import { type PageProps, namespaceFilter, setQuery } from "@/lib/router";
import {
  AllNamespacesButton,
  Async,
  Card,
  Empty,
  NoResults,
  Page,
  SearchField,
  Toolbar,
} from "@/ui";
import { t as configTexts } from "../configs/texts";
import { UnreachableNodes } from "../naming/status";
import { useProblems } from "./api";
import { ProblemTable } from "./Problems";
import { t } from "./texts";

export function ProblemsPage({ scope, query }: PageProps) {
  const client = query.get("client") ?? "";
  const problems = useProblems({ namespaceId: namespaceFilter(scope), client: client.trim() });
  const filter = (changes: Parameters<typeof setQuery>[0]) => setQuery(changes, { replace: true });
  const empty = problems.data?.silent.length ? (
    <Empty title={t.noneReported} />
  ) : client ? (
    <NoResults onClear={() => filter({ client: null })} />
  ) : (
    <Empty icon={CircleCheck} tone="success" title={t.noProblems}>
      {t.noProblemsHint}
    </Empty>
  );
  return (
    <Page title={t.problems} subtitle={t.problemsHint}>
      <Card flush>
        <Toolbar>
          <SearchField
            label={t.clientFilter}
            value={client}
            onChange={(client) => filter({ client })}
          />
          <AllNamespacesButton scope={scope} />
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
