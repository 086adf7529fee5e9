import CircleUser from "~icons/circle-user";
import KeyRound from "~icons/key-round";
import Layers from "~icons/layers";
import LogOut from "~icons/log-out";
import MenuIcon from "~icons/menu";
import Pause from "~icons/pause";
import Play from "~icons/play";
import Search from "~icons/search";
import Shield from "~icons/shield";
import { openPalette } from "@/areas/search/Palette";
import { unreachableSince } from "@/lib/api";
import { formatClock } from "@/lib/format";
import { liveQueries, pausedSince } from "@/lib/query";
import { ALL_NAMESPACES } from "@/lib/router";
import { MODULES, hasLocalPassword, useMe } from "@/lib/session";
import { useShortcut } from "@/lib/shortcuts";
import { useStore } from "@/lib/store";
import { common } from "@/lib/texts";
import { Badge, Button, Menu, SelectField, openDialog } from "@/ui";
import { classes } from "@/ui/classes";
import { lastUsername, logOut } from "./auth";
import { ChangePassword } from "./ChangePassword";
import { destinations } from "./destinations";
import { MOD, openShortcuts } from "./Shortcuts";
import { t } from "./texts";

function LiveStatus() {
  const isOffline = useStore(unreachableSince) !== null;
  const paused = useStore(pausedSince);
  const isLive = useStore(liveQueries) > 0;
  if (isOffline)
    return (
      <Badge tone="danger" dot>
        {t.offline}
      </Badge>
    );
  if (!isLive) return null;
  return (
    <span class="live">
      <Badge tone={paused ? "warning" : "success"} dot>
        {paused ? t.pausedSince(formatClock(paused)) : t.live}
      </Badge>
      <Button
        small
        variant="ghost"
        icon={paused ? Play : Pause}
        label={paused ? t.resume : t.pause}
        onClick={() => pausedSince.set(paused ? null : Date.now())}
      />
    </span>
  );
}

function Account() {
  const username = lastUsername();
  if (!username) return null;
  const changePassword = () =>
    openDialog((close) => <ChangePassword username={username} close={close} />);
  const items = [
    hasLocalPassword(username) && {
      label: t.changePassword,
      icon: KeyRound,
      onSelect: changePassword,
    },
    { label: t.logOut, icon: LogOut, onSelect: logOut },
  ];
  return (
    <Menu label={t.account(username)} items={items}>
      <CircleUser size={18} />
      <span class="account-name">{username}</span>
    </Menu>
  );
}

interface TopbarProps {
  scope: string;
  /** The page does not depend on the scope, so the selector is disabled. */
  isClusterWide: boolean;
  onScope: (scope: string) => void;
  onMenu: () => void;
}

export function Topbar({ scope, isClusterWide, onScope, onMenu }: TopbarProps) {
  const me = useMe();
  const search = () => openPalette({ scope, pages: destinations(me, scope) });
  useShortcut("mod+k", search);
  useShortcut("/", search);
  useShortcut("?", openShortcuts);

  function labelOf(id: string) {
    if (id === ALL_NAMESPACES) return common.allNamespaces;
    return me.isMissingNamespace(id) ? common.missingNamespace(id) : me.namespaceName(id);
  }
  // A namespace in the URL is listed even if it does not exist or is not readable.
  const ids = new Set([ALL_NAMESPACES, ...me.namespaceIds, scope]);
  const options = isClusterWide
    ? [{ value: scope, label: t.clusterWide }]
    : [...ids].map((id) => ({ value: id, label: labelOf(id) }));

  const selected = scope === ALL_NAMESPACES ? me.namespaceIds : [scope];
  const canWrite = (id: string) => MODULES.some((module) => me.canWriteIn(id, module));
  const isReadOnly = !isClusterWide && !selected.some(canWrite);
  const isProtected = !isClusterWide && me.isProtected(scope);
  return (
    <header class={classes("topbar", isProtected && "topbar-protected")}>
      <span class="topbar-menu">
        <Button variant="ghost" icon={MenuIcon} label={t.menu} onClick={onMenu} />
      </span>
      <div class="namespace-picker">
        {isProtected ? <Shield size={15} /> : <Layers size={15} />}
        <SelectField
          inline
          label={common.namespace}
          value={scope}
          options={options}
          disabled={isClusterWide}
          onChange={onScope}
        />
      </div>
      {isProtected && <strong class="topbar-protection">{common.protected}</strong>}
      {isReadOnly && <Badge>{t.readOnly}</Badge>}
      <button type="button" class="topbar-search" aria-keyshortcuts="Control+K" onClick={search}>
        <Search size={15} />
        <span>{common.search}</span>
        <kbd aria-hidden="true">{MOD} K</kbd>
      </button>
      <span class="grow" />
      <LiveStatus />
      <Account />
    </header>
  );
}
