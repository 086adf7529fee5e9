import { useRef, useState } from "preact/hooks";
import Trash from "~icons/trash";
import { refreshAll } from "@/lib/query";
import type { PageProps } from "@/lib/router";
import { serverState } from "@/lib/server";
import { common } from "@/lib/texts";
import {
  Alert,
  Button,
  type Column,
  FormDialog,
  TextField,
  confirm,
  openDialog,
  toast,
} from "@/ui";
import { AccessPage } from "./AccessPage";
import {
  ADMIN_ROLE,
  type Access,
  type Role,
  deleteRole,
  isPersonal,
  loadAccess,
  saveRole,
} from "./model";
import { Choices, PermissionList, memberName } from "./parts";
import { PermissionEditor, checkPermissions } from "./PermissionEditor";
import { t } from "./texts";

const SHOWN_MEMBERS = 6;

function RoleDialog({
  access,
  existing,
  close,
}: {
  access: Access;
  existing?: Role;
  close: () => void;
}) {
  const [role, setRole] = useState<Role>(existing ?? { name: "", members: [], permissions: [] });
  const claimed = useRef(existing?.name);
  const name = role.name.trim();
  async function save() {
    // With single sign-on, the identity provider supplies the members.
    if (!existing && role.members.length === 0 && serverState.get().oidc_login !== "true")
      throw new Error(t.roleNeedsMember);
    if (claimed.current !== name && (await loadAccess()).roles.some((other) => other.name === name))
      throw new Error(t.roleExists);
    await checkPermissions(existing?.permissions ?? [], role.permissions);
    claimed.current = name;
    await saveRole(existing, { ...role, name }).finally(refreshAll);
    toast.success(t.roleSaved(name));
  }
  return (
    <FormDialog
      title={existing ? t.editRole(name) : t.createRole}
      submitLabel={existing ? common.save : common.create}
      onSubmit={save}
      onClose={close}
    >
      {!existing && (
        <TextField
          label={t.roleName}
          value={role.name}
          onChange={(next) => setRole({ ...role, name: next })}
          required
        />
      )}
      <Choices
        legend={t.members}
        options={[...new Set([...(existing?.members ?? []), ...access.users])]}
        value={role.members}
        onChange={(members) => setRole({ ...role, members })}
      />
      <PermissionEditor
        legend={t.permissions}
        value={role.permissions}
        onChange={(permissions) => setRole({ ...role, permissions })}
      />
      {role.members.length > 0 && <Alert>{t.roleReach(role.members.length)}</Alert>}
    </FormDialog>
  );
}

const edit = (access: Access, existing?: Role) =>
  void openDialog((close) => <RoleDialog access={access} existing={existing} close={close} />);

function Members({ role: { members } }: { role: Role }) {
  if (members.length === 0) return <span class="muted">{t.noMembers}</span>;
  return (
    <span class="name">
      {members.slice(0, SHOWN_MEMBERS).map(memberName).join(", ")}{" "}
      {members.length > SHOWN_MEMBERS && (
        <span class="muted">{t.more(members.length - SHOWN_MEMBERS)}</span>
      )}
    </span>
  );
}

async function remove(role: Role) {
  const reach = (
    <>
      <p>{t.deleteRoleReach(role.members.length, role.permissions.length)}</p>
      <Members role={role} />
    </>
  );
  const run = () => deleteRole(role.name).finally(refreshAll);
  if (
    await confirm({
      title: t.deleteRole(role.name),
      reach,
      action: common.delete,
      danger: true,
      run,
    })
  ) {
    toast.success(t.roleDeleted(role.name));
  }
}

function columns(all: Access): Column<Role>[] {
  const actions = (role: Role) =>
    role.name !== ADMIN_ROLE && (
      <>
        <Button small label={`${common.edit} ${role.name}`} onClick={() => edit(all, role)}>
          {common.edit}
        </Button>
        <Button
          small
          variant="ghost"
          icon={Trash}
          label={`${common.delete} ${role.name}`}
          onClick={() => remove(role)}
        />
      </>
    );
  return [
    {
      header: t.role,
      kind: "name",
      cell: (role) => (
        <>
          {role.name}
          {isPersonal(role) && <div class="muted small">{t.personal}</div>}
        </>
      ),
    },
    { header: t.members, cell: (role) => <Members role={role} /> },
    {
      header: t.permissions,
      cell: (role) =>
        role.name === ADMIN_ROLE ? t.everything : <PermissionList permissions={role.permissions} />,
    },
    { header: common.actions, kind: "actions", cell: actions },
  ];
}

export function RolesPage({ query }: PageProps) {
  return (
    <AccessPage
      query={query}
      title={t.roles}
      subtitle={t.rolesSubtitle}
      emptyTitle={t.noRoles}
      createLabel={t.createRole}
      onCreate={edit}
      rows={(all, matches) =>
        all.roles.filter((role) => [role.name, ...role.members].some(matches))
      }
      rowKey={(role) => role.name}
      columns={columns}
    />
  );
}
