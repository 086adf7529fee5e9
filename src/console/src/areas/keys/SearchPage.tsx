import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import ListTree from "~icons/list-tree";
import SearchX from "~icons/search-x";
import type { KeyEntry, KeyFile, KeyList } from "@/lib/messages";
import { type PageProps, namespaceFilter, setQuery } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  AllNamespacesButton,
  Button,
  Card,
  Empty,
  Name,
  NamespaceBadge,
  SecretsToggle,
  TextField,
} from "@/ui";
import { findUrl } from "../search/find";
import { startReplacement } from "./ReplacePage";
import { configOf, searchKeys, urlOfFile } from "./api";
import { Form, KeysPage, Skipped, anySpelling, groupBy } from "./parts";
import { KeyLabel, Limited, Value } from "./review/parts";
import { t as reviewTexts } from "./review/texts";
import { ScanStatus, sum, useScan } from "./scan";
import { t } from "./texts";

const KEYS_SHOWN = 20;
const NAMESPACES_SHOWN = 12;
const VALUES_SHOWN = 5;
const FILES_SHOWN = 3;

/** Up to this many namespaces fit into one row, and keep their column even without a match. */
const COLUMNS_MAX = 4;

type Match = KeyEntry & { file: KeyFile };
type Matches = [Match, ...Match[]];

const matchesOf = ({ file, keys }: KeyList): Match[] => keys.map((entry) => ({ ...entry, file }));

/** One value of a key in one namespace, with the configurations that have it. */
function Occurrence({ matches }: { matches: Matches }) {
  const me = useMe();
  const [{ key, value, file }] = matches;
  const canWrite = matches.some(({ file }) => me.canWrite(configOf(file), "configs"));
  // The form of a replacement takes one line of plain text.
  const isPlain = !["list", "map"].includes(value.kind) && /^.+$/.test(value.text);
  const link = ({ file, key, profile }: Match) => (
    <a
      key={JSON.stringify([urlOfFile(file), key, profile])}
      href={`${urlOfFile(file)}?${new URLSearchParams({ view: "keys", key })}`}
    >
      <Name>{file.dataId}</Name>{" "}
      <span class="muted small name">
        {file.groupName}
        {profile && ` · ${reviewTexts.profile(profile)}`}
      </span>
    </a>
  );
  return (
    <div class="key-occurrence">
      <div class="row">
        <Value value={value} />
        {canWrite && isPlain && (
          <Button
            small
            label={t.replaceThis}
            onClick={() =>
              startReplacement(file.namespaceId, {
                find: value.text,
                key,
                isSecret: value.masked !== null,
              })
            }
          >
            {t.replace}
          </Button>
        )}
      </div>
      <Limited rows={matches} limit={FILES_SHOWN}>
        {(shown) => shown.map(link)}
      </Limited>
    </div>
  );
}

function KeyCard({ matches, namespaces }: { matches: Matches; namespaces: string[] }) {
  const byNamespace = groupBy(matches, ({ file }) => file.namespaceId);
  const columns = namespaces.filter(
    (id) => namespaces.length <= COLUMNS_MAX || byNamespace.has(id),
  );

  function column(namespace: string) {
    const byValue = [...groupBy(byNamespace.get(namespace) ?? [], ({ value }) => value.text)];
    byValue.sort(([, a], [, b]) => b.length - a.length);
    return (
      <div key={namespace}>
        <dt>
          <NamespaceBadge namespace={namespace} />
        </dt>
        <dd>
          {byValue.length === 0 && <span class="muted">{t.notFound}</span>}
          <Limited rows={byValue} limit={VALUES_SHOWN}>
            {(shown) => shown.map(([text, same]) => <Occurrence key={text} matches={same} />)}
          </Limited>
        </dd>
      </div>
    );
  }

  return (
    <Card title={<KeyLabel name={{ key: matches[0].key, profile: "" }} />}>
      <Limited rows={columns} limit={NAMESPACES_SHOWN}>
        {(shown) => <dl class="key-columns">{shown.map(column)}</dl>}
      </Limited>
    </Card>
  );
}

function Results({ prefix, scope }: { prefix: string; scope: string }) {
  const scan = useScan(
    (from, signal) =>
      searchKeys({ key: prefix, namespaceId: namespaceFilter(scope), from }, signal),
    ({ configs }) => sum(configs, ({ keys }) => keys.length),
  );
  const { files, byKey } = useMemo(() => {
    const files = scan.pages.flatMap(({ configs }) => configs);
    const byKey = [...groupBy(files.flatMap(matchesOf), ({ key }) => anySpelling(key)).values()];
    return { files, byKey: byKey.sort(([a], [b]) => a.key.localeCompare(b.key)) };
  }, [scan.pages]);
  const namespaces = [...new Set(files.map(({ file }) => file.namespaceId))];
  const skipped = scan.pages.flatMap((page) => page.skipped.map((file) => ({ file })));

  const searchText = <Button href={findUrl(prefix, true, scope)}>{t.searchText}</Button>;
  return (
    <>
      <ScanStatus
        scan={scan}
        summary={(searched) => t.found(files.length, searched, skipped.length)}
      />
      {scan.isComplete && files.length === 0 && (
        <Card>
          <Empty icon={SearchX} title={t.noSuchKey} action={searchText} />
        </Card>
      )}
      <Limited rows={byKey} limit={KEYS_SHOWN}>
        {(shown) =>
          shown.map((matches) => (
            <KeyCard key={matches[0].key} matches={matches} namespaces={namespaces} />
          ))
        }
      </Limited>
      {files.some(({ keys }) => keys.some(({ value }) => value.masked)) && <SecretsToggle />}
      <Skipped title={t.notSearched} rows={skipped} />
    </>
  );
}

export function SearchPage({ scope, query }: PageProps) {
  const prefix = query.get("key")?.trim() ?? "";
  const [typed, setTyped] = useState(prefix);
  const [runs, setRuns] = useState(0);
  useLayoutEffect(() => setTyped(prefix), [prefix]);

  function search() {
    setQuery({ key: typed.trim() });
    setRuns(runs + 1);
  }

  const form = (
    <Form onSubmit={search}>
      <TextField
        mono
        autofocus
        label={t.keyOrPrefix}
        placeholder="spring.data.redis"
        value={typed}
        onChange={setTyped}
      />
      <Button type="submit" variant="primary">
        {common.search}
      </Button>
      <AllNamespacesButton scope={scope} onClick={search} />
    </Form>
  );
  return (
    <KeysPage tab="search" scope={scope} form={form}>
      {prefix ? (
        <Results key={JSON.stringify([prefix, scope, runs])} prefix={prefix} scope={scope} />
      ) : (
        <Empty icon={ListTree} title={t.searchStart}>
          {t.searchHint}
        </Empty>
      )}
    </KeysPage>
  );
}
