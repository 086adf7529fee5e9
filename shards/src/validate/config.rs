//! Validates parsed requests of the config module and turns them into commands or queries.
//!
//! The order is that of Nacos: first the parameter check of all requests (`grpc-protocol.md` 9.3),
//! then the handler's own checks (`config.md` 3.2). Conditions on replicated state (CAS, quotas,
//! the number of gray variants) are checked when the command is applied.

use crate::config::attributes::{ConfigAttributes, KEYS};
use crate::config::class::{ConfigClass, is_internal_group};
use crate::config::details::{Details, resolve_type};
use crate::config::entry::Variant;
use crate::config::gray::addresses;
use crate::config::gray::{BETA, Rule, RuleKind, TAG_PREFIX};
use crate::config::md5::Md5;
use crate::config::rules::{ConfigSettings, Limits};
use crate::config::table::Tables;
use crate::durable::command::{Command, GrayDraft, Publish, Remove};
use crate::key::{ConfigName, PUBLIC};
use crate::limits::{FUZZY_PATTERN_BYTES_MAX, GRAY_EXPRESSION_BYTES_MAX};
use crate::message::result::CallError;
use crate::naming::check;
use crate::naming::check::{Params, is_blank, is_longer_than};
use crate::naming::fuzzy::{Pattern, Watch};
use crate::response::naming::GrpcRejection;
use crate::time::Now;
use bytes::Bytes;
use nacre_proto::code::{Code, RESULT_FAIL};
use nacre_proto::config::{
    ConfigFuzzyWatchRequest, ConfigPublishRequest, ConfigQueryRequest, ConfigRemoveRequest,
    ListenContext,
};
use nacre_proto::text::Text;
use std::borrow::Cow;

const TAG_UNITS_MAX: usize = 16;

/// Maximum number of tags per config, and maximum length of each in UTF-16 units.
const TAGS_MAX: usize = 5;
const ONE_TAG_UNITS_MAX: usize = 64;

/// Maximum lengths of `additionMap` values, in UTF-16 units. The last three match Nacos' database
/// columns, which reject longer values. `comment` is a nacre extension.
const ATTRIBUTE_UNITS_MAX: [(&str, usize); 9] = {
    let ConfigAttributes {
        config_type,
        encrypted_data_key,
        app_name,
        tags: _,
        description,
        usage,
        effect,
        schema,
    } = KEYS;
    [
        ("comment", 512),
        (description, 128),
        (usage, 32),
        (effect, 32),
        (config_type, 32),
        (schema, 32_768),
        (app_name, 128),
        ("src_user", 128),
        (encrypted_data_key, 1_024),
    ]
};

#[derive(Debug, Clone, Copy)]
pub struct Caller<'a> {
    /// The IP from the client's `ConnectionSetupRequest`, or the peer address if it sent none.
    pub client_ip: &'a str,
    /// The authenticated user; empty while authentication is off.
    pub user: &'a str,
    pub now: Now,
}

/// The origin of a write, which determines the classes of configs that it may change.
#[derive(Debug, Clone, Copy)]
enum WriteOrigin {
    Client,
    AiRegistry,
}

impl WriteOrigin {
    /// Returns the limits for a write from this origin. Fails if it may not change this config.
    fn limits_if_allowed(
        self,
        name: ConfigName<'_>,
        tables: &Tables,
        rules: &ConfigSettings,
    ) -> Result<Limits, ValidationError> {
        let limits = rules.limits().with_peers(tables.retention());
        match self {
            Self::AiRegistry => Ok(Limits { history_entries_max: Limits::NO_HISTORY, ..limits }),
            Self::Client if is_internal_group(name.group) => {
                Err(invalid_error(format!("group {} is reserved for the AI registry", name.group)))
            }
            Self::Client => Ok(limits),
        }
    }
}

/// One part of a config's name: dataId, group or tenant.
pub type NamePart<'a> = Option<&'a str>;

/// An invalid request. Converts to the error format of gRPC or HTTP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidationError {
    pub class: ErrorClass,
    pub text: Cow<'static, str>,
}

/// The validation stage at which Nacos would fail, which determines the error code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorClass {
    /// Rejected by the parameter check that all requests share.
    Param,
    Invalid,
    /// An IllegalArgumentException thrown by the handler.
    Exception,
}

