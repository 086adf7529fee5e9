import { useState } from "preact/hooks";
import Plus from "~icons/plus";
import Stamp from "~icons/stamp";
import Trash from "~icons/trash";
import { api } from "@/lib/api";
import type { Policy, PolicyRequest, SavedPolicy } from "@/lib/messages";
import { refreshAll, useQuery } from "@/lib/query";
import type { PageProps } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Alert,
  Async,
  Button,
  Card,
  Checkbox,
  type Column,
  Empty,
  FormDialog,
  Name,
  Page,
  Table,
  TextField,
  confirm,
  openDialog,
  toast,
} from "@/ui";
import { ADMIN_ROLE, loadAccess } from "../access/model";
import { Choices } from "../access/parts";
import { t as configTexts } from "../configs/texts";
import { StageFields, formatStages, planOf, toPlan, toPlanForm } from "./PlanFields";
import { nameOf } from "./api";
import { POLICY_PATH, listPolicies } from "./policies";
import { t } from "./texts";

/** The server's limit. */
const APPROVALS_MAX = 10;

const DEFAULTS: Policy = {
  name: "",
  groupName: "*",
  dataId: "*",
  approvals: 1,
  approverRoles: [],
  bypassRoles: [ADMIN_ROLE],
  exemptUsers: [],
  minimumStages: [],
};

interface DialogProps {
  namespaceId: string;
  existing?: Policy;
  onSaved: (effect: SavedPolicy) => void;
}

function PolicyDialog({
  namespaceId,
  existing,
  onSaved,
  close,
}: DialogProps & { close: () => void }) {
  const opened = existing ?? DEFAULTS;
  const [form, setForm] = useState({
    ...opened,
    approvals: String(opened.approvals),
    exemptUsers: opened.exemptUsers.join(", "),
  });
  const [minimum, setMinimum] = useState(toPlanForm(planOf(opened.minimumStages)));
  const access = useQuery(loadAccess, []);
  const bind = <K extends keyof Policy>(field: K) => ({
    value: form[field],
    onChange: (value: (typeof form)[K]) => setForm((form) => ({ ...form, [field]: value })),
  });
  async function save() {
    const policy: PolicyRequest = {
      ...form,
      name: form.name.trim(),
      groupName: form.groupName.trim(),
      dataId: form.dataId.trim(),
      approvals: Number(form.approvals),
      exemptUsers: form.exemptUsers
        .split(/[,，]/)
        .map((user) => user.trim())
        .filter(Boolean),
      minimumStages: toPlan(minimum)?.stages,
    };
    // The request would replace it.
    if (!existing && (await listPolicies(namespaceId)).some(({ name }) => name === policy.name))
      throw new Error(t.policyExists);
    onSaved(await api.json("PUT", POLICY_PATH, { namespaceId }, policy));
    toast.success(t.policySaved);
    refreshAll();
  }
  const stored = access.data?.roles.map(({ name }) => name) ?? [];
  const roles = [...new Set([...stored, ...opened.approverRoles, ...opened.bypassRoles])];
  return (
    <FormDialog
      wide
      title={existing ? t.editPolicy : t.createPolicy}
      onSubmit={save}
      onClose={close}
    >
      <div class="config-fields">
        <TextField required label={common.name} readOnly={Boolean(existing)} {...bind("name")} />
        <TextField required mono label={common.group} hint={t.patternHint} {...bind("groupName")} />
        <TextField
          required
          mono
          label={configTexts.dataId}
          hint={t.patternHint}
          {...bind("dataId")}
        />
        <TextField
          required
          type="number"
          min={1}
          max={APPROVALS_MAX}
          label={t.requiredApprovals}
          {...bind("approvals")}
        />
      </div>
      <Async query={access}>
        {() => (
          <div class="grid-2">
            <Choices
              legend={t.approverRoles}
              hint={t.approverHint}
              options={roles}
              {...bind("approverRoles")}
            />
            <Choices
              legend={t.bypassRoles}
              hint={t.bypassHint}
              options={roles}
              {...bind("bypassRoles")}
            />
          </div>
        )}
      </Async>
      <TextField label={t.exemptUsers} hint={t.exemptHint} {...bind("exemptUsers")} />
      <Checkbox
        label={t.requireStages}
        checked={minimum.isStaged}
        onChange={(isStaged) => setMinimum({ ...minimum, isStaged })}
      />
      {minimum.isStaged && <StageFields value={minimum} onChange={setMinimum} />}
      <Alert tone="warning">{t.policyReach}</Alert>
    </FormDialog>
  );
}

