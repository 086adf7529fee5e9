// Two namespaces by key: what the target lacks comes first, and everything else is folded.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Change, KeyDiff } from "@/lib/messages";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Button, type Column, Name, type Selection, Table } from "@/ui";
import { t as configTexts } from "../../configs/texts";
import { type KeyName, compareKeys, configOf, labelOfKey, pairUrl } from "../api";
import { FileLink, Fold, Outcome, ROWS_SHOWN, contains } from "../parts";
import { problemOf } from "../review/KeyReview";
import { Limited, textReason } from "../review/parts";
import { t as reviewTexts } from "../review/texts";
import { ScanStatus, sum, useScan } from "../scan";
import { t } from "../texts";
import { classify, copyOf, promote } from "./promote";

const KEYS_SHOWN = 5;

function sectionOf(diff: KeyDiff, lacksKeys: boolean) {
  if (!diff.before.exists) return "missingConfig";
  if (!diff.after.exists) return "extraConfig";
  if (problemOf(diff)) return "text";
  return lacksKeys ? "missingKeys" : "different";
}

/** Keeps no values, because a namespace may have tens of thousands of configurations. */
function pairOf(diff: KeyDiff) {
  const { after: source, before: target } = diff;
  const { missing, different, extra, otherProfiles } = classify(diff);
  return {
    source,
    target,
    url: pairUrl(configOf(source), configOf(target)),
    section: sectionOf(diff, missing.length > 0),
    problem: problemOf(diff),
    missing: target.exists ? missing.map(({ profile, key }): KeyName => ({ profile, key })) : [],
    counts: {
      all: diff.changes.length,
      different: different.length,
      extra: extra.length,
      otherProfiles: otherProfiles.length,
    },
  } as const;
}

type Pair = ReturnType<typeof pairOf>;

function describe({ section, problem, missing, counts }: Pair): ComponentChildren {
  if (problem) return textReason(problem);
  if (section === "different")
    return t.differences(counts.different, counts.extra, counts.otherProfiles);
  if (section !== "missingKeys") return t.keyCount(counts.all);
  return (
    <>
      {missing
        .slice(0, KEYS_SHOWN)
        .map(labelOfKey)
        .map((label) => (
          <div key={label} class="mono">
            <Name>{label}</Name>
          </div>
        ))}
      {missing.length > KEYS_SHOWN && (
        <div class="muted">{t.andMore(missing.length - KEYS_SHOWN)}</div>
      )}
    </>
  );
}

interface Props {
  source: string;
  target: string;
  filter: URLSearchParams;
}

function useColumns({ source, target }: Props): Column<Pair>[] {
  const me = useMe();
  const side = (namespace: string, name: "source" | "target"): Column<Pair> => ({
    header: me.namespaceName(namespace),
    kind: "name",
    width: "25%",
    cell: (pair) => (pair[name].exists ? <FileLink file={pair[name]} /> : "—"),
  });
  const action = (pair: Pair) => {
    const promotes =
      pair.section === "missingKeys" && me.canWrite(configOf(pair.target), "configs");
    const text = promotes ? t.chooseKeys : reviewTexts.compare;
    return (
      <Button small href={pair.url} label={`${text}: ${pair.source.dataId}`}>
        {text}
      </Button>
    );
  };
  return [
    side(source, "source"),
    side(target, "target"),
    { header: reviewTexts.keys, cell: describe },
    { header: common.actions, kind: "actions", cell: action },
  ];
}

