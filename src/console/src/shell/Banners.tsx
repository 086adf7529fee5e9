import { UnknownNamespace } from "@/areas/namespaces/UnknownNamespace";
import { nodeAlerts } from "@/lib/alerts";
import { unreachableSince } from "@/lib/api";
import { formatClock } from "@/lib/format";
import type { Section } from "@/lib/router";
import { serverState } from "@/lib/server";
import { reloadMe, useMe, viewingAs } from "@/lib/session";
import { useStore } from "@/lib/store";
import { Alert, Button } from "@/ui";
import { sectionUrl } from "./sections";
import { t } from "./texts";

const isLoopback = /^(localhost|127(\.\d+){3}|\[::1\])$/.test(location.hostname);

/** Conditions that concern every page. `namespace` is the one in the URL, if any. */
export function Banners({ namespace, section }: { namespace?: string; section?: Section }) {
  const me = useMe();
  const since = useStore(unreachableSince);
  const { writesRejected } = useStore(nodeAlerts);
  const viewed = useStore(viewingAs);
  const isOpen = useStore(serverState).auth_enabled === "false" && !isLoopback;
  const unenforced = me.unenforced
    ?.map((id) => (id === "*" ? t.anyNewNamespace : me.namespaceName(id)))
    .join(", ");
  const origin = namespace && me.mirrorOf(namespace);
  const openSites = me.onCall && (
    <Button small href="#/sites">
      {t.sections.sites}
    </Button>
  );
  return (
    <div class="banners" role="region" aria-label={t.notices}>
      {since !== null && (
        <Alert tone="danger" title={t.unreachable(formatClock(since))}>
          {t.unreachableHint}
        </Alert>
      )}
      {since === null && writesRejected.length > 0 && (
        <Alert tone="danger" title={t.writesRejected}>
          {writesRejected.map((cause) => (
            <div key={cause}>{t.rejectionCauses[cause] ?? cause}</div>
          ))}
        </Alert>
      )}
      {namespace && section && (
        <UnknownNamespace
          namespace={namespace}
          section={section}
          urlIn={(id) => sectionUrl(section, id)}
        />
      )}
      {origin && <Alert action={openSites}>{t.mirror(origin)}</Alert>}
      {isOpen && <Alert tone="warning">{t.authOff}</Alert>}
      {unenforced && (
        <Alert
          tone="warning"
          action={
            section !== "enforcement" && (
              <Button small href="#/enforcement">
                {t.sections.enforcement}
              </Button>
            )
          }
        >
          {t.unenforced(unenforced)}
        </Alert>
      )}
      {me.knownPasswords.length > 0 && (
        <Alert
          tone="warning"
          action={
            <Button small href="#/people">
              {t.sections.users}
            </Button>
          }
        >
          {t.knownPasswords(me.knownPasswords.join(", "))}
        </Alert>
      )}
      {viewed && (
        <Alert
          action={
            <Button small onClick={() => reloadMe(null)}>
              {t.stopViewing}
            </Button>
          }
        >
          {t.viewingAs(viewed)}
        </Alert>
      )}
    </div>
  );
}