impl From<ValidationError> for GrpcRejection {
    /// Converts to a typed gRPC response. Only `ErrorClass::Exception` gets error code 500.
    fn from(ValidationError { class, text }: ValidationError) -> Self {
        let (code, message) = match class {
            ErrorClass::Param => (Code::InvalidParam, format!("Param check invalid:{text}").into()),
            ErrorClass::Invalid => (Code::InvalidParam, text),
            ErrorClass::Exception => (Code::ServerError, text),
        };
        Self { typed: true, result_code: RESULT_FAIL, error_code: code.number(), message }
    }
}

impl From<ValidationError> for CallError {
    /// Converts to an HTTP 400 error, in plain text if it comes from the generic parameter check.
    fn from(ValidationError { class, text }: ValidationError) -> Self {
        Self { is_plain_text: class == ErrorClass::Param, ..Self::invalid(text) }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueryOp<'a> {
    pub name: ConfigName<'a>,
    /// The gray release tag that the client requested; never blank.
    pub tag: Option<&'a str>,
}

#[derive(Debug, PartialEq)]
pub enum FuzzyOp {
    Watch(Box<Watch>),
    Cancel(Box<str>),
}

/// Validates a `ConfigPublishRequest` and encodes its Raft command. If `named` is set, the command
/// publishes that gray release.
///
/// As in Nacos, a non-gray config keeps its application name and tags (read from `tables`) unless
/// the request sets them; an empty value clears them.
pub fn publish(
    request: &ConfigPublishRequest<'_>,
    named: Option<GrayDraft<'_>>,
    tables: &Tables,
    rules: &ConfigSettings,
    caller: Caller<'_>,
) -> Result<Bytes, ValidationError> {
    publish_command_for(WriteOrigin::Client, request, named, tables, rules, caller)
}

pub fn ai_publish_command(
    request: &ConfigPublishRequest<'_>,
    tables: &Tables,
    rules: &ConfigSettings,
    caller: Caller<'_>,
) -> Result<Bytes, ValidationError> {
    publish_command_for(WriteOrigin::AiRegistry, request, None, tables, rules, caller)
}

fn publish_command_for(
    writer: WriteOrigin,
    request: &ConfigPublishRequest<'_>,
    named: Option<GrayDraft<'_>>,
    tables: &Tables,
    rules: &ConfigSettings,
    caller: Caller<'_>,
) -> Result<Bytes, ValidationError> {
    let parts = [&request.data_id, &request.group, &request.tenant].map(|part| part.as_deref());
    let name = checked_name(parts, rules)?;
    check_data_id_and_group(parts)?;
    let limits = writer.limits_if_allowed(name, tables, rules)?;
    let content = checked_content(request.content.as_deref(), rules)?;
    let member = |key| request.addition.get(key).filter(|value| !is_blank(value));
    check_tag(member("tag"))?;
    check_attribute_lengths(member)?;
    let tag_name;
    let gray = match (member("betaIps"), member("tag")) {
        (Some(ips), _) => Some((BETA, RuleKind::Beta, ips)),
        (None, Some(tag)) => {
            tag_name = format!("{TAG_PREFIX}{tag}");
            Some((&*tag_name, RuleKind::Tag, tag))
        }
        (None, None) => None,
    };
    if gray.is_some_and(|(_, _, expression)| expression.len() > GRAY_EXPRESSION_BYTES_MAX) {
        return Err(exception_error(format!("too long betaIps, over {GRAY_EXPRESSION_BYTES_MAX}")));
    }
    let gray = gray.map(|(name, kind, expression)| {
        let rule = Rule { kind, expression, priority: kind.default_priority() };
        GrayDraft { name, rule }
    });
    let mut addresses = String::new();
    let gray =
        named.or(gray).map(|gray| normalize_beta_addresses(gray, &mut addresses)).transpose()?;
    let entry = tables.get(name);
    let formal = entry.as_ref().and_then(|entry| entry.formal.as_ref());
    let current = formal.map(Variant::details).unwrap_or_default();

    let requested = ConfigAttributes::from_addition_map(&request.addition);
    let mut attributes = requested.map(|value| value.filter(|it| !is_blank(it)).unwrap_or(""));
    if named.is_some() && attributes.config_type.is_empty() {
        attributes.config_type = current.config_type;
    }
    attributes.config_type = resolve_type(Some(attributes.config_type));
    if gray.is_none() && requested.app_name.is_none() {
        attributes.app_name = current.app_name;
    }
    if gray.is_none() && requested.tags.is_none() {
        attributes.tags = current.tags;
    }

    let is_author_verified = tables.changes().policies_covering(name).next().is_some();
    let claimed_author = member("src_user").filter(|_| !is_author_verified);
    let publish = Publish {
        at_ms: caller.now.unix_ms,
        limits,
        name,
        gray,
        cas_md5: request.cas_md5.as_deref().filter(|md5| !is_blank(md5)).unwrap_or(""),
        md5: request.content_md5.map_or_else(|| Md5::digest(content), Md5),
        details: Details::new(attributes, claimed_author.unwrap_or(caller.user), caller.client_ip),
        content,
        comment: member("comment").unwrap_or(""),
        is_author_verified,
    };
    Ok(Command::Publish(publish).encode())
}

fn checked_content<'a>(
    content: Option<&'a str>,
    rules: &ConfigSettings,
) -> Result<&'a str, ValidationError> {
    let Some(content) = content.filter(|content| !is_blank(content)) else {
        return Err(invalid_error(format!("content is blank : {}", content.unwrap_or("null"))));
    };
    if is_longer_than(content, rules.content_units_max) {
        return Err(invalid_error(format!("invalid content, over {}", rules.content_units_max)));
    }
    Ok(content)
}