function Comparison(props: Props & Parameters<typeof promote>[2]) {
  const { source, target, filter, ...handlers } = props;
  const me = useMe();
  const columns = useColumns(props);
  const scan = useScan(
    async (from, signal) => {
      const page = await compareKeys({ namespaceId: source, with: target, from }, signal);
      return { ...page, pairs: page.pairs.map(pairOf), searched: page.pairs.length + page.same };
    },
    ({ pairs }) => sum(pairs, ({ missing }) => Math.max(missing.length, 1)),
  );
  const same = sum(scan.pages, (page) => page.same);
  const unreadable = sum(scan.pages, (page) => page.unreadable);

  const name = filter.get("name") ?? "";
  const group = filter.get("group") ?? "";
  const matches = (pair: Pair) =>
    [pair.source, pair.target].some(
      (file) => contains(file.dataId, name) && contains(file.groupName, group),
    );
  const pairs = scan.pages.flatMap((page) => page.pairs).filter(matches);
  const lacksNothing = !pairs.some(({ section }) => section.startsWith("missing"));
  const isCertain = unreadable === 0 && !pairs.some(({ section }) => section === "text");

  // A selection belongs to its filter, so that a promotion includes no hidden rows.
  const view = filter.toString();
  const [picked, setPicked] = useState({ view, urls: new Set<string>() });
  const selection: Selection<Pair> = {
    selected: picked.view === view ? picked.urls : new Set(),
    onChange: (urls) => setPicked({ view, urls }),
    label: (pair) => pair.source.dataId,
  };
  const chosen = pairs.filter(({ url }) => selection.selected.has(url));
  const writable = chosen.filter((pair) => me.canWrite(configOf(pair.target), "configs"));
  const promotions = writable.map((pair) => ({ ...pair, edits: pair.missing.map(copyOf) }));
  const targetName = me.namespaceName(target);

  function section(kind: Pair["section"], title: string, hint?: string) {
    const rows = pairs.filter((pair) => pair.section === kind);
    const isSelectable = kind === "missingKeys" && me.canWriteIn(target, "configs");
    return (
      <Fold title={title} hint={hint} count={rows.length} isOpen={kind.startsWith("missing")}>
        <Limited rows={rows} limit={ROWS_SHOWN}>
          {(shown) => (
            <Table
              label={title}
              columns={columns}
              rows={shown}
              rowKey={({ url }) => url}
              selection={isSelectable ? selection : undefined}
            />
          )}
        </Limited>
      </Fold>
    );
  }

  const isFiltered = Boolean(name || group);
  const summary = (count: number) =>
    isFiltered ? configTexts.differenceCount(pairs.length) : t.compared(count, same);
  return (
    <>
      <ScanStatus scan={scan} summary={summary} />
      {[source, target].some((id) => me.readsPartly(id, "configs")) && (
        <Alert>
          {configTexts.partialList} {unreadable > 0 && t.unreadable(unreadable)}
        </Alert>
      )}
      {scan.isComplete && lacksNothing && !isFiltered && same + pairs.length > 0 && (
        <Alert tone={isCertain ? "success" : "neutral"}>
          {isCertain ? t.nothingMissing(targetName) : t.nothingKnownMissing}
        </Alert>
      )}
      {section("missingKeys", t.lackingKeys(targetName))}
      {section("missingConfig", t.missingConfigs(targetName))}
      {section("text", t.differentTexts)}
      {section("different", t.otherDifferences, t.differentHint)}
      {section("extraConfig", configTexts.onlyIn(targetName))}
      {chosen.length > 0 && (
        <div class="config-selection row">
          <strong>{configTexts.selected(chosen.length)}</strong>
          {writable.length < chosen.length && t.readOnlyLeftOut(chosen.length - writable.length)}
          <Button
            variant="primary"
            disabled={writable.length === 0}
            onClick={() => promote(target, promotions, handlers)}
          >
            {t.promote(sum(promotions, ({ edits }) => edits.length))}
          </Button>
        </div>
      )}
    </>
  );
}

export function Pairs(props: Props) {
  const [runs, setRuns] = useState(0);
  const [change, setChange] = useState<Change | null>(null);
  const reload = () => setRuns((runs) => runs + 1);
  function onWritten(change: Change | null) {
    setChange(change);
    reload();
  }
  return (
    <>
      {change && <Outcome change={change} />}
      <Comparison key={runs} {...props} onWritten={onWritten} onOutdated={reload} />
    </>
  );
}
