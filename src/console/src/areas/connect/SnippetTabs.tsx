import { useState } from "preact/hooks";
import { type ServerState, serverState } from "@/lib/server";
import { DEFAULT_GROUP, useMe } from "@/lib/session";
import { useStore } from "@/lib/store";
import { CopyButton, Tabs, TextField } from "@/ui";
import { GRPC_PORT_OFFSET, formatServer, guessServer, parseServer } from "./server";
import { type ConfigName, type Framework, SNIPPETS } from "./snippets";
import { t } from "./texts";

const FRAMEWORK_KEY = "nacre.framework";
const FRAMEWORKS = Object.keys(SNIPPETS) as Framework[];

const lastFramework = () =>
  FRAMEWORKS.find((name) => name === localStorage.getItem(FRAMEWORK_KEY)) ?? "Spring";

const TLS_NOTES = { Spring: t.javaTls, Dubbo: t.javaTls, Go: "", Python: t.pythonTls };

export function SnippetTabs({ namespace, config }: { namespace: string; config?: ConfigName }) {
  const me = useMe();
  const state: ServerState & { server_port?: string } = useStore(serverState);
  const [framework, setFramework] = useState(lastFramework);
  const [typed, setTyped] = useState<string | null>(null);

  const guess = guessServer(Number(state.server_port) || undefined);
  const address = typed ?? formatServer(guess.server);
  const server = parseServer(address);
  const needsLogin = state.auth_enabled === "true";
  const id = namespace === "public" ? "" : namespace;
  const [serviceGroup = "", configGroup = ""] = (["services", "configs"] as const)
    .map((kind) => me.suggestGroup(namespace, kind, config?.group))
    .map((group) => (group === DEFAULT_GROUP ? "" : group));
  const target = { namespace: id, config, serviceGroup, configGroup, needsLogin };
  const code = server && SNIPPETS[framework]({ ...server, ...target });

  function select(name: Framework) {
    localStorage.setItem(FRAMEWORK_KEY, name);
    setFramework(name);
  }

  const notes = [
    t.places[framework],
    needsLogin && t.login,
    server?.isTls && TLS_NOTES[framework],
    config && framework === "Dubbo" && t.dubboReadsOnce,
    serviceGroup && framework === "Dubbo" && t.dubboGroups,
  ];
  const hints = [
    server && t.ports(server.port, server.port + GRPC_PORT_OFFSET),
    typed === null && !guess.isDirect && t.indirect,
  ];
  return (
    <>
      <Tabs
        label={t.framework}
        items={FRAMEWORKS.map((name) => ({
          label: name,
          active: name === framework,
          onClick: () => select(name),
        }))}
      />
      <p class="muted">{notes.filter(Boolean).join(" ")}</p>
      {code && (
        <div class="connect-code">
          <pre class="code-block">{code}</pre>
          <CopyButton text={code} />
        </div>
      )}
      <TextField
        label={t.address}
        value={address}
        onChange={setTyped}
        hint={hints.filter(Boolean).join(" ")}
        error={!server && t.invalidAddress}
      />
    </>
  );
}
