import type { ComponentChildren } from "preact";
import { useEffect, useErrorBoundary, useLayoutEffect, useRef, useState } from "preact/hooks";
import { OutageBanner } from "@/areas/timeline/outages/OutageBanner";
import { loadAlerts } from "@/lib/alerts";
import { denials, unreachableSince } from "@/lib/api";
import { toError } from "@/lib/errors";
import { useQuery } from "@/lib/query";
import { type Route, currentHash, matchPath, navigate, parseHash } from "@/lib/router";
import { loadServerState } from "@/lib/server";
import { type Me, currentUser, reloadMe } from "@/lib/session";
import { useStore } from "@/lib/store";
import { Dialogs, ErrorState, LoadFailure, Toasts } from "@/ui";
import { classes } from "@/ui/classes";
import { loginRequired, startError } from "./auth";
import { Banners } from "./Banners";
import { bookmarkTarget } from "./bookmarks";
import { Login } from "./Login";
import { ScopeNotice, sectionDenial } from "./permissions";
import { SECTIONS, isEnabled, sectionUrl } from "./sections";
import { Sidebar } from "./Sidebar";
import { Topbar } from "./Topbar";
import "./shell.css";

const NAMESPACE_KEY = "nacre.namespace";
const HEARTBEAT_MS = 3000;

const ROUTES = Object.values(
  import.meta.glob<Route[]>("../areas/*/routes.{ts,tsx}", { eager: true, import: "routes" }),
).flat();

function findRoute(path: string, me: Me) {
  for (const route of ROUTES) {
    const params = matchPath(route.path, path);
    if (params && isEnabled(route.section, me)) return { route, params };
  }
  return null;
}

/** The namespace selected last, if it is still readable. */
function selectedNamespace({ namespaces }: Me): string {
  const last = sessionStorage.getItem(NAMESPACE_KEY) ?? "public";
  const isReadable = namespaces.some(({ namespace }) => namespace === last);
  return isReadable ? last : (namespaces[0]?.namespace ?? last);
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

function Console({ me }: { me: Me }) {
  const hash = useStore(currentHash);
  const isOffline = useStore(unreachableSince) !== null;
  const [menuOpen, setMenuOpen] = useState(false);
  const [, setSelected] = useState("");
  const main = useRef<HTMLElement>(null);
  const { path, query } = parseHash(hash);
  const match = findRoute(path, me);
  const namespace = match?.params.namespace ?? selectedNamespace(me);
  const section = match?.route.section;
  const redirect = match ? null : (bookmarkTarget(path, query, namespace) ?? "#/");
  const denial = sectionDenial(section, namespace, me);
  useHeartbeat();
  // Namespaces and permissions change while the console is open.
  const denialCount = useStore(denials);
  useQuery(() => reloadMe(), [path, denialCount]);
  useLayoutEffect(() => sessionStorage.setItem(NAMESPACE_KEY, namespace), [namespace]);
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
  const selectNamespace = (next: string) => {
    if (section && !SECTIONS[section].url) return navigate(sectionUrl(section, next));
    sessionStorage.setItem(NAMESPACE_KEY, next);
    setSelected(next);
  };
  return (
    <div class={classes("shell", menuOpen && "shell-menu-open", isOffline && "shell-offline")}>
      <Sidebar current={section} namespace={namespace} onNavigate={() => setMenuOpen(false)} />
      <div class="shell-scrim" onClick={() => setMenuOpen(false)} />
      <div class="shell-content">
        <Topbar
          namespace={namespace}
          onNamespace={selectNamespace}
          onMenu={() => setMenuOpen(!menuOpen)}
        />
        <OutageBanner namespace={namespace} />
        <Banners namespace={match?.params.namespace} section={section} />
        <main ref={main} tabIndex={-1} data-url={match ? hash : undefined}>
          {denial && <ErrorState error={denial} />}
          {section && !denial && !match.params.name && (
            <ScopeNotice section={section} namespace={namespace} />
          )}
          {match && !denial && (
            <ErrorBoundary key={`${path} ${namespace}`}>
              <match.route.page namespace={namespace} params={match.params} query={query} />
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
