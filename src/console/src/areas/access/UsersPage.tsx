import { useState } from "preact/hooks";
import Eye from "~icons/eye";
import KeyRound from "~icons/key-round";
import ShieldCheck from "~icons/shield-check";
import ShieldOff from "~icons/shield-off";
import Trash from "~icons/trash";
import { api } from "@/lib/api";
import { refreshAll } from "@/lib/query";
import { type PageProps, navigate } from "@/lib/router";
import { hasLocalPassword, reloadMe, useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Badge,
  Button,
  Checkbox,
  type Column,
  FormDialog,
  Menu,
  confirm,
  openDialog,
  toast,
} from "@/ui";
import { AccessPage } from "./AccessPage";
import { ADMIN_ROLE, type Access, type Role, deleteUser, isPersonal, rolesOf } from "./model";
import { PermissionList } from "./parts";
import { t } from "./texts";
import { ResetPassword, UserDialog } from "./UserDialogs";

interface User {
  name: string;
  roles: Role[];
}

const isAdmin = (user: User) => user.roles.some((role) => role.name === ADMIN_ROLE);

const edit = (access: Access, existing?: string) =>
  void openDialog((close) => <UserDialog access={access} existing={existing} close={close} />);

/** The names of the valid API tokens that a user has created. */
async function loadTokensOf(username: string): Promise<string[]> {
  const tokens = await api.get("auth/token/list", {});
  const created = tokens.filter((it) => it.createdBy === username && it.expireTime > Date.now());
  return created.map(({ name }) => name);
}

function DeleteDialog({
  name,
  tokens,
  close,
}: {
  name: string;
  tokens: string[];
  close: () => void;
}) {
  const [revokes, setRevokes] = useState(false);
  const submit = async () => {
    await deleteUser(name);
    for (const token of revokes ? await loadTokensOf(name) : [])
      await api.delete("auth/token", { name: token });
    toast.success(t.userDeleted(name));
  };

  return (
    <FormDialog
      danger
      title={t.deleteUser(name)}
      submitLabel={common.delete}
      onSubmit={() => submit().finally(refreshAll)}
      onClose={close}
    >
      <p>{t.deleteUserReach}</p>
      {tokens.length > 0 && (
        <>
          <p>{t.tokensStay(tokens.join(", "))}</p>
          <Checkbox label={t.revokeTokensToo} checked={revokes} onChange={setRevokes} />
        </>
      )}
    </FormDialog>
  );
}

async function remove(name: string) {
  const tokens = await loadTokensOf(name);
  await openDialog((close) => <DeleteDialog name={name} tokens={tokens} close={close} />);
}

async function promote(username: string) {
  await confirm({
    title: t.promoteTitle(username),
    reach: t.promoteReach,
    action: t.promote,
    danger: true,
    run: () => api.put("auth/administrator", { username }).finally(refreshAll),
  });
}

async function demote(username: string) {
  const created = await loadTokensOf(username);
  await confirm({
    title: t.demoteTitle(username),
    reach: (
      <>
        <p>{t.demoteReach}</p>
        {created.length > 0 && <p>{t.tokensStay(created.join(", "))}</p>}
      </>
    ),
    action: t.demote,
    danger: true,
    run: () => api.delete("auth/administrator", { username }).finally(refreshAll),
  });
}

async function viewAs(name: string) {
  await reloadMe(name);
  navigate("#/");
}

function Actions({ user, access }: { user: User; access: Access }) {
  const { name } = user;
  const hasOtherAdmin = user.roles.some((it) => it.name === ADMIN_ROLE && it.members.length > 1);
  const resetPassword = () =>
    openDialog((close) => <ResetPassword username={name} close={close} />);
  return (
    <>
      {!isAdmin(user) && (
        <Button small label={`${common.edit} ${name}`} onClick={() => edit(access, name)}>
          {common.edit}
        </Button>
      )}
      <Menu
        label={t.moreActions(name)}
        items={[
          !isAdmin(user) && { label: t.viewAs, icon: Eye, onSelect: () => viewAs(name) },
          hasLocalPassword(name) && {
            label: t.resetPassword,
            icon: KeyRound,
            onSelect: resetPassword,
          },
          !isAdmin(user) && { label: t.promote, icon: ShieldCheck, onSelect: () => promote(name) },
          hasOtherAdmin && { label: t.demote, icon: ShieldOff, onSelect: () => demote(name) },
          !isAdmin(user) && {
            label: common.delete,
            icon: Trash,
            danger: true,
            onSelect: () => remove(name),
          },
        ]}
      />
    </>
  );
}

function RoleBadges({ roles }: { roles: Role[] }) {
  const shared = roles.filter((role) => !isPersonal(role));
  if (shared.length === 0) return <span class="muted">—</span>;
  return (
    <span class="access-badges">
      {shared.map(({ name }) => (
        <Badge key={name} tone={name === ADMIN_ROLE ? "warning" : "neutral"}>
          {name === ADMIN_ROLE ? t.administrator : name}
        </Badge>
      ))}
    </span>
  );
}

function findUsers(all: Access, matches: (name: string) => boolean) {
  const members = new Set(
    all.roles.filter((role) => matches(role.name)).flatMap((role) => role.members),
  );
  return all.users.filter((name) => matches(name) || members.has(name));
}

export function UsersPage({ query }: PageProps) {
  const me = useMe();
  const columns = (all: Access): Column<string>[] => {
    const userOf = (name: string): User => ({ name, roles: rolesOf(all, name) });
    const permissions = (user: User) =>
      isAdmin(user) ? (
        t.everything
      ) : (
        <PermissionList permissions={user.roles.flatMap((role) => role.permissions)} />
      );
    return [
      {
        header: t.username,
        kind: "name",
        cell: (name) => (
          <span class="row">
            {name} {name === me.username && <Badge tone="success">{t.you}</Badge>}
          </span>
        ),
      },
      { header: t.role, cell: (name) => <RoleBadges roles={rolesOf(all, name)} /> },
      { header: t.permissions, cell: (name) => permissions(userOf(name)) },
      {
        header: common.actions,
        kind: "actions",
        cell: (name) => <Actions user={userOf(name)} access={all} />,
      },
    ];
  };
  return (
    <AccessPage
      query={query}
      title={t.users}
      subtitle={t.usersSubtitle}
      emptyTitle={t.noUsers}
      createLabel={t.addUser}
      onCreate={edit}
      rows={findUsers}
      rowKey={(name) => name}
      columns={columns}
    />
  );
}
