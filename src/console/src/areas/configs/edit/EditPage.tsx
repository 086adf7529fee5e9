import { useRef } from "preact/hooks";
import FileX from "~icons/file-x";
import Lock from "~icons/lock";
import { useQuery } from "@/lib/query";
import { type PageProps, type ResourceKey, configUrl } from "@/lib/router";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Async, Button, Card, Empty, Page } from "@/ui";
import { getConfigSources } from "../../sharing/api";
import { getConfig, keyOfPage } from "../api";
import { useCrumbs } from "../crumbs";
import { getGray } from "../gray";
import { t } from "../texts";
import { EditForm } from "./EditForm";
import type { Mode, Stored } from "./form";
import type { Session } from "./plan";

function modeOf({ params, query }: PageProps): Mode {
  if (!params.name) return { kind: "create" };
  if (query.has("newGray")) return { kind: "newGray" };
  const grayName = query.has("beta") ? "beta" : query.get("gray");
  return grayName === null ? { kind: "edit" } : { kind: "gray", grayName };
}

async function load(key: ResourceKey, mode: Mode, signal: AbortSignal): Promise<Stored> {
  if (mode.kind === "create") return { config: null, gray: null };
  const [config, gray] = await Promise.all([
    getConfig(key, signal),
    mode.kind === "gray" ? getGray(key, mode.grayName, signal) : null,
  ]);
  const sources = mode.kind === "edit" && !config ? await getConfigSources(key, signal) : null;
  if (!sources?.content) return { config, gray };
  // A copy of ciphertext would lack its data key.
  const content = key.name.startsWith("cipher-") ? "" : sources.content;
  return { config, gray, linked: { content, type: sources.type ?? "text" } };
}

function Loader({ configKey: key, mode }: { configKey: ResourceKey; mode: Mode }) {
  const me = useMe();
  const crumbs = useCrumbs(key, key.name && common.edit);
  const query = useQuery((signal) => load(key, mode, signal), []);
  const canWrite =
    mode.kind === "create" ? me.canWriteIn(key.namespace, "configs") : me.canWrite(key, "configs");
  // The edit keeps the state that it began with, whatever is loaded later.
  const session = useRef<Session>(undefined);
  const opened = query.data;
  if (
    opened &&
    (mode.kind === "create" ||
      (mode.kind === "gray" ? opened.gray : (opened.config ?? opened.linked)))
  ) {
    const group = key.group || me.suggestGroup(key.namespace, "configs");
    session.current ??= { key: { ...key, group }, mode, opened };
  }
  if (canWrite && session.current) return <EditForm session={session.current} />;
  const back = key.name && <Button href={configUrl(key)}>{t.viewConfig}</Button>;
  return (
    <Page title={key.name || t.create} crumbs={crumbs}>
      <Card>
        {canWrite ? (
          <Async query={query}>
            {() => (
              <Empty
                icon={FileX}
                title={mode.kind === "gray" ? t.grayNotFound : t.notFound}
                action={back}
              />
            )}
          </Async>
        ) : (
          <Empty
            icon={Lock}
            title={
              me.canWriteIn(key.namespace, "configs")
                ? t.notWritable
                : t.noWritePermission(me.namespaceName(key.namespace))
            }
            action={back}
          />
        )}
      </Card>
    </Page>
  );
}

export function EditPage(props: PageProps) {
  const mode = modeOf(props);
  return <Loader key={JSON.stringify(mode)} configKey={keyOfPage(props)} mode={mode} />;
}
