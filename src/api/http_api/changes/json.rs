use crate::changes::{ChangeSession, is_item_stale};
use nacre_shards::config::change::gate::Observation;
use nacre_shards::config::change::plan::{Plan, ServiceName, Stage};
use nacre_shards::config::change::{Approval, Change, ChangeEvent, ChangeItem};
use nacre_shards::config::details::Details;
use nacre_shards::config::table::Tables;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Maximum client addresses listed in a response. The totals still count all of them.
const CLIENT_ROWS_MAX: usize = 200;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RolloutPlanJson {
    stages: Vec<RolloutStageJson>,
    #[serde(default)]
    services: Vec<ServiceNameJson>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct RolloutStageJson {
    #[serde(skip_serializing_if = "Option::is_none")]
    clients: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    percent: Option<u32>,
    bake_seconds: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ServiceNameJson {
    #[serde(default)]
    group_name: String,
    service_name: String,
}

impl RolloutPlanJson {
    pub fn into_plan(self) -> Result<Plan, String> {
        let stage = |it: &RolloutStageJson| {
            Stage::new(it.clients.unwrap_or(0), it.percent.unwrap_or(0), it.bake_seconds)
        };
        let service = |it: &ServiceNameJson| ServiceName::new(&it.group_name, &it.service_name);
        let stages = self.stages.iter().map(stage).collect::<Result<_, _>>()?;
        Ok(Plan { stages, services: self.services.iter().map(service).collect() })
    }

    fn from_plan(plan: &Plan) -> Self {
        let stage = |it: &Stage| {
            let (clients, percent) = it.size.clients_or_percent();
            RolloutStageJson { clients, percent, bake_seconds: it.bake_seconds }
        };
        let service = |it: &ServiceName| ServiceNameJson {
            group_name: it.group.clone(),
            service_name: it.name.clone(),
        };
        let stages = plan.stages.iter().map(stage).collect();
        Self { stages, services: plan.services.iter().map(service).collect() }
    }
}

pub fn change_summary_json(tables: &Tables, change: &Change, actions: &[&str]) -> Value {
    let changes = tables.changes();
    let review = changes.review(change);
    let item = |item: &ChangeItem| {
        json!({
            "action": if item.md5.is_some() { "publish" } else { "delete" },
            "groupName": item.group,
            "dataId": item.data_id,
            "baseMd5": item.base.map(|md5| md5.to_hex()).unwrap_or_default(),
            "md5": item.md5.map(|md5| md5.to_hex()).unwrap_or_default(),
            "stale": is_item_stale(tables, change, item),
        })
    };
    let approval = |it: &Approval| json!({ "user": it.approver.user, "time": it.at_ms });
    json!({
        "id": change.id,
        "namespaceId": change.namespace,
        "state": review.state_name(),
        "author": change.author,
        "editors": change.editors,
        "comment": change.comment,
        "source": change.source,
        "createTime": change.events.first().map(|event| event.at_ms),
        "modifyTime": change.events.last().map(|event| event.at_ms),
        "digest": hex::encode(change.digest),
        "plan": change.plan.as_ref().map(RolloutPlanJson::from_plan),
        "items": change.items.iter().map(item).collect::<Value>(),
        "approvals": change.approvals.iter().map(approval).collect::<Value>(),
        "approvalsMissing": review.approvals_missing(),
        "policies": review.policies.iter().map(|policy| &*policy.name).collect::<Value>(),
        "stage": change.progress.stage,
        "reverts": change.reverts,
        "actions": actions,
    })
}

pub fn change_detail_json(session: &ChangeSession<'_>, change: &Change) -> Value {
    let event = |event: &ChangeEvent| {
        json!({
            "time": event.at_ms,
            "user": event.user,
            "type": event.kind.name(),
            "stage": event.stage,
            "reason": event.reason.name(),
            "text": event.text,
        })
    };
    let mut json = change_summary_json(session.tables, change, &session.permitted_actions(change));
    json["events"] = change.events.iter().map(event).collect();
    json
}

/// Encodes the old or new version of a changed config, with the field names of a draft.
pub fn item_version_json(version: Option<(String, Details<'_>)>) -> Value {
    let Some((content, details)) = version else { return Value::Null };
    let mut json = json!({
        "type": details.config_type,
        "appName": details.app_name,
        "configTags": details.tags,
        "desc": details.description,
        "use": details.usage,
        "effect": details.effect,
        "schema": details.schema,
        "encryptedDataKey": details.encrypted_data_key,
    });
    json["content"] = content.into();
    json
}

pub fn clients_json(change: &Change, observed: &Observation) -> Value {
    let rows = observed.candidates().take(CLIENT_ROWS_MAX).map(|(_, ip, counts)| {
        json!({
            "ip": ip,
            "selected": change.selects_ip(ip),
            "listeners": counts.total,
            "updated": counts.updated,
        })
    });
    json!({
        "addresses": observed.candidates().count(),
        "selected": observed.selected_listeners(change).count(),
        "updated": observed.selected_listeners(change).filter(|it| it.updated == it.total).count(),
        "rows": rows.collect::<Value>(),
        "unreachable": observed.unreachable,
    })
}
