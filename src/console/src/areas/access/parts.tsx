// Components that the pages of users and roles share.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { describeResource } from "@/lib/resources";
import { common } from "@/lib/texts";
import { Badge, Checkbox, SearchField } from "@/ui";
import { ON_CALL, PROVIDER_MEMBER, type Permission, distinct, permissionKey } from "./model";
import { t } from "./texts";

const MAX_CHOICES = 100;
const FILTER_FROM = 12;

export const memberName = (username: string) =>
  username === PROVIDER_MEMBER ? t.providerGroups : username;

export function PermissionList({ permissions }: { permissions: Permission[] }) {
  if (permissions.length === 0) return <span class="muted">{t.noPermissions}</span>;
  const label = (resource: string) =>
    resource === ON_CALL ? t.onCall : describeResource(resource);
  return (
    <span class="access-badges">
      {distinct(permissions).map((each) => (
        <Badge
          key={permissionKey(each)}
          tone={each.action === "r" ? "neutral" : "info"}
          title={each.resource}
        >
          {label(each.resource)}: {t.actions[each.action]}
        </Badge>
      ))}
    </span>
  );
}

export interface EditorProps<T> {
  legend: string;
  value: T[];
  onChange: (value: T[]) => void;
}

interface ChoicesProps extends EditorProps<string> {
  options: string[];
  hint?: string;
  labelOf?: (option: string) => string;
  detail?: (option: string) => ComponentChildren;
}

/** Checkboxes, with a filter if there are many. */
export function Choices({
  legend,
  hint,
  options,
  value,
  onChange,
  detail,
  labelOf = memberName,
}: ChoicesProps) {
  const [filter, setFilter] = useState("");
  const matching = options.filter((option) =>
    labelOf(option).toLowerCase().includes(filter.toLowerCase()),
  );
  const toggle = (option: string, checked: boolean) =>
    onChange(checked ? [...value, option] : value.filter((other) => other !== option));
  return (
    <fieldset class="access-fieldset">
      <legend>{legend}</legend>
      {hint && <p class="field-hint">{hint}</p>}
      {options.length >= FILTER_FROM && (
        <div>
          <SearchField label={common.search} value={filter} onChange={setFilter} />
        </div>
      )}
      <div class="access-choices">
        {matching.slice(0, MAX_CHOICES).map((option) => (
          <div key={option} class="row">
            <Checkbox
              label={labelOf(option)}
              checked={value.includes(option)}
              onChange={(checked) => toggle(option, checked)}
            />
            {detail?.(option)}
          </div>
        ))}
        {matching.length > MAX_CHOICES && (
          <p class="muted small">{t.more(matching.length - MAX_CHOICES)}</p>
        )}
      </div>
    </fieldset>
  );
}
