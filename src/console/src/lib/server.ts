import { ApiError, send } from "./api";
import { Store } from "./store";

/** Nacos' server state. Booleans are strings. */
export interface ServerState {
  version?: string;
  auth_enabled?: string;
  auth_admin_request?: string;
  external_database?: string;
  local_login?: string;
  oidc_login?: string;
}

export const serverState = new Store<ServerState>({});

export async function loadServerState(signal?: AbortSignal): Promise<ServerState> {
  const get = (path: "server/state" | "nacre/login-options") =>
    send("GET", `console/${path}`, {}, { signal }) as Promise<ServerState>;

  // With nacre.auth.metrics.enabled, only what the login page needs is public.
  const state = await get("server/state").catch((error: unknown) => {
    if (error instanceof ApiError && error.isForbidden) return get("nacre/login-options");
    throw error;
  });
  if (JSON.stringify(state) !== JSON.stringify(serverState.get())) serverState.set(state);
  return state;
}
