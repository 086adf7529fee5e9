//! Renders the history of configs as JSON for each API version.

use nacre_api::http_api::config::render::tenant_as_requested;
use nacre_api::http_api::document::Document;
use nacre_api::http_api::input::Input;
use nacre_api::http_api::route::Version;
use nacre_node::hooks::encryption;
use nacre_node::memory;
use nacre_shards::config::attributes::ConfigAttributes;
use nacre_shards::config::details::Details;
use nacre_shards::config::entry::Variant;
use nacre_shards::config::md5::Md5;
use nacre_shards::durable::history::Operation;
use nacre_shards::durable::query::HistoryRow;
use nacre_shards::message::result::CallError;
use nacre_transport::http1::date::iso_date;
use serde_json::{Map, Value, json};
use std::borrow::Cow;

/// Width of Nacos' `op_type` database column, whose padding appears in responses.
const OPERATION_WIDTH: usize = 10;

pub fn history_row_json(input: &Input<'_>, row: &HistoryRow) -> Value {
    add_comment_field(nacos_history_row_json(input, row), row)
}

pub fn history_document(input: &Input<'_>, mut row: HistoryRow) -> Result<Document, CallError> {
    let state = take_config_state(&mut row)?;
    let mut json = history_row_json(input, &row);
    if input.version == Version::V3 {
        json["encryptedDataKey"] = state.data_key.into();
        json["grayName"] = row.gray.as_ref().map(|gray| &*gray.name).into();
        json["extInfo"] = state.ext_info.into();
    }
    if state.is_ciphertext {
        json["isCiphertext"] = true.into();
    }
    Ok(with_large_strings(input, json, [("content", Some(state.content))]))
}

/// Moves large strings into a JSON object. They are encoded only while the response is sent.
fn with_large_strings<const N: usize>(
    input: &Input<'_>,
    mut json: Value,
    contents: [(&str, Option<String>); N],
) -> Document {
    let mut bytes = 0;
    for (name, content) in contents {
        bytes += content.as_ref().map_or(0, String::capacity);
        json[name] = content.into();
    }
    Document::from(json).with_held_bytes(bytes).in_success_envelope_if(input.version != Version::V1)
}

/// Adds the history row's comment to the JSON, if there is one. The field is a nacre extension.
fn add_comment_field(mut json: Value, row: &HistoryRow) -> Value {
    if !row.comment.is_empty() {
        json["comment"] = (*row.comment).into();
    }
    json
}

fn nacos_history_row_json(input: &Input<'_>, row: &HistoryRow) -> Value {
    let name = row.key.name();
    let details = row.details.unpack();
    let (md5, operation) = (row.md5.hex_bytes(), padded_op_type(row.operation));
    let md5 = String::from_utf8_lossy(&md5);
    let publish_type = if row.gray.is_some() { "gray" } else { "formal" };
    let gray_name = row.gray.as_ref().map(|gray| &*gray.name);
    if input.version == Version::V3 {
        return json!({
            "id": row.number.to_string(),
            "namespaceId": name.namespace,
            "groupName": name.group,
            "dataId": name.data_id,
            "md5": md5,
            "type": details.config_type,
            "appName": details.app_name,
            "createTime": row.at_ms,
            "modifyTime": row.at_ms,
            "srcIp": row.source_ip,
            "srcUser": row.source_user,
            "opType": operation,
            "publishType": publish_type,
        });
    }
    json!({
        "id": row.number.to_string(),
        "lastId": -1,
        "dataId": name.data_id,
        "group": name.group,
        "tenant": tenant_as_requested(input, name.namespace),
        "appName": details.app_name,
        "md5": md5,
        "content": null,
        "srcIp": row.source_ip,
        "srcUser": row.source_user,
        "opType": operation,
        "publishType": publish_type,
        "grayName": gray_name,
        "extInfo": row_ext_info(row),
        "createdTime": iso_date(row.at_ms),
        "lastModifiedTime": iso_date(row.at_ms),
        "encryptedDataKey": details.encrypted_data_key,
    })
}

pub struct RenderedConfig {
    app: String,
    md5: String,
    pub content: String,
    data_key: String,
    pub is_ciphertext: bool,
    ext_info: String,
}

/// Moves the content out of a history row, and decrypts it.
pub fn take_config_state(row: &mut HistoryRow) -> Result<RenderedConfig, CallError> {
    let stored = row.content.take().unwrap_or_default();
    let (data_id, details) = (row.key.name().data_id, row.details.unpack());
    decrypted_config_state(data_id, &details, row.md5, stored, row_ext_info(row))
}

pub fn config_state(data_id: &str, variant: &Variant) -> Result<RenderedConfig, CallError> {
    let stored = memory::reserve_copies(variant.escaped.len(), 2)
        .map(|_reservation| variant.content().into_owned())?;
    let details = variant.details();
    decrypted_config_state(data_id, &details, variant.md5, stored, current_ext_info(&details))
}

