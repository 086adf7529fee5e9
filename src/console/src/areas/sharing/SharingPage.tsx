import Plus from "~icons/plus";
import Trash from "~icons/trash";
import type { Export, Link, Sharing } from "@/lib/messages";
import { matchesPattern } from "@/lib/pattern";
import { useQuery } from "@/lib/query";
import { type PageProps, listUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Async, Badge, Button, Card, type Column, Empty, Page, Table } from "@/ui";
import { ReasonText } from "../reasons/onDemand";
import { translateStored } from "../reasons/stored";
import { type Rule, getSharing, isPattern } from "./api";
import { Pattern, deleteExport, deleteLink, editExport, editLink } from "./dialogs";
import { useSourceName } from "./parts";
import { t } from "./texts";

const NAMESPACES_SHOWN = 5;

const ruleColumns: Column<Rule>[] = [
  {
    header: common.name,
    kind: "name",
    width: "18%",
    cell: ({ name, comment }) => (
      <>
        {name}
        <div class="config-comment-line muted small">{translateStored(comment)}</div>
      </>
    ),
  },
  {
    header: t.kind,
    width: "130px",
    cell: ({ kind, dubbo }) => (
      <>
        <Badge>{t.kinds[kind]}</Badge> {dubbo && <Badge>Dubbo</Badge>}
      </>
    ),
  },
  { header: t.pattern, width: "14%", cell: (rule) => <Pattern {...rule} /> },
];

const rowKey = ({ namespaceId, name }: Rule) => `${namespaceId}/${name}`;

function actionsColumn<T extends Rule>(
  edit: (rule: T) => unknown,
  remove: (rule: T) => unknown,
): Column<T> {
  const cell = (rule: T) => (
    <>
      <Button small label={`${common.edit} ${rule.name}`} onClick={() => edit(rule)}>
        {common.edit}
      </Button>
      <Button
        small
        variant="ghost"
        icon={Trash}
        label={`${common.delete} ${rule.name}`}
        onClick={() => remove(rule)}
      />
    </>
  );
  return { header: common.actions, kind: "actions", cell };
}

export function Namespaces({ ids }: { ids: string[] }) {
  const me = useMe();
  const all = [...new Set(ids)];
  if (all.length === 0) return <>—</>;
  return (
    <span class="sharing-namespaces">
      {all.slice(0, NAMESPACES_SHOWN).map((id) =>
        isPattern(id) ? (
          <code key={id} class="name">
            {id}
          </code>
        ) : (
          <a key={id} class="config-link" href={listUrl(id, "sharing")}>
            {me.namespaceName(id)}
          </a>
        ),
      )}
      {all.length > NAMESPACES_SHOWN && <span class="muted">+{all.length - NAMESPACES_SHOWN}</span>}
    </span>
  );
}

function LinkSources({ sources }: Link) {
  const nameOf = useSourceName();
  return (
    <ol class="sharing-sources">
      {sources.map((source, index) => (
        <li key={index}>
          {nameOf(source)} {!source.exported && <Badge tone="danger">{t.notExported}</Badge>}
          {source.problem && (
            <div class="muted small name">
              <ReasonText reason={source.codedProblem} text={source.problem} />
            </div>
          )}
        </li>
      ))}
    </ol>
  );
}

function OtherSites({ roles, readers }: Export) {
  const tokens = [...new Set(readers?.map(({ token }) => token))];
  return (
    <>
      <span class="name">{roles?.join(", ") || "—"}</span>
      {tokens.length > 0 && <div class="muted small name">{t.readBy(tokens.join(", "))}</div>}
    </>
  );
}

function behaviourOf({ kind, mode, minAvailable = 1, bypassApproval }: Link) {
  if (kind === "service") return mode === "merge" ? t.modes.merge : t.fallbackRule(minAvailable);
  return (
    <>
      {t.configRule} {bypassApproval && <Badge tone="warning">{t.bypassApproval}</Badge>}
    </>
  );
}