/// Normalizes a beta release's IP list, using `buffer`. Returns other gray releases unchanged.
fn normalize_beta_addresses<'a>(
    mut gray: GrayDraft<'a>,
    buffer: &'a mut String,
) -> Result<GrayDraft<'a>, ValidationError> {
    if gray.rule.kind == RuleKind::Beta {
        *buffer = addresses::normalize(gray.rule.expression)
            .map_err(|error| invalid_error(format!("invalid beta addresses: {error}")))?;
        gray.rule.expression = buffer;
    }
    Ok(gray)
}

pub fn removal_command(
    request: &ConfigRemoveRequest<'_>,
    tables: &Tables,
    rules: &ConfigSettings,
    caller: Caller<'_>,
) -> Result<Bytes, ValidationError> {
    let parts = [&request.data_id, &request.group, &request.tenant].map(|part| part.as_deref());
    let name = checked_name(parts, rules)?;
    check_data_id_and_group(parts)?;
    let tag = request.tag.as_deref().filter(|tag| !is_blank(tag));
    check_tag(tag)?;
    Ok(encode_remove(
        name,
        tag.unwrap_or(""),
        WriteOrigin::Client.limits_if_allowed(name, tables, rules)?,
        caller,
    ))
}

pub fn ai_removal_command(
    request: &ConfigRemoveRequest<'_>,
    tables: &Tables,
    rules: &ConfigSettings,
    caller: Caller<'_>,
) -> Result<Bytes, ValidationError> {
    let parts = [&request.data_id, &request.group, &request.tenant].map(|part| part.as_deref());
    let name = check_name(parts, rules)?;
    Ok(encode_remove(
        name,
        "",
        WriteOrigin::AiRegistry.limits_if_allowed(name, tables, rules)?,
        caller,
    ))
}

/// Checks that a command of a bulk operation does not change a config of the AI registry.
pub fn check_bulk_command(command: &[u8], tables: &Tables) -> Result<(), ValidationError> {
    match Command::decode(command) {
        Ok(Command::Publish(publish)) => {
            reject_ai_registry_config(publish.name, publish.details.tags, tables)
        }
        Ok(Command::Remove(remove)) => reject_ai_registry_config(remove.name, "", tables),
        _ => Ok(()),
    }
}

/// Fails if the stored config belongs to the AI registry, or if it would with these `tags`.
pub fn reject_ai_registry_config(
    name: ConfigName<'_>,
    tags: &str,
    tables: &Tables,
) -> Result<(), ValidationError> {
    let ConfigName { data_id, group, .. } = name;
    let stored = name.is_valid().then(|| tables.get(name)).flatten();
    if ConfigClass::new(group, data_id, tags).is_user()
        && stored.is_none_or(|entry| entry.class().is_user())
    {
        return Ok(());
    }
    Err(invalid_error(format!("config {data_id} in group {group} belongs to the AI registry")))
}

