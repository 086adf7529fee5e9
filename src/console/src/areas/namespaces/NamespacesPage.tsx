import { useState } from "preact/hooks";
import Network from "~icons/network";
import Pencil from "~icons/pencil";
import Plus from "~icons/plus";
import Trash from "~icons/trash";
import { type Paged, api } from "@/lib/api";
import { readDenial } from "@/lib/errors";
import { formatNumber } from "@/lib/format";
import { refreshAll, useQuery } from "@/lib/query";
import { type PageProps, listUrl, setQuery } from "@/lib/router";
import { type Me, useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Async,
  Badge,
  Button,
  Card,
  CopyButton,
  Dialog,
  ErrorState,
  FormDialog,
  NoResults,
  Page,
  SearchField,
  Table,
  TextField,
  Toolbar,
  confirm,
  openDialog,
  toast,
} from "@/ui";
import { translateStored } from "../reasons/stored";
import { editNetworks } from "./NetworksDialog";
import { t } from "./texts";

const PATH = "console/core/namespace";

interface Namespace {
  namespace: string;
  namespaceShowName: string;
  namespaceDesc: string | null;
  configCount: number;
  /** 0 for the default namespace. */
  type: number;
  mirrorOf?: string;
  networks?: string[];
}

const nameOf = (each: Namespace) => each.namespaceShowName || each.namespace;

const loadAll = (signal?: AbortSignal) =>
  api.get(`${PATH}/list`, {}, { signal }) as Promise<Namespace[]>;

function NamespaceDialog({ existing, close }: { existing?: Namespace; close: () => void }) {
  const me = useMe();
  const [name, setName] = useState(existing?.namespaceShowName ?? "");
  const [id, setId] = useState(existing?.namespace ?? "");
  const [description, setDescription] = useState(existing?.namespaceDesc ?? "");
  const namespaceName = name.trim();
  const isInvalid = !existing && !/^[\w-]*$/.test(id);
  // The console identifies namespaces by name, so it creates no duplicates.
  const isTaken =
    namespaceName !== existing?.namespaceShowName &&
    me.namespaces.some((other) => other.name === namespaceName);
  async function save() {
    const values = { namespaceName, namespaceDesc: description };
    if (existing) await api.put(PATH, { ...values, namespaceId: id });
    else await api.post(PATH, { ...values, customNamespaceId: id });
    toast.success(t.saved(namespaceName));
    refreshAll();
  }
  return (
    <FormDialog
      title={existing ? t.edit : t.create}
      submitLabel={existing ? common.save : common.create}
      submitDisabled={isInvalid || isTaken}
      onSubmit={save}
      onClose={close}
    >
      <TextField
        label={common.name}
        value={name}
        onChange={setName}
        error={isTaken && t.nameTaken}
        required
      />
      <TextField
        label={t.id}
        value={id}
        onChange={setId}
        hint={existing ? t.idFixed : t.idHint}
        error={isInvalid && t.idInvalid}
        readOnly={Boolean(existing)}
        maxLength={128}
        mono
      />
      <TextField label={common.description} value={description} onChange={setDescription} />
    </FormDialog>
  );
}

/** Describes what is in a namespace; `null` if it is empty. */
async function contentsOf(namespaceId: string, me: Me): Promise<string | null> {
  const [all, services] = await Promise.all([
    loadAll(),
    me.isEnabled("services")
      ? (api.get("console/ns/service/list", { namespaceId, pageNo: 1, pageSize: 1 }) as Promise<
          Paged<unknown>
        >)
      : { totalCount: 0 },
  ]);
  const configs = all.find((each) => each.namespace === namespaceId)?.configCount ?? 0;
  return configs + services.totalCount > 0 ? t.notEmpty(configs, services.totalCount) : null;
}

/** Only empty namespaces are deleted, because the server would leave their contents behind. */
async function remove(target: Namespace, me: Me) {
  const [name, namespaceId] = [nameOf(target), target.namespace];
  const contents = await contentsOf(namespaceId, me);
  if (contents) {
    void openDialog((close) => (
      <Dialog title={t.notEmptyTitle(name)} onClose={close}>
        {contents}
      </Dialog>
    ));
    return;
  }
  const run = async () => {
    const added = await contentsOf(namespaceId, me);
    if (added) throw new Error(added);
    await api.delete(PATH, { namespaceId });
    toast.success(t.deleted(name));
    refreshAll();
  };
  await confirm({
    title: t.deleteTitle(name),
    reach: t.deleteReach(namespaceId),
    action: common.delete,
    danger: true,
    run,
  });
}

