import type { ComponentChildren } from "preact";
import { useEffect, useErrorBoundary, useLayoutEffect, useRef, useState } from "preact/hooks";
import { OutageBanner } from "@/areas/timeline/outages/OutageBanner";
import { loadAlerts } from "@/lib/alerts";
import { denials, unreachableSince } from "@/lib/api";
import { toError } from "@/lib/errors";
import { useQuery } from "@/lib/query";
import {
  ALL_NAMESPACES,
  type PageProps,
  type Route,
  currentHash,
  matchPath,
  navigate,
  parseHash,
} from "@/lib/router";
import { loadServerState } from "@/lib/server";
import { type Me, currentUser, reloadMe, useMe } from "@/lib/session";
import { useStore } from "@/lib/store";
import { Dialogs, ErrorState, LoadFailure, Tabs, Toasts } from "@/ui";
import { classes } from "@/ui/classes";
import { loginRequired, startError } from "./auth";
import { Banners } from "./Banners";
import { bookmarkTarget } from "./bookmarks";
import { ChooseNamespace } from "./ChooseNamespace";
import { Login } from "./Login";
import { ScopeNotice, sectionDenial } from "./permissions";
import { type Match, selectScope, useScope } from "./scope";
import { SECTIONS, isEnabled, listedEntries, sectionUrl } from "./sections";
import { Sidebar } from "./Sidebar";
import { t } from "./texts";
import { Topbar } from "./Topbar";
import "./shell.css";

const HEARTBEAT_MS = 3000;

const ROUTES = Object.values(
  import.meta.glob<Route[]>("../areas/*/routes.{ts,tsx}", { eager: true, import: "routes" }),
).flat();

function findRoute(path: string, me: Me): Match | null {
  for (const route of ROUTES) {
    const params = matchPath(route.path, path);
    if (params && isEnabled(route.section, me)) return { route, params };
  }
  return null;
}

/** Detects outages and alerts, and their end, also on pages that do not poll. */
function useHeartbeat() {
  useEffect(() => {
    const controller = new AbortController();
    let timer: number;
    const beat = async () => {
      // The API client records a failure in `unreachableSince`.
      const { signal } = controller;
      if (!document.hidden) await Promise.allSettled([loadServerState(signal), loadAlerts(signal)]);
      if (!controller.signal.aborted) timer = setTimeout(beat, HEARTBEAT_MS);
    };
    void beat();
    return () => {
      controller.abort();
      clearTimeout(timer);
    };
  }, []);
}

function ErrorBoundary({ children }: { children: ComponentChildren }) {
  const [error] = useErrorBoundary((thrown) => reportError(thrown)) as [unknown, unknown];
  return error ? <LoadFailure detail={toError(error).message} /> : <>{children}</>;
}

function Content({ route, params, ...props }: Match & Omit<PageProps, "params">) {
  const { section, isDetail } = route;
  const denial = sectionDenial(section, props.scope, useMe());
  if (denial) return <ErrorState error={denial} />;
  if (params.namespace === ALL_NAMESPACES && (isDetail || SECTIONS[section].needsNamespace))
    return <ChooseNamespace section={section} />;

  return (
    <>
      {!params.name && <ScopeNotice section={section} scope={props.scope} />}
      <route.page params={params} {...props} />
    </>
  );
}

function Console({ me }: { me: Me }) {
  const hash = useStore(currentHash);
  const isOffline = useStore(unreachableSince) !== null;
  const [menuOpen, setMenuOpen] = useState(false);
  const main = useRef<HTMLElement>(null);
  const { path, query } = parseHash(hash);
  const match = findRoute(path, me);
  const { scope, namespace, named, isClusterWide } = useScope(match, query, me);
  const section = match?.route.section;
  const redirect = match ? null : (bookmarkTarget(path, query, namespace) ?? "#/");
  const entry = listedEntries(me).find(({ tabs }) => section && tabs.includes(section));
  const hasTabs = entry !== undefined && entry.tabs.length > 1 && !match?.route.isDetail;
  useHeartbeat();
  // Namespaces and permissions change while the console is open.
  const denialCount = useStore(denials);
  useQuery(() => reloadMe(), [path, denialCount]);
  useEffect(() => {
    if (redirect) navigate(redirect, { replace: true });
  }, [redirect]);
  useLayoutEffect(() => {
    scrollTo(0, 0);
    if (main.current?.contains(document.activeElement) || document.querySelector("dialog[open]"))
      return;
    (main.current?.querySelector<HTMLElement>("[autofocus]") ?? main.current)?.focus({
      preventScroll: true,
    });
  }, [path]);
  return (
    <div class={classes("shell", menuOpen && "shell-menu-open", isOffline && "shell-offline")}>
      <Sidebar current={section} scope={scope} onNavigate={() => setMenuOpen(false)} />
      <div class="shell-scrim" onClick={() => setMenuOpen(false)} />
      <div class="shell-content">
        <Topbar
          scope={scope}
          isClusterWide={isClusterWide}
          onScope={(next) => match && selectScope(match.route, next)}
          onMenu={() => setMenuOpen(!menuOpen)}
        />
        <OutageBanner namespace={scope} />
        <Banners namespace={named} section={section} />
        <main
          ref={main}
          class={classes(hasTabs && "with-tabs")}
          tabIndex={-1}
          data-url={match ? hash : undefined}
        >
          {hasTabs && (
            <Tabs
              label={t.tabsOf(entry.title)}
              items={entry.tabs.map((tab) => ({
                label: t.sections[tab],
                href: sectionUrl(tab, scope),
                active: tab === section,
              }))}
            />
          )}
          {match && (
            // A form keeps its input when the scope changes. The home page starts again.
            <ErrorBoundary key={path || scope}>
              <Content {...match} scope={scope} namespace={namespace} query={query} />
            </ErrorBoundary>
          )}
        </main>
      </div>
    </div>
  );
}

export function App() {
  const me = useStore(currentUser);
  const needsLogin = useStore(loginRequired);
  const error = useStore(startError);
  return (
    <>
      {me ? <Console me={me} /> : error && !needsLogin && <ErrorState error={error} />}
      <Dialogs />
      {needsLogin && <Login />}
      <Toasts />
    </>
  );
}
