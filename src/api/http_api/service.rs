//! Services: `/v1|v2/ns/service` (`http-api.md` 3.2, 5).

use super::document::Document;
use super::input::Input;
use super::route::Version;
use super::service_detail::ServiceFormat;
use super::{Api, Reply};
use super::{pages, response};
use bytes::Bytes;
use nacre_node::audit;
use nacre_node::audit::action::{Action as AuditAction, ServiceAction};
use nacre_node::reactor::shard_client::unexpected_result;
use nacre_proto::code::Code;
use nacre_proto::json;
use nacre_proto::open_api::{HealthChecker, Selector};
use nacre_shards::auth::Action;
use nacre_shards::auth::private::HiddenItems;
use nacre_shards::auth::resource::for_service;
use nacre_shards::message::call::{Call, RawCluster, RawName, RawSettings};
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::naming::detail::ServiceDetail;
use nacre_shards::naming::replicated::{Checker, pairs_to_json};
use nacre_shards::response::naming::service_names_json;
use nacre_shards::validate::call::validated_key;
use std::pin::pin;

type Outcome = Result<Reply, CallError>;

/// Maximum service names per page in the v2 API, as in Nacos; v1 has no limit.
const PAGE_SIZE_MAX: i64 = 500;

pub(super) async fn create(api: &Api, input: &Input<'_>) -> Outcome {
    let (name, settings) = (input.service_name()?, settings_from_params(input)?);
    let ephemeral = input.flag("ephemeral")?.unwrap_or(false);
    api.call_write(Call::Create { name, settings, ephemeral }).await?;
    Ok(response::ok_reply(input.version))
}

pub(super) async fn update(api: &Api, input: &Input<'_>) -> Outcome {
    let name = input.service_name()?;
    if input.version == Version::V1 {
        input.required("protectThreshold")?;
    }
    let settings = settings_from_params(input)?;
    keep_persistent(api, &name).await?;
    api.call_write(Call::Update { name, settings }).await?;
    Ok(response::ok_reply(input.version))
}

/// Precedes an edit of a service or a cluster; see [`Call::KeepPersistent`].
pub(super) async fn keep_persistent(api: &Api, name: &RawName) -> Result<(), CallError> {
    // This stores what already holds, so only the edit itself is audited.
    let write = pin!(api.call_write(Call::KeepPersistent { name: name.clone() }));

    match audit::scope(None, write).await {
        // A concurrent request has stored an instance or settings, which has the same effect.
        Err(error) if error.code == Code::ServiceAlreadyExist => Ok(()),
        result => result,
    }
}

pub(super) async fn delete(api: &Api, input: &Input<'_>) -> Outcome {
    // A service without settings is deleted without a command.
    audit::describe_action(AuditAction::Service(ServiceAction::Delete));
    let name = input.service_name()?;
    let key = validated_key(&name, false);
    let has_outage =
        key.is_ok_and(|it| audit::observer::has_outage([it.namespace(), it.group(), it.service()]));

    match api.call_write(Call::Delete { name }).await {
        // The cleanup of empty services has left only the outage.
        Err(error) if error.code == Code::ServiceNotExist && has_outage => {}
        result => result?,
    }
    Ok(response::ok_reply(input.version))
}

pub(super) async fn get_service(api: &Api, input: &Input<'_>) -> Outcome {
    let form = match input.version {
        Version::V1 => ServiceFormat::List,
        Version::V2 => ServiceFormat::Map,
        Version::V3 if input.flag("withInstances")? == Some(false) => ServiceFormat::Map,
        Version::V3 => ServiceFormat::Full,
    };
    let json = fetch_service_json(api, input, form).await?;
    Ok(response::json_for_version(input.version, json.into()))
}

pub async fn fetch_service_json(
    api: &Api,
    input: &Input<'_>,
    form: ServiceFormat,
) -> Result<Vec<u8>, CallError> {
    let call = Call::Service { name: input.service_name()?, with_instances: form.has_hosts() };
    let is_catalog = matches!(form, ServiceFormat::Catalog) || input.path.contains("/v3/console/");
    // Nacos' consoles respond with 404 to an unknown service, and its other routes with 400.
    let result = api.call_shard(call).await.map_err(|error| match error.code {
        Code::ServiceNotExist if is_catalog => CallError { reason: ErrorKind::NotFound, ..error },
        _ => error,
    });
    match result? {
        CallResult::Service(mut service) => {
            hide_passwords(api, input, &mut service);
            Ok(form.encode(&service))
        }
        other => Err(unexpected_result(&other)),
    }
}

/// Replaces the passwords of MySQL health checks with null, unless the user may write the service.
pub fn hide_passwords(api: &Api, input: &Input<'_>, service: &mut ServiceDetail) {
    for cluster in &mut service.clusters {
        if let Some(Checker::Mysql { user, command, .. }) = Checker::parse(&cluster.checker)
            && !api.is_allowed(input, Action::Write, &for_service(&service.key))
        {
            let hidden =
                serde_json::json!({ "type": "MYSQL", "user": user, "pwd": null, "cmd": command });
            cluster.checker = hidden.to_string().into();
        }
    }
}

