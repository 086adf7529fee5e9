//! Namespaces: `/v1/console/namespaces`, `/v2/console/namespace`, `/v3/…/core/namespace`
//! (`http-api.md` 4.3, 5, 7.1, 8). The default namespace always exists and cannot be changed.

pub mod networks;

use crate::controllers::control;
use nacre_api::http_api::config::check_committed;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::operation::prelude::*;
use nacre_api::http_api::route::Version;
use nacre_api::http_api::{Api, Outcome, response};
use nacre_control::lookups::{NamespaceList, load_namespaces};
use nacre_proto::code::Code;
use nacre_shards::auth::ResourceKind;
use nacre_shards::durable::command::Command;
use nacre_shards::durable::namespace::Namespace;
use nacre_shards::key::PUBLIC;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::Call as ConfigCall;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_transport::http1::StatusCode;
use nacre_transport::http1::reply::{self, Reply};
use serde_json::{Value, json};

/// Maximum length of an id, a name and a description in UTF-16 units, as in Nacos' database.
const ID_UNITS_MAX: usize = 128;
const NAME_UNITS_MAX: usize = 256;
const DESCRIPTION_UNITS_MAX: usize = 256;

/// The config quota that responses report for a namespace. As in Nacos, it is not enforced.
const QUOTA: u32 = 200;

pub static OPERATIONS: &[Operation] = &[
    handler!(get_or_list_v1)
        .exceeds_target()
        .takes(&["show namespaceId checkNamespaceIdExist:b customNamespaceId"])
        .legacy_route(Get, "/v1/console/namespaces", Console, NO_PERMISSION),
    handler!(|api, input| list_response(api, input, &list_with_masked_counts(api, input).await?))
        .on("console/namespaces")
        .exceeds_target()
        .legacy_route(Get, "/v2/console/namespace/list", Console, NO_PERMISSION)
        .route(Get, "/v3/admin/core/namespace/list", READ_ADMIN)
        .auth_resource("/v3/admin/core/namespace"),
    handler!(list_readable).authenticated().exceeds_target().route(
        Get,
        "/v3/console/core/namespace/list",
        READ_CONSOLE,
    ),
    handler!(get)
        .on("console/namespaces")
        .exceeds_target()
        .takes(&["namespaceId!"])
        .legacy_route(Get, "/v2/console/namespace", Console, READ)
        .route(Get, "/v3/admin/core/namespace", READ_ADMIN)
        .auth_resource("/v3/admin/core/namespace")
        .route(Get, "/v3/console/core/namespace", READ_CONSOLE),
    handler!(create)
        .on("console/namespaces")
        .exceeds_target()
        .takes(&["customNamespaceId namespaceId namespaceName! namespaceDesc"])
        .legacy_route(Post, "/v1/console/namespaces", Console, WRITE)
        .legacy_route(Post, "/v2/console/namespace", Console, WRITE)
        .route(Post, "/v3/admin/core/namespace", WRITE_ADMIN)
        .auth_resource("/v3/admin/core/namespace")
        .route(Post, "/v3/console/core/namespace", WRITE_CONSOLE),
    handler!(update)
        .on("console/namespaces")
        .exceeds_target()
        .takes(&[
            "1/namespace! 1/namespaceShowName! 23/namespaceId! 23/namespaceName! namespaceDesc",
        ])
        .legacy_route(Put, "/v1/console/namespaces", Console, WRITE)
        .legacy_route(Put, "/v2/console/namespace", Console, WRITE)
        .route(Put, "/v3/admin/core/namespace", WRITE_ADMIN)
        .auth_resource("/v3/admin/core/namespace")
        .route(Put, "/v3/console/core/namespace", WRITE_CONSOLE),
    handler!(delete)
        .on("console/namespaces")
        .exceeds_target()
        .takes(&["namespaceId!"])
        .legacy_route(Delete, "/v1/console/namespaces", Console, WRITE)
        .legacy_route(Delete, "/v2/console/namespace", Console, WRITE)
        .route(Delete, "/v3/admin/core/namespace", WRITE_ADMIN)
        .auth_resource("/v3/admin/core/namespace")
        .route(Delete, "/v3/console/core/namespace", WRITE_CONSOLE),
    handler!(count_by_id)
        .on("/v3/admin/core/namespace")
        .exceeds_target()
        .takes(&["namespaceId!"])
        .route(Get, "/v3/admin/core/namespace/check", READ_ADMIN),
    handler!(is_id_taken).authenticated().exceeds_target().takes(&["customNamespaceId"]).route(
        Get,
        "/v3/console/core/namespace/exist",
        READ_CONSOLE,
    ),
];

