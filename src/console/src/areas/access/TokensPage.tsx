import { useId, useState } from "preact/hooks";
import KeyRound from "~icons/key-round";
import Plus from "~icons/plus";
import { api } from "@/lib/api";
import { formatTime } from "@/lib/format";
import type { ApiToken } from "@/lib/messages";
import { refreshAll, useQuery } from "@/lib/query";
import { common } from "@/lib/texts";
import {
  Alert,
  Async,
  Badge,
  Button,
  Card,
  type Column,
  CopyButton,
  Dialog,
  Empty,
  FormDialog,
  Page,
  SelectField,
  Table,
  TextField,
  Time,
  confirm,
  openDialog,
} from "@/ui";
import { ADMIN_ROLE, type Role, loadAccess } from "./model";
import { PermissionList } from "./parts";
import { t } from "./texts";

const PATH = "auth/token";
const DAY_SECONDS = 86_400;
const LIFETIMES = [1, 7, 30, 90, 365].map((days) => ({
  value: String(days * DAY_SECONDS),
  label: t.days(days),
}));

function TokenDialog({ roles, close }: { roles: Role[]; close: () => void }) {
  const [name, setName] = useState("");
  const [role, setRole] = useState("");
  const [ttlSeconds, setTtlSeconds] = useState(String(30 * DAY_SECONDS));
  const [token, setToken] = useState<string>();
  const listId = useId();
  async function submit() {
    setToken((await api.post(PATH, { name: name.trim(), role, ttlSeconds })).token);
    refreshAll();
    return false;
  }
  // Without `onClose`, Escape cannot discard the only copy.
  if (token)
    return (
      <Dialog
        title={t.tokenCreated(name)}
        footer={
          <Button variant="primary" onClick={close}>
            {common.close}
          </Button>
        }
      >
        <Alert tone="warning">{t.tokenShownOnce}</Alert>
        <div class="row row-nowrap">
          <code class="code-block grow">{token}</code>
          <CopyButton text={token} />
        </div>
        <p class="muted">{t.tokenUsage}</p>
      </Dialog>
    );
  const selected = roles.find((each) => each.name === role);
  return (
    <FormDialog title={t.createToken} submitLabel={common.create} onSubmit={submit} onClose={close}>
      <TextField required label={common.name} value={name} onChange={setName} />
      <TextField
        required
        label={t.role}
        list={listId}
        value={role}
        onChange={setRole}
        hint={selected ? <PermissionList permissions={selected.permissions} /> : t.tokenRoleHint}
      />
      {/* Only suggestions: a role may also exist in an export alone. */}
      <datalist id={listId}>
        {roles.map(({ name }) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      <SelectField
        label={t.lifetime}
        options={LIFETIMES}
        value={ttlSeconds}
        onChange={setTtlSeconds}
      />
    </FormDialog>
  );
}

async function create() {
  const roles = (await loadAccess()).roles.filter(({ name }) => name !== ADMIN_ROLE);
  void openDialog((close) => <TokenDialog roles={roles} close={close} />);
}

const revoke = ({ name }: ApiToken) =>
  void confirm({
    title: t.revokeTitle(name),
    reach: t.revokeReach,
    action: t.revoke,
    danger: true,
    run: () => api.delete(PATH, { name }).finally(refreshAll),
  });

const columns: Column<ApiToken>[] = [
  { header: common.name, kind: "name", cell: (token) => token.name },
  { header: t.role, cell: (token) => token.role },
  { header: t.createdBy, secondary: true, cell: (token) => token.createdBy },
  { header: t.created, secondary: true, cell: (token) => <Time value={token.createTime} /> },
  {
    header: t.expires,
    cell: ({ expireTime }) => (
      <>
        {formatTime(expireTime)}{" "}
        {expireTime <= Date.now() && <Badge tone="danger">{t.expired}</Badge>}
      </>
    ),
  },
  {
    header: common.actions,
    kind: "actions",
    cell: (token) => (
      <Button small label={`${t.revoke} ${token.name}`} onClick={() => revoke(token)}>
        {t.revoke}
      </Button>
    ),
  },
];

export function TokensPage() {
  const tokens = useQuery((signal) => api.get(`${PATH}/list`, {}, { signal }), []);
  const actions = tokens.data && (
    <Button variant="primary" icon={Plus} onClick={create}>
      {t.createToken}
    </Button>
  );
  return (
    <Page title={t.tokens} subtitle={t.tokensSubtitle} actions={actions}>
      <Card flush>
        <Async query={tokens}>
          {(rows) => (
            <Table
              label={t.tokens}
              columns={columns}
              rows={rows}
              rowKey={(token) => token.name}
              empty={<Empty icon={KeyRound} title={t.noTokens} />}
            />
          )}
        </Async>
      </Card>
    </Page>
  );
}
