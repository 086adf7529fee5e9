import type { ComponentChildren } from "preact";
import { formatDuration } from "@/lib/format";
import type { Change, ChangeClients, Finding, RolloutPlan, RolloutSubject } from "@/lib/messages";
import { type Query, useQuery } from "@/lib/query";
import { common } from "@/lib/texts";
import { Alert, Async, Badge, Card, type Column, Empty, Table, type Tone } from "@/ui";
import { t as configTexts } from "../configs/texts";
import { ProblemTable } from "../diagnosis/Problems";
import { GateLimits, servicesOf } from "./PlanFields";
import { getClients, isDraft, isRollingOut } from "./api";
import { describe } from "./events";
import { TONES } from "./status";
import { t } from "./texts";

function stageStatus(change: Change, number: number): [Tone, string] {
  const { stage, state } = change;
  if (number < stage) return ["success", t.states.completed];
  if (number === stage) return [TONES[state], t.states[state]];
  return ["neutral", isDraft(change) || isRollingOut(change) ? t.pending : t.notRun];
}

const SUBJECTS_SHOWN = 20;

function Subjects(props: {
  title: string;
  subjects: RolloutSubject[];
  count?: number;
  hasStage: boolean;
}) {
  const { title, subjects, count = subjects.length, hasStage } = props;
  const shown = subjects.slice(0, SUBJECTS_SHOWN);
  const label = ({ name, selected, total }: RolloutSubject) =>
    `${name} (${hasStage ? `${selected}/${total}` : total})`;
  const others = count > shown.length ? `, +${count - shown.length}` : "";
  return (
    <p class="small name">
      <span class="muted">{title}</span> {shown.map(label).join(", ") || "—"}
      {others}
    </p>
  );
}

/** What the gate watches, and what it cannot see. */
function Evidence({ change, clients }: { change: Change; clients: ChangeClients }) {
  const { services, serviceCount, configs, warnings = [], gate } = clients;
  const findings = new Set([...(gate?.blocker ? [gate.blocker] : []), ...warnings].map(describe));
  const hasStage = isRollingOut(change) && change.stage > 0;
  return (
    <>
      <Subjects
        title={t.watchedInstances}
        {...{ hasStage }}
        subjects={services ?? []}
        count={serviceCount}
      />
      <Subjects title={t.watchedListeners} {...{ hasStage }} subjects={configs ?? []} />
      {[...findings].map((text) => (
        <Alert key={text} tone="warning">
          {text}
        </Alert>
      ))}
    </>
  );
}

/** What each stage of the latest rollout has observed, and what tests the applications. */
function Observations({ change, clients }: { change: Change; clients: ChangeClients | undefined }) {
  const { id, namespaceId, plan, events } = change;
  const line = (title: string, facts: Finding[]) => (
    <p key={title} class="small name">
      <span class="muted">{title}</span> {facts.map(describe).join(" · ")}
    </p>
  );
  const command = `nacre change ${isDraft(change) ? "publish" : "resume"} ${id} -n ${namespaceId} --check COMMAND`;
  const lacksRunner = isDraft(change) || clients?.gate?.blocker?.code === "no-runner";

  return (
    <>
      {events?.map(
        ({ evidence }) => evidence && line(t.observedIn(evidence.stage), evidence.facts),
      )}
      {clients?.gate?.facts && line(t.observedSoFar, clients.gate.facts)}
      {isDraft(change) && clients?.scope && <Alert>{describe(clients.scope)}</Alert>}
      {plan?.check && lacksRunner && (
        <p class="small name">
          <span class="muted">{t.runCheck}</span> <code>{command}</code>
        </p>
      )}
    </>
  );
}

