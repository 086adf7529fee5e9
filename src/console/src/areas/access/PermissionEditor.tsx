// Builds permissions from pickers, and shows what each one covers.

import { useState } from "preact/hooks";
import Plus from "~icons/plus";
import X from "~icons/x";
import { api } from "@/lib/api";
import { useQuery } from "@/lib/query";
import { describeResource } from "@/lib/resources";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import { Alert, Button, ErrorAlert, SelectField, TextField } from "@/ui";
import { type Action, ON_CALL, type Permission } from "./model";
import type { EditorProps } from "./parts";
import { t } from "./texts";

const DEBOUNCE_MS = 200;
const SHOWN_NAMES = 4;

/** With more permissions, each loads its pickers and its preview only on request. */
const EXPANDED_MAX = 4;

const ALL = "*";
const CUSTOM = "";
const ACTIONS = (["r", "rw", "w"] as Action[]).map((value) => ({ value, label: t.actions[value] }));
const TYPES = Object.entries(t.types).map(([value, label]) => ({ value, label }));

interface Parts {
  namespace: string;
  group: string;
  type: string;
  name: string;
}

/** `null` for a resource that the pickers cannot express. */
function parse(resource: string): Parts | null {
  const match = /^([^:]*):([^:]*):(?:\*|(config|naming|ai|lock)\/(.*))$/.exec(resource);
  if (!match) return null;
  const [, namespace, group = ALL, type = ALL, name = ALL] = match;
  return { namespace: namespace || "public", group, type, name };
}

const format = ({ namespace, group, type, name }: Parts) =>
  `${namespace}:${group}:${type === ALL ? ALL : `${type}/${name}`}`;

const loadPreview = (resource: string, signal?: AbortSignal) =>
  api.get("auth/permission/preview", { resource }, { signal });

/** Throws if a permission that was not in `opened` can never match. */
export async function checkPermissions(opened: Permission[], edited: Permission[]) {
  for (const { resource } of edited) {
    if (opened.some((old) => old.resource === resource)) continue;
    if (!(await loadPreview(resource)).valid) throw new Error(t.neverMatches(resource));
  }
}

function usePreview(resource: string) {
  async function load(signal: AbortSignal) {
    if (!resource.trim()) return null;
    await new Promise((done) => setTimeout(done, DEBOUNCE_MS));
    return loadPreview(resource, signal);
  }
  return useQuery(load, [resource]);
}

function Preview({ resource }: { resource: string }) {
  const { data, error, loading } = usePreview(resource);
  if (error) return <ErrorAlert error={error} />;
  if (loading) return <p class="field-hint">{common.loading}</p>;
  if (!data) return null;
  if (!data.valid) return <Alert tone="danger">{t.neverMatches(resource)}</Alert>;
  if (data.unmatched)
    return <Alert tone="warning">{t.coversNothing(describeResource(resource))}</Alert>;

  const { configs, services } = data;
  const names = [configs, services].flatMap((each) => each.names.slice(0, SHOWN_NAMES));
  const rest = names.length < configs.count + services.count ? ["…"] : [];
  return (
    <p class="field-hint name" role="status">
      <code>{resource}</code>{" "}
      {names.length > 0 && t.covers(configs.count, services.count, [...names, ...rest].join(", "))}
    </p>
  );
}

interface PickerProps {
  label: string;
  allLabel: string;
  options: string[];
  value: string;
  onChange: (value: string) => void;
}

/** Selects everything or an existing name, or takes a pattern. */
function Picker({ label, allLabel, options, value, onChange }: PickerProps) {
  const [isTyping, setTyping] = useState(false);
  const isCustom = isTyping || ![ALL, ...options].includes(value);
  const choose = (next: string) => {
    setTyping(next === CUSTOM);
    onChange(next);
  };
  const type = (next: string) => {
    setTyping(true);
    onChange(next.trim());
  };
  return (
    <div class="access-picker">
      <SelectField
        inline
        label={label}
        value={isCustom ? CUSTOM : value}
        onChange={choose}
        options={[
          { value: ALL, label: allLabel },
          { value: CUSTOM, label: t.otherPattern },
          ...options.map((option) => ({ value: option, label: option })),
        ]}
      />
      {isCustom && (
        <TextField
          inline
          mono
          required
          label={t.patternOf(label)}
          placeholder="pay-*"
          value={value}
          onChange={type}
        />
      )}
    </div>
  );
}