/// Lists the namespaces in which the user may read something, or all for a user on call.
async fn list_readable(api: &Api, input: &Input<'_>) -> Outcome {
    let mut all = list_with_masked_counts(api, input).await?;
    all.retain(|(id, ..)| input.namespace_access.may_read_in(id));
    if let Some(claims) = &input.claims {
        let granted = api.authenticator.identities().load().permissions_of(&claims.user);
        let is_on_call = granted.is_on_call();
        all.retain(|(id, ..)| is_on_call || granted.may_read_namespace(id));
    }
    Ok(list_response(api, input, &all))
}

async fn get(api: &Api, input: &Input<'_>) -> Outcome {
    let id = input.required("namespaceId")?;
    detail_response(&list_with_masked_counts(api, input).await?, id, input.version)
}

async fn namespace_exists(api: &Api, id: &str) -> Result<bool, CallError> {
    Ok(contains_id(&load_namespaces(control(api)).await?, id))
}

/// Returns 1 if the namespace exists, and 0 if it does not or the ID is blank.
async fn count_by_id(api: &Api, input: &Input<'_>) -> Result<Value, CallError> {
    if input.verbatim("namespaceId").is_some_and(|id| id.trim().is_empty()) {
        return Ok(0.into());
    }
    Ok(u8::from(namespace_exists(api, input.required("namespaceId")?).await?).into())
}

async fn is_id_taken(api: &Api, input: &Input<'_>) -> Result<Value, CallError> {
    let Some(id) = input.get("customNamespaceId") else { return Ok(false.into()) };
    Ok(namespace_exists(api, id).await?.into())
}

fn list_response(api: &Api, input: &Input<'_>, all: &NamespaceList) -> Reply {
    let user = input.claims.as_ref().filter(|_| input.is_for_console()).map(|it| &it.user);
    let granted = user.map(|user| api.tables.identities().load().permissions_of(user));
    let rules = api.tables.sharing().rules();
    let row = |entry| {
        let mut json = namespace_json(entry);
        if let Some(mirror) = rules.mirror(&entry.0) {
            json["mirrorOf"] = format!("{}/{}", mirror.site, mirror.source_namespace).into();
        }
        if input.is_for_console()
            && let Some(allowed) = api.tables.networks().get(&entry.0)
        {
            json["networks"] = allowed.to_strings().into();
        }
        if granted.as_ref().is_some_and(|it| !it.may_read_some(ResourceKind::Config, &entry.0)) {
            json["configsUnreadable"] = true.into();
        }
        json
    };

    let all: Vec<Value> = all.iter().map(row).collect();
    let json = Value::from(all).to_string();
    match input.version {
        Version::V1 => response::rest_result(json.as_bytes()),
        Version::V2 | Version::V3 => response::ok_envelope(json.as_bytes()),
    }
}

