// Loading and polling. Every request is aborted when its component unmounts.

import { useCallback, useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { unreachableSince } from "./api";
import { ApiError, toError } from "./errors";
import { Store } from "./store";

const POLL_MS = 3000;
const MIN_GAP_MS = 1000;

/** When the user paused live updates; `null` while they run. */
export const pausedSince = new Store<number | null>(null);

/** The number of mounted queries that poll. */
export const liveQueries = new Store(0);

const refreshes = new Store(0);
let selections = 0;

/** Reloads every mounted query. Call it after a write. */
export const refreshAll = (): void => refreshes.set(refreshes.get() + 1);

/** Changes whenever a query delivers data for new parameters, as opposed to an update. */
export const selectionCount = (): number => selections;

const isActive = () => !document.hidden && pausedSince.get() === null;

const isTransient = (error: Error) =>
  error instanceof ApiError && (error.isUnreachable || error.status >= 500 || error.status === 429);

export interface Query<T> {
  /** Stays while new parameters load, and when an update fails temporarily. */
  data: T | undefined;
  error: Error | undefined;
  /** The data for the current parameters has not arrived yet. */
  loading: boolean;
  reload: () => void;
}

/** Runs `load` now and whenever `deps` change. `live` polls; a number is the interval in ms. */
export function useQuery<T>(
  load: (signal: AbortSignal) => Promise<T>,
  deps: readonly unknown[],
  { live = false }: { live?: boolean | number } = {},
): Query<T> {
  const [state, setState] = useState<{ data?: T; error?: Error; loading: boolean }>({
    loading: true,
  });
  const latest = useRef({ load, live });
  latest.current = { load, live };
  const run = useRef<() => void>(undefined);

  useLayoutEffect(() => {
    let controller = new AbortController();
    let timer: number | undefined;
    let hasLoaded = false;
    let hasFailed = false;
    const schedule = () => {
      const { live } = latest.current;
      timer = setTimeout(tick, typeof live === "number" ? live : POLL_MS);
    };
    const tick = () => (latest.current.live && isActive() ? void fetchNow() : schedule());
    async function fetchNow() {
      clearTimeout(timer);
      hasFailed = false;
      controller.abort();
      controller = new AbortController();
      const { signal } = controller;
      try {
        const data = await latest.current.load(signal);
        if (signal.aborted) return;
        if (!hasLoaded) selections++;
        hasLoaded = true;
        setState({ data, loading: false });
      } catch (thrown) {
        if (signal.aborted) return;
        const error = toError(thrown);
        const keepsData = hasLoaded && isTransient(error);
        hasFailed = true;
        setState((old) => ({ data: keepsData ? old.data : undefined, error, loading: false }));
      }
      schedule();
    }
    const resume = () => latest.current.live && isActive() && void fetchNow();
    run.current = () => void fetchNow();
    setState((old) => (old.loading ? old : { data: old.data, loading: true }));
    void fetchNow();
    document.addEventListener("visibilitychange", resume);
    const subscriptions = [
      refreshes.subscribe(() => void fetchNow()),
      pausedSince.subscribe(resume),
      unreachableSince.subscribe(() => {
        if (hasFailed && unreachableSince.get() === null) {
          // The delay prevents a busy loop if a proxy fails only some of the requests.
          clearTimeout(timer);
          timer = setTimeout(() => void fetchNow(), MIN_GAP_MS);
        }
      }),
    ];
    return () => {
      run.current = undefined;
      clearTimeout(timer);
      controller.abort();
      document.removeEventListener("visibilitychange", resume);
      for (const unsubscribe of subscriptions) unsubscribe();
    };
    // eslint-disable-next-line react-hooks/exhaustive-deps -- the caller lists the dependencies
  }, deps);

  const isLive = Boolean(live);
  useEffect(() => {
    if (!isLive) return;
    liveQueries.set(liveQueries.get() + 1);
    return () => liveQueries.set(liveQueries.get() - 1);
  }, [isLive]);

  const reload = useCallback(() => run.current?.(), []);
  return { data: state.data, error: state.error, loading: state.loading, reload };
}

/** A long poll is held for 25 s; pass this as its `timeoutMs`. */
export const WATCH_TIMEOUT_MS = 40_000;

/**
 * Long-polls `wait`, which resolves with a new revision, and calls `onChange` for each change.
 * Browsers allow six connections per host, so a hidden tab gives its connection back too.
 */
export function useWatch(
  wait: (since: number, signal: AbortSignal) => Promise<number>,
  onChange: () => void,
  deps: readonly unknown[],
): void {
  const latest = useRef({ wait, onChange });
  latest.current = { wait, onChange };
  useEffect(() => {
    let controller = new AbortController();
    let since = 0;
    async function watch(signal: AbortSignal) {
      while (!signal.aborted) {
        // Failures are reported by the query that `onChange` reloads, which also polls.
        const next = await latest.current.wait(since, signal).catch(() => null);
        if (signal.aborted) return;
        if (next !== null && since > 0 && next !== since) latest.current.onChange();
        since = next ?? 0;
        await new Promise((done) => setTimeout(done, next === null ? POLL_MS : MIN_GAP_MS));
      }
    }
    const restart = () => {
      controller.abort();
      controller = new AbortController();
      if (isActive()) void watch(controller.signal);
    };
    restart();
    document.addEventListener("visibilitychange", restart);
    const unsubscribe = pausedSince.subscribe(restart);
    return () => {
      controller.abort();
      document.removeEventListener("visibilitychange", restart);
      unsubscribe();
    };
    // eslint-disable-next-line react-hooks/exhaustive-deps -- the caller lists the dependencies
  }, deps);
}
