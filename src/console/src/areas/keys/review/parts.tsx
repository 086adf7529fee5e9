import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import Ellipsis from "~icons/ellipsis";
import type { KeyProblem, KeyValue } from "@/lib/messages";
import { type Range, secretsRevealed } from "@/lib/secrets";
import { useStore } from "@/lib/store";
import { Button, Masked, Name } from "@/ui";
import type { KeyName } from "../api";
import { t } from "./texts";
import "./review.css";

/** What the server puts in the place of a secret. */
const MASK = /\*{6}/g;

const CHARACTERS_SHOWN = 400;

export function Value({ value: { text, masked } }: { value: KeyValue }) {
  const [isWhole, setIsWhole] = useState(false);
  const isMasked = !useStore(secretsRevealed) && masked !== null;
  if (!text) return <span class="muted">{t.empty}</span>;

  const whole = isMasked ? masked : text;
  const shown = isWhole ? whole : whole.slice(0, CHARACTERS_SHOWN);
  const masks = isMasked ? [...shown.matchAll(MASK)] : [];
  const secrets = masks.map(({ 0: mask, index }): Range => [index, index + mask.length]);
  return (
    <span class="key-value">
      <Masked text={shown} secrets={secrets} />
      {shown !== whole && (
        <Button small icon={Ellipsis} label={t.showWhole} onClick={() => setIsWhole(true)} />
      )}
    </span>
  );
}

export const KeyLabel = ({ name: { key, profile } }: { name: KeyName }) => (
  <>
    <code>
      <Name>{key || t.topLevel}</Name>
    </code>{" "}
    {profile && <span class="badge badge-wrap tone-info">{t.profile(profile)}</span>}
  </>
);

/** Why a content is handled as text. */
export const textReason = ({ code, text, line }: KeyProblem) =>
  [t.textReasons[code] ?? text, line && t.atLine(line)].filter(Boolean).join(" ");

const MORE_ROWS_MIN = 100;

interface LimitedProps<T> {
  rows: T[];
  limit: number;
  children: (shown: T[]) => ComponentChildren;
}

/** Renders the first rows of a list of any length, and more on request. */
export function Limited<T>({ rows, limit, children }: LimitedProps<T>) {
  const [count, setCount] = useState(limit);
  const showMore = () => setCount(count + Math.max(limit, MORE_ROWS_MIN));
  return (
    <>
      {children(rows.slice(0, count))}
      {rows.length > count && (
        <div class="key-more">
          <Button small onClick={showMore}>
            {t.more(rows.length - count)}
          </Button>
        </div>
      )}
    </>
  );
}
