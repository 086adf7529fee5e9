import type { Section } from "@/lib/router";
import { useMe } from "@/lib/session";
import { Alert, Button } from "@/ui";
import { t } from "./texts";

interface UnknownNamespaceProps {
  namespace: string;
  section?: Section;
  /** The URL of the section in another namespace. */
  urlIn?: (namespace: string) => string;
}

/** A warning only: the server also serves data under IDs that were never created. */
export function UnknownNamespace({ namespace, section, urlIn }: UnknownNamespaceProps) {
  const me = useMe();
  if (me.namespaces.some((each) => each.namespace === namespace)) return null;

  const named = me.namespaces.find(({ name }) => name.toLowerCase() === namespace.toLowerCase());
  // The page itself reports a namespace that the user may not read, except in the AI registry.
  const isReported = section && (section !== "ai" || me.namespaceIds.includes(namespace));
  if (isReported && !named && !me.administrator) return null;

  const open = urlIn && named && (
    <Button small href={urlIn(named.namespace)}>
      {t.open}
    </Button>
  );
  return (
    <Alert
      tone="warning"
      title={(me.administrator ? t.unknown : t.unreadable)(namespace)}
      action={open}
    >
      {named ? t.isName(named.name, named.namespace) : t.unknownHint}
    </Alert>
  );
}
