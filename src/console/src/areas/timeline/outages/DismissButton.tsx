import BellOff from "~icons/bell-off";
import { api } from "@/lib/api";
import type { ResourceKey } from "@/lib/router";
import { useMe } from "@/lib/session";
import { Button, confirm, toast } from "@/ui";
import { serviceParams } from "../../naming/api";
import { keyOf, useOutages } from "./store";
import { t } from "./texts";

async function dismiss(name: string, services: ResourceKey[]): Promise<void> {
  const others = services.length - 1;
  const isDismissed = await confirm({
    title: t.dismissTitle(others > 0 ? `${name} ${t.otherServices(others)}` : name),
    reach: <p>{t.dismissHint}</p>,
    action: t.dismiss,
    async run() {
      for (const service of services) {
        await api.delete("console/nacre/timeline/outage", serviceParams(service));
      }
    },
  });
  if (isDismissed) toast.success(t.dismissed);
}

/** Ends a service's outage, for all of its services that the user may write. */
export function DismissButton({ service }: { service: ResourceKey }) {
  const me = useMe();
  const outage = useOutages().of(service);
  if (!outage || !me.canWrite(service, "services")) return null;

  const services = outage.services
    .map((name) => keyOf(outage.namespaceId, name))
    .filter((key) => me.canWrite(key, "services"));
  return (
    <Button icon={BellOff} onClick={() => void dismiss(service.name, services)}>
      {t.dismiss}
    </Button>
  );
}
