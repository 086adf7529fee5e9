// Texts that are not published yet. They stay in their tab, over reloads too.

const key = ({ namespace, group, name }) => `nacre.draft ${JSON.stringify([namespace, group, name])}`;

/** @returns {{text: string, md5: string, fields?: Record<string, string>} | null} the text, the MD5 of the one it began with, and what is beside it */
export const draftOf = (where) => JSON.parse(sessionStorage.getItem(key(where)));

export const dropDraft = (where) => sessionStorage.removeItem(key(where));

export function keepDraft(where, draft) {
  try {
    sessionStorage.setItem(key(where), JSON.stringify(draft));
  } catch {
    dropDraft(where); // Larger than the browser keeps: an older text would mislead.
  }
}
