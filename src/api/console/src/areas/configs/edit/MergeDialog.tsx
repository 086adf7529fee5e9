import { useState } from "preact/hooks";
import { Alert, FormDialog } from "@/ui";
import type { MergePiece } from "../api";
import { t } from "../texts";

type Choice = "mine" | "theirs" | "both";

/** The merged content, or `null` while a conflict has no choice. Choices are by index of the piece. */
export function resolve(pieces: MergePiece[], choices: Record<number, Choice> = {}): string | null {
  const texts = pieces.map((piece, index) => {
    if ("text" in piece) return piece.text;
    const choice = choices[index];
    if (choice !== "both") return choice && piece[choice];
    // At the end of the content, the first side may lack its newline.
    const needsBreak = /[^\r\n]$/.test(piece.mine) && piece.theirs !== "";
    return piece.mine + (needsBreak ? "\n" : "") + piece.theirs;
  });
  return texts.includes(undefined) ? null : texts.join("");
}

interface Props {
  pieces: MergePiece[];
  author: string;
  onResolve: (content: string) => Promise<void>;
  onClose: () => void;
}

export function MergeDialog({ pieces, author, onResolve, onClose }: Props) {
  const [choices, setChoices] = useState<Record<number, Choice>>({});
  const content = resolve(pieces, choices);
  async function submit() {
    if (content !== null) await onResolve(content);
    return false;
  }
  const option = (index: number, choice: Choice, label: string, text?: string) => (
    <label class={`config-choice config-choice-${choice}`}>
      <span class="checkbox">
        <input
          type="radio"
          name={`conflict-${index}`}
          checked={choices[index] === choice}
          onChange={() => setChoices({ ...choices, [index]: choice })}
        />
        {label}
      </span>
      {text !== undefined && <pre class="code-block">{text || t.empty}</pre>}
    </label>
  );
  return (
    <FormDialog
      wide
      title={t.resolveConflicts}
      submitLabel={t.continue}
      submitDisabled={content === null}
      onSubmit={submit}
      onClose={onClose}
    >
      <Alert tone="warning">{t.conflicts(author)}</Alert>
      {pieces.map((piece, index) => {
        if ("text" in piece) return null;
        const previous = pieces[index - 1];
        const line =
          previous && "text" in previous ? previous.text.trimEnd().split("\n").at(-1)?.trim() : "";
        return (
          <fieldset key={index} class="config-conflict">
            <legend>{line ? t.afterLine(line) : t.atStart}</legend>
            {option(index, "mine", t.mine, piece.mine)}
            {option(index, "theirs", t.theirs(author), piece.theirs)}
            {option(index, "both", t.both)}
          </fieldset>
        );
      })}
    </FormDialog>
  );
}
