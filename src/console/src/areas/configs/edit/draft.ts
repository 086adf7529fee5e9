// Unpublished edits stay in the tab's session storage until they are published or discarded.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { TOKEN_KEY } from "@/lib/api";
import type { ResourceKey } from "@/lib/router";
import { useMe } from "@/lib/session";
import type { Fields, Mode } from "./form";

const SAVE_AFTER_MS = 300;

export interface Draft {
  /** Of the content that the edit began with, so that later publishes by others are noticed. */
  baseMd5: string;
  content: string;
  edits: Partial<Fields>;
}

/** Each mode has its own draft: one for all clients must never appear in a gray release's editor. */
export const draftKey = ({ namespace, group, name }: ResourceKey, mode: Mode) =>
  `nacre.draft ${JSON.stringify([namespace, group, name, mode])}`;

/** Returns false if the browser has no room for it. */
function saveDraft(key: string, draft: Draft): boolean {
  try {
    sessionStorage.setItem(key, JSON.stringify(draft));
    return true;
  } catch {
    // An older draft would be mistaken for this one.
    sessionStorage.removeItem(key);
    return false;
  }
}

export function useDraft(key: string, initial: Draft) {
  const [restored] = useState(
    () => JSON.parse(sessionStorage.getItem(key) ?? "null") as Draft | null,
  );
  const [draft, setDraft] = useState(restored ?? initial);
  const [isRestored, setIsRestored] = useState(restored !== null);
  const [isTooLarge, setIsTooLarge] = useState(false);
  const isDirty = draft.content !== initial.content || Object.keys(draft.edits).length > 0;
  // What to keep; nothing once the edit has ended.
  const pending = useRef<Draft | null>(null);
  const hasEnded = useRef(false);
  pending.current = isDirty && !hasEnded.current ? draft : null;

  // The cleanup of `useEffect` runs after the next paint, so the timer could save after a logout.
  useLayoutEffect(() => {
    const timer = setTimeout(() => {
      if (pending.current) setIsTooLarge(!saveDraft(key, pending.current));
      else sessionStorage.removeItem(key);
    }, SAVE_AFTER_MS);
    return () => clearTimeout(timer);
  }, [key, draft]);

  const { loginsOn } = useMe();
  useLayoutEffect(() => {
    const save = () => {
      // A logout clears the storage, and must leave no draft behind.
      if (loginsOn && !sessionStorage.getItem(TOKEN_KEY)) return;
      if (pending.current) saveDraft(key, pending.current);
      else sessionStorage.removeItem(key);
    };
    // Closing the tab would lose the draft.
    const warn = (event: Event) => {
      save();
      if (pending.current) event.preventDefault();
    };
    addEventListener("beforeunload", warn);
    return () => {
      removeEventListener("beforeunload", warn);
      save();
    };
  }, [key, loginsOn]);

  return {
    draft,
    setDraft,
    isDirty,
    isRestored,
    isTooLarge: isTooLarge && isDirty,
    reset() {
      setDraft(initial);
      setIsRestored(false);
    },
    /** Drops the draft after a publish or a cancellation. */
    end() {
      hasEnded.current = true;
      pending.current = null;
      sessionStorage.removeItem(key);
    },
  };
}
