//! The atomic batch, and the baselines that it records.

use super::reader::Reader;
use super::{Answered, Fail, Parts, by, decided, done, history};
use crate::http_api::document::Document;
use crate::http_api::input::Input;
use crate::http_api::{Api, Refused, identity, rights, strange};
use nacre_node::audit;
use nacre_node::telemetry::counter::Counter;
use nacre_proto::code::Code;
use nacre_proto::text::Pairs;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::{Action, Denial, Kind, Resource};
use nacre_shards::config::md5::Md5;
use nacre_shards::durable::applies::Apply;
use nacre_shards::durable::baseline::Unsupported;
use nacre_shards::durable::question::{StateQuery, StateReply};
use nacre_shards::key::PUBLIC;
use nacre_shards::message::answer::{Answer, Reason};
use nacre_shards::message::call::Call;
use nacre_shards::message::config::{self, BatchAction, BatchItem, BatchRequest};
use nacre_shards::naming::check::Params;
use nacre_shards::validate;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body<T> {
    items: Vec<T>,
    apply: Option<LogEntry>,
}

/// An [`Apply`].
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LogEntry {
    after: u64,
    group: String,
    digest: String,
    revision: String,
}

impl LogEntry {
    fn into_request(self) -> Result<Apply<String>, Refused> {
        let digest = Md5::parse(&self.digest).ok_or_else(|| {
            Refused::invalid("invalid digest: expected 32 lower-case hexadecimal digits")
        })?;
        Ok(Apply { number: self.after, group: self.group, digest, revision: self.revision })
    }
}

/// The fields after `content` are the parameters of a single publish.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Item {
    action: ItemAction,
    group_name: String,
    data_id: String,
    base_md5: String,
    #[serde(default)]
    content: String,
    r#type: Option<String>,
    app_name: Option<String>,
    config_tags: Option<String>,
    desc: Option<String>,
    r#use: Option<String>,
    effect: Option<String>,
    schema: Option<String>,
    encrypted_data_key: Option<String>,
    comment: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum ItemAction {
    Publish,
    Delete,
    Keep,
    Claim,
}

