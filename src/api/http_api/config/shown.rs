//! Configs and their history as JSON, in the format of each version (`http-api.md` 2.1, 2.4, 7.2).

use crate::http_api::input::Input;
use crate::http_api::route::Version;
use crate::http_api::{Refused, memory};
use nacre_node::hooks::encryption;
use nacre_runtime::heap::{Reservation, UNCHECKED_BYTES};
use nacre_shards::config::class::ConfigClass;
use nacre_shards::config::details::Details;
use nacre_shards::config::entry::{Entry, Gray, Variant};
use nacre_shards::durable::history::Operation;
use nacre_shards::durable::question::HistoryRow;
use nacre_shards::key::{ConfigName, PUBLIC};
use nacre_transport::http1::date::iso_date;
use serde_json::{Map, Value, json};
use std::borrow::Cow;

/// Width of Nacos' database column, whose padding appears in responses.
const OPERATION_WIDTH: usize = 10;

/// Reserves memory for a response with this content: its text, a JSON value and the encodings.
pub fn reserve(variant: &Variant) -> Result<Reservation, Refused> {
    let bytes = variant.escaped.len();
    memory::reserve(if bytes > UNCHECKED_BYTES { 3 * bytes } else { 0 })
}

/// The namespace as the client sent it: up to v2, the default namespace may be blank.
pub fn tenant<'a>(input: &Input<'_>, namespace: &'a str) -> &'a str {
    let named = input.either("namespaceId", "tenant").is_some();
    if input.version == Version::V3 || named || namespace != PUBLIC { namespace } else { "" }
}

/// `ConfigInfo`; without content, `ConfigInfoWrapper`.
pub fn info(name: ConfigName<'_>, tenant: &str, variant: &Variant, with_content: bool) -> Value {
    let details = variant.details();
    json!({
        "id": variant.id.to_string(),
        "dataId": name.data_id,
        "group": name.group,
        "content": with_content.then(|| encryption::readable(name.data_id, variant)),
        "md5": variant.md5.to_hex(),
        "encryptedDataKey": details.encrypted_data_key,
        "tenant": tenant,
        "appName": details.app_name,
        "type": details.config_type,
        "lastModified": variant.modified_ms,
    })
}

/// The fields that v1's `ConfigAllInfo` has in addition to [`info`].
pub fn advance(variant: &Variant) -> Value {
    let details = variant.details();
    json!({
        "createTime": variant.created_ms,
        "modifyTime": variant.modified_ms,
        "createUser": details.source_user,
        "createIp": details.source_ip,
        "desc": details.description,
        "use": details.usage,
        "effect": details.effect,
        "schema": details.schema,
        "configTags": details.tags,
    })
}

/// v3 `ConfigBasicInfo`.
pub fn basic(name: ConfigName<'_>, variant: &Variant) -> Value {
    let details = variant.details();
    let mut json = json!({
        "id": variant.id.to_string(),
        "namespaceId": name.namespace,
        "groupName": name.group,
        "dataId": name.data_id,
        "md5": variant.md5.to_hex(),
        "type": details.config_type,
        "appName": details.app_name,
        "createTime": variant.created_ms,
        "modifyTime": variant.modified_ms,
    });
    // Not in Nacos: tools must not modify such a config.
    if !ConfigClass::new(name.group, name.data_id, details.tags).is_user() {
        json["projection"] = true.into();
    }
    json
}

/// v3 `ConfigDetailInfo`.
pub fn detail(name: ConfigName<'_>, variant: &Variant) -> Value {
    let details = variant.details();
    let more = json!({
        "content": encryption::readable(name.data_id, variant),
        "desc": details.description,
        "encryptedDataKey": details.encrypted_data_key,
        "createUser": details.source_user,
        "createIp": details.source_ip,
        "configTags": details.tags,
        // Not in Nacos: a client that republishes must send them back.
        "use": details.usage,
        "effect": details.effect,
        "schema": details.schema,
    });
    let mut detail = joined(basic(name, variant), more);
    if encryption::is_opaque_variant(name.data_id, variant) {
        detail["isCiphertext"] = true.into();
    }
    detail
}

/// The names of a config's gray releases.
pub fn gray_names(entry: &Entry) -> Vec<&str> {
    entry.grays.iter().map(|gray| &*gray.name).collect()
}

