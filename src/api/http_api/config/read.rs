//! Serves a config's content: the formal version, or the gray release that matches the client.

use super::{HandlerResult, NameParams, config_not_found, render, with_no_cache};
use crate::http_api::document::Document;
use crate::http_api::input::Input;
use crate::http_api::route::Version;
use crate::http_api::{Api, Reply, client_problems, response};
use crate::typed_api::plain_content;
use nacre_node::hooks::encryption;
use nacre_proto::code::Code;
use nacre_proto::json;
use nacre_shards::auth::{Resource, ResourceKind};
use nacre_shards::config::entry::{self, Variant};
use nacre_shards::config::gray::RuleKind;
use nacre_shards::problems::Kind;
use nacre_shards::problems::names::is_optional_config;
use nacre_shards::validate;
use nacre_shards::validate::read::{ReadParams, ReadResult};
use nacre_transport::http1::date::http_date;
use nacre_transport::http1::header::{self, HeaderName, HeaderValue};
use nacre_transport::http1::{StatusCode, reply};

pub const NOT_FOUND_MESSAGE: &str = "config data not exist";

/// Returns a config's content (plain in v1, in an envelope in v2), with its metadata in headers.
pub fn get_content(api: &Api, input: &Input<'_>) -> HandlerResult {
    let lookup = find_config(api, input)?;
    let Some(variant) = lookup.variant() else {
        return Ok(not_found_response(&lookup, input));
    };
    let reply = match input.version {
        Version::V1 => {
            let kind = content_type(variant.config_type());
            reply::with_type(StatusCode::OK, kind, plain_content(&lookup)?)
        }
        Version::V2 | Version::V3 => {
            let data_id = input.get("dataId").unwrap_or_default();
            let content = render::escaped_content(data_id, variant)?;
            let data = Document::default().raw("\"").raw(content).raw("\"");
            data.in_success_envelope().into_reply(input.deadline)?
        }
    };
    Ok(with_content_headers(reply, &lookup, variant))
}

/// Returns the body of the gRPC config query response, wrapped in the v3 JSON envelope. For a
/// missing config, the HTTP status is 200 and the envelope has an error code.
pub fn query_config_v3(api: &Api, input: &Input<'_>) -> HandlerResult {
    let lookup = find_config(api, input)?;
    let Some(variant) = lookup.variant() else {
        let error = config_not_found();
        return Ok(response::error_envelope(StatusCode::OK, error.code, None));
    };
    let details = variant.details();
    let gray = lookup.gray().map(|gray| gray.rule());
    let tag = gray.filter(|rule| rule.kind == RuleKind::Tag);
    let data_id = input.get("dataId").unwrap_or_default();
    let content = render::escaped_content(data_id, variant)?;
    // Omit the data key for decrypted content, so that the client does not decrypt it again.
    let is_decrypted = encryption::uses_encryption(data_id) && content != variant.escaped;
    let key = if is_decrypted { "" } else { details.encrypted_data_key };
    let mut out = b"\",\"encryptedDataKey\":".to_vec();
    json::write_string(&mut out, key);
    out.extend_from_slice(b",\"contentType\":");
    json::write_string(&mut out, variant.config_type());
    out.extend_from_slice(b",\"md5\":\"");
    out.extend_from_slice(&variant.md5.hex_bytes());
    out.extend_from_slice(b"\",\"lastModified\":");
    json::write_u64(&mut out, variant.modified_ms);
    out.extend_from_slice(b",\"tag\":");
    match tag {
        Some(rule) => json::write_string(&mut out, &entry::url_encode(rule.expression)),
        None => out.extend_from_slice(b"null"),
    }
    out.extend_from_slice(b",\"beta\":");
    json::write_bool(&mut out, gray.is_some_and(|rule| rule.kind == RuleKind::Beta));
    out.push(b'}');
    let data = Document::default()
        .raw(r#"{"resultCode":200,"errorCode":0,"message":null,"requestId":null,"#)
        .raw(r#""success":true,"content":""#);
    Ok(data.raw(content).raw(out).in_success_envelope().into_reply(input.deadline)?)
}

fn find_config(api: &Api, input: &Input<'_>) -> Result<ReadResult, super::HandlerError> {
    let parts = NameParams::from_input(input)?;
    let client_ip = input.source.to_string();
    let params = ReadParams {
        parts: parts.to_array(),
        tag: input.get("tag"),
        auto_tag: input.header("vipserver-tag")?,
        client_ip: &client_ip,
    };
    let lookup = validate::read::find_variant(&api.tables, &api.info.config, &params)?;

    if lookup.variant().is_none() && params.tag.is_none() {
        let [name, group, namespace] = parts.to_array().map(Option::unwrap_or_default);
        if !is_optional_config(group, name) {
            let resource = Resource::Item { namespace, group, kind: ResourceKind::Config, name };
            client_problems::record_miss(api, input, Kind::MissingConfig, resource);
        }
    }
    Ok(lookup)
}

fn not_found_response(lookup: &ReadResult, input: &Input<'_>) -> Reply {
    let mut reply = match input.version {
        // Nacos ends this message with a line break.
        Version::V1 => reply::text(StatusCode::NOT_FOUND, format!("{NOT_FOUND_MESSAGE}\n")),
        Version::V2 | Version::V3 => response::error_envelope(
            StatusCode::NOT_FOUND,
            Code::ResourceNotFound,
            Some(NOT_FOUND_MESSAGE),
        ),
    };
    if *lookup == ReadResult::NoSuchTag {
        let tag = entry::url_encode(input.get("tag").unwrap_or_default());
        set_header(&mut reply, "vipserver-tag", tag.as_bytes());
    }
    reply
}

fn with_content_headers(reply: Reply, lookup: &ReadResult, variant: &Variant) -> Reply {
    let mut reply = with_no_cache(reply);
    let details = variant.details();
    set_header(&mut reply, "config-type", variant.config_type().as_bytes());
    set_header(&mut reply, "content-md5", &variant.md5.hex_bytes());
    let gray = lookup.gray().map(|gray| gray.rule());
    // As in Nacos, an empty data key is sent for a formal config but not for a gray release. A key
    // that is not a valid header value is omitted here; the other APIs still return it.
    if gray.is_none() || !details.encrypted_data_key.is_empty() {
        set_header(&mut reply, "encrypted-data-key", details.encrypted_data_key.as_bytes());
    }
    set_header(
        &mut reply,
        header::LAST_MODIFIED.as_str(),
        http_date(variant.modified_ms).as_bytes(),
    );
    match gray {
        Some(rule) if rule.kind == RuleKind::Beta => set_header(&mut reply, "isbeta", b"true"),
        Some(rule) if rule.kind == RuleKind::Tag => {
            set_header(&mut reply, "tag", entry::url_encode(rule.expression).as_bytes());
        }
        _ => {}
    }
    reply
}

fn set_header(reply: &mut Reply, name: &'static str, value: &[u8]) {
    if let Ok(value) = HeaderValue::from_bytes(value) {
        reply.headers_mut().insert(HeaderName::from_static(name), value);
    }
}

fn content_type(config_type: &str) -> &'static str {
    match config_type {
        "json" => "application/json;charset=UTF-8",
        "xml" => "application/xml;charset=UTF-8",
        "html" => "text/html;charset=UTF-8",
        _ => "text/plain;charset=UTF-8",
    }
}
