import { send } from "./api";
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
  const state = await send<ServerState>("GET", "v3/console/server/state", { signal });
  if (JSON.stringify(state) !== JSON.stringify(serverState.get())) serverState.set(state);
  return state;
}
