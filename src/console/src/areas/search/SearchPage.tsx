import { useEffect, useState } from "preact/hooks";
import Search from "~icons/search";
import { toError } from "@/lib/errors";
import { useQuery } from "@/lib/query";
import { type PageProps, namespaceFilter, setQuery } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Alert,
  AllNamespacesButton,
  Async,
  Badge,
  Button,
  Card,
  Empty,
  ErrorAlert,
  Loading,
  Name,
  NoResults,
  Page,
  SearchField,
  SecretsToggle,
  Table,
  Tabs,
  Toolbar,
} from "@/ui";
import { isDottedKey, keySearchUrl } from "../keys/api";
import { t as keyTexts } from "../keys/review/texts";
import { DownBadge } from "../timeline/outages/DownBadge";
import { useOutages } from "../timeline/outages/store";
import { Excerpt } from "./Excerpt";
import {
  type Found,
  clientsUrl,
  configHit,
  find,
  findUrl,
  hostOf,
  rankedHits,
  withDownServices,
} from "./find";
import { t } from "./texts";

const PAGE_SIZE = 50;

interface ResultsProps {
  text: string;
  scope: string;
}

function NameResults({ text, scope }: ResultsProps) {
  const me = useMe();
  const query = useQuery(
    (signal) => find({ text, namespaceId: namespaceFilter(scope), pageSize: PAGE_SIZE }, signal),
    [text, scope],
  );
  const host = hostOf(text);
  // The results include the services that are down.
  useOutages();
  return (
    <Async query={query}>
      {(found) => (
        <>
          <Table
            label={common.search}
            rows={withDownServices(rankedHits(found, text), text, scope)}
            rowKey={(hit) => hit.url}
            empty={<NoResults />}
            columns={[
              {
                header: common.name,
                kind: "name",
                cell: (hit) => (
                  <a href={hit.url}>
                    <Name>{hit.name}</Name> {hit.kind === "service" && <DownBadge service={hit} />}
                  </a>
                ),
              },
              { header: t.type, cell: (hit) => <Badge>{t[hit.kind]}</Badge> },
              { header: common.namespace, cell: (hit) => me.namespaceName(hit.namespace) },
              { header: common.group, cell: (hit) => hit.group },
            ]}
          />
          {host && (
            <p class="search-progress">
              <a href={clientsUrl(host)}>{t.clientsAt(host)}</a>
            </p>
          )}
          {(found.next || found.servicesTruncated || found.instancesTruncated) && (
            <p class="search-progress">{t.truncated}</p>
          )}
        </>
      )}
    </Async>
  );
}

/** The server searches a part of the contents per request. This continues until a page is full. */
function ContentResults({ text, scope }: ResultsProps) {
  const me = useMe();
  const [found, setFound] = useState<Found>();
  const [wanted, setWanted] = useState(PAGE_SIZE);
  const [error, setError] = useState<Error>();
  const matches = found?.configs ?? [];
  const isComplete = found !== undefined && !found.next;
  const isSearching = !isComplete && !error && matches.length < wanted;
  useEffect(() => {
    if (!isSearching) return;
    const controller = new AbortController();
    const namespaceId = namespaceFilter(scope);
    find(
      { text, namespaceId, contents: true, from: found?.next, pageSize: PAGE_SIZE },
      controller.signal,
    ).then(
      (part) => setFound({ ...part, configs: [...(found?.configs ?? []), ...part.configs] }),
      (thrown: unknown) => controller.signal.aborted || setError(toError(thrown)),
    );
    return () => controller.abort();
  }, [text, scope, found, isSearching]);
  const resume = () => {
    setError(undefined);
    setWanted(matches.length + PAGE_SIZE);
  };
  return (
    <>
      {error && <ErrorAlert error={error} />}
      {isDottedKey(text) && (
        <Alert>
          {keyTexts.nestedKeys} <a href={keySearchUrl(text, scope)}>{keyTexts.findKey(text)}</a>
        </Alert>
      )}
      {matches.length === 0 ? (
        isComplete ? (
          <NoResults />
        ) : (
          isSearching && <Loading />
        )
      ) : (
        <Table
          label={common.search}
          rows={matches}
          rowKey={(match) => configHit(match).url}
          columns={[
            {
              header: common.name,
              kind: "name",
              cell: (match) => (
                <a href={configHit(match).url}>
                  <Name>{match.dataId}</Name>
                </a>
              ),
            },
            { header: common.namespace, cell: (match) => me.namespaceName(match.namespaceId) },
            { header: common.group, cell: (match) => match.groupName },
            {
              header: t.position,
              kind: "nowrap",
              cell: ({ line, column, places }) => (
                <>
                  {t.line(line, column)} {places > 1 && <Badge>{t.moreMatches(places - 1)}</Badge>}
                </>
              ),
            },
            {
              header: t.match,
              cell: (match) => <Excerpt match={match} />,
            },
          ]}
        />
      )}
      {matches.length > 0 && <SecretsToggle />}
      <div class="search-progress">
        <span class="grow">{found && t.searched(found.searched, found.total)}</span>
        {isSearching && (
          <Button small onClick={() => setWanted(0)}>
            {common.cancel}
          </Button>
        )}
        {!isSearching && !isComplete && (
          <Button small onClick={resume}>
            {t.more}
          </Button>
        )}
      </div>
    </>
  );
}

export function SearchPage({ scope, query }: PageProps) {
  const me = useMe();
  const text = query.get("text") ?? "";
  const inContents = query.has("contents");
  const results = inContents ? (
    <ContentResults key={`${scope} ${text}`} text={text} scope={scope} />
  ) : (
    <NameResults text={text} scope={scope} />
  );
  return (
    <Page title={common.search} subtitle={me.namespaceTitle(scope)}>
      <Card flush>
        <Tabs
          label={t.scope}
          items={[
            { label: t.names, href: findUrl(text, false, scope), active: !inContents },
            me.isEnabled("configs") && {
              label: t.contents,
              href: findUrl(text, true, scope),
              active: inContents,
            },
            me.isEnabled("configs") && {
              label: keyTexts.keys,
              href: keySearchUrl(text, scope),
              active: false,
            },
          ]}
        />
        <Toolbar>
          <SearchField
            label={t.placeholder}
            value={text}
            onChange={(next) => setQuery({ text: next }, { replace: true })}
          />
          <AllNamespacesButton scope={scope} />
        </Toolbar>
        {text ? results : <Empty icon={Search} title={t.start} />}
      </Card>
    </Page>
  );
}
