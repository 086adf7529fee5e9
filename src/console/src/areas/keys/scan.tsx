// Searches and comparisons cover a part of the configurations per request.

import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError, toError } from "@/lib/errors";
import { Button, ErrorAlert } from "@/ui";
import { t } from "./texts";

/** A scan pauses after this many values, so that a broad one cannot exhaust the tab's memory. */
const VALUES_MAX = 50_000;

interface Page {
  /** The number of configurations that the page covers. */
  searched: number;
  next: string | null;
}

/**
 * Loads one page after another. `sizeOf` counts the values that a page holds. For other
 * parameters, give the component a new key.
 */
export function useScan<T extends Page>(
  load: (from: string | null, signal: AbortSignal) => Promise<T>,
  sizeOf: (page: T) => number,
) {
  const [{ pages, size }, setLoaded] = useState({ pages: [] as T[], size: 0 });
  const [limit, setLimit] = useState(VALUES_MAX);
  const [error, setError] = useState<Error>();
  const callbacks = useRef({ load, sizeOf });
  const isComplete = pages.at(-1)?.next === null;
  const isRunning = !isComplete && !error && size < limit;

  useEffect(() => {
    if (!isRunning) return;
    const controller = new AbortController();
    const { signal } = controller;
    const { load, sizeOf } = callbacks.current;
    load(pages.at(-1)?.next ?? null, signal).then(
      (page) => signal.aborted || setLoaded({ pages: [...pages, page], size: size + sizeOf(page) }),
      (thrown: unknown) => signal.aborted || setError(toError(thrown)),
    );
    return () => controller.abort();
  }, [pages, size, isRunning]);

  function resume() {
    setError(undefined);
    setLimit(size + VALUES_MAX);
  }

  function restart() {
    setLoaded({ pages: [], size: 0 });
    resume();
  }
  return { pages, error, isComplete, isRunning, resume, restart, stop: () => setLimit(0) };
}

export const sum = <T,>(rows: T[], count: (row: T) => number) =>
  rows.reduce((total, row) => total + count(row), 0);

interface StatusProps {
  scan: ReturnType<typeof useScan<Page>>;
  /** The result of the complete scan. */
  summary: (searched: number) => string;
  /** The state of an incomplete scan, if it does not count configurations. */
  progress?: (searched: number) => string;
}

export function ScanStatus({ scan, summary, progress }: StatusProps) {
  if (scan.error instanceof ApiError && scan.error.isForbidden)
    return <ErrorAlert error={scan.error} />;

  const searched = sum(scan.pages, (page) => page.searched);
  const describe = scan.isComplete
    ? summary
    : (progress ?? (scan.isRunning ? t.scanning : t.incomplete));
  return (
    <>
      {scan.error && <ErrorAlert error={scan.error} />}
      <div class="row" aria-busy={scan.isRunning}>
        <span class="muted" role="status">
          {describe(searched)}
        </span>
        {!scan.isComplete && (
          <Button small onClick={scan.isRunning ? scan.stop : scan.resume}>
            {scan.isRunning ? t.stop : t.continue}
          </Button>
        )}
      </div>
    </>
  );
}
