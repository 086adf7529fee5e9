import type { Change } from "@/lib/messages";
import { useQuery } from "@/lib/query";
import type { ResourceKey } from "@/lib/router";
import { Alert, Badge, ErrorAlert, type Tone } from "@/ui";
import type { Config } from "../configs/api";
import { type State, changeUrl, isDraft, isRollingOut, isStale, listChanges, nameOf } from "./api";
import { commentOf } from "./events";
import { t } from "./texts";

export const TONES: Record<State, Tone> = {
  draft: "neutral",
  approved: "success",
  "rolling-out": "info",
  paused: "warning",
  completed: "success",
  withdrawn: "neutral",
  "rolled-back": "danger",
  rejected: "danger",
};

export function Status({ change }: { change: Change }) {
  const { state, stage, plan, approvalsMissing } = change;
  return (
    <span class="row">
      <Badge dot tone={TONES[state]}>
        {t.states[state]}
      </Badge>
      {isRollingOut(change) && plan && stage > 0 && (
        <Badge>{t.stageOf(stage, plan.stages.length)}</Badge>
      )}
      {isDraft(change) && approvalsMissing > 0 && (
        <Badge tone="info">{t.approvalsMissing(approvalsMissing)}</Badge>
      )}
      {isStale(change) && <Badge tone="warning">{t.stale}</Badge>}
    </span>
  );
}

/** For the confirmation of a direct publish or deletion. */
export const EndsRollout = ({ config }: { config: Config | null }) =>
  config?.rollout ? (
    <Alert tone="danger">{t.endsRollout(config.dataId, config.rollout)}</Alert>
  ) : null;

/** For the confirmation of an emergency publish. */
export function EndsRollouts({ change }: { change: Change }) {
  const { data = [], error } = useQuery(
    (signal) => listChanges(change.namespaceId, true, signal),
    [],
    { live: true },
  );
  const names = new Set(change.items.map(nameOf));
  return (
    <>
      {error && <ErrorAlert error={error} />}
      {data.filter(isRollingOut).map(({ id, items }) => {
        const shared = items.find((item) => names.has(nameOf(item)));
        return (
          shared && (
            <Alert key={id} tone="danger">
              {t.endsRollout(shared.dataId, id)}
            </Alert>
          )
        );
      })}
    </>
  );
}

/** The open changes that include a configuration. A server without changes has none. */
export function OpenChanges({ config: { namespace, group, name } }: { config: ResourceKey }) {
  const { data = [] } = useQuery((signal) => listChanges(namespace, true, signal), [namespace], {
    live: true,
  });
  const changes = data.filter(({ items }) =>
    items.some((item) => item.groupName === group && item.dataId === name),
  );
  if (changes.length === 0) return null;
  const hasRollout = changes.some(isRollingOut);
  return (
    <Alert tone={hasRollout ? "warning" : "info"} title={hasRollout ? t.inRollout : t.inDrafts}>
      {changes.map((change) => (
        <div key={change.id} class="change-line">
          <a href={changeUrl(change)}>{t.change(change.id)}</a> · {t.states[change.state]}
          {change.comment && ` · ${commentOf(change)}`}
        </div>
      ))}
    </Alert>
  );
}