/// v3 `ConfigGrayInfo`.
pub fn gray(name: ConfigName<'_>, gray: &Gray) -> Value {
    let rule = gray.rule();
    let rule = json!({
        "type": rule.kind.name(),
        "version": rule.kind.version(),
        "expr": rule.expression,
        "priority": rule.priority,
    });
    let more = json!({ "grayName": gray.name, "grayRule": rule.to_string() });
    joined(detail(name, &gray.variant), more)
}

/// Adds the fields of `more` to `into`.
pub fn joined(mut into: Value, more: Value) -> Value {
    if let (Some(into), Value::Object(more)) = (into.as_object_mut(), more) {
        into.extend(more);
    }
    into
}

/// The name and formal variant of a config, if it has one.
pub fn formal(entry: &Entry) -> Option<(ConfigName<'_>, &Variant)> {
    Some((entry.key.name(), entry.formal.as_ref()?))
}

/// A history row, with its content if that was read.
pub fn past(input: &Input<'_>, past: &HistoryRow) -> Value {
    let mut row = past_as_in_nacos(input, past);
    if is_ciphertext(past) {
        row["isCiphertext"] = true.into();
    }
    with_comment(row, past)
}

/// Nacos has no comments, so the field is absent unless there is one.
fn with_comment(mut json: Value, past: &HistoryRow) -> Value {
    if !past.comment.is_empty() {
        json["comment"] = (*past.comment).into();
    }
    json
}

fn is_ciphertext(past: &HistoryRow) -> bool {
    let (data_id, key) = (past.key.name().data_id, past.details.get().encrypted_data_key);
    past.content.as_deref().is_some_and(|content| encryption::is_opaque(data_id, key, content))
}

fn past_as_in_nacos(input: &Input<'_>, past: &HistoryRow) -> Value {
    let name = past.key.name();
    let details = past.details.get();
    let (md5, operation) = (past.md5.hex(), operation(past.operation));
    let md5 = String::from_utf8_lossy(&md5);
    let publish_type = if past.gray.is_some() { "gray" } else { "formal" };
    let gray_name = past.gray.as_ref().map(|gray| &*gray.name);
    if input.version == Version::V3 {
        let basic = json!({
            "id": past.number.to_string(),
            "namespaceId": name.namespace,
            "groupName": name.group,
            "dataId": name.data_id,
            "md5": md5,
            "type": details.config_type,
            "appName": details.app_name,
            "createTime": past.at_ms,
            "modifyTime": past.at_ms,
            "srcIp": past.source_ip,
            "srcUser": past.source_user,
            "opType": operation,
            "publishType": publish_type,
        });
        let Some(content) = content(past) else { return basic };
        let more = json!({
            "content": content,
            "encryptedDataKey": details.encrypted_data_key,
            "grayName": gray_name,
            "extInfo": extra(past),
        });
        return joined(basic, more);
    }
    json!({
        "id": past.number.to_string(),
        "lastId": -1,
        "dataId": name.data_id,
        "group": name.group,
        "tenant": tenant(input, name.namespace),
        "appName": details.app_name,
        "md5": md5,
        "content": content(past),
        "srcIp": past.source_ip,
        "srcUser": past.source_user,
        "opType": operation,
        "publishType": publish_type,
        "grayName": gray_name,
        "extInfo": extra(past),
        "createdTime": iso_date(past.at_ms),
        "lastModifiedTime": iso_date(past.at_ms),
        "encryptedDataKey": details.encrypted_data_key,
    })
}

/// The state of a config before or after a change.
pub struct Side {
    app: String,
    md5: String,
    content: Option<String>,
    key: String,
    is_ciphertext: bool,
    extra: String,
}

/// The state that a history row contains.
pub fn side(past: &HistoryRow) -> Side {
    Side {
        app: past.details.get().app_name.to_owned(),
        md5: String::from_utf8_lossy(&past.md5.hex()).into_owned(),
        content: content(past).map(Cow::into_owned),
        key: past.details.get().encrypted_data_key.to_owned(),
        is_ciphertext: is_ciphertext(past),
        extra: extra(past),
    }
}

