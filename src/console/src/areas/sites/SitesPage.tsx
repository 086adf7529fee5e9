import Copy from "~icons/copy";
import Globe from "~icons/globe";
import Plus from "~icons/plus";
import Trash from "~icons/trash";
import type { ExportReader, Site, Sites } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import { type PageProps, listUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Async, Button, Card, type Column, Empty, Page, Table, Time } from "@/ui";
import { UnreachableNodes } from "../naming/status";
import { Namespaces } from "../sharing/SharingPage";
import { getSites } from "./api";
import { editMirror, editSite, removeSite } from "./dialogs";
import { FailoverCard } from "./FailoverCard";
import { MirrorCard } from "./MirrorCard";
import { t } from "./texts";
import "./sites.css";

function SiteTable({ sites, mirrors }: Sites) {
  const { administrator } = useMe();
  const actions = (site: Site) => (
    <>
      <Button small label={t.editSite(site.name)} onClick={() => editSite(sites, site)}>
        {common.edit}
      </Button>
      <Button
        small
        variant="ghost"
        icon={Trash}
        label={t.removeSite(site.name)}
        onClick={() => removeSite(site, mirrors)}
      />
    </>
  );
  const columns: (Column<Site> | false)[] = [
    { header: common.name, kind: "name", cell: ({ name }) => name },
    {
      header: t.servers,
      cell: ({ servers }) =>
        servers.map((server) => (
          <div key={server} class="mono name">
            {server}
          </div>
        )),
    },
    { header: t.trust, cell: ({ hasCa }) => t.trusts[hasCa ? "saved" : "system"] },
    {
      header: t.modified,
      secondary: true,
      cell: ({ user, modifyTime }) => (
        <>
          <Time value={modifyTime} /> <span class="muted">{user}</span>
        </>
      ),
    },
    administrator && { header: common.actions, kind: "actions", cell: actions },
  ];
  return <Table label={t.otherSites} rows={sites} rowKey={({ name }) => name} columns={columns} />;
}

function Readers({ readers, namespace }: { readers: ExportReader[]; namespace: string }) {
  const openSharing = useMe().administrator && (
    <Button href={listUrl(namespace, "sharing")}>{t.openSharing}</Button>
  );
  return (
    <Card flush title={t.readers}>
      <Table
        label={t.readers}
        rows={readers}
        rowKey={(reader) => JSON.stringify(reader)}
        empty={
          <Empty title={t.noReaders} action={openSharing}>
            {t.noReadersHint}
          </Empty>
        }
        columns={[
          {
            header: t.address,
            kind: "name",
            cell: ({ address }) => <span class="mono">{address}</span>,
          },
          { header: common.namespace, cell: (row) => <Namespaces ids={[row.namespaceId]} /> },
          { header: t.role, cell: ({ role }) => role },
          { header: t.token, cell: ({ token }) => token },
          readers.some(({ node }) => node) && { header: t.node, cell: ({ node }) => node },
          { header: t.connected, cell: ({ sinceTime }) => <Time value={sinceTime} /> },
        ]}
      />
    </Card>
  );
}

function Records({ all, namespace }: { all: Sites; namespace: string }) {
  const { sites, mirrors } = all;
  const addSite = useMe().administrator && (
    <Button small icon={Plus} onClick={() => editSite(sites)}>
      {t.addSite}
    </Button>
  );
  return (
    <>
      <UnreachableNodes nodes={all.silent} />
      {mirrors.map((mirror) => (
        <MirrorCard key={mirror.namespaceId} mirror={mirror} sites={sites} />
      ))}
      {mirrors.length > 0 && <FailoverCard mirrors={mirrors} />}
      {sites.length > 0 && mirrors.length === 0 && (
        <Card>
          <Empty icon={Copy} title={t.noMirrors}>
            {t.noMirrorsHint}
          </Empty>
        </Card>
      )}
      <Card flush title={t.otherSites} actions={addSite}>
        {sites.length > 0 ? (
          <SiteTable {...all} />
        ) : (
          <Empty icon={Globe} title={t.noSites}>
            <ol class="sites-steps">
              {t.steps.map((step) => (
                <li key={step}>{step}</li>
              ))}
            </ol>
          </Empty>
        )}
      </Card>
      <Readers readers={all.readers} namespace={namespace} />
    </>
  );
}

export function SitesPage({ namespace }: PageProps) {
  const query = useQuery(getSites, [], { live: true });
  const sites = query.data?.sites ?? [];
  const createMirror = useMe().administrator && sites.length > 0 && (
    <Button variant="primary" icon={Plus} onClick={() => editMirror(sites)}>
      {t.createMirror}
    </Button>
  );
  return (
    <Page title={t.sites} subtitle={t.subtitle} actions={createMirror}>
      <Async query={query}>
        {(all) =>
          all ? (
            <Records all={all} namespace={namespace} />
          ) : (
            <Card>
              <Empty icon={Globe} title={t.unsupported}>
                {t.unsupportedHint}
              </Empty>
            </Card>
          )
        }
      </Async>
    </Page>
  );
}