/// Builds the command that removes a named gray release; the request's `tag` is its name.
pub fn gray_removal_command(
    request: &ConfigRemoveRequest<'_>,
    tables: &Tables,
    rules: &ConfigSettings,
    caller: Caller<'_>,
) -> Result<Bytes, CallError> {
    let parts = [&request.data_id, &request.group, &request.tenant].map(|part| part.as_deref());
    let gray = super::gray::validate_gray_name(request.tag.as_deref().unwrap_or(""))?;
    let name = check_name(parts, rules)?;
    Ok(encode_remove(
        name,
        gray,
        WriteOrigin::Client.limits_if_allowed(name, tables, rules)?,
        caller,
    ))
}

fn encode_remove(name: ConfigName<'_>, gray: &str, limits: Limits, caller: Caller<'_>) -> Bytes {
    let remove = Remove {
        at_ms: caller.now.unix_ms,
        limits,
        name,
        gray,
        source_user: caller.user,
        source_ip: caller.client_ip,
    };
    Command::Remove(remove).encode()
}

pub fn validate_query<'a>(
    request: &'a ConfigQueryRequest<'_>,
    rules: &ConfigSettings,
) -> Result<QueryOp<'a>, ValidationError> {
    let parts = [&request.data_id, &request.group, &request.tenant].map(|part| part.as_deref());
    let tag = request.tag.as_deref().filter(|tag| !is_blank(tag));
    Ok(QueryOp { name: checked_name(parts, rules)?, tag })
}

/// Validates a config name from the HTTP API, which checks reads as strictly as publishes.
pub fn check_name<'a>(
    parts: [NamePart<'a>; 3],
    rules: &ConfigSettings,
) -> Result<ConfigName<'a>, ValidationError> {
    let name = checked_name(parts, rules)?;
    check_data_id_and_group(parts)?;
    Ok(name)
}

pub fn check_read_tag(tag: Option<&str>) -> Result<(), ValidationError> {
    check_tag(tag)
}

/// Validates the name of a config in a long poll: the parameter check only.
pub fn validate_poll_name<'a>(
    parts: [NamePart<'a>; 3],
    rules: &ConfigSettings,
) -> Result<ConfigName<'a>, ValidationError> {
    checked_name(parts, rules)
}

pub fn listen_name<'a>(
    context: &'a ListenContext<'_>,
    rules: &ConfigSettings,
) -> Result<ConfigName<'a>, ValidationError> {
    let parts = [&context.data_id, &context.group, &context.tenant].map(|part| part.as_deref());
    checked_name(parts, rules)
}

/// Validates a listen request's `Vipserver-Tag` header. Fails with Nacos' `ErrorResponse`.
pub fn validate_listen_tag(tag: Option<&str>) -> Result<Option<&str>, GrpcRejection> {
    let tag = tag.filter(|tag| !is_blank(tag));
    check_tag(tag).map_err(|error| GrpcRejection { typed: false, ..error.into() })?;
    Ok(tag)
}

pub fn validate_fuzzy_watch(
    request: &ConfigFuzzyWatchRequest<'_>,
    rules: &ConfigSettings,
) -> Result<FuzzyOp, ValidationError> {
    let text = request.group_key_pattern.as_deref().unwrap_or("");
    let pattern = (text.len() <= FUZZY_PATTERN_BYTES_MAX).then(|| Pattern::parse(text)).flatten();
    let Some(pattern) = pattern else {
        return Err(invalid_error(format!(
            "Param 'groupKeyPattern' is illegal: {}",
            truncate_text(text)
        )));
    };
    if rules.param_check && !pattern.namespace().contains('*') {
        check_params(&Params { namespace: Some(pattern.namespace()), ..Params::default() })?;
    }
    match request.watch_type.as_deref() {
        Some("WATCH") => {
            let known = request.received_group_keys.iter().flatten();
            Ok(FuzzyOp::Watch(Box::new(Watch {
                pattern: text.into(),
                known: known.map(|key| key.as_str().into()).collect(),
                initializing: request.initializing,
            })))
        }
        Some("CANCEL_WATCH") => Ok(FuzzyOp::Cancel(text.into())),
        other => {
            let text = format!("unknown watch type: {}", truncate_text(other.unwrap_or("null")));
            Err(exception_error(text))
        }
    }
}

