// Any two configurations. The source is in the path, and the target in the query.

import { useId, useLayoutEffect, useState } from "preact/hooks";
import ArrowLeftRight from "~icons/arrow-left-right";
import { api } from "@/lib/api";
import type { Change, KeyDiff, KeyFile } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type PageProps, type ResourceKey, configUrl, setQuery } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Async, Button, Card, Empty, NamespaceBadge, Page, Tabs, TextField } from "@/ui";
import { OpenChanges } from "../../changes/status";
import { ContentDiff } from "../../configs/Diff";
import { confirmCopy } from "../../configs/FileDifferences";
import { getConfig, keyOfPage, paramsOf } from "../../configs/api";
import { useCrumbs } from "../../configs/crumbs";
import { t as configTexts } from "../../configs/texts";
import { getConfigSources } from "../../sharing/api";
import { compareKeys, configOf, diffKeys, pairUrl, urlOfFile } from "../api";
import { Form, NamespaceField, Outcome } from "../parts";
import { problemOf } from "../review/KeyReview";
import { textReason } from "../review/parts";
import { t as reviewTexts } from "../review/texts";
import { t } from "../texts";
import { PairKeys } from "./PairKeys";

const SUGGESTIONS = 20;
const DEBOUNCE_MS = 300;

/** Without a name, the server finds the counterpart. `null` if the user has to name it. */
async function load(source: ResourceKey, target: ResourceKey, signal: AbortSignal) {
  if (!target.namespace) return null;
  if (target.name) return diffKeys({ before: paramsOf(target), after: paramsOf(source) }, signal);
  if (target.namespace === source.namespace) return null;

  const { pairs, unreadable } = await compareKeys(
    { ...paramsOf(source), with: target.namespace },
    signal,
  );
  if (unreadable > 0) throw new Error(t.counterpartUnreadable);
  return pairs.find(({ after }) => after.dataId === source.name) ?? null;
}

async function suggest({ namespace, group, name }: ResourceKey, signal: AbortSignal) {
  if (!namespace) return [];
  await new Promise((done) => setTimeout(done, DEBOUNCE_MS));

  const filter = { namespaceId: namespace, groupName: group, dataId: `*${name.trim()}*` };
  const query = { ...filter, pageNo: 1, pageSize: SUGGESTIONS };
  return (await api.get("console/nacre/configs", query, { signal })).pageItems;
}

function TargetForm({ target }: { target: ResourceKey }) {
  const listId = useId();
  const { namespace } = target;
  const [group, setGroup] = useState(target.group);
  const [name, setName] = useState(target.name);
  useLayoutEffect(() => {
    setGroup(target.group);
    setName(target.name);
  }, [target.group, target.name]);
  const suggestions = useQuery(
    (signal) => suggest({ namespace, group, name }, signal),
    [namespace, group, name],
  );

  return (
    <Form onSubmit={() => setQuery({ group: group.trim(), name: name.trim() })}>
      <NamespaceField
        label={configTexts.targetNamespace}
        none={configTexts.selectNamespace}
        value={namespace}
        onChange={(namespace) => setQuery({ namespace, group: null, name: null })}
      />
      <TextField required label={common.group} value={group} onChange={setGroup} />
      <TextField
        required
        label={configTexts.dataId}
        list={listId}
        value={name}
        onChange={setName}
      />
      <datalist id={listId}>
        {suggestions.data?.map(({ id, dataId }) => (
          <option key={id} value={dataId} />
        ))}
      </datalist>
      <Button type="submit" disabled={!namespace}>
        {reviewTexts.compare}
      </Button>
    </Form>
  );
}

async function contentOf(file: KeyFile, signal: AbortSignal): Promise<string> {
  const read = file.linkedFrom ? getConfigSources : getConfig;
  return (await read(configOf(file), signal))?.content ?? "";
}

const sideOf = ({ dataId, format }: KeyFile) => ({ dataId, type: format });

