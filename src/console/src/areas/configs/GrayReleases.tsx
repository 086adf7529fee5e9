import { formatNumber } from "@/lib/format";
import { refreshAll } from "@/lib/query";
import { type ResourceKey, configUrl } from "@/lib/router";
import { common } from "@/lib/texts";
import {
  Alert,
  Badge,
  Button,
  Card,
  type Column,
  Dialog,
  Table,
  Time,
  confirm,
  openDialog,
  toast,
} from "@/ui";
import { ContentDiff } from "./Diff";
import { confirmPublish } from "./PublishDialog";
import { type Config, detailsOf } from "./api";
import { Receivers, SilentNodes } from "./audience/Receivers";
import { type Audience, isComplete, receiversOf } from "./audience/api";
import { t as audienceTexts } from "./audience/texts";
import { FIXED_PRIORITY, type Gray, getGray, stopGray } from "./gray";
import { t } from "./texts";

export const grayEditUrl = (key: ResourceKey, gray: string) =>
  `${configUrl(key)}/edit?${new URLSearchParams({ gray })}`;

const showChanges = (key: ResourceKey, config: Config | null, gray: Gray) =>
  openDialog((close) => (
    <Dialog wide title={t.grayChanges(gray.grayName)} onClose={close}>
      <ContentDiff
        sides={{ before: config, after: gray }}
        config={key}
        before={config?.content ?? ""}
        after={gray.content}
      />
    </Dialog>
  ));

const promote = (key: ResourceKey, gray: Gray) =>
  confirmPublish({
    title: t.promoteTitle(gray.grayName),
    action: t.publishToAll,
    success: t.published,
    note: t.promoteNote,
    target: key,
    promotes: gray,
    // A release that was published through the API has no details of its own.
    version: (current) => ({
      ...detailsOf(current ?? gray),
      content: gray.content,
      dataKey: gray.dataKey,
    }),
    async after() {
      // A release that was edited meanwhile has content that was not promoted.
      const latest = await getGray(key, gray.grayName);
      if (latest?.md5 === gray.md5) await stopGray(key, gray.grayName);
      else if (latest) toast.error(new Error(t.grayNotStopped(gray.grayName)));
    },
  });

async function stop(key: ResourceKey, { grayName, rule }: Gray, isOrphaned: boolean) {
  const isStopped = await confirm({
    title: t.stopTitle(grayName),
    reach: (
      <>
        <p>{isOrphaned ? t.stopOrphanReach : t.stopReach}</p>
        <p class="code-block mono">{rule.expr}</p>
      </>
    ),
    action: t.stopRelease,
    danger: true,
    run: () => stopGray(key, grayName),
  });
  if (!isStopped) return;
  toast.success(t.stopped);
  refreshAll();
}

/** The names of the releases that are known to reach no listener; empty if there are none. */
export function unreachedNames(grays: Gray[], audience: Audience): string {
  if (!isComplete(audience)) return "";
  const names = grays.map(({ grayName }) => grayName);
  return names.filter((name) => !receiversOf(audience, name)).join(", ");
}

interface Props {
  configKey: ResourceKey;
  config: Config | null;
  grays: Gray[];
  audience: Audience;
  canWrite: boolean;
}

export function GrayReleases({ configKey: key, config, grays, audience, canWrite }: Props) {
  const unreached = unreachedNames(grays, audience);
  const actions = (gray: Gray) => {
    const named = (action: string) => ({
      small: true,
      label: `${action} ${gray.grayName}`,
      children: action,
    });
    return (
      <>
        <Button {...named(t.viewChanges)} onClick={() => void showChanges(key, config, gray)} />
        {canWrite && (
          <>
            <Button {...named(common.edit)} href={grayEditUrl(key, gray.grayName)} />
            <Button {...named(t.promote)} onClick={() => void promote(key, gray)} />
            <Button
              {...named(t.stop)}
              variant="danger"
              onClick={() => void stop(key, gray, !config)}
            />
          </>
        )}
      </>
    );
  };
  const columns: Column<Gray>[] = [
    { header: common.name, kind: "name", cell: (gray) => gray.grayName },
    { header: t.ruleType, cell: ({ rule }) => <Badge tone="info">{t.ruleTypes[rule.type]}</Badge> },
    { header: t.rule, cell: ({ rule }) => <code class="name">{rule.expr}</code> },
    {
      header: audienceTexts.receivedBy,
      cell: ({ grayName }) => <Receivers audience={audience} grayName={grayName} />,
    },
    {
      header: t.priority,
      kind: "number",
      secondary: true,
      cell: ({ rule }) => (rule.priority >= FIXED_PRIORITY.tag ? "—" : formatNumber(rule.priority)),
    },
    { header: t.modified, secondary: true, cell: (gray) => <Time value={gray.modifyTime} /> },
    { header: common.actions, kind: "actions", cell: actions },
  ];
  return (
    <Card flush title={t.grayReleases} actions={<span class="muted small">{t.grayOrder}</span>}>
      {!config && <Alert tone="warning">{t.graysStillServed}</Alert>}
      {unreached && (
        <Alert tone="warning" title={audienceTexts.reachesNobody(unreached)}>
          {audienceTexts.nobodyHint}
        </Alert>
      )}
      <SilentNodes nodes={audience?.silent} />
      <Table
        label={t.grayReleases}
        columns={columns}
        rows={grays}
        rowKey={(gray) => gray.grayName}
      />
    </Card>
  );
}
