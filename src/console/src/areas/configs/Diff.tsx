import { Fragment } from "preact";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { common } from "@/lib/texts";
import { Alert, Async, Masked, SecretsToggle } from "@/ui";
import { type Changes, type Details, type DiffLine, type Sides, review } from "./api";
import { t } from "./texts";

const LINE_CLASSES = { "+": "diff-added", "-": "diff-removed", " ": undefined };

function Line({ kind, before, after, parts, isOpen, secrets = [] }: DiffLine) {
  function render(from: number, to: number) {
    let start = 0;
    return parts.map((part, index) => {
      const visible = part.slice(Math.max(from - start, 0), Math.max(to - start, 0));
      const text = visible.replaceAll("\r", kind === " " ? "" : "␍");
      start += part.length;
      return index % 2 && text ? <mark key={index}>{text}</mark> : text;
    });
  }
  return (
    <tr class={LINE_CLASSES[kind]}>
      <td class="diff-number">{before}</td>
      <td class="diff-number">{after}</td>
      <td class="diff-sign">{kind}</td>
      <td>
        <Masked text={parts.join("")} secrets={secrets} render={render} />
        {isOpen && kind !== " " && <span class="diff-note">{t.noNewline}</span>}
      </td>
    </tr>
  );
}

export function Diff({ changes }: { changes: Changes | null }) {
  if (!changes) return <Alert tone="warning">{t.tooLarge}</Alert>;
  if (changes.hunks.length === 0) return <p class="muted">{t.sameContent}</p>;
  return (
    <div class="diff" role="group" aria-label={t.changes} tabIndex={0}>
      <p class="diff-summary">{t.linesChanged(changes.added, changes.cut)}</p>
      <table>
        <tbody>
          {changes.hunks.map((hunk, index) => (
            <Fragment key={index}>
              {index > 0 && (
                <tr class="diff-gap">
                  <td colSpan={4}>⋯</td>
                </tr>
              )}
              {hunk.map((line, index) => (
                <Line key={index} {...line} />
              ))}
            </Fragment>
          ))}
        </tbody>
      </table>
      {!changes.isWhole && <p class="diff-summary">{t.diffTruncated}</p>}
      {changes.hunks.flat().some((line) => line.secrets) && <SecretsToggle />}
    </div>
  );
}

/** Has the server compare two contents. `config` names a configuration that the user may read. */
export function ContentDiff({
  config,
  before,
  after,
  sides,
}: {
  config: ResourceKey;
  before: string;
  after: string;
  sides: Sides;
}) {
  const query = useQuery(
    (signal) => review(config, { content: after, before, type: "text", sides }, signal),
    [before, after],
  );
  return <Async query={query}>{({ changes }) => <Diff changes={changes} />}</Async>;
}

export type FieldChange = [label: string, before: string, after: string];

export function changedDetails(
  before: Partial<Details> | null,
  after: Partial<Details>,
): FieldChange[] {
  const labels = {
    type: t.format,
    desc: common.description,
    appName: t.application,
    configTags: t.tags,
    // Only the API sets these, but an approver must see everything that a change writes.
    use: "use",
    effect: "effect",
    schema: "schema",
  };
  return (Object.keys(labels) as (keyof typeof labels)[])
    .map((field): FieldChange => [labels[field], before?.[field] ?? "", after[field] ?? ""])
    .filter(([, from, to]) => from !== to);
}

export function FieldChanges({ changes }: { changes: FieldChange[] }) {
  if (changes.length === 0) return null;
  return (
    <dl class="diff-fields">
      {changes.map(([label, before, after]) => (
        <Fragment key={label}>
          <dt>{label}</dt>
          <dd>
            {before && (
              <>
                <del>{before}</del> →{" "}
              </>
            )}
            {after ? <ins>{after}</ins> : t.empty}
          </dd>
        </Fragment>
      ))}
    </dl>
  );
}
