// Users, roles and permissions. In Nacos' model only roles have permissions, so a user's direct
// permissions are those of a personal role that has no other member.

import { type Paged, api } from "@/lib/api";

export const ADMIN_ROLE = "ROLE_ADMIN";

/** The resource of the on-call permission. */
export const ON_CALL = "console/on-call";

/** The server's placeholder member of roles that an identity provider assigns. */
export const PROVIDER_MEMBER = "OIDC_";

const PAGE_SIZE = 500;

export type Action = "r" | "w" | "rw";

export interface Permission {
  resource: string;
  action: Action;
}

export interface Role {
  name: string;
  members: string[];
  permissions: Permission[];
}

export interface Access {
  users: string[];
  /** Includes roles that have permissions left but no members. */
  roles: Role[];
}

async function loadList<T>(
  kind: "user" | "role" | "permission",
  signal?: AbortSignal,
): Promise<T[]> {
  const all: T[] = [];
  for (let pageNo = 1; ; pageNo++) {
    const query = { search: "blur", pageNo, pageSize: PAGE_SIZE };
    const page = (await api.get(`auth/${kind}/list`, query, { signal })) as Paged<T>;
    all.push(...page.pageItems);
    if (page.pageItems.length === 0 || all.length >= page.totalCount) return all;
  }
}

export async function loadAccess(signal?: AbortSignal): Promise<Access> {
  const [users, bindings, permissions] = await Promise.all([
    loadList<{ username: string }>("user", signal),
    loadList<{ role: string; username: string }>("role", signal),
    loadList<Permission & { role: string }>("permission", signal),
  ]);
  const roles = new Map<string, Role>();
  const named = (name: string) => {
    const role = roles.get(name) ?? { name, members: [], permissions: [] };
    roles.set(name, role);
    return role;
  };
  for (const { role, username } of bindings) named(role).members.push(username);
  for (const { role, ...permission } of permissions) named(role).permissions.push(permission);
  return {
    users: users
      .map(({ username }) => username)
      .filter((name) => name !== PROVIDER_MEMBER)
      .sort(),
    roles: [...roles.values()].sort((a, b) => a.name.localeCompare(b.name)),
  };
}

/** Role names are limited to 50 characters. */
const personalPrefix = (username: string) => `user-${username.slice(0, 40)}`;

/** Earlier releases named the personal role like its user. */
export function isPersonal({ name, members: [member, ...others] }: Role): boolean {
  if (member === undefined || others.length > 0 || name === ADMIN_ROLE) return false;
  return (
    name === member ||
    name.replace(/\.\d+$/, "") === personalPrefix(member) ||
    name === personalPrefix(member)
  );
}

export const rolesOf = (access: Access, username: string) =>
  access.roles.filter((role) => role.members.includes(username));

export const personalRoleOf = (access: Access, username: string) =>
  rolesOf(access, username).find(isPersonal);

/** An existing role is never reused: it would pass its permissions or its members on. */
function unusedRoleName(access: Access, username: string): string {
  const prefix = personalPrefix(username);
  for (let number = 1; ; number++) {
    const name = number === 1 ? prefix : `${prefix}.${number}`;
    if (!access.roles.some((role) => role.name === name)) return name;
  }
}

export const permissionKey = ({ resource, action }: Permission) => `${action} ${resource}`;

export const distinct = (permissions: Permission[]) => [
  ...new Map(permissions.map((each) => [permissionKey(each), each])).values(),
];

/**
 * What the user changed in a form and the server does not have yet. So a retry continues where
 * a save failed, and another administrator's concurrent changes stay.
 */
function pending<T>(opened: T[], edited: T[], stored: T[], key: (item: T) => string = String) {
  const isIn = (list: T[], item: T) => list.some((other) => key(other) === key(item));
  return {
    add: edited.filter((item) => !isIn(opened, item) && !isIn(stored, item)),
    remove: opened.filter((item) => !isIn(edited, item) && isIn(stored, item)),
  };
}

/** Grants before it revokes, so that a client is not locked out in between. */
async function savePermissions(
  role: string,
  opened: Permission[],
  edited: Permission[],
  stored: Permission[],
) {
  const { add, remove } = pending(opened, distinct(edited), stored, permissionKey);
  for (const permission of add) await api.post("auth/permission", { role, ...permission });
  for (const permission of remove) await api.delete("auth/permission", { role, ...permission });
}

export interface Grants {
  roles: string[];
  permissions: Permission[];
}

export async function saveGrants(username: string, opened: Grants, edited: Grants): Promise<void> {
  const access = await loadAccess();
  const { add, remove } = pending(
    opened.roles,
    edited.roles,
    rolesOf(access, username).map((role) => role.name),
  );
  for (const role of add) await api.post("auth/role", { role, username });
  const personal = personalRoleOf(access, username);
  const role = personal?.name ?? unusedRoleName(access, username);
  if (!personal && edited.permissions.length > 0) await api.post("auth/role", { role, username });
  await savePermissions(
    role,
    personal ? opened.permissions : [],
    edited.permissions,
    personal?.permissions ?? [],
  );
  for (const role of remove) await api.delete("auth/role", { role, username });
}

export async function deleteUser(username: string): Promise<void> {
  // The permissions go first: the server keeps them when their role loses its last member.
  const personal = personalRoleOf(await loadAccess(), username);
  if (personal) await deleteRole(personal.name);
  await api.delete("auth/user", { username });
}

export async function saveRole(opened: Role | undefined, edited: Role): Promise<void> {
  const role = edited.name;
  const stored = (await loadAccess()).roles.find(({ name }) => name === role);
  const { add, remove } = pending(opened?.members ?? [], edited.members, stored?.members ?? []);
  for (const username of add) await api.post("auth/role", { role, username });
  // Former members must not get the new permissions, not even briefly.
  for (const username of remove) await api.delete("auth/role", { role, username });
  await savePermissions(
    role,
    opened?.permissions ?? [],
    edited.permissions,
    stored?.permissions ?? [],
  );
}

export async function deleteRole(role: string): Promise<void> {
  const stored = (await loadAccess()).roles.find(({ name }) => name === role);
  if (!stored) return;
  await savePermissions(role, stored.permissions, [], stored.permissions);
  if (stored.members.length > 0) await api.delete("auth/role", { role });
}
