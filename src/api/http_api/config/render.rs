//! Renders configs and their history as JSON for each API version (`http-api.md` 2.1, 2.4, 7.2).

use crate::http_api::CallError;
use crate::http_api::document::Document;
use crate::http_api::input::Input;
use crate::http_api::route::Version;
use bytes::Bytes;
use nacre_node::hooks::encryption;
use nacre_node::memory;
use nacre_proto::json;
use nacre_shards::config::attributes::ConfigAttributes;
use nacre_shards::config::class::ConfigClass;
use nacre_shards::config::entry::{Entry, Gray, Variant};
use nacre_shards::key::{ConfigName, PUBLIC};
use serde_json::{Value, json};

/// The decrypted content as a JSON string without quotes. Copied only if it is encrypted.
pub fn escaped_content(data_id: &str, variant: &Variant) -> Result<Bytes, CallError> {
    if !encryption::uses_encryption(data_id) {
        return Ok(variant.escaped.clone());
    }
    // Reserve memory for three copies: the ciphertext, the plaintext and its JSON encoding.
    let _reservation = memory::reserve_copies(variant.escaped.len(), 3)?;
    let mut escaped = Vec::new();
    json::write_escaped(&mut escaped, &encryption::plaintext(data_id, variant));
    Ok(escaped.into())
}

/// Builds a JSON object from `fields` plus a `content` field with the config's decrypted content.
pub fn json_with_content(
    fields: Value,
    data_id: &str,
    variant: &Variant,
) -> Result<Document, CallError> {
    Ok(object_with_content(fields, escaped_content(data_id, variant)?))
}

/// Like [`json_with_content`], but also marks content that only clients can decrypt, as v3 does.
pub fn v3_detail_with_content(
    mut fields: Value,
    data_id: &str,
    variant: &Variant,
) -> Result<Document, CallError> {
    let content = escaped_content(data_id, variant)?;
    if !variant.details().encrypted_data_key.trim().is_empty()
        && (!encryption::uses_encryption(data_id) || content == variant.escaped)
    {
        fields["isCiphertext"] = true.into();
    }
    Ok(object_with_content(fields, content))
}

fn object_with_content(mut fields: Value, escaped: Bytes) -> Document {
    fields.as_object_mut().and_then(|fields| fields.remove("content"));
    let mut rest = fields.to_string();
    rest.replace_range(..1, "\",");
    Document::default().raw(r#"{"content":""#).raw(escaped).raw(rest)
}

/// The namespace as the client sent it: up to v2, the default namespace may be blank.
pub fn tenant_as_requested<'a>(input: &Input<'_>, namespace: &'a str) -> &'a str {
    let is_named = || input.get_or_alias("namespaceId", "tenant").is_some();
    if input.version == Version::V3 || is_named() || namespace != PUBLIC { namespace } else { "" }
}

/// Encodes Nacos' `ConfigInfo`, or its `ConfigInfoWrapper` if the content is omitted.
pub fn info_json(
    name: ConfigName<'_>,
    tenant: &str,
    variant: &Variant,
    with_content: bool,
) -> Value {
    let details = variant.details();
    json!({
        "id": variant.id.to_string(),
        "dataId": name.data_id,
        "group": name.group,
        "content": with_content.then(|| encryption::plaintext(name.data_id, variant)),
        "md5": variant.md5.to_hex(),
        "encryptedDataKey": details.encrypted_data_key,
        "tenant": tenant,
        "appName": details.app_name,
        "type": variant.config_type(),
        "lastModified": variant.modified_ms,
    })
}

/// v1's `ConfigAdvanceInfo`. With [`info_json`], it makes up `ConfigAllInfo`.
pub fn advanced_info_json(variant: &Variant) -> Value {
    let details = variant.details();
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

    json!({
        "createTime": variant.created_ms,
        "modifyTime": variant.modified_ms,
        "createUser": details.source_user,
        "createIp": details.source_ip,
        "desc": description,
        "use": usage,
        "effect": effect,
        "type": config_type,
        "schema": schema,
        "configTags": tags,
    })
}

pub fn basic_info_json(name: ConfigName<'_>, variant: &Variant) -> Value {
    let details = variant.details();
    let mut json = json!({
        "id": variant.id.to_string(),
        "namespaceId": name.namespace,
        "groupName": name.group,
        "dataId": name.data_id,
        "md5": variant.md5.to_hex(),
        "type": variant.config_type(),
        "appName": details.app_name,
        "createTime": variant.created_ms,
        "modifyTime": variant.modified_ms,
    });
    // `projection` is a nacre extension that tells tools not to modify the config.
    if !ConfigClass::new(name.group, name.data_id, details.tags).is_user() {
        json["projection"] = true.into();
    }
    json
}

pub fn detail_info_json(name: ConfigName<'_>, variant: &Variant) -> Value {
    let details = variant.details();
    let ConfigAttributes {
        config_type: _,
        encrypted_data_key,
        app_name: _,
        tags,
        description,
        usage,
        effect,
        schema,
    } = details.attributes();

    let more = json!({
        "desc": description,
        "encryptedDataKey": encrypted_data_key,
        "createUser": details.source_user,
        "createIp": details.source_ip,
        "configTags": tags,
        // nacre extensions, so that a client can preserve these fields when it republishes.
        "use": usage,
        "effect": effect,
        "schema": schema,
    });
    merge_fields(basic_info_json(name, variant), more)
}

pub fn gray_names(entry: &Entry) -> Vec<&str> {
    entry.gray_releases().iter().map(|gray| &*gray.name).collect()
}

pub fn gray_info_document(name: ConfigName<'_>, gray: &Gray) -> Result<Document, CallError> {
    let rule = gray.rule();
    let rule = json!({
        "type": rule.kind.name(),
        "version": rule.kind.version(),
        "expr": rule.expression,
        "priority": rule.priority,
    });
    let more = json!({ "grayName": gray.name, "grayRule": rule.to_string() });
    let fields = merge_fields(detail_info_json(name, &gray.variant), more);
    Ok(v3_detail_with_content(fields, name.data_id, &gray.variant)?.in_success_envelope())
}

pub fn merge_fields(mut target: Value, extra: Value) -> Value {
    if let (Some(target), Value::Object(extra)) = (target.as_object_mut(), extra) {
        target.extend(extra);
    }
    target
}

pub fn name_and_formal_variant(entry: &Entry) -> Option<(ConfigName<'_>, &Variant)> {
    Some((entry.key.name(), entry.formal.as_ref()?))
}
