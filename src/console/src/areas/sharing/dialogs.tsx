import { useState } from "preact/hooks";
import ArrowUp from "~icons/arrow-up";
import Plus from "~icons/plus";
import X from "~icons/x";
import { splitList } from "@/lib/format";
import type { Export, Link, Source } from "@/lib/messages";
import { matchesPattern } from "@/lib/pattern";
import { refreshAll } from "@/lib/query";
import { useMe } from "@/lib/session";
import { common } from "@/lib/texts";
import {
  Alert,
  Badge,
  Button,
  Checkbox,
  FormDialog,
  SelectField,
  TextField,
  confirm,
  openDialog,
  toast,
} from "@/ui";
import { Choices } from "../access/parts";
import {
  type ExportForm,
  type LinkForm,
  type Rule,
  allows,
  deleteRule,
  getSharing,
  isPattern,
  saveRule,
} from "./api";
import { sendEdit } from "./risk";
import { t } from "./texts";

// The server's limits.
const SOURCES_MAX = 4;
const MIN_AVAILABLE_MAX = 1000;
const STABLE_SECONDS_MAX = 3600;

const MODES = (["fallback", "merge"] as const).map((value) => ({ value, label: t.modes[value] }));

export const Pattern = ({ groupName, pattern }: Pick<Rule, "groupName" | "pattern">) => (
  <code class="name">
    {groupName}/{pattern}
  </code>
);

async function save(...[type, rule, fields, isWarned = false]: Parameters<typeof saveRule>) {
  const send = (force: boolean) => saveRule(type, rule, fields, force).finally(refreshAll);
  const isSaved = await sendEdit(send, isWarned);
  if (isSaved) toast.success(t.saved);
  return isSaved;
}

function RuleFields({
  rule,
  needsComment,
  onChange,
}: {
  rule: Rule;
  needsComment?: boolean;
  onChange: (rule: Rule) => void;
}) {
  const me = useMe();
  const bind = <K extends keyof Rule>(field: K) => ({
    value: rule[field],
    onChange: (value: Rule[K]) => onChange({ ...rule, [field]: value }),
  });
  const exists = rule.revision > 0;
  const kinds = (["service", "config"] as const).map((value) => ({
    value,
    label: t.kinds[value],
    disabled: !me.isEnabled(`${value}s`),
  }));
  const wildcard = { required: true, mono: true, pattern: "[^*]*\\*?[^*]*", hint: t.patternHint };
  return (
    <>
      <div class="config-fields">
        <TextField
          required
          maxLength={64}
          label={common.name}
          readOnly={exists}
          {...bind("name")}
        />
        <SelectField label={t.kind} options={kinds} disabled={exists} {...bind("kind")} />
        <TextField label={common.group} {...wildcard} {...bind("groupName")} />
        <TextField label={t.names[rule.kind]} {...wildcard} {...bind("pattern")} />
      </div>
      {rule.kind === "service" && (
        <Checkbox
          label={t.dubbo}
          hint={t.dubboHint}
          checked={rule.dubbo ?? false}
          onChange={(dubbo) => onChange({ ...rule, dubbo })}
        />
      )}
      <TextField label={t.comment} required={needsComment} {...bind("comment")} />
    </>
  );
}

/** The links that use an export. Those outside `consumers` are about to lose it. */
function Dependents({ dependents, consumers }: Pick<Export, "dependents" | "consumers">) {
  const me = useMe();
  if (dependents.length === 0) return <p class="muted">{t.noDependents}</p>;
  return (
    <>
      <Alert tone="warning">{t.dependentsReach(dependents.length)}</Alert>
      <ul class="config-list" tabIndex={0} aria-label={t.usedBy}>
        {dependents.map((link) => (
          <li key={`${link.namespaceId}/${link.name}`}>
            <span class="grow">
              <strong>{me.namespaceName(link.namespaceId)}</strong> · {link.name} ·{" "}
              <Pattern {...link} />
            </span>
            {!allows(consumers, link.namespaceId) && <Badge tone="danger">{t.losesAccess}</Badge>}
          </li>
        ))}
      </ul>
    </>
  );
}

const LostRoles = ({ roles }: { roles: string[] }) =>
  roles.length > 0 ? <Alert tone="warning">{t.rolesLose(roles.join(", "))}</Alert> : null;

