import { useState } from "preact/hooks";
import { api } from "@/lib/api";
import { refreshAll } from "@/lib/query";
import { common } from "@/lib/texts";
import { Alert, confirm, FormDialog, SelectField, TextField, toast } from "@/ui";
import {
  type Connections,
  type Limits,
  LIMITS_PATH,
  mergeRules,
  MODES,
  type Outcome,
  PERIODS,
  type Rule,
} from "./api";
import { t } from "./texts";

const MAX_COUNT = 4_294_967_295;

const nodeCount = ({ nodes, silent }: Limits) => nodes.length + silent.length;

function report({ silent, refused }: Outcome, success: string): void {
  const missed = [...silent, ...refused.map(({ node, why }) => `${node} (${why})`)];
  if (missed.length > 0) toast.error(new Error(t.notApplied(missed.join(", "))));
  else toast.success(success);
  refreshAll();
}

export function RuleDialog({
  rule,
  limits,
  close,
}: {
  rule?: Rule;
  limits: Limits;
  close: () => void;
}) {
  const [pointName, setPointName] = useState(rule?.pointName ?? "");
  const [maxCount, setMaxCount] = useState(String(rule?.maxCount ?? ""));
  const [period, setPeriod] = useState(rule?.period ?? "SECONDS");
  const [monitorType, setMonitorType] = useState(rule?.monitorType ?? "intercept");
  // A request type has one rule, which adding another would replace.
  const taken = new Set(mergeRules(limits.nodes).map((each) => each.pointName));
  const points = limits.points.map((value) => ({
    value,
    label: value,
    disabled: taken.has(value),
  }));
  const rejectsAll = maxCount !== "" && Number(maxCount) === 0 && monitorType === "intercept";
  const submit = async () =>
    report(await api.put(LIMITS_PATH, { pointName, maxCount, period, monitorType }), t.ruleSaved);
  return (
    <FormDialog
      title={rule ? t.editNamed(rule.pointName) : t.addRule}
      danger={rejectsAll}
      onSubmit={submit}
      onClose={close}
    >
      {!rule && (
        <SelectField
          required
          label={t.requestType}
          value={pointName}
          options={[{ value: "", label: t.choose }, ...points]}
          onChange={setPointName}
        />
      )}
      <div class="grid-2">
        <TextField
          label={t.maxRequests}
          type="number"
          required
          min={0}
          max={MAX_COUNT}
          value={maxCount}
          onChange={setMaxCount}
        />
        <SelectField
          label={t.period}
          value={period}
          options={PERIODS.map((value) => ({ value, label: t.periods[value] }))}
          onChange={setPeriod}
        />
      </div>
      <SelectField
        label={t.overLimit}
        value={monitorType}
        options={MODES.map((value) => ({ value, label: t.modes[value] }))}
        onChange={setMonitorType}
      />
      <Alert tone={rejectsAll ? "warning" : "info"}>
        {rejectsAll && `${t.rejectsAll} `}
        {t.reach(nodeCount(limits))}
      </Alert>
    </FormDialog>
  );
}

export function deleteRule({ pointName }: Rule, limits: Limits): void {
  void confirm({
    title: t.deleteNamed(pointName),
    reach: <p>{t.deleteReach(nodeCount(limits))}</p>,
    action: common.delete,
    danger: true,
    run: async () => report(await api.delete(LIMITS_PATH, { pointName }), t.ruleDeleted),
  });
}

export function ConnectionsDialog({
  opened,
  limits,
  close,
}: {
  opened: Connections;
  limits: Limits;
  close: () => void;
}) {
  const [countLimit, setCountLimit] = useState(
    opened.countLimit < 0 ? "" : String(opened.countLimit),
  );
  const [monitorIpList, setMonitorIpList] = useState(opened.monitorIpList.join(", "));
  const open = Math.max(...limits.nodes.map(({ connections }) => connections.open));
  const isReached = countLimit !== "" && Number(countLimit) <= open;
  const submit = async () =>
    report(await api.put(`${LIMITS_PATH}/connections`, { countLimit, monitorIpList }), t.ruleSaved);
  return (
    <FormDialog title={t.editConnections} danger={isReached} onSubmit={submit} onClose={close}>
      <TextField
        label={t.maxConnections}
        hint={t.maxConnectionsHint}
        type="number"
        min={0}
        value={countLimit}
        onChange={setCountLimit}
      />
      <TextField
        mono
        label={t.loggedClients}
        hint={t.loggedClientsHint}
        value={monitorIpList}
        onChange={setMonitorIpList}
      />
      <Alert tone={isReached ? "warning" : "info"}>
        {isReached && `${t.limitReached(open)} `}
        {t.reach(nodeCount(limits))}
      </Alert>
    </FormDialog>
  );
}
