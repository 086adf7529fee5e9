import { useState } from "preact/hooks";
import { api } from "@/lib/api";
import { refreshAll } from "@/lib/query";
import { common } from "@/lib/texts";
import { FormDialog, TextField, toast } from "@/ui";
import {
  ADMIN_ROLE,
  type Access,
  type Grants,
  isPersonal,
  personalRoleOf,
  rolesOf,
  saveGrants,
} from "./model";
import { Choices, PermissionList } from "./parts";
import { PermissionEditor, checkPermissions } from "./PermissionEditor";
import { t } from "./texts";

/** Adds a user, or edits the roles and direct permissions of `existing`. */
export function UserDialog({
  access,
  existing,
  close,
}: {
  access: Access;
  existing?: string;
  close: () => void;
}) {
  const shared = access.roles.filter((role) => role.name !== ADMIN_ROLE && !isPersonal(role));
  const opened: Grants = {
    roles: rolesOf(access, existing ?? "")
      .filter((role) => shared.includes(role))
      .map((role) => role.name),
    permissions: personalRoleOf(access, existing ?? "")?.permissions ?? [],
  };
  const [name, setName] = useState(existing ?? "");
  const [password, setPassword] = useState("");
  const [grants, setGrants] = useState(opened);
  const [isCreated, setCreated] = useState(existing !== undefined);
  const username = name.trim();
  const isTaken = !isCreated && access.users.includes(username);
  async function save() {
    await checkPermissions(opened.permissions, grants.permissions);
    if (!isCreated) await api.post("auth/user", { username, password });
    setCreated(true);
    await saveGrants(username, opened, grants).finally(refreshAll);
    toast.success(t.userSaved(username));
  }
  return (
    <FormDialog
      title={existing ? t.editUser(existing) : t.addUser}
      submitLabel={existing ? common.save : t.addUser}
      submitDisabled={isTaken}
      onSubmit={save}
      onClose={close}
    >
      {!existing && (
        <>
          <TextField
            label={t.username}
            value={name}
            onChange={setName}
            error={isTaken && t.userExists}
            readOnly={isCreated}
            required
          />
          <TextField
            label={t.password}
            type="password"
            autocomplete="new-password"
            value={password}
            onChange={setPassword}
            readOnly={isCreated}
            required
          />
        </>
      )}
      {shared.length > 0 && (
        <Choices
          legend={t.roles}
          options={shared.map((role) => role.name)}
          value={grants.roles}
          onChange={(roles) => setGrants({ ...grants, roles })}
          detail={(option) => (
            <PermissionList
              permissions={shared.find((role) => role.name === option)?.permissions ?? []}
            />
          )}
        />
      )}
      <PermissionEditor
        legend={t.directPermissions}
        hint={t.directHint}
        value={grants.permissions}
        onChange={(permissions) => setGrants({ ...grants, permissions })}
      />
    </FormDialog>
  );
}

export function ResetPassword({ username, close }: { username: string; close: () => void }) {
  const [newPassword, setNewPassword] = useState("");
  const [repeated, setRepeated] = useState("");
  async function save() {
    if (newPassword !== repeated) throw new Error(t.passwordsDiffer);
    await api.put("auth/user", { username, newPassword });
    toast.success(t.passwordReset(username));
    refreshAll();
  }
  return (
    <FormDialog
      title={t.resetTitle(username)}
      submitLabel={t.resetPassword}
      danger
      onSubmit={save}
      onClose={close}
    >
      <p>{t.resetReach}</p>
      <TextField
        label={t.newPassword}
        type="password"
        autocomplete="new-password"
        value={newPassword}
        onChange={setNewPassword}
        required
      />
      <TextField
        label={t.confirmPassword}
        type="password"
        autocomplete="new-password"
        value={repeated}
        onChange={setRepeated}
        required
      />
    </FormDialog>
  );
}
