import { useState } from "preact/hooks";
import { ApiError, send } from "@/lib/api";
import { toError } from "@/lib/errors";
import { useQuery } from "@/lib/query";
import { type ServerState, loadServerState } from "@/lib/server";
import { currentUser } from "@/lib/session";
import { useStore } from "@/lib/store";
import { common } from "@/lib/texts";
import { Alert, Async, Button, ErrorAlert, Modal, TextField } from "@/ui";
import { lastUsername, logIn, startError, startSingleSignOn } from "./auth";
import { Brand, LanguageButton } from "./Brand";
import { t } from "./texts";

const FIRST_ADMIN = "nacos";

/** The state of a form that submits with `action`. */
function useSubmit(action: () => Promise<void>) {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<Error>();
  const submit = (event: Event) => {
    event.preventDefault();
    setBusy(true);
    setError(undefined);
    action()
      .catch((thrown: unknown) => setError(toError(thrown)))
      .finally(() => setBusy(false));
  };
  return { busy, error, submit };
}

/** For `.catch()`: explains a 403 with `message`. */
export const ifForbidden = (message: string) => (error: unknown) => {
  throw error instanceof ApiError && error.isForbidden ? new Error(message) : error;
};

function PasswordLogin({ server }: { server: ServerState }) {
  const [username, setUsername] = useState(lastUsername() ?? "");
  const [password, setPassword] = useState("");
  const { busy, error, submit } = useSubmit(() =>
    logIn(username, password).catch(ifForbidden(t.wrongPassword)),
  );
  const shown = useStore(startError);
  const hasPasswords = server.local_login !== "false";
  return (
    <form class="stack" onSubmit={submit}>
      <div>
        <h1>{t.logIn}</h1>
        <p class="muted">{currentUser.get() ? t.sessionEnded : t.logInHint}</p>
      </div>
      {hasPasswords && (
        <>
          <TextField
            label={t.username}
            value={username}
            onChange={setUsername}
            autocomplete="username"
            autocapitalize="off"
            required
            autofocus={!username}
          />
          <TextField
            label={t.password}
            type="password"
            value={password}
            onChange={setPassword}
            autocomplete="current-password"
            required
            autofocus={Boolean(username)}
          />
        </>
      )}
      {error ? <ErrorAlert error={error} /> : shown && <ErrorAlert error={shown} />}
      {hasPasswords && (
        <Button type="submit" variant="primary" busy={busy}>
          {t.logIn}
        </Button>
      )}
      {server.oidc_login === "true" && (
        <Button variant={hasPasswords ? "default" : "primary"} onClick={startSingleSignOn}>
          {t.singleSignOn}
        </Button>
      )}
    </form>
  );
}

function FirstAdmin({ onExists }: { onExists: () => void }) {
  const [password, setPassword] = useState("");
  const [repeated, setRepeated] = useState("");
  const [token, setToken] = useState("");
  const { busy, error, submit } = useSubmit(async () => {
    if (password !== repeated) throw new Error(t.passwordsDiffer);
    try {
      await send("POST", "auth/user/admin", { password, token: token.trim() || null });
    } catch (failure) {
      if ((await loadServerState()).auth_admin_request !== "true") return onExists();
      ifForbidden(t.setupTokenRejected)(failure);
    }
    await logIn(FIRST_ADMIN, password);
  });
  return (
    <form class="stack" onSubmit={submit}>
      <div>
        <h1>{t.firstAdmin}</h1>
        <p class="muted">{t.firstAdminHint}</p>
      </div>
      <TextField
        label={t.password}
        type="password"
        value={password}
        onChange={setPassword}
        autocomplete="new-password"
        required
        autofocus
      />
      <TextField
        label={t.confirmPassword}
        type="password"
        value={repeated}
        onChange={setRepeated}
        autocomplete="new-password"
        required
      />
      <TextField
        label={t.setupToken}
        hint={t.setupTokenHint}
        value={token}
        onChange={setToken}
        mono
      />
      {error && <ErrorAlert error={error} />}
      <Button type="submit" variant="primary" busy={busy}>
        {common.create}
      </Button>
    </form>
  );
}

function LoginDialog({ server }: { server: ServerState }) {
  const [adminExists, setAdminExists] = useState(false);
  return (
    <Modal class={currentUser.get() ? "dialog login" : "dialog login login-page"} label={t.logIn}>
      <div class="login-header">
        <Brand />
        <LanguageButton />
      </div>
      {adminExists && <Alert tone="warning">{t.firstAdminExists}</Alert>}
      {server.auth_admin_request === "true" && !adminExists ? (
        <FirstAdmin onExists={() => setAdminExists(true)} />
      ) : (
        <PasswordLogin server={server} />
      )}
    </Modal>
  );
}

/** Covers the page without unmounting it, so that nothing typed there is lost. */
export function Login() {
  const server = useQuery(loadServerState, []);
  return <Async query={server}>{(state) => <LoginDialog server={state} />}</Async>;
}
