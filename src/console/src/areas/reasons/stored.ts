// Texts that the server has stored in comments and events. Stored records have no codes, so these
// are translated by their wording.

import { defineTexts } from "@/lib/i18n";

const PHRASES = defineTexts<[RegExp, string][]>(
  [[/^(change \d+: )?Revert change (\d+)$/, "$1Roll back change $2"]],
  [
    [/^change (\d+): Revert change (\d+)$/, "变更单 $1：回滚变更单 $2"],
    [/^change (\d+): Roll back to (.+ UTC)$/, "变更单 $1：回滚到 $2"],
    [/^Roll back to (.+ UTC)$/, "回滚到 $1"],
    [/^change (\d+)(?=$|: )/, "变更单 $1"],
    [/^Revert change (\d+)$/, "回滚变更单 $1"],
    [/^mirror of (\S+)$/, "$1 的镜像"],
    [/^another writer has published or deleted (\S+)$/, "$1 已被其他写入方发布或删除"],
    [/^(.+) can no longer approve$/, "$1 已无权批准"],
    [/^failed applications: (\d+)$/, "失败的应用：$1"],
    [/^no result yet$/, "尚无查询结果"],
    [/^the result is empty$/, "查询结果为空"],
    [/^the result for (.+) is empty$/, "$1 的查询结果为空"],
  ],
);

/** Returns any other text unchanged. */
export function translateStored(text: string): string {
  const phrase = PHRASES.find(([pattern]) => pattern.test(text));
  return phrase ? text.replace(...phrase) : text;
}