function Lines({ diff: { before: target, after: source } }: { diff: KeyDiff }) {
  const me = useMe();
  const query = useQuery(
    (signal) => Promise.all([contentOf(target, signal), contentOf(source, signal)]),
    [],
  );
  // Clients choose the parser by the target's name, and only `cipher-` names are encrypted.
  const isEncrypted = ({ dataId }: KeyFile) => dataId.startsWith("cipher-");
  const isSameKind =
    (!target.exists || source.format === target.format) &&
    isEncrypted(source) === isEncrypted(target);
  const canCopy =
    isSameKind && source.exists && !source.linkedFrom && me.canWrite(configOf(target), "configs");
  const copy = () =>
    confirmCopy(configOf(source), configOf(target), me.namespaceName(target.namespaceId));
  return (
    <Card>
      <div class="row">
        <p class="muted grow">{t.linesHint}</p>
        {canCopy && <Button onClick={copy}>{t.copyFile}</Button>}
      </div>
      <Async query={query}>
        {([before, after]) => (
          <ContentDiff
            sides={{ before: sideOf(target), after: sideOf(source) }}
            config={configOf(source)}
            before={before}
            after={after}
          />
        )}
      </Async>
    </Card>
  );
}

function Result({ diff, showsText }: { diff: KeyDiff; showsText: boolean }) {
  const me = useMe();
  const { before: target, after: source } = diff;
  const [change, setChange] = useState<Change | null>(null);
  const problem = problemOf(diff);
  const tabs = [
    { label: reviewTexts.keys, active: !showsText, onClick: () => setQuery({ view: null }) },
    { label: reviewTexts.text, active: showsText, onClick: () => setQuery({ view: "text" }) },
  ];
  const absent = (file: KeyFile) => t.absent(file.dataId, me.namespaceName(file.namespaceId));
  return (
    <>
      {change && <Outcome change={change} />}
      <OpenChanges config={configOf(target)} />
      {!source.exists && <Alert tone="warning">{absent(source)}</Alert>}
      {!target.exists && (
        <Alert tone="warning" title={absent(target)}>
          {source.exists && t.createsTarget}
        </Alert>
      )}
      {target.linkedFrom && <Alert>{t.linkedTarget(me.namespaceName(target.linkedFrom))}</Alert>}
      {problem ? (
        <Alert title={reviewTexts.asText}>
          {(source.problem ? source : target).dataId}: {textReason(problem)}
        </Alert>
      ) : (
        <Tabs label={reviewTexts.view} items={tabs} />
      )}
      {(problem || showsText) && <Lines diff={diff} />}
      {!problem && (
        // Hidden instead of removed, so that it keeps the user's choices.
        <div class={showsText ? undefined : "stack"} hidden={showsText}>
          <PairKeys diff={diff} onWritten={setChange} />
        </div>
      )}
    </>
  );
}

export function PairPage(props: PageProps) {
  const source = keyOfPage(props);
  const requested = {
    namespace: props.query.get("namespace") ?? "",
    group: props.query.get("group") ?? source.group,
    name: props.query.get("name") ?? "",
  };
  const query = useQuery((signal) => load(source, requested, signal), [configUrl(requested)]);
  // The previous target's keys must not be promoted while the next one's are loading.
  const diff = query.loading ? undefined : query.data;
  const target = diff ? configOf(diff.before) : requested;

  const direction = diff && (
    <span class="row">
      <NamespaceBadge namespace={source.namespace} /> →
      <NamespaceBadge namespace={target.namespace} />
      <a class="name" href={configUrl(target)}>
        {target.name}
      </a>
    </span>
  );
  const swap = diff && (
    <Button icon={ArrowLeftRight} href={pairUrl(target, source)}>
      {t.swap}
    </Button>
  );
  return (
    <Page
      title={source.name}
      crumbs={useCrumbs(source, reviewTexts.compare)}
      badges={direction}
      actions={swap}
    >
      <Card flush>
        <TargetForm target={target} />
      </Card>
      <Async query={{ ...query, data: diff }}>
        {(diff) =>
          diff ? (
            <Result
              key={urlOfFile(diff.before)}
              diff={diff}
              showsText={props.query.get("view") === "text"}
            />
          ) : (
            <Empty icon={ArrowLeftRight} title={t.chooseTarget} />
          )
        }
      </Async>
    </Page>
  );
}