const edit = (existing?: Namespace) =>
  void openDialog((close) => <NamespaceDialog existing={existing} close={close} />);

export function NamespacesPage({ query }: PageProps) {
  const me = useMe();
  const namespaces = useQuery(loadAll, [], { live: true });
  const filter = query.get("name") ?? "";
  const setFilter = (name: string) => setQuery({ name }, { replace: true });
  const visible = (all: Namespace[]) =>
    all
      .filter(
        (each) => me.onCall || me.namespaces.some(({ namespace }) => namespace === each.namespace),
      )
      .filter((each) =>
        `${nameOf(each)} ${each.namespace}`.toLowerCase().includes(filter.toLowerCase()),
      )
      .sort(
        (a, b) => Number(b.type === 0) - Number(a.type === 0) || nameOf(a).localeCompare(nameOf(b)),
      );
  const firstList = me.isEnabled("configs") ? "configs" : "services";
  const editActions = (each: Namespace) =>
    each.type !== 0 && (
      <>
        <Button
          small
          variant="ghost"
          icon={Pencil}
          label={`${common.edit} ${nameOf(each)}`}
          onClick={() => edit(each)}
        />
        <Button
          small
          variant="ghost"
          icon={Trash}
          label={`${common.delete} ${nameOf(each)}`}
          onClick={() => remove(each, me)}
        />
      </>
    );
  const actions = (each: Namespace) =>
    !each.mirrorOf && (
      <>
        {me.isEnabled("services") && (
          <Button
            small
            variant="ghost"
            icon={Network}
            label={t.networksOf(nameOf(each))}
            onClick={() => editNetworks(each.namespace, nameOf(each))}
          />
        )}
        {editActions(each)}
      </>
    );
  return (
    <Page
      title={t.title}
      subtitle={t.subtitle}
      actions={
        me.administrator && (
          <Button variant="primary" icon={Plus} onClick={() => edit()}>
            {t.create}
          </Button>
        )
      }
    >
      <Card flush>
        <Toolbar>
          <SearchField label={t.filter} value={filter} onChange={setFilter} />
        </Toolbar>
        <Async query={namespaces}>
          {(all) => (
            <Table
              label={t.title}
              rows={visible(all)}
              rowKey={(each) => each.namespace}
              empty={
                filter ? (
                  <NoResults onClear={() => setFilter("")} />
                ) : (
                  <ErrorState error={readDenial("public:*:*")} />
                )
              }
              columns={[
                {
                  header: common.name,
                  kind: "name",
                  cell: (each) => (
                    <span class="row">
                      <a href={listUrl(each.namespace, firstList)}>{nameOf(each)}</a>
                      {each.type === 0 && <Badge>{t.isDefault}</Badge>}
                      {each.mirrorOf && (
                        <Badge tone="info" title={each.mirrorOf}>
                          {t.mirror}
                        </Badge>
                      )}
                      {each.networks && (
                        <Badge tone="info" title={each.networks.join(", ")}>
                          {t.restricted}
                        </Badge>
                      )}
                      {me.isProtected(each.namespace) && (
                        <Badge tone="warning">{common.protected}</Badge>
                      )}
                    </span>
                  ),
                },
                {
                  header: t.id,
                  cell: (each) => (
                    <span class="row row-nowrap">
                      <code class="name">{each.namespace}</code>
                      <CopyButton text={each.namespace} label={t.copyId(nameOf(each))} />
                    </span>
                  ),
                },
                {
                  header: common.description,
                  secondary: true,
                  cell: (each) => (
                    <span class="muted name">{translateStored(each.namespaceDesc ?? "")}</span>
                  ),
                },
                me.isEnabled("configs") && {
                  header: t.configs,
                  kind: "number",
                  cell: (each) =>
                    me.canReadIn(each.namespace, "configs") ? (
                      formatNumber(each.configCount)
                    ) : (
                      <span class="muted">{common.noPermission}</span>
                    ),
                },
                me.administrator && { header: common.actions, kind: "actions", cell: actions },
              ]}
            />
          )}
        </Async>
      </Card>
    </Page>
  );
}