/** Whether a link already includes every name of another namespace's export. */
const covers = (link: Link, offer: Rule) =>
  link.kind === offer.kind &&
  matchesPattern(link.pattern, offer.pattern) &&
  link.sources.some(
    ({ namespaceId, groupName }) =>
      namespaceId === offer.namespaceId &&
      matchesPattern(groupName || link.groupName, offer.groupName),
  );

function Records({ namespace, exports, links, offers }: Sharing & { namespace: string }) {
  const me = useMe();
  const kind = me.isEnabled("services") ? "service" : "config";
  // The exports of a mirror follow from its consumers, and it has no links.
  const isWritable = !me.mirrorOf(namespace);
  // No default pattern: sharing everything must be typed.
  const blank: Rule = {
    namespaceId: namespace,
    name: "",
    revision: 0,
    kind,
    groupName: "*",
    pattern: "",
    comment: "",
  };
  const createExport = () => editExport({ ...blank, consumers: [], dependents: [] });
  const createLink = ({ name, kind, groupName, pattern }: Rule, namespaceId: string) =>
    editLink(
      { ...blank, name, kind, groupName, pattern, sources: [{ namespaceId, groupName: "" }] },
      offers,
    );
  return (
    <>
      <Card
        flush
        title={t.exports}
        actions={
          isWritable && (
            <Button small icon={Plus} onClick={createExport}>
              {t.createExport}
            </Button>
          )
        }
      >
        <Table<Export>
          label={t.exports}
          rows={exports}
          rowKey={rowKey}
          empty={<Empty title={t.noExports}>{t.noExportsHint}</Empty>}
          columns={[
            ...ruleColumns,
            { header: t.consumers, cell: (row) => <Namespaces ids={row.consumers} /> },
            exports.some(({ roles }) => roles?.length) && {
              header: t.otherSites,
              cell: (row) => <OtherSites {...row} />,
            },
            {
              header: t.usedBy,
              cell: (row) => <Namespaces ids={row.dependents.map((link) => link.namespaceId)} />,
            },
            isWritable && actionsColumn<Export>(editExport, deleteExport),
          ]}
        />
      </Card>
      {isWritable && (
        <Card
          flush
          title={t.links}
          actions={
            offers.length > 0 && (
              <Button small icon={Plus} onClick={() => createLink(blank, "")}>
                {t.createLink}
              </Button>
            )
          }
        >
          <Table<Link>
            label={t.links}
            rows={links}
            rowKey={rowKey}
            empty={<Empty title={t.noLinks}>{offers.length === 0 && t.noOffers}</Empty>}
            columns={[
              ...ruleColumns,
              { header: t.sources, width: "20%", cell: (link) => <LinkSources {...link} /> },
              { header: t.mode, cell: behaviourOf },
              actionsColumn<Link>((link) => editLink(link, offers), deleteLink),
            ]}
          />
        </Card>
      )}
      {isWritable && offers.length > 0 && (
        <Card flush title={t.offers}>
          <Table
            label={t.offers}
            rows={offers}
            rowKey={rowKey}
            columns={[
              ...ruleColumns,
              {
                header: common.namespace,
                cell: (offer) => <Namespaces ids={[offer.namespaceId]} />,
              },
              {
                header: common.actions,
                kind: "actions",
                cell: (offer) =>
                  links.some((link) => covers(link, offer)) ? (
                    <Badge tone="success">{t.alreadyLinked}</Badge>
                  ) : (
                    <Button
                      small
                      label={`${t.link} ${offer.name}`}
                      onClick={() => createLink(offer, offer.namespaceId)}
                    >
                      {t.link}
                    </Button>
                  ),
              },
            ]}
          />
        </Card>
      )}
    </>
  );
}

export function SharingPage({ namespace }: PageProps) {
  const sharing = useQuery((signal) => getSharing(namespace, signal), [namespace], { live: true });
  return (
    <Page title={t.sharing} subtitle={`${useMe().namespaceTitle(namespace)} · ${t.subtitle}`}>
      <Async query={sharing}>{(data) => <Records namespace={namespace} {...data} />}</Async>
    </Page>
  );
}