/** The consumers of an export or a mirror, and the fields that edit them. */
export function useConsumers(opened: Pick<Export, "namespaceId" | "consumers">, hint: string) {
  const me = useMe();
  const openedIds = opened.consumers.filter((each) => !isPattern(each));
  const [ids, setIds] = useState(openedIds);
  const [patterns, setPatterns] = useState(opened.consumers.filter(isPattern).join(", "));
  const others = me.namespaces
    .map(({ namespace }) => namespace)
    .filter((id) => id !== opened.namespaceId && !me.mirrorOf(id));
  const fields = (
    <>
      <Choices
        legend={t.consumers}
        hint={hint}
        options={[...new Set([...openedIds, ...others])]}
        labelOf={me.namespaceName}
        value={ids}
        onChange={setIds}
      />
      <TextField
        mono
        label={t.consumerPatterns}
        hint={t.consumerPatternsHint}
        value={patterns}
        onChange={setPatterns}
      />
    </>
  );
  const consumers = [...ids, ...splitList(patterns)];
  return [consumers, fields] as const;
}

const isNarrower = (rule: Rule, old: Rule) =>
  !matchesPattern(rule.groupName.trim(), old.groupName) ||
  !matchesPattern(rule.pattern.trim(), old.pattern) ||
  (!!old.dubbo && !rule.dubbo);

function ExportDialog({ opened, close }: { opened: ExportForm; close: () => void }) {
  const [rule, setRule] = useState<Rule>(opened);
  const [consumers, consumerFields] = useConsumers(opened, t.consumersHint);
  const [roleText, setRoleText] = useState(opened.roles?.join(", ") ?? "");
  const [counts, setCounts] = useState(opened.countInRollouts ?? true);
  const [interfaceText, setInterfaceText] = useState(opened.dubboInterfaces ?? "");
  const hasDubbo = rule.kind === "service" && !!rule.dubbo;
  const interfaces = (hasDubbo && interfaceText.trim()) || undefined;
  const losesInterfaces =
    !!opened.dubbo && !matchesPattern(interfaces ?? "*", opened.dubboInterfaces ?? "*");
  const roles = splitList(roleText);
  const lostRoles = opened.roles?.filter((role) => !roles.includes(role)) ?? [];
  const isLinkLost = opened.dependents.some((link) => !allows(consumers, link.namespaceId));
  const isUsed = opened.dependents.length > 0 || !!opened.roles?.length;
  const isNarrowed = isUsed && (isNarrower(rule, opened) || losesInterfaces);
  const isWarned = isLinkLost || lostRoles.length > 0 || isNarrowed;
  const submit = () =>
    save(
      "export",
      rule,
      {
        consumers,
        roles,
        dubboInterfaces: interfaces,
        countInRollouts: counts,
      },
      isWarned,
    );
  return (
    <FormDialog
      wide
      title={opened.revision ? t.editExport : t.createExport}
      danger={isWarned}
      submitDisabled={consumers.length + roles.length === 0}
      onSubmit={submit}
      onClose={close}
    >
      <RuleFields rule={rule} onChange={setRule} />
      {hasDubbo && (
        <TextField
          mono
          required={isPattern(rule.pattern)}
          label={t.interfaces}
          hint={t.interfacesHint}
          value={interfaceText}
          onChange={setInterfaceText}
        />
      )}
      {consumerFields}
      <Checkbox label={t.countInRollouts} checked={counts} onChange={setCounts} />
      <TextField mono label={t.roles} hint={t.rolesHint} value={roleText} onChange={setRoleText} />
      <LostRoles roles={lostRoles} />
      {isNarrowed && <Alert tone="warning">{t.narrowed}</Alert>}
      {opened.revision > 0 && <Dependents dependents={opened.dependents} consumers={consumers} />}
    </FormDialog>
  );
}

function SourceFields({
  rule,
  offers,
  sources,
  onChange,
}: {
  rule: Rule;
  offers: Rule[];
  sources: Source[];
  onChange: (sources: Source[]) => void;
}) {
  const me = useMe();
  const offered = offers.filter(({ kind }) => kind === rule.kind);
  const ids = new Set(["", ...[...offered, ...sources].map(({ namespaceId }) => namespaceId)]);
  const options = [...ids].map((value) => ({
    value,
    label: value ? me.namespaceName(value) : t.selectSource,
    disabled: !value,
  }));
  const row = (source: Source, index: number) => {
    const name = `${t.source} ${index + 1}`;
    const update = (part: Partial<Source>) => onChange(sources.with(index, { ...source, ...part }));
    const others = sources.toSpliced(index, 1);
    return (
      <div key={index} class="sharing-source">
        <SelectField
          inline
          required
          label={name}
          options={options}
          value={source.namespaceId}
          onChange={(namespaceId) => update({ namespaceId })}
        />
        <TextField
          inline
          label={`${name}: ${common.group}`}
          placeholder={t.sameGroup}
          disabled={rule.groupName.includes("*") && !source.groupName}
          value={source.groupName}
          onChange={(groupName) => update({ groupName })}
        />
        <Button
          variant="ghost"
          icon={ArrowUp}
          label={t.moveUp(name)}
          disabled={index === 0}
          onClick={() => onChange(others.toSpliced(index - 1, 0, source))}
        />
        <Button
          variant="ghost"
          icon={X}
          label={t.remove(name)}
          disabled={others.length === 0}
          onClick={() => onChange(others)}
        />
      </div>
    );
  };
  return (
    <fieldset class="access-fieldset">
      <legend>{t.sources}</legend>
      {offered.length > 0 ? (
        <p class="field-hint">{t.sourcesHint}</p>
      ) : (
        <Alert tone="warning">{t.noOffers}</Alert>
      )}
      {sources.map(row)}
      <div>
        <Button
          small
          icon={Plus}
          disabled={sources.length >= SOURCES_MAX}
          onClick={() => onChange([...sources, { namespaceId: "", groupName: "" }])}
        >
          {t.addSource}
        </Button>
      </div>
    </fieldset>
  );
}