/// Truncates client input that is quoted in an error message.
pub(super) fn truncate_text(text: &str) -> &str {
    const CHARS_MAX: usize = 128;
    text.char_indices().nth(CHARS_MAX).map_or(text, |(end, _)| &text[..end])
}

/// Validates the parts of a config name if `param_check` is on. A blank namespace becomes `public`.
fn checked_name<'a>(
    [data_id, group, tenant]: [NamePart<'a>; 3],
    rules: &ConfigSettings,
) -> Result<ConfigName<'a>, ValidationError> {
    if rules.param_check {
        check_params(&Params { namespace: tenant, data_id, group, ..Params::default() })?;
    }
    let namespace = tenant.filter(|tenant| !is_blank(tenant)).map_or(PUBLIC, str::trim);
    let name = ConfigName { data_id: data_id.unwrap_or(""), group: group.unwrap_or(""), namespace };
    // A name can be invalid here only if the `param_check` setting is off.
    let text = "a part of the name is over 65535 bytes, or has a NUL";
    if name.is_valid() { Ok(name) } else { Err(invalid_error(text)) }
}

fn check_params(params: &Params<'_>) -> Result<(), ValidationError> {
    check::validate_params(params, usize::MAX).map_err(|reason| ValidationError {
        class: ErrorClass::Param,
        text: reason.to_string().into(),
    })
}

fn check_data_id_and_group([data_id, group, _]: [NamePart<'_>; 3]) -> Result<(), ValidationError> {
    let legal = |text: &NamePart<'_>| {
        text.is_some_and(|text| !is_blank(text) && has_only_legal_chars(text.trim()))
    };
    if !legal(&data_id) {
        return Err(invalid_error(format!("invalid dataId : {}", data_id.unwrap_or("null"))));
    }
    if !legal(&group) {
        return Err(invalid_error(format!("invalid group : {}", group.unwrap_or("null"))));
    }
    Ok(())
}

/// Whether `text` has only `_`, `-`, `.`, `:` and letters or digits of the BMP.
pub(super) fn has_only_legal_chars(text: &str) -> bool {
    let letter = |char: char| char.is_alphanumeric() && u32::from(char) <= 0xffff;
    text.chars().all(|char| letter(char) || matches!(char, '_' | '-' | '.' | ':'))
}

fn check_tag(tag: Option<&str>) -> Result<(), ValidationError> {
    let Some(tag) = tag else { return Ok(()) };
    if !has_only_legal_chars(tag.trim()) {
        return Err(exception_error(format!("invalid tag : {tag}")));
    }
    if is_longer_than(tag, TAG_UNITS_MAX) {
        return Err(exception_error(format!("too long tag, over {TAG_UNITS_MAX}")));
    }
    Ok(())
}

fn check_attribute_lengths<'a>(
    member: impl Fn(&'static str) -> Option<&'a str>,
) -> Result<(), ValidationError> {
    if let Some(tags) = member(KEYS.tags) {
        if tags.split(',').nth(TAGS_MAX).is_some() {
            return Err(exception_error(format!("too much config_tags, over {TAGS_MAX}")));
        }
        if tags.split(',').any(|tag| is_longer_than(tag, ONE_TAG_UNITS_MAX)) {
            return Err(exception_error(format!("too long tag, over {ONE_TAG_UNITS_MAX}")));
        }
    }
    for (key, units_max) in ATTRIBUTE_UNITS_MAX {
        if member(key).is_some_and(|value| is_longer_than(value, units_max)) {
            return Err(exception_error(format!("too long {key}, over {units_max}")));
        }
    }
    Ok(())
}

fn invalid_error(text: impl Into<Cow<'static, str>>) -> ValidationError {
    ValidationError { class: ErrorClass::Invalid, text: text.into() }
}

fn exception_error(text: String) -> ValidationError {
    ValidationError { class: ErrorClass::Exception, text: text.into() }
}

/// Whether the client sent no tenant (namespace). Notifications to such a client omit the tenant.
pub fn is_blank_tenant(tenant: &Option<Text<'_>>) -> bool {
    tenant.as_deref().is_none_or(is_blank)
}

#[cfg(test)]
mod tests;
