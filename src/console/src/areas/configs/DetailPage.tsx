import { useRef } from "preact/hooks";
import Download from "~icons/download";
import FileX from "~icons/file-x";
import GitBranch from "~icons/git-branch";
import GitCompare from "~icons/git-compare";
import History from "~icons/rotate-ccw-clock";
import Pencil from "~icons/pencil";
import Search from "~icons/search";
import Stethoscope from "~icons/stethoscope";
import { formatBytes } from "@/lib/format";
import { useQuery } from "@/lib/query";
import { type PageProps, type ResourceKey, configUrl, listUrl, navigate } from "@/lib/router";
import { useMe } from "@/lib/session";
import { useShortcut } from "@/lib/shortcuts";
import { common } from "@/lib/texts";
import {
  Alert,
  Async,
  Badge,
  Button,
  Card,
  CopyButton,
  Empty,
  Facts,
  Menu,
  Page,
  Time,
} from "@/ui";
import { Restarts } from "../applications";
import { useNeedsApproval } from "../changes/policies";
import { OpenChanges } from "../changes/status";
import { t as changeTexts } from "../changes/texts";
import { ConnectConfig } from "../connect";
import { explainUrl } from "../diagnosis/api";
import { t as diagnosisTexts } from "../diagnosis/texts";
import { t as keyTexts } from "../keys/review/texts";
import { StoredKeys, ViewTabs, useShowsKeys } from "../keys/views";
import { ConfigSourcesCard } from "../sharing/Sources";
import { getConfigSources } from "../sharing/api";
import { SharingBadges } from "../sharing/parts";
import { t as sharingTexts } from "../sharing/texts";
import { ConfigEvents } from "../timeline";
import { translateStored } from "../reasons/stored";
import { confirmDelete } from "./DeleteDialog";
import { GrayReleases, unreachedNames } from "./GrayReleases";
import { DeliveryBadge, Listeners } from "./Listeners";
import {
  type Config,
  type HistoryRow,
  authorOf,
  findInHistory,
  getConfig,
  getDelivery,
  getHistory,
  keyOfPage,
  operationOf,
} from "./api";
import { useAudience } from "./audience/api";
import { t as audienceTexts } from "./audience/texts";
import { useCrumbs } from "./crumbs";
import { CodeEditor, type EditorHandle } from "./editor/CodeEditor";
import { getGrays } from "./gray";
import { undoChange } from "./rollback";
import { t } from "./texts";
import { TransferReport } from "./transfer/Report";
import { openClone } from "./transfer/dialogs";
import { download } from "./transfer/download";

/** History entries that usually include the latest change that is not of a gray release. */
const RECENT = 30;

async function load(key: ResourceKey, signal: AbortSignal) {
  const [config, delivery, history, sources] = await Promise.all([
    getConfig(key, signal),
    getDelivery(key, signal),
    getHistory(key, 1, RECENT, signal),
    getConfigSources(key, signal),
  ]);
  const isFormal = (row: HistoryRow) => row.publishType !== "gray";
  const change =
    history.pageItems.find(isFormal) ??
    (history.totalCount > RECENT ? await findInHistory(key, isFormal, signal) : undefined);
  return { config, delivery, change, sources, grays: await getGrays(key, config, signal) };
}

interface PartProps {
  configKey: ResourceKey;
  change: HistoryRow | undefined;
  canWrite: boolean;
}

function Missing({ configKey: key, change, canWrite }: PartProps) {
  if (!change || operationOf(change) !== "D") {
    const search = (
      <Button href={`#/find?${new URLSearchParams({ text: key.name })}`}>
        {t.searchEverywhere}
      </Button>
    );
    return <Empty icon={FileX} title={t.notFound} action={search} />;
  }
  const restore = canWrite && (
    <Button variant="primary" onClick={() => undoChange(key, change.id)}>
      {t.restore}
    </Button>
  );
  return (
    <Empty icon={FileX} title={t.wasDeleted} action={restore}>
      <Time value={change.modifyTime} /> · {authorOf(change)}
    </Empty>
  );
}

function Summary({ configKey: key, config, change, canWrite }: PartProps & { config: Config }) {
  const filtered = (name: string, value: string) => (
    <a
      key={value}
      class="config-link"
      href={`${listUrl(key.namespace, "configs")}?${new URLSearchParams({ [name]: value })}`}
    >
      {value}
    </a>
  );
  const tags = config.configTags
    .split(/[,，\r\n]/)
    .map((tag) => tag.trim())
    .filter(Boolean);
  return (
    <div class="card card-body config-summary">
      <Facts
        items={[
          [t.format, config.type],
          [t.application, config.appName && filtered("app", config.appName)],
          [
            t.tags,
            tags.length > 0 ? (
              <span class="row">{tags.map((tag) => filtered("tag", tag))}</span>
            ) : (
              ""
            ),
          ],
          [
            t.modified,
            <>
              <Time value={config.modifyTime} /> · {config.createUser || config.createIp}
            </>,
          ],
          change && [
            t.latestChange,
            <span class="row">
              <Button small href={`${configUrl(key)}/versions?version=${change.id}`}>
                {t.viewChanges}
              </Button>
              {canWrite && operationOf(change) === "U" && (
                <Button small onClick={() => undoChange(key, change.id)}>
                  {t.rollBack}
                </Button>
              )}
            </span>,
          ],
          change?.comment
            ? [t.comment, <span class="config-comment">{translateStored(change.comment)}</span>]
            : undefined,
        ]}
      />
    </div>
  );
}

