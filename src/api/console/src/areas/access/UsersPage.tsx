import Eye from "~icons/eye";
import KeyRound from "~icons/key-round";
import Plus from "~icons/plus";
import Trash from "~icons/trash";
import { refreshAll, useQuery } from "@/lib/query";
import { type PageProps, navigate, setQuery, usePaging } from "@/lib/router";
import { hasLocalPassword, reloadMe, useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Async,
  Badge,
  Button,
  Card,
  Empty,
  Menu,
  NoResults,
  Page,
  Pagination,
  SearchField,
  Table,
  Toolbar,
  confirm,
  openDialog,
  toast,
} from "@/ui";
import {
  ADMIN_ROLE,
  type Access,
  type Role,
  deleteUser,
  isPersonal,
  loadAccess,
  rolesOf,
} from "./model";
import { AuthOffWarning, PermissionList } from "./parts";
import { t } from "./texts";
import { ResetPassword, UserDialog } from "./UserDialogs";

interface User {
  name: string;
  roles: Role[];
}

const isAdmin = (user: User) => user.roles.some((role) => role.name === ADMIN_ROLE);

const edit = (access: Access, existing?: string) =>
  void openDialog((close) => <UserDialog access={access} existing={existing} close={close} />);

async function remove(name: string) {
  const run = () => deleteUser(name).finally(refreshAll);
  if (
    await confirm({
      title: t.deleteUser(name),
      reach: t.deleteUserReach,
      action: common.delete,
      danger: true,
      run,
    })
  ) {
    toast.success(t.userDeleted(name));
  }
}

async function viewAs(name: string) {
  await reloadMe(name);
  navigate("#/");
}

function Actions({ user, access }: { user: User; access: Access }) {
  const { name } = user;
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

export function UsersPage({ query }: PageProps) {
  const me = useMe();
  const access = useQuery(loadAccess, []);
  const { page, pageSize } = usePaging(query);
  const filter = query.get("name") ?? "";
  const setFilter = (name: string) => setQuery({ name, page: null }, { replace: true });
  const matches = (text: string) => text.toLowerCase().includes(filter.toLowerCase());
  const list = (all: Access) => {
    const members = new Set(
      all.roles.filter((role) => matches(role.name)).flatMap((role) => role.members),
    );
    const names = all.users.filter((name) => matches(name) || members.has(name));
    const rows = names
      .slice((page - 1) * pageSize, page * pageSize)
      .map((name) => ({ name, roles: rolesOf(all, name) }));
    return (
      <>
        <Table
          label={t.users}
          rows={rows}
          rowKey={(user) => user.name}
          empty={filter ? <NoResults onClear={() => setFilter("")} /> : <Empty title={t.noUsers} />}
          columns={[
            {
              header: t.username,
              kind: "name",
              cell: ({ name }) => (
                <span class="row">
                  {name} {name === me.username && <Badge tone="success">{t.you}</Badge>}
                </span>
              ),
            },
            { header: t.role, cell: (user) => <RoleBadges roles={user.roles} /> },
            {
              header: t.permissions,
              cell: (user) =>
                isAdmin(user) ? (
                  t.everything
                ) : (
                  <PermissionList permissions={user.roles.flatMap((role) => role.permissions)} />
                ),
            },
            {
              header: common.actions,
              kind: "actions",
              cell: (user) => <Actions user={user} access={all} />,
            },
          ]}
        />
        <Pagination total={names.length} query={query} />
      </>
    );
  };
  const { data } = access;
  return (
    <Page
      title={t.users}
      subtitle={t.usersSubtitle}
      actions={
        data && (
          <Button variant="primary" icon={Plus} onClick={() => edit(data)}>
            {t.addUser}
          </Button>
        )
      }
    >
      <AuthOffWarning />
      <Card flush>
        <Toolbar>
          <SearchField label={t.filterUsers} value={filter} onChange={setFilter} />
        </Toolbar>
        <Async query={access}>{list}</Async>
      </Card>
    </Page>
  );
}
