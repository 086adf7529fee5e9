import { useState } from "preact/hooks";
import { splitList } from "@/lib/format";
import type { ResourceKey } from "@/lib/router";
import { Checkbox, Loading, SearchField } from "@/ui";
import { t as configTexts } from "../texts";
import { SilentNodes } from "./Receivers";
import { addressesOf, isComplete, useAudience } from "./api";
import { t } from "./texts";

const SHOWN = 24;

interface Props {
  config: ResourceKey;
  /** The rule's list of addresses. */
  value: string;
  onChange: (value: string) => void;
}

/** Offers the addresses of a configuration's listeners for a gray rule. */
export function AddressPicker({ config, value, onChange }: Props) {
  const audience = useAudience(config);
  const [filter, setFilter] = useState("");
  if (audience === undefined) return <Loading rows={1} />;
  if (!audience?.all.count)
    return (
      <p class="muted small">
        {isComplete(audience) ? configTexts.noListeners : t.listenersUnknown}
      </p>
    );

  const all = addressesOf(audience.all);
  const found = all.filter(({ label }) =>
    label.toLowerCase().includes(filter.trim().toLowerCase()),
  );
  const chosen = splitList(value);
  const toggle = (ip: string, isChosen: boolean) =>
    onChange((isChosen ? [...chosen, ip] : chosen.filter((other) => other !== ip)).join(", "));

  return (
    <div class="stack" role="group" aria-label={t.addresses}>
      <div class="row">
        <span class="muted small">{t.addresses}</span>
        {(all.length > SHOWN || filter) && (
          <SearchField label={t.findAddress} value={filter} onChange={setFilter} />
        )}
      </div>
      <div class="row">
        {found.slice(0, SHOWN).map(({ ip, label }) => (
          <Checkbox
            key={ip}
            label={label}
            checked={chosen.includes(ip)}
            onChange={(checked) => toggle(ip, checked)}
          />
        ))}
      </div>
      {(found.length > SHOWN || audience.all.truncated) && (
        <p class="muted small">{t.moreAddresses}</p>
      )}
      <SilentNodes nodes={audience.silent} />
    </div>
  );
}