function Content({
  configKey,
  canWrite,
  content,
  type,
  md5,
}: Omit<PartProps, "change"> & Pick<Config, "content" | "type"> & { md5?: string }) {
  const showsKeys = useShowsKeys();
  const viewer = useRef<EditorHandle>(null);
  const file = new Blob([content]);
  const actions = (
    <>
      <span class="muted small">{formatBytes(file.size)}</span>
      <Button
        small
        variant="ghost"
        icon={Search}
        label={t.find}
        disabled={showsKeys}
        onClick={() => viewer.current?.openSearch()}
      />
      <CopyButton text={content} />
      <Button
        small
        variant="ghost"
        icon={Download}
        label={t.download}
        onClick={() => download(configKey.name, file)}
      />
    </>
  );
  return (
    <Card flush title={t.content} actions={actions}>
      <ViewTabs />
      {showsKeys ? (
        <StoredKeys config={configKey} content={content} canWrite={canWrite} />
      ) : (
        <CodeEditor content={content} format={type} handle={viewer} />
      )}
      {md5 && (
        <p class="config-md5 muted small">
          MD5 <span class="mono">{md5}</span>
        </p>
      )}
    </Card>
  );
}

export function DetailPage(props: PageProps) {
  const key = keyOfPage(props);
  const url = configUrl(key);
  const me = useMe();
  const canWrite = me.canWrite(key, "configs");
  const needsApproval = useNeedsApproval(key.namespace)(key);
  const hasPolicy = useNeedsApproval(key.namespace, false)(key);
  const canClone = me.namespaces.some((each) => me.canWriteIn(each.namespace, "configs"));
  const query = useQuery((signal) => load(key, signal), [url], { live: true });
  const config = query.data?.config;
  const releases = query.data?.grays ?? [];
  const audience = useAudience(key, { enabled: releases.length > 0 });
  const unreached = unreachedNames(releases, audience);
  // "Up to date" would suggest that the clients have the gray release.
  const showsDelivery = releases.length === 0 || (audience && !unreached);
  useShortcut("e", config && canWrite ? () => navigate(`${url}/edit`) : undefined);
  useShortcut("v", () => navigate(`${url}/versions`));

  const row = config && { ...config, grayCount: config.grayNames?.length };
  const actions = (
    <>
      <Button icon={Stethoscope} href={explainUrl("config", key)}>
        {diagnosisTexts.explain}
      </Button>
      <Button icon={GitCompare} href={`${url}/compare`}>
        {keyTexts.compare}
      </Button>
      <Button icon={History} href={`${url}/versions`}>
        {t.history}
      </Button>
      {row && canWrite && (
        <>
          {!needsApproval && (
            <Button icon={GitBranch} href={`${url}/edit?newGray=true`}>
              {t.newGray}
            </Button>
          )}
          <Button variant="primary" icon={Pencil} href={`${url}/edit`}>
            {common.edit}
          </Button>
        </>
      )}
      {!config && query.data?.sources?.content && canWrite && (
        <Button variant="primary" icon={Pencil} href={`${url}/edit`}>
          {sharingTexts.override}
        </Button>
      )}
      {row && (
        <Menu
          label={t.moreActions}
          items={[
            canClone && { label: t.clone, onSelect: () => openClone(key.namespace, [row]) },
            canWrite && {
              label: common.delete,
              danger: true,
              onSelect: () => confirmDelete(key.namespace, [row]),
            },
          ]}
        />
      )}
    </>
  );
  const badges = (
    <>
      {unreached && (
        <span class="badge badge-wrap tone-warning">{audienceTexts.reachesNobody(unreached)}</span>
      )}
      {query.data && config && showsDelivery && <DeliveryBadge delivery={query.data.delivery} />}
      {config?.dataKey && <Badge tone="info">{t.encrypted}</Badge>}
      {hasPolicy && <Badge tone="warning">{changeTexts.approvalRequired}</Badge>}
      <SharingBadges sources={query.data?.sources} />
      {!canWrite && <Badge>{t.readOnly}</Badge>}
    </>
  );
  return (
    <Page
      title={key.name}
      subtitle={config?.desc}
      crumbs={useCrumbs(key)}
      badges={badges}
      actions={actions}
    >
      <TransferReport />
      <OpenChanges config={key} />
      <Async query={query}>
        {({ config, delivery, change, sources, grays }) => (
          <>
            {config ? (
              <Summary configKey={key} config={config} change={change} canWrite={canWrite} />
            ) : sources?.content ? (
              <Alert>{sharingTexts.onlyLinked}</Alert>
            ) : (
              <Card>
                {" "}
                <Missing configKey={key} change={change} canWrite={canWrite} />
              </Card>
            )}
            {grays.length > 0 && (
              <GrayReleases
                configKey={key}
                config={config}
                grays={grays}
                audience={audience}
                canWrite={canWrite && !needsApproval}
              />
            )}
            {config ? (
              <Content configKey={key} canWrite={canWrite} {...config} />
            ) : (
              sources?.content && (
                <Content
                  configKey={key}
                  canWrite={canWrite}
                  content={sources.content}
                  type={sources.type ?? "text"}
                />
              )
            )}
            {sources?.link && <ConfigSourcesCard name={key.name} sources={sources} />}
            {(config || sources?.content) && (
              <ConnectConfig
                namespace={key.namespace}
                config={{ ...key, type: config?.type }}
                delivery={delivery}
              />
            )}
            <Listeners
              delivery={delivery}
              exists={Boolean(config || sources?.content) || grays.length > 0}
            />
            {(config || sources?.content) && delivery.clients + delivery.longPolls > 0 && (
              <Restarts of={key} />
            )}
            <ConfigEvents config={key} />
          </>
        )}
      </Async>
    </Page>
  );
}
