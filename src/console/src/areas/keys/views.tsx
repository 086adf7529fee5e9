// The choice between a content's text and its keys, for the pages of configurations.

import { currentHash, parseHash, setQuery } from "@/lib/router";
import { useStore } from "@/lib/store";
import { Tabs, lazy } from "@/ui";
import type { DraftKeysProps, StoredKeysProps } from "./KeyTable";
import { t } from "./review/texts";

export const StoredKeys = lazy<StoredKeysProps>(() =>
  import("./onDemand").then((module) => module.StoredKeys),
);

export const DraftKeys = lazy<DraftKeysProps>(() =>
  import("./onDemand").then((module) => module.DraftKeys),
);

export const useShowsKeys = () => parseHash(useStore(currentHash)).query.get("view") === "keys";

export const showText = () => setQuery({ view: null, key: null }, { replace: true });

const showKeys = () => setQuery({ view: "keys" }, { replace: true });

export function ViewTabs() {
  const showsKeys = useShowsKeys();
  const items = [
    { label: t.text, active: !showsKeys, onClick: showText },
    { label: t.keys, active: showsKeys, onClick: showKeys },
  ];
  return <Tabs label={t.view} items={items} />;
}
