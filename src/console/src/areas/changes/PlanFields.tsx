import Plus from "~icons/plus";
import X from "~icons/x";
import type { RolloutPlan, RolloutStage } from "@/lib/messages";
import { Alert, Button, Checkbox, SelectField, TextAreaField, TextField } from "@/ui";
import { t } from "./texts";

// The server's limits.
const STAGES_MAX = 10;
const BAKE_SECONDS_MAX = 86_400;
const REPLACE_SECONDS_MAX = 3600;

const UNITS = (["clients", "percent"] as const).map((value) => ({ value, label: t.units[value] }));

const DEFAULT_PLAN: RolloutPlan = {
  stages: [
    { clients: 1, bakeSeconds: 60 },
    { percent: 10, bakeSeconds: 300 },
    { percent: 50, bakeSeconds: 300 },
    { percent: 100, bakeSeconds: 300 },
  ],
};

interface StageForm {
  size: string;
  unit: "clients" | "percent";
  bake: string;
}

interface PlanForm {
  isStaged: boolean;
  stages: StageForm[];
  services: string;
  conditions: string;
  replaceSeconds: string;
  needsCheck: boolean;
}

export const servicesOf = (plan: RolloutPlan | null) =>
  plan?.services?.map((each) => `${each.groupName}@@${each.serviceName}`).join(", ") ?? "";

export const toPlanForm = (plan: RolloutPlan | null): PlanForm => ({
  isStaged: plan !== null,
  stages: (plan ?? DEFAULT_PLAN).stages.map(({ clients, percent, bakeSeconds }) => ({
    size: String(clients || percent),
    unit: clients ? "clients" : "percent",
    bake: String(bakeSeconds),
  })),
  services: servicesOf(plan),
  conditions: plan?.conditions?.map((text) => text.replaceAll(/\s*\n\s*/g, " ")).join("\n") ?? "",
  replaceSeconds: String(plan?.replaceSeconds ?? ""),
  needsCheck: plan?.check ?? false,
});

/** A plan with the given stages, or none if there are none. */
export const planOf = (stages: RolloutStage[] = []): RolloutPlan | null =>
  stages.length > 0 ? { stages } : null;

export const formatStages = (stages: RolloutStage[]): string =>
  stages.map((stage) => `${stage.clients || `${stage.percent}%`}:${stage.bakeSeconds}s`).join(",");

/** Throws if the stages do not grow. */
export function toPlan(form: PlanForm): RolloutPlan | null {
  const { isStaged, stages, services } = form;
  const conditions = form.conditions.split("\n").filter((line) => line.trim());
  if (!isStaged) return null;
  for (const [index, { unit, size }] of stages.entries()) {
    const next = stages[index + 1];
    if (next && (next.unit === unit ? Number(next.size) <= Number(size) : unit === "percent"))
      throw new Error(t.stagesMustGrow);
  }
  return {
    stages: stages.map(({ size, unit, bake }) => ({
      [unit]: Number(size),
      bakeSeconds: Number(bake),
    })),
    services: services
      .split(/[\s,，]+/)
      .filter(Boolean)
      .map((name) => {
        const [serviceName = "", groupName = "DEFAULT_GROUP"] = name.split("@@").reverse();
        return { groupName, serviceName };
      }),
    conditions: conditions.length > 0 ? conditions : undefined,
    replaceSeconds: Number(form.replaceSeconds) || undefined,
    check: form.needsCheck || undefined,
  };
}

export const GateLimits = () => <Alert title={t.gateTitle}>{t.gateLimits}</Alert>;

interface Props {
  value: PlanForm;
  onChange: (value: PlanForm) => void;
}

export function StageFields({ value, onChange }: Props) {
  const { stages } = value;
  const setStages = (stages: StageForm[]) => onChange({ ...value, stages });
  const row = (stage: StageForm, index: number) => {
    const name = t.stage(index + 1);
    const update = (part: Partial<StageForm>) =>
      setStages(stages.with(index, { ...stage, ...part }));
    const number = { inline: true, required: true, type: "number", min: 1 } as const;
    return (
      <div key={index}>
        <span class="muted">{index + 1}</span>
        <TextField
          {...number}
          label={`${name}: ${t.size}`}
          max={stage.unit === "percent" ? 100 : undefined}
          value={stage.size}
          onChange={(size) => update({ size })}
        />
        <SelectField
          inline
          label={`${name}: ${t.unit}`}
          options={UNITS}
          value={stage.unit}
          onChange={(unit) => update({ unit })}
        />
        <TextField
          {...number}
          label={`${name}: ${t.bakeSeconds}`}
          max={BAKE_SECONDS_MAX}
          value={stage.bake}
          onChange={(bake) => update({ bake })}
        />
        <Button
          variant="ghost"
          icon={X}
          label={`${t.remove} ${name}`}
          disabled={stages.length === 1}
          onClick={() => setStages(stages.toSpliced(index, 1))}
        />
      </div>
    );
  };
  return (
    <div class="change-plan">
      <div aria-hidden="true">
        {["", t.size, t.unit, t.bakeSeconds].map((label) => (
          <span key={label}>{label}</span>
        ))}
      </div>
      {stages.map(row)}
      <Button
        small
        icon={Plus}
        disabled={stages.length >= STAGES_MAX}
        onClick={() => setStages([...stages, { size: "100", unit: "percent", bake: "300" }])}
      >
        {t.addStage}
      </Button>
    </div>
  );
}

export function PlanFields({ value, onChange }: Props) {
  return (
    <>
      <Checkbox
        label={t.rollOutInStages}
        checked={value.isStaged}
        onChange={(isStaged) => onChange({ ...value, isStaged })}
      />
      {value.isStaged && (
        <>
          <div class="grid-2">
            <StageFields value={value} onChange={onChange} />
            <div class="stack">
              <TextField
                mono
                label={t.watchedServices}
                hint={t.servicesHint}
                value={value.services}
                onChange={(services) => onChange({ ...value, services })}
              />
              <TextField
                type="number"
                min={1}
                max={REPLACE_SECONDS_MAX}
                label={t.replaceSeconds}
                hint={t.replaceHint}
                value={value.replaceSeconds}
                onChange={(replaceSeconds) => onChange({ ...value, replaceSeconds })}
              />
            </div>
          </div>
          <TextAreaField
            mono
            rows={2}
            label={t.conditions}
            hint={t.conditionsHint}
            value={value.conditions}
            onChange={(conditions) => onChange({ ...value, conditions })}
          />
          <Checkbox
            label={t.requireCheck}
            checked={value.needsCheck}
            onChange={(needsCheck) => onChange({ ...value, needsCheck })}
          />
          <p class="muted small">{t.gates}</p>
          <GateLimits />
        </>
      )}
    </>
  );
}