/// Restores the stored password of a MySQL checker whose `pwd` is null or absent, so that clients
/// can send back a response in which it was hidden.
fn restore_password(api: &Api, name: &RawName, cluster: &str, checker: &str) -> Option<String> {
    let Checker::Mysql { user, command, .. } = Checker::parse(checker)? else { return None };
    if HealthChecker::parse(checker).ok()??.password.is_some() {
        return None;
    }
    let entry = api.tables.services().get(&name.required_key().ok()?)?;
    let Checker::Mysql { password, .. } = entry.checker(cluster).0 else { return None };
    Some(Checker::Mysql { user, password, command }.to_json())
}

/// What the caller may not list in the request's namespace; `None` if nothing is hidden.
pub fn items_hidden_from_caller(
    api: &Api,
    input: &Input<'_>,
    namespace: &str,
) -> Option<HiddenItems> {
    let user = &input.claims.as_ref()?.user;
    api.tables.identities().load().hidden_items(user, namespace)
}

pub(super) async fn list(api: &Api, input: &Input<'_>) -> Outcome {
    let (page_no, page_size) = match input.version {
        Version::V1 => (input.required_int("pageNo")?, input.required_int("pageSize")?),
        _ => (input.integer("pageNo", 1)?, input.integer("pageSize", 20)?.min(PAGE_SIZE_MAX)),
    };
    let name = RawName {
        namespace: input.string("namespaceId"),
        group: input.string("groupName"),
        service: String::new(),
    };
    let hidden = items_hidden_from_caller(api, input, &name.namespace);
    match api.call_shard(Call::Names { name, page_no, page_size, hidden }).await? {
        CallResult::Names(page) => {
            let key = if input.version == Version::V1 { "doms" } else { "services" };
            let names = Document::default().raw(service_names_json(&page)?);
            pages::respond(input, pages::counted_list(page.count(), key, names))
        }
        other => Err(unexpected_result(&other)),
    }
}

fn settings_from_params(input: &Input<'_>) -> Result<RawSettings, CallError> {
    let protect_threshold = input.float("protectThreshold")?.unwrap_or(0.0) as f32;
    if !protect_threshold.is_finite() {
        // JSON cannot represent NaN or infinity.
        return Err(CallError::invalid("Param 'protectThreshold' is illegal, it is not a number"));
    }
    Ok(RawSettings {
        protect_threshold,
        metadata: metadata_param(input)?,
        selector: selector_param(input)?,
    })
}

fn metadata_param(input: &Input<'_>) -> Result<String, CallError> {
    Ok(input.metadata()?.as_ref().map(pairs_to_json).unwrap_or_default())
}

/// Parses the `selector` parameter into the JSON that responses contain; empty if there is no
/// selector. v1 clients URL-encode it twice.
fn selector_param(input: &Input<'_>) -> Result<String, CallError> {
    let Some(text) = input.get("selector") else { return Ok(String::new()) };
    let decoded = nacre_transport::http1::form::decode(text.as_bytes());
    let text = if text.starts_with('%') { decoded.as_deref().unwrap_or(text) } else { text };
    let invalid = || {
        CallError::new(ErrorKind::Invalid, Code::SelectorError, "not match any type of selector!")
    };
    let selector = Selector::parse(text).map_err(|_| invalid())?.unwrap_or_default();
    match selector.kind.as_deref() {
        None | Some("none") => Ok(String::new()),
        Some("label") => {
            let mut out = br#"{"type":"label","contextType":"CMDB","expression":"#.to_vec();
            json::write_string(&mut out, selector.expression.as_deref().unwrap_or_default());
            out.push(b'}');
            Ok(String::from_utf8(out).expect("written from text"))
        }
        Some(_) => Err(invalid()),
    }
}

pub(super) fn list_selector_types(input: &Input<'_>) -> Reply {
    match input.version {
        Version::V3 => response::ok_envelope(br#"["label","none"]"#),
        _ => response::rest_result(br#"["none","label"]"#),
    }
}

/// Sets the health check and metadata of a cluster (`http-api.md` 3.2, 7.3).
pub(super) async fn update_cluster(api: &Api, input: &Input<'_>) -> Outcome {
    let name = input.service_name()?;
    let mut cluster = RawCluster {
        name: input.required("clusterName")?.to_owned(),
        check_port: input.required_int("checkPort")?,
        use_instance_port: {
            input.required("useInstancePort4Check")?;
            input.flag("useInstancePort4Check")?.unwrap_or(true)
        },
        checker: input.required("healthChecker")?.to_owned(),
        metadata: metadata_param(input)?,
    };
    if let Some(checker) = restore_password(api, &name, &cluster.name, &cluster.checker) {
        cluster.checker = checker;
    }
    keep_persistent(api, &name).await?;
    api.call_write(Call::SetCluster { name, cluster }).await?;
    Ok(response::ok_reply(input.version))
}

pub(super) fn list_health_checkers(input: &Input<'_>) -> Reply {
    const CHECKERS: &str = concat!(
        r#"{"TCP":{"type":"TCP"},"HTTP":{"type":"HTTP","path":"","headers":"","#,
        r#""expectedResponseCode":200},"MYSQL":{"type":"MYSQL","user":null,"pwd":null,"#,
        r#""cmd":null},"NONE":{"type":"NONE"}}"#
    );
    response::json_for_version(input.version, Bytes::from_static(CHECKERS.as_bytes()))
}
