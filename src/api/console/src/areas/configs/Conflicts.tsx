import type { MergePiece } from "./api";
import { t } from "./texts";

type Choice = "mine" | "theirs" | "both";

/** By index of the piece. */
export type Choices = Record<number, Choice>;

/** The merged content, or `null` while a conflict has no choice. */
export function resolve(pieces: MergePiece[], choices: Choices = {}): string | null {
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
  labels: Record<Choice, string>;
  choices: Choices;
  onChange: (choices: Choices) => void;
}

export function Conflicts({ pieces, labels, choices, onChange }: Props) {
  const option = (index: number, choice: Choice, label: string, text?: string) => (
    <label class={`config-choice config-choice-${choice}`}>
      <span class="checkbox">
        <input
          type="radio"
          name={`conflict-${index}`}
          checked={choices[index] === choice}
          onChange={() => onChange({ ...choices, [index]: choice })}
        />
        {label}
      </span>
      {text !== undefined && <pre class="code-block">{text || t.empty}</pre>}
    </label>
  );
  return (
    <>
      {pieces.map((piece, index) => {
        if ("text" in piece) return null;
        const previous = pieces[index - 1];
        const line =
          previous && "text" in previous ? previous.text.trimEnd().split("\n").at(-1)?.trim() : "";
        return (
          <fieldset key={index} class="config-conflict">
            <legend>{line ? t.afterLine(line) : t.atStart}</legend>
            {option(index, "mine", labels.mine, piece.mine)}
            {option(index, "theirs", labels.theirs, piece.theirs)}
            {option(index, "both", labels.both)}
          </fieldset>
        );
      })}
    </>
  );
}
