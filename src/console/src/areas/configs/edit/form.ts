// The editor's fields besides the content, and their validation.

import type { ResourceKey } from "@/lib/router";
import { type Config, type Details, FORMATS, detailsOf } from "../api";
import { FIXED_PRIORITY, type Gray, type Rule, type RuleType } from "../gray";
import { t } from "../texts";

/** What the editor was opened for. Only `create` and `edit` can publish to all clients. */
export type Mode = { kind: "create" | "edit" | "newGray" } | { kind: "gray"; grayName: string };

export interface Fields extends Details {
  name: string;
  group: string;
  audience: "all" | RuleType;
  grayName: string;
  expression: string;
  priority: string;
}

/** The state on the server that an edit applies to. */
export interface Stored {
  config: Config | null;
  gray: Gray | null;
  /** What clients receive through a link, if the namespace has no such configuration. */
  linked?: Pick<Config, "content" | "type">;
}

export type Errors = Partial<Record<keyof Fields | "content", string>>;

const NAME = /^[\p{L}\p{N}_.:-]+$/u;
const IP_ADDRESS = /^((25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(\.(?!$)|$)){4}$|^[\da-f]*:[\da-f:.]+$/i;
const TAG_LENGTH_MAX = 16;

export const isAddress = (text: string) => IP_ADDRESS.test(text);
export const isValidName = (name: string) => NAME.test(name);

function formatOf(name: string): string {
  const extension = /\.(\w+)$/.exec(name.trim().toLowerCase())?.[1] ?? "";
  if (extension === "yml") return "yaml";
  return FORMATS.includes(extension) ? extension : "text";
}

/**
 * Applies the fields that the user changed to a stored state. All others come from that state,
 * so an edit does not revert what another user changed meanwhile.
 */
export function fieldsOf(
  key: ResourceKey,
  mode: Mode,
  { config, gray, linked }: Stored,
  edits: Partial<Fields>,
): Fields {
  const fields: Fields = {
    ...detailsOf(gray ?? config ?? linked ?? { type: formatOf(edits.name ?? "") }),
    name: key.name,
    group: key.group,
    audience: gray?.rule.type ?? (mode.kind === "create" || mode.kind === "edit" ? "all" : "beta"),
    grayName: gray?.grayName ?? "",
    expression: gray?.rule.expr ?? "",
    priority: String(gray?.rule.priority ?? 0),
    ...edits,
  };
  // A release keeps its format and details; a new one has those of its configuration.
  const source = gray ?? config;
  return fields.audience !== "all" && source ? { ...fields, ...detailsOf(source) } : fields;
}

export const targetOf = (namespace: string, { group, name }: Fields): ResourceKey => ({
  namespace,
  group: group.trim(),
  name: name.trim(),
});

const addressesOf = (expression: string) =>
  expression.split(/[\s,;，；、\u200b-\u200f\u2060]+/).filter(Boolean);

/** The gray release to publish, or `null` for a publish to all clients. */
export function releaseOf(mode: Mode, fields: Fields): { name: string; rule: Rule } | null {
  const { audience: type, expression } = fields;
  if (type === "all") return null;
  const expr = type === "beta" ? addressesOf(expression).join(",") : expression.trim();
  if (mode.kind === "gray")
    return { name: mode.grayName, rule: { type, expr, priority: Number(fields.priority) } };
  if (type === "tagv2")
    return {
      name: fields.grayName.trim(),
      rule: { type, expr, priority: Number(fields.priority) },
    };
  return {
    name: type === "beta" ? "beta" : `tag_${expr}`,
    rule: { type, expr, priority: FIXED_PRIORITY[type] },
  };
}

export function validate(mode: Mode, fields: Fields, content: string): Errors {
  const errors: Errors = {};
  const checkName = (field: keyof Fields) => {
    const value = fields[field].trim();
    if (!isValidName(value)) errors[field] = value ? t.invalidName : t.required;
  };
  if (!content.trim()) errors.content = t.emptyContent;
  if (mode.kind === "create") (["name", "group"] as const).forEach(checkName);
  if (fields.audience === "beta") {
    const addresses = addressesOf(fields.expression);
    const invalid = addresses.find((address) => !isAddress(address));
    if (addresses.length === 0) errors.expression = t.required;
    else if (invalid) errors.expression = t.invalidAddress(invalid);
  } else if (fields.audience === "tag" && mode.kind !== "gray") {
    checkName("expression");
    if (fields.expression.trim().length > TAG_LENGTH_MAX)
      errors.expression = t.tooLong(TAG_LENGTH_MAX);
  } else if (fields.audience === "tagv2") {
    checkName("grayName");
    if (!fields.expression.trim()) errors.expression = t.required;
    const priority = fields.priority.trim();
    if (!/^-?\d+$/.test(priority) || Math.abs(Number(priority)) >= FIXED_PRIORITY.tag)
      errors.priority = t.invalidPriority;
  }
  return errors;
}