function Effect({ effect }: { effect: SavedPolicy }) {
  const { name, coveredConfigs, possibleApprovers, warnings } = effect;
  if (coveredConfigs == null || possibleApprovers == null) return null;
  return (
    <Alert
      tone={warnings.length > 0 ? "warning" : "info"}
      title={t.policyEffect(name, coveredConfigs, possibleApprovers)}
    >
      {warnings.map((warning) => (
        <div key={warning}>{warning}</div>
      ))}
    </Alert>
  );
}

const remove = (namespaceId: string, { name }: Policy) =>
  void confirm({
    title: t.deletePolicy(name),
    reach: t.deletePolicyReach,
    action: common.delete,
    danger: true,
    run: () => api.delete(POLICY_PATH, { namespaceId, name }).finally(refreshAll),
  });

const names = (list: string[], none = "—") =>
  list.length > 0 ? <Name>{list.join(", ")}</Name> : <span class="muted">{none}</span>;

export function PoliciesPage({ namespace }: PageProps) {
  const me = useMe();
  const policies = useQuery((signal) => listPolicies(namespace, signal), [namespace]);
  const [effect, onSaved] = useState<SavedPolicy>();
  const edit = (existing?: Policy) =>
    void openDialog((close) => (
      <PolicyDialog namespaceId={namespace} existing={existing} onSaved={onSaved} close={close} />
    ));
  const columns: (Column<Policy> | false)[] = [
    { header: common.name, kind: "name", cell: (policy) => policy.name },
    { header: t.configs, cell: (policy) => <code class="name">{nameOf(policy)}</code> },
    { header: t.requiredApprovals, cell: (policy) => policy.approvals },
    { header: t.approverRoles, cell: (policy) => names(policy.approverRoles, t.anyWriter) },
    { header: t.bypassRoles, cell: (policy) => names(policy.bypassRoles) },
    { header: t.exemptUsers, cell: (policy) => names(policy.exemptUsers) },
    {
      header: t.minimumPlan,
      secondary: true,
      cell: ({ minimumStages = [] }) => names([formatStages(minimumStages)].filter(Boolean)),
    },
    me.administrator && {
      header: common.actions,
      kind: "actions",
      cell: (policy) => (
        <>
          <Button small label={`${common.edit} ${policy.name}`} onClick={() => edit(policy)}>
            {common.edit}
          </Button>
          <Button
            small
            variant="ghost"
            icon={Trash}
            label={`${common.delete} ${policy.name}`}
            onClick={() => remove(namespace, policy)}
          />
        </>
      ),
    },
  ];
  const create = me.administrator && me.loginsOn && (
    <Button variant="primary" icon={Plus} onClick={() => edit()}>
      {t.createPolicy}
    </Button>
  );
  const empty = (
    <Empty icon={Stamp} title={t.noPolicies}>
      {t.noPoliciesHint}
    </Empty>
  );
  return (
    <Page title={t.policies} subtitle={me.namespaceTitle(namespace)} actions={create}>
      {!me.loginsOn && <Alert tone="warning">{t.policiesNeedAuth}</Alert>}
      {effect && policies.data?.some(({ name }) => name === effect.name) && (
        <Effect effect={effect} />
      )}
      <Card flush>
        <Async query={policies}>
          {(rows) => (
            <Table
              label={t.policies}
              columns={columns}
              rows={rows}
              rowKey={(policy) => policy.name}
              empty={empty}
            />
          )}
        </Async>
      </Card>
    </Page>
  );
}