function Stages(props: { change: Change; plan: RolloutPlan; observed: ChangeClients | undefined }) {
  const { change, plan, observed } = props;
  const gate = isRollingOut(change) ? observed?.gate : null;
  const watched = <span class="muted small name">{t.watching(servicesOf(plan))}</span>;
  return (
    <Card title={t.rollout} actions={watched}>
      <ol class="change-stages">
        {plan.stages.map(({ clients, percent, bakeSeconds }, index) => {
          const [tone, status] = stageStatus(change, index + 1);
          return (
            <li
              key={index}
              class={`tone-${tone}`}
              aria-current={index + 1 === change.stage ? "step" : undefined}
            >
              <strong>{clients ? t.clientCount(clients) : `${percent} %`}</strong>
              <span class="muted small">{t.bake(formatDuration(bakeSeconds * 1000))}</span>
              <Badge tone={tone}>{status}</Badge>
              {gate && index + 1 === change.stage && (
                <span class="small">
                  {t.remaining(formatDuration(gate.remainingSeconds * 1000))}
                </span>
              )}
            </li>
          );
        })}
      </ol>
      {plan.conditions?.map((condition, index) => (
        <p key={condition} class="small name">
          <span class="muted">{t.condition}</span> <code>{condition}</code>
          {observed?.conditions?.[index] && (
            <>
              <br />
              <span class="muted">{t.covers}</span>{" "}
              {observed.conditions[index].services.join(", ") || "—"}
            </>
          )}
        </p>
      ))}
      {plan.replaceSeconds && (
        <p class="muted small">{t.replaceTime(formatDuration(plan.replaceSeconds * 1000))}</p>
      )}
      {typeof change.failedApplications === "number" && (
        <p class="small">
          <span class="muted">{t.failedApplications}</span> {change.failedApplications}
        </p>
      )}
      <Observations change={change} clients={observed} />
      {observed?.services && <Evidence change={change} clients={observed} />}
      {(isDraft(change) || isRollingOut(change)) && <GateLimits />}
    </Card>
  );
}

const columns: Column<ChangeClients["rows"][number]>[] = [
  {
    header: configTexts.address,
    kind: "name",
    cell: ({ ip, sourceIp, names }) => (
      <>
        {names && `${names.join(", ")} `}
        <a class="mono" href={`#/clients?${new URLSearchParams({ text: ip })}`}>
          {ip}
        </a>
        {sourceIp && <span class="muted small"> {t.via(sourceIp)}</span>}
      </>
    ),
  },
  {
    header: common.status,
    cell({ selected, listeners, updated }) {
      if (!selected) return <Badge>{t.notSelected}</Badge>;
      return updated < listeners ? (
        <Badge dot tone="warning">
          {t.awaitingContent}
        </Badge>
      ) : (
        <Badge dot tone="success">
          {t.hasContent}
        </Badge>
      );
    },
  },
  {
    header: t.updatedListeners,
    kind: "number",
    cell: (row) => `${row.updated} / ${row.listeners}`,
  },
];

function ClientsCard({ query }: { query: Query<ChangeClients> }) {
  const summary = query.data && <span class="muted small">{t.clientSummary(query.data)}</span>;
  return (
    <Card flush title={t.clients} actions={summary}>
      <Async query={query}>
        {({ rows, addresses, unreachable }) => (
          <>
            {unreachable.length > 0 && (
              <Alert tone="warning">{configTexts.silentNodes(unreachable.join(", "))}</Alert>
            )}
            <Table
              label={t.clients}
              columns={columns}
              rows={rows}
              rowKey={(row) => `${row.ip} ${row.sourceIp}`}
              empty={<Empty title={configTexts.noListeners} />}
            />
            {addresses > rows.length && (
              <p class="pagination muted">{configTexts.showing(rows.length, addresses)}</p>
            )}
          </>
        )}
      </Async>
    </Card>
  );
}

interface Props {
  change: Change;
  /** Shown between the stages and the clients. */
  children: ComponentChildren;
}

const NO_CLIENTS: ChangeClients = {
  addresses: 0,
  selected: 0,
  updated: 0,
  rows: [],
  unreachable: [],
  serviceCount: 0,
  warnings: [],
  gate: null,
};

export function Rollout({ change, children }: Props) {
  const { plan, state, stage, digest } = change;
  const isObserved = plan !== null && (isDraft(change) || isRollingOut(change));
  const query = useQuery(
    async (signal) => (isObserved ? getClients(change, signal) : NO_CLIENTS),
    [state, stage, digest],
    { live: isObserved },
  );
  const problems = query.data?.problems?.rows ?? [];
  return (
    <>
      {plan && <Stages change={change} plan={plan} observed={query.data} />}
      {problems.length > 0 && (
        <Card flush title={t.newProblems}>
          <ProblemTable rows={problems} />
        </Card>
      )}
      {children}
      {isRollingOut(change) && <ClientsCard query={query} />}
    </>
  );
}