async fn get_or_list_v1(api: &Api, input: &Input<'_>) -> Outcome {
    if input.get("checkNamespaceIdExist") == Some("true") {
        let is_present = match input.get("customNamespaceId") {
            Some(id) => contains_id(&load_namespaces(control(api)).await?, id),
            None => false,
        };
        return Ok(reply::json(StatusCode::OK, is_present.to_string()));
    }
    if input.get("show") == Some("all") {
        let id = input.get("namespaceId").unwrap_or_default();
        return detail_response(&list_with_masked_counts(api, input).await?, id, input.version);
    }
    Ok(list_response(api, input, &list_with_masked_counts(api, input).await?))
}

/// Maps a blank ID to the default namespace, whose ID was the empty string in Nacos 1.x and 2.x.
fn normalize_namespace_id(id: &str) -> &str {
    match id.trim() {
        "" => PUBLIC,
        id => id,
    }
}

fn detail_response(all: &NamespaceList, id: &str, version: Version) -> Outcome {
    let entry = all.iter().find(|(other, ..)| **other == *normalize_namespace_id(id));
    let Some(entry) = entry else {
        let text = format!("namespaceId [ {id} ] not exist");
        return Err(CallError::new(ErrorKind::NotFound, Code::NamespaceNotExist, text));
    };
    Ok(response::json_for_version(version, namespace_json(entry).to_string().into()))
}

fn contains_id(all: &NamespaceList, id: &str) -> bool {
    all.iter().any(|(other, ..)| **other == *normalize_namespace_id(id))
}

fn namespace_json((id, namespace, configs): &(Box<str>, Namespace, usize)) -> Value {
    json!({
        "namespace": id,
        "namespaceShowName": namespace.name,
        "namespaceDesc": namespace.description,
        "quota": QUOTA,
        "configCount": configs,
        "type": u8::from(**id != *PUBLIC),
    })
}

/// Lists all namespaces, but counts only the configs that the user may read.
async fn list_with_masked_counts(api: &Api, input: &Input<'_>) -> Result<NamespaceList, CallError> {
    let mut all = load_namespaces(control(api)).await?;
    let reader = ReadAccess::new(api, input);
    let names = api.tables.config_names();

    for (namespace, _, configs) in &mut all {
        if !reader.is_granted_all(ResourceKind::Config, namespace) {
            *configs = reader.count_configs(&names, namespace).await;
        }
    }
    Ok(all)
}

async fn create(api: &Api, input: &Input<'_>) -> Outcome {
    let id = input.get_or_alias("customNamespaceId", "namespaceId").map(str::trim);
    let new_id = match id {
        Some(id) => id.to_owned(),
        None => random_namespace_id(),
    };
    let name = input.required("namespaceName");
    let outcome = match name {
        Ok(name) => put_namespace(api, &new_id, name, input.get("namespaceDesc"), false).await,
        Err(missing) => Err(missing),
    };
    write_response(input, outcome)
}

async fn update(api: &Api, input: &Input<'_>) -> Outcome {
    let (id, name) = match input.version {
        Version::V1 => ("namespace", "namespaceShowName"),
        Version::V2 | Version::V3 => ("namespaceId", "namespaceName"),
    };
    let (id, name) = (input.required(id)?.trim(), input.required(name)?);
    write_response(input, put_namespace(api, id, name, input.get("namespaceDesc"), true).await)
}

/// Deletes a namespace but not its configs, as in Nacos. Deleting an unknown one succeeds.
async fn delete(api: &Api, input: &Input<'_>) -> Outcome {
    let id = input.required("namespaceId")?.trim();
    if let Err(illegal) = validate_namespace(id, "", "") {
        return write_response(input, Err(illegal));
    }

    // The deletion would remove the policies, which only an administrator may do.
    let caller = input.claims.as_ref().map(|claims| &claims.user);
    let is_administrator = caller.is_none_or(|user| api.authenticator.is_administrator(user));
    if !is_administrator && !api.tables.changes().policies(id).is_empty() {
        let text =
            format!("namespace {id} has approval policies: only an administrator can delete it");
        return Err(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text));
    }

    let command = Command::DeleteNamespace { id }.encode();
    write_response(input, check_committed(api.call_shard(Call::Propose(command)).await?))
}

