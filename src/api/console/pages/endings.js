// A text area turns every line end into LF. What a text had is put back.

/**
 * The edited text with the line ends of the opened one; new lines get the one that it begins with.
 * @param {string} opened
 * @param {string} edited as a text area has it
 */
export function withEndings(opened, edited) {
  const before = opened.split(/\r\n|\r|\n/);
  const ends = opened.match(/\r\n|\r|\n/g) ?? [];
  if (ends.every((end) => end === "\n")) return edited;
  const after = edited.split("\n");
  const shorter = Math.min(before.length, after.length);
  let start = 0;
  while (start < shorter && before[start] === after[start]) start++;
  let last = 0;
  while (last < shorter - start && before.at(-1 - last) === after.at(-1 - last)) last++;
  const moved = before.length - after.length;
  const endOf = (at) => (at < start ? ends[at] : at >= after.length - last ? ends[at + moved] : ends[0]) ?? ends[0];
  return after.map((line, at) => (at + 1 < after.length ? line + endOf(at) : line)).join("");
}