fn decrypted_config_state(
    data_id: &str,
    details: &Details<'_>,
    md5: Md5,
    stored: String,
    ext_info: String,
) -> Result<RenderedConfig, CallError> {
    let key = details.encrypted_data_key;
    let has_key = !key.trim().is_empty();
    let _reservation = encryption::reserve_decoding_memory(if has_key { stored.len() } else { 0 })?;
    let (content, is_ciphertext) = match encryption::decrypt(data_id, key, Cow::from(&*stored)) {
        Cow::Owned(plain) => (plain, false),
        Cow::Borrowed(_) => (stored, has_key),
    };
    let (app, data_key) = (details.app_name.to_owned(), key.to_owned());
    Ok(RenderedConfig { app, md5: md5.to_hex(), content, data_key, is_ciphertext, ext_info })
}

pub fn history_change_document(
    input: &Input<'_>,
    row: &HistoryRow,
    before: Option<RenderedConfig>,
    after: Option<RenderedConfig>,
) -> Document {
    let json = history_change_json(input, row, before.as_ref(), after.as_ref());
    let [before, after] = [before, after].map(|state| state.map(|state| state.content));
    with_large_strings(input, json, [("originalContent", before), ("updatedContent", after)])
}

fn history_change_json(
    input: &Input<'_>,
    row: &HistoryRow,
    before: Option<&RenderedConfig>,
    after: Option<&RenderedConfig>,
) -> Value {
    let name = row.key.name();
    let mut change = json!({
        "id": row.number,
        "lastId": -1,
        "dataId": name.data_id,
        "group": name.group,
        "tenant": tenant_as_requested(input, name.namespace),
        "opType": padded_op_type(row.operation),
        "publishType": if row.gray.is_some() { "gray" } else { "formal" },
        "grayName": row.gray.as_ref().map(|gray| &*gray.name),
        "appName": row.details.unpack().app_name,
        "srcIp": row.source_ip,
        "srcUser": row.source_user,
        "originalMd5": before.map(|state| &state.md5),
        "originalContent": null,
        "originalEncryptedDataKey": before.map(|state| &state.data_key),
        "originalExtInfo": before.map(|state| &state.ext_info),
        "updatedMd5": after.map(|state| &state.md5),
        "updatedContent": null,
        "updatedEncryptedDataKey": after.map(|state| &state.data_key),
        "updateExtInfo": after.map(|state| &state.ext_info),
        "createdTime": iso_date(row.at_ms),
        "lastModifiedTime": iso_date(row.at_ms),
    });
    if input.version == Version::V3 {
        // These fields are nacre extensions, because a rollback needs the complete state.
        change["originalAppName"] = before.map(|state| &*state.app).into();
        change["updatedAppName"] = after.map(|state| &*state.app).into();
        change["originalIsCiphertext"] = before.map(|state| state.is_ciphertext).into();
        change["updatedIsCiphertext"] = after.map(|state| state.is_ciphertext).into();
    }
    add_comment_field(change, row)
}

fn padded_op_type(operation: Operation) -> String {
    format!("{:OPERATION_WIDTH$}", operation.letter())
}

/// Encodes the non-blank details of a history row as Nacos' `ext_info` (`config.md` 11).
fn row_ext_info(row: &HistoryRow) -> String {
    let details = row.details.unpack();
    let mut extra = Map::new();
    let mut put = |key: &str, value: &str| {
        if !value.trim().is_empty() {
            extra.insert(key.to_owned(), value.into());
        }
    };
    put("src_user", &row.source_user);
    if let Some(gray) = &row.gray {
        let rule = json!({
            "type": gray.kind.name(),
            "version": gray.rule_version(),
            "expr": gray.expression,
            "priority": gray.priority.to_string(),
        });
        put("gray_name", &gray.name);
        put("gray_rule", &rule.to_string());
        return Value::Object(extra).to_string();
    }
    for (key, value) in ext_info_fields(&details) {
        put(key, value);
    }
    Value::Object(extra).to_string()
}

fn current_ext_info(details: &Details<'_>) -> String {
    let fields = ext_info_fields(details).into_iter().filter(|(_, value)| !value.trim().is_empty());
    let user = Some(("src_user", details.source_user)).filter(|(_, user)| !user.trim().is_empty());
    let all: Map<String, Value> =
        user.into_iter().chain(fields).map(|(key, value)| (key.to_owned(), value.into())).collect();
    Value::Object(all).to_string()
}

fn ext_info_fields<'a>(details: &Details<'a>) -> [(&'static str, &'a str); 6] {
    let ConfigAttributes {
        config_type,
        encrypted_data_key: _,
        app_name: _,
        tags,
        description,
        usage,
        effect,
        schema,
    } = details.attributes();

    [
        ("type", config_type),
        ("config_tags", tags),
        ("effect", effect),
        ("c_desc", description),
        ("c_use", usage),
        ("c_schema", schema),
    ]
}