async fn put_namespace(
    api: &Api,
    id: &str,
    name: &str,
    description: Option<&str>,
    exists: bool,
) -> Result<(), CallError> {
    let description = description.unwrap_or_default();
    validate_namespace(id, name, description)?;
    let call = ConfigCall::Namespace {
        id: id.into(),
        name: name.into(),
        description: description.into(),
        exists,
    };
    check_committed(api.call_shard(Call::Config(call)).await?)
}

pub fn validate_namespace(id: &str, name: &str, description: &str) -> Result<(), CallError> {
    let illegal = |text: String| CallError::new(ErrorKind::Invalid, Code::IllegalNamespace, text);
    let word = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
    if !id.bytes().all(word) {
        return Err(illegal(format!("namespaceId [{id}] mismatch the pattern")));
    }
    let is_long = |text: &str, max: usize| text.encode_utf16().count() > max;
    if is_long(id, ID_UNITS_MAX) {
        return Err(illegal(format!("too long namespaceId, over {ID_UNITS_MAX}")));
    }
    if name.contains(['@', '#', '$', '%', '^', '&', '*']) {
        return Err(illegal(format!("namespaceName [{name}] contains illegal char")));
    }
    if is_long(name, NAME_UNITS_MAX) || is_long(description, DESCRIPTION_UNITS_MAX) {
        return Err(illegal("too long namespaceName or namespaceDesc".to_owned()));
    }
    Ok(())
}

/// Builds the response to a namespace write: `true` on success. In v1, errors become `false`,
/// except for missing parameters and `Busy`.
fn write_response(input: &Input<'_>, outcome: Result<(), CallError>) -> Outcome {
    let bare = |text: &'static str| -> Reply { reply::json(StatusCode::OK, text) };
    match (outcome, input.version) {
        (Ok(()), Version::V1) => Ok(bare("true")),
        (Ok(()), _) => Ok(response::ok_envelope(b"true")),
        (Err(rejection), Version::V1)
            if rejection.reason != ErrorKind::Busy && !is_missing_param(&rejection) =>
        {
            Ok(bare("false"))
        }
        (Err(rejection), _) => Err(rejection),
    }
}

fn is_missing_param(error: &CallError) -> bool {
    error.code == Code::ParameterMissing
}

/// A random UUID (RFC 9562, version 4).
fn random_namespace_id() -> String {
    let mut bytes: [u8; 16] = rand::random();
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    [&bytes[..4], &bytes[4..6], &bytes[6..8], &bytes[8..10], &bytes[10..]]
        .map(hex::encode)
        .join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_namespace_ids_and_names_are_rejected() {
        for (id, name, is_valid) in [
            ("dev-1_x", "Dev \u{e9}", true),
            ("a.b", "n", false),
            ("a b", "n", false),
            ("\u{e9}", "n", false),
            ("a", "n@x", false),
            ("a", "50%", false),
        ] {
            assert_eq!(validate_namespace(id, name, "").is_ok(), is_valid, "{id} {name}");
        }
        assert!(
            validate_namespace(&"x".repeat(ID_UNITS_MAX), &"n".repeat(NAME_UNITS_MAX), "").is_ok()
        );
        assert!(validate_namespace(&"x".repeat(ID_UNITS_MAX + 1), "n", "").is_err());
        assert!(validate_namespace("x", &"n".repeat(NAME_UNITS_MAX + 1), "").is_err());
        assert!(validate_namespace("x", "n", &"d".repeat(DESCRIPTION_UNITS_MAX + 1)).is_err());
    }

    #[test]
    fn generated_namespace_ids_are_valid() {
        let id = random_namespace_id();
        assert_eq!((id.len(), id.as_bytes()[14]), (36, b'4'));
        assert!(validate_namespace(&id, "n", "").is_ok() && id != random_namespace_id());
    }
}