function LinkDialog({
  opened,
  offers,
  close,
}: {
  opened: LinkForm;
  offers: Rule[];
  close: () => void;
}) {
  const isProtected = useMe().isProtected(opened.namespaceId);
  const [rule, setRule] = useState<Rule>(opened);
  const [sources, setSources] = useState<Source[]>(opened.sources);
  const [mode, setMode] = useState(opened.mode ?? "fallback");
  const [minAvailable, setMinAvailable] = useState(String(opened.minAvailable ?? 1));
  const [stableSeconds, setStableSeconds] = useState(String(opened.stableSeconds ?? 30));
  const [bypassApproval, setBypassApproval] = useState(opened.bypassApproval ?? false);
  const isService = rule.kind === "service";
  const fallback = mode === "fallback" && {
    minAvailable: Number(minAvailable),
    stableSeconds: Number(stableSeconds),
  };
  const submit = () =>
    save("link", rule, {
      sources: sources.map(({ namespaceId, groupName }) => ({
        namespaceId,
        groupName: groupName.trim(),
      })),
      ...(isService ? { mode, ...fallback } : { bypassApproval }),
    });
  return (
    <FormDialog
      wide
      title={opened.revision ? t.editLink : t.createLink}
      onSubmit={submit}
      onClose={close}
    >
      <RuleFields rule={rule} needsComment={!isService && bypassApproval} onChange={setRule} />
      <SourceFields rule={rule} offers={offers} sources={sources} onChange={setSources} />
      {isService && (
        <div class="config-fields">
          <SelectField label={t.mode} options={MODES} value={mode} onChange={setMode} />
          {fallback && (
            <>
              <TextField
                required
                type="number"
                min={1}
                max={MIN_AVAILABLE_MAX}
                label={t.minAvailable}
                hint={t.minAvailableHint}
                value={minAvailable}
                onChange={setMinAvailable}
              />
              <TextField
                required
                type="number"
                min={0}
                max={STABLE_SECONDS_MAX}
                label={t.stableSeconds}
                hint={t.stableHint}
                value={stableSeconds}
                onChange={setStableSeconds}
              />
            </>
          )}
        </div>
      )}
      {!isService && (isProtected || opened.bypassApproval) && (
        <Checkbox
          label={t.bypassApproval}
          hint={t.bypassHint}
          checked={bypassApproval}
          onChange={setBypassApproval}
        />
      )}
      <Alert tone="warning">{t.linkReach[rule.kind]}</Alert>
    </FormDialog>
  );
}

/** Reads an export again, because the page's list of its dependents may be paused or old. */
const reread = async (record: ExportForm) =>
  (await getSharing(record.namespaceId)).exports.find(({ name }) => name === record.name) ?? record;

export async function editExport(record: ExportForm): Promise<void> {
  const opened = await reread(record);
  void openDialog((close) => <ExportDialog opened={opened} close={close} />);
}

export async function deleteExport(record: Export): Promise<void> {
  const { name, dependents, roles = [] } = await reread(record);
  const isUsed = dependents.length + roles.length > 0;
  void confirm({
    title: t.deleteExport(name),
    reach: (
      <>
        <LostRoles roles={roles} />
        <Dependents dependents={dependents} consumers={[]} />
      </>
    ),
    action: common.delete,
    danger: true,
    typeToConfirm: isUsed ? name : undefined,
    run: () => deleteRule("export", record, isUsed).finally(refreshAll),
  });
}

export const editLink = (opened: LinkForm, offers: Rule[]): void =>
  void openDialog((close) => <LinkDialog opened={opened} offers={offers} close={close} />);

export const deleteLink = (link: Link): void =>
  void confirm({
    title: t.deleteLink(link.name),
    reach: t.deleteLinkReach,
    action: common.delete,
    danger: true,
    run: () => deleteRule("link", link).finally(refreshAll),
  });