/// The decrypted content of a history row.
fn content(past: &HistoryRow) -> Option<Cow<'_, str>> {
    let content = Cow::Borrowed(past.content.as_deref()?);
    let key = past.details.get().encrypted_data_key;
    Some(encryption::decrypted(past.key.name().data_id, key, content))
}

/// The current state of a variant.
pub fn side_of(data_id: &str, variant: &Variant) -> Side {
    let details = variant.details();
    Side {
        app: details.app_name.to_owned(),
        md5: variant.md5.to_hex(),
        content: Some(encryption::readable(data_id, variant).into_owned()),
        key: details.encrypted_data_key.to_owned(),
        is_ciphertext: encryption::is_opaque_variant(data_id, variant),
        extra: extra_of(&details),
    }
}

/// One change with the states before and after it.
pub fn change(
    input: &Input<'_>,
    past: &HistoryRow,
    before: Option<&Side>,
    after: Option<&Side>,
) -> Value {
    let name = past.key.name();
    let mut change = json!({
        "id": past.number,
        "lastId": -1,
        "dataId": name.data_id,
        "group": name.group,
        "tenant": tenant(input, name.namespace),
        "opType": operation(past.operation),
        "publishType": if past.gray.is_some() { "gray" } else { "formal" },
        "grayName": past.gray.as_ref().map(|gray| &*gray.name),
        "appName": past.details.get().app_name,
        "srcIp": past.source_ip,
        "srcUser": past.source_user,
        "originalMd5": before.map(|side| &side.md5),
        "originalContent": before.map(|side| &side.content),
        "originalEncryptedDataKey": before.map(|side| &side.key),
        "originalExtInfo": before.map(|side| &side.extra),
        "updatedMd5": after.map(|side| &side.md5),
        "updatedContent": after.map(|side| &side.content),
        "updatedEncryptedDataKey": after.map(|side| &side.key),
        "updateExtInfo": after.map(|side| &side.extra),
        "createdTime": iso_date(past.at_ms),
        "lastModifiedTime": iso_date(past.at_ms),
    });
    if input.version == Version::V3 {
        // Not in Nacos: a rollback needs the complete state.
        change["originalAppName"] = before.map(|side| &*side.app).into();
        change["updatedAppName"] = after.map(|side| &*side.app).into();
        change["originalIsCiphertext"] = before.map(|side| side.is_ciphertext).into();
        change["updatedIsCiphertext"] = after.map(|side| side.is_ciphertext).into();
    }
    with_comment(change, past)
}

fn operation(operation: Operation) -> String {
    format!("{:OPERATION_WIDTH$}", operation.letter())
}

/// `ext_info`: the row's details without blank values (`config.md` 11).
fn extra(past: &HistoryRow) -> String {
    let details = past.details.get();
    let mut extra = Map::new();
    let mut put = |key: &str, value: &str| {
        if !value.trim().is_empty() {
            extra.insert(key.to_owned(), value.into());
        }
    };
    put("src_user", &past.source_user);
    if let Some(gray) = &past.gray {
        let rule = json!({
            "type": gray.kind.name(),
            "version": gray.version(),
            "expr": gray.expression,
            "priority": gray.priority.to_string(),
        });
        put("gray_name", &gray.name);
        put("gray_rule", &rule.to_string());
        return Value::Object(extra).to_string();
    }
    for (key, value) in kept_extra(&details) {
        put(key, value);
    }
    Value::Object(extra).to_string()
}

/// `ext_info` of a current config: its details without blank values.
fn extra_of(details: &Details<'_>) -> String {
    let kept = kept_extra(details).into_iter().filter(|(_, value)| !value.trim().is_empty());
    let user = Some(("src_user", details.source_user)).filter(|(_, user)| !user.trim().is_empty());
    let all: Map<String, Value> =
        user.into_iter().chain(kept).map(|(key, value)| (key.to_owned(), value.into())).collect();
    Value::Object(all).to_string()
}

fn kept_extra<'a>(details: &Details<'a>) -> [(&'static str, &'a str); 6] {
    [
        ("type", details.config_type),
        ("config_tags", details.tags),
        ("effect", details.effect),
        ("c_desc", details.description),
        ("c_use", details.usage),
        ("c_schema", details.schema),
    ]
}