function PartPickers({ parts, onChange }: { parts: Parts; onChange: (resource: string) => void }) {
  const update = (change: Partial<Parts>) => onChange(format({ ...parts, ...change }));
  const inNamespace = usePreview(`${parts.namespace}:*:*`).data;
  const inGroup = usePreview(parts.type === ALL ? "" : format({ ...parts, name: ALL })).data;
  // A colon separates the parts of a permission, so only a star matches it in a group.
  const groups = (inNamespace?.groups ?? []).filter((group) => !group.includes(":"));
  return (
    <div class="access-parts">
      <Picker
        label={common.group}
        allLabel={t.allGroups}
        options={groups}
        value={parts.group}
        onChange={(group) => update({ group })}
      />
      <SelectField
        inline
        label={t.type}
        value={parts.type}
        options={TYPES}
        onChange={(type) => update({ type, name: ALL })}
      />
      {parts.type !== ALL && (
        <Picker
          key={parts.type}
          label={common.name}
          allLabel={t.allNames}
          options={inGroup ? [...inGroup.configs.names, ...inGroup.services.names] : []}
          value={parts.name}
          onChange={(name) => update({ name })}
        />
      )}
    </div>
  );
}

interface RowProps {
  value: Permission;
  isExpanded: boolean;
  onChange: (change: Partial<Permission>) => void;
  onExpand: () => void;
  onRemove: () => void;
}

function PermissionRow({ value: { resource, action }, isExpanded, onChange, ...props }: RowProps) {
  const [isTyping, setTyping] = useState(false);
  const namespaces = [
    ...useMe().namespaces.map(({ namespace, name }) => ({
      value: namespace,
      label: name || namespace,
    })),
    { value: ALL, label: t.allNamespaces },
  ];
  const parsed = isTyping ? null : parse(resource);
  const parts = namespaces.some(({ value }) => value === parsed?.namespace) ? parsed : null;
  const isOnCall = resource === ON_CALL && action !== "w";

  function choose(namespace: string) {
    setTyping(namespace === CUSTOM);
    if (namespace === ON_CALL) onChange({ resource: ON_CALL, action: "r" });
    else if (namespace === CUSTOM) onChange({ resource: "" });
    else onChange({ resource: parts ? format({ ...parts, namespace }) : `${namespace}:*:*` });
  }
  function type(next: string) {
    setTyping(true);
    onChange({ resource: next.trim() });
  }

  return (
    <div class="access-permission">
      <SelectField
        inline
        label={common.namespace}
        value={isOnCall ? ON_CALL : (parts?.namespace ?? CUSTOM)}
        options={[
          ...namespaces,
          { value: ON_CALL, label: t.onCall },
          { value: CUSTOM, label: t.customResource },
        ]}
        onChange={choose}
      />
      <SelectField
        inline
        label={t.access}
        value={action}
        options={ACTIONS}
        disabled={isOnCall}
        onChange={(next) => onChange({ action: next })}
      />
      <Button variant="ghost" icon={X} label={t.removePermission} onClick={props.onRemove} />
      {isOnCall && <p class="field-hint">{t.onCallHint}</p>}
      {!isOnCall && !parts && (
        <TextField
          inline
          mono
          required
          label={t.resource}
          placeholder={t.resourceHint}
          value={resource}
          onChange={type}
        />
      )}
      {parts && isExpanded && (
        <PartPickers parts={parts} onChange={(next) => onChange({ resource: next })} />
      )}
      {!isOnCall && !isExpanded && (
        <div class="row">
          {parts && <code class="name">{resource}</code>}
          <Button small variant="ghost" onClick={props.onExpand}>
            {t.details}
          </Button>
        </div>
      )}
      {!isOnCall && isExpanded && <Preview resource={resource} />}
    </div>
  );
}

export function PermissionEditor({
  legend,
  hint,
  value,
  onChange,
}: EditorProps<Permission> & { hint?: string }) {
  const [expanded, setExpanded] = useState<number[]>([]);
  // A removal shifts the rows, so all of them start again from their resources.
  const [removals, setRemovals] = useState(0);
  const unused = useMe()
    .namespaces.map(({ namespace }) => `${namespace}:*:*`)
    .find((whole) => !value.some(({ resource }) => resource === whole));

  const expand = (index: number) => setExpanded([...new Set([...expanded, index])]);
  const update = (index: number, change: Partial<Permission>) =>
    onChange(value.map((each, at) => (at === index ? { ...each, ...change } : each)));
  function add() {
    expand(value.length);
    onChange([...value, { resource: unused ?? "", action: "r" }]);
  }
  function remove(index: number) {
    setRemovals(removals + 1);
    setExpanded([]);
    onChange(value.filter((_, at) => at !== index));
  }

  return (
    <fieldset class="access-fieldset">
      <legend>{legend}</legend>
      {hint && <p class="field-hint">{hint}</p>}
      {value.map((permission, index) => (
        <PermissionRow
          key={`${removals} ${index}`}
          value={permission}
          isExpanded={value.length <= EXPANDED_MAX || expanded.includes(index)}
          onChange={(change) => update(index, change)}
          onExpand={() => expand(index)}
          onRemove={() => remove(index)}
        />
      ))}
      <div>
        <Button small icon={Plus} onClick={add}>
          {t.addPermission}
        </Button>
      </div>
    </fieldset>
  );
}