impl Item {
    fn into_request(self, namespace: &str) -> BatchItem {
        let parts =
            Parts { data_id: &self.data_id, group: &self.group_name, tenant: Some(namespace) };
        let mut request = parts.publish(self.content);
        let members = [
            ("type", self.r#type),
            ("appName", self.app_name),
            ("config_tags", self.config_tags),
            ("desc", self.desc),
            ("use", self.r#use),
            ("effect", self.effect),
            ("schema", self.schema),
            ("encryptedDataKey", self.encrypted_data_key),
            ("comment", self.comment),
        ];
        let given = members.into_iter().filter_map(|(key, it)| Some((key.into(), it?.into())));
        request.addition = Pairs(given.collect());
        let action = match self.action {
            ItemAction::Publish => BatchAction::Publish,
            ItemAction::Delete => BatchAction::Delete,
            ItemAction::Keep => BatchAction::Keep,
            ItemAction::Claim => BatchAction::Claim,
        };
        BatchItem { action, base_md5: self.base_md5, request }
    }
}

fn namespace<'a>(input: &'a Input<'_>) -> &'a str {
    input.either("namespaceId", "tenant").map_or(PUBLIC, str::trim)
}

pub async fn apply(api: &Api, input: &Input<'_>) -> Answered {
    let result = submit(api, input).await;
    if matches!(&result, Err(Fail::Refused(refused)) if refused.reason == Reason::TooLarge) {
        api.counted.0.inc(Counter::LimitConfigBatch);
    }
    result
}

async fn submit(api: &Api, input: &Input<'_>) -> Answered {
    let namespace = namespace(input);
    if input.body.is_empty() {
        // Without items, the parameters name the resource, as on other routes.
        authorize(api, input, [&input.text("groupName"), &input.text("dataId")]).await?;
    }
    let dry_run = match input.form.get("dryRun") {
        None | Some("false") => false,
        Some("true") => true,
        Some(_) => return Err(Refused::invalid("invalid dryRun: expected true or false").into()),
    };
    // Counts the items without allocating them.
    validate::batch::count(input.object::<Body<IgnoredAny>>()?.items.len())?;
    let Body { items, apply } = input.object::<Body<Item>>()?;
    for item in &items {
        authorize(api, input, [&item.group_name, &item.data_id]).await?;
    }
    let operation = if dry_run { "config.batch.check" } else { "config.batch" };
    audit::describe(operation, format!("namespace/{namespace}"), format!("items={}", items.len()));
    let mut batch = BatchRequest {
        namespace: namespace.to_owned(),
        source: input.text("source"),
        apply: apply.map(LogEntry::into_request).transpose()?,
        dry_run,
        items: items.into_iter().map(|item| item.into_request(namespace)).collect(),
    };
    api.facts.plugins.prepare_batch(&api.tables, &mut batch).await?;
    let call = config::Call::Batch { batch: Box::new(batch), by: by(input) };
    match api.ask(Call::Config(call)).await? {
        Answer::Done => {}
        answer => decided(answer).map_err(|refused| match refused.code {
            Code::ResourceConflict => Refused { reason: Reason::Conflict, ..refused },
            _ => refused,
        })?,
    }
    Ok(done(input.version))
}

/// Checks the write permission on one config, as the route of a single write does.
async fn authorize(api: &Api, input: &Input<'_>, [group, name]: [&str; 2]) -> Result<(), Fail> {
    let resource = Resource::Item { namespace: namespace(input), group, kind: Kind::Config, name };
    let who = input.who.as_deref();
    let allowed: Result<(), Denial> = async {
        who.map_or(Ok(()), |who| api.authenticator.decide(&who.user, Action::Write, &resource))?;
        api.authenticator.consult(who, (Action::Write, &resource), rights::from(input)).await
    }
    .await;
    allowed.map_err(|denial| {
        if let Some(request) = audit::current() {
            request.set_authorization(&by(input).user, &resource, Some(denial));
        }
        let refused = identity::of_denial(denial);
        let text = format!("failed to write {group:.128}/{name:.256}: {}", refused.text);
        Refused::new(refused.reason, refused.code, text).into()
    })
}

/// The baselines of the readable configs of a namespace and the applies of one source, or why the
/// store keeps none.
pub async fn baselines(api: &Api, input: &Input<'_>) -> Answered {
    let (namespace, group) = (input.required("namespaceId")?.trim(), input.get("groupName"));
    api.check_names(&Params { namespace: Some(namespace), group, ..Params::default() })?;
    let query = StateQuery::Baselines { namespace: namespace.into() };
    let StateReply::Baselines(all) = history::ask(api, query).await? else {
        return Err(strange().into());
    };
    let unsupported = all.as_ref().err().map(|reason| match reason {
        Unsupported::Database => "database",
        Unsupported::ClusterVersion => "clusterVersion",
    });
    let (all, reader) = (all.unwrap_or_default(), Reader::of(api, input));
    let mut readable = Vec::new();
    for_each(all.baselines.iter(), |(key, baselines)| {
        if reader.may_read_config(key) {
            readable.extend((0..baselines.len()).map(|at| (key.clone(), baselines.clone(), at)));
        }
    })
    .await;
    let log = all.applies.get(&*input.text("source")).into_iter().flat_map(|log| log.iter());
    let applies = log.filter(|apply| apply.overlaps(group.unwrap_or_default())).map(|apply| {
        let Apply { number, group, digest, revision } = apply;
        json!({ "number": number, "group": group, "digest": digest.to_hex(), "revision": revision })
    });
    let (unsupported, applies) = (json!(unsupported), applies.collect::<Value>());
    let head = format!(r#"{{"unsupported":{unsupported},"applies":{applies},"items":"#);
    let document = Document::default().text(head).array(readable, move |(key, baselines, at)| {
        Some(json!({
            "groupName": key.name().group,
            "dataId": key.name().data_id,
            "source": &*baselines[at].source,
            "md5": baselines[at].md5.to_hex(),
            "owner": baselines[at].is_owner,
        }))
    });
    Ok(document.text("}").in_envelope().into_reply(input.patience)?)
}
