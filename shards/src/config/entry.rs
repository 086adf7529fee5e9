//! An immutable config entry that all cores share. Its content is stored escaped for JSON.
//!
//! The escaped content is the only copy in memory. Callers that need the original (history, the
//! HTTP API) unescape it, which takes about 1 µs per KiB.

use crate::config::class::ConfigClass;
use crate::config::details::{DEFAULT_TYPE, Details, PackedDetails};
use crate::config::gray::{Labels, Rule, RuleKind};
use crate::config::md5::Md5;
use crate::key::ConfigKey;
use bytes::Bytes;
use nacre_proto::{json, long_poll};
use std::borrow::Cow;

/// One config with its gray (canary) variants, shared by the Raft core and the readers' tables.
#[derive(Debug, PartialEq)]
pub struct Entry {
    pub key: ConfigKey,
    /// The regular (non-gray) variant; `None` while only gray variants exist.
    pub formal: Option<Variant>,
    /// Gray variants, sorted by descending priority, then by name. A rollout's variant is last.
    pub grays: Box<[Gray]>,
}

impl Entry {
    pub fn class(&self) -> ConfigClass {
        let tags = self.formal.as_ref().map_or("", |formal| formal.details().tags);
        ConfigClass::new(self.key.name().group, self.key.name().data_id, tags)
    }

    /// Gives each gray release without a type of its own that of the regular config. Call it before
    /// the entry is stored or compared. The result is derived and never saved, because a database
    /// has no column for it and it must follow the regular config.
    pub(crate) fn inherit_types(&mut self) {
        for Gray { variant, .. } in &mut self.grays {
            let Some(fields) = &mut variant.gray_fields else { continue };
            let has_own_type = variant.details.response_fields().0 != DEFAULT_TYPE;
            let formal = self.formal.as_ref().filter(|_| !has_own_type);
            fields.inherited_type = formal.map(|formal| formal.config_type().into());
        }
    }
}

/// One version of a config's content: the regular (formal) one, or a gray (canary) one.
#[derive(Debug, Clone, PartialEq)]
pub struct Variant {
    /// The content as a JSON string, without the quotes.
    pub escaped: Bytes,
    pub md5: Md5,
    /// Row id shown by the HTTP API.
    pub id: u64,
    /// Unix milliseconds.
    pub created_ms: u64,
    /// Unix milliseconds; `lastModified` in responses.
    pub modified_ms: u64,
    details: PackedDetails,
    gray_fields: Option<Box<GrayFields>>,
}

/// The fields of a response that only a gray release has.
#[derive(Debug, Clone, PartialEq)]
struct GrayFields {
    is_beta: bool,
    tag: Option<String>,
    /// See [`Entry::inherit_types`].
    inherited_type: Option<Box<str>>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Gray {
    pub name: Box<str>,
    kind: RuleKind,
    expression: Box<str>,
    priority: i32,
    pub variant: Variant,
}

#[derive(Debug, Clone, Copy)]
pub struct VariantParams<'a> {
    pub content: &'a str,
    pub md5: Md5,
    pub id: u64,
    pub created_ms: u64,
    pub modified_ms: u64,
    pub details: Details<'a>,
}

pub const RESPONSE_PREFIX: &str = r#"{"resultCode":200,"errorCode":0,"content":""#;

/// Maximum size of a query response's fixed fields after the content, used to preallocate.
const RESPONSE_SUFFIX_BYTES: usize = 160;

impl Variant {
    /// Creates a variant and JSON-escapes its content. Only gray variants have a `rule`.
    pub fn new(draft: &VariantParams<'_>, rule: Option<Rule<'_>>) -> Self {
        let mut escaped = Vec::with_capacity(json::escaped_len(draft.content));
        json::write_escaped(&mut escaped, draft.content);
        let gray_fields = |rule: Rule<'_>| {
            let tag = (rule.kind == RuleKind::Tag).then(|| url_encode(rule.expression));
            Box::new(GrayFields { is_beta: rule.kind == RuleKind::Beta, tag, inherited_type: None })
        };
        Self {
            escaped: with_reference_count(escaped),
            md5: draft.md5,
            id: draft.id,
            created_ms: draft.created_ms,
            modified_ms: draft.modified_ms,
            details: PackedDetails::new(&draft.details),
            gray_fields: rule.map(gray_fields),
        }
    }

    /// Builds the part of a `ConfigQueryResponse` after the content, about 140 bytes. It is not
    /// cached: that would add a quarter to the memory of a 1 KiB config, and building it costs far
    /// less than the system calls of a query.
    pub fn response_suffix(&self) -> Vec<u8> {
        let (own_type, data_key) = self.details.response_fields();
        let config_type = self.inherited_type().unwrap_or(own_type);
        let tag = self.gray_fields.as_ref().and_then(|fields| fields.tag.as_deref());
        let strings_len = data_key.len() + config_type.len();
        let capacity = RESPONSE_SUFFIX_BYTES + strings_len + tag.map_or(0, |tag| tag.len() + 10);
        let mut out = Vec::with_capacity(capacity);
        out.push(b'"');
        // Nacos sends `""` for a formal config and omits the member for gray variants.
        if self.gray_fields.is_none() || !data_key.is_empty() {
            out.extend_from_slice(b",\"encryptedDataKey\":");
            json::write_string(&mut out, data_key);
        }
        out.extend_from_slice(b",\"contentType\":");
        json::write_string(&mut out, config_type);
        out.extend_from_slice(b",\"md5\":\"");
        out.extend_from_slice(&self.md5.hex_bytes());
        out.extend_from_slice(b"\",\"lastModified\":");
        json::write_u64(&mut out, self.modified_ms);
        out.extend_from_slice(b",\"beta\":");
        json::write_bool(&mut out, self.gray_fields.as_ref().is_some_and(|fields| fields.is_beta));
        if let Some(tag) = tag {
            out.extend_from_slice(b",\"tag\":");
            json::write_string(&mut out, tag);
        }
        out.extend_from_slice(br#","success":true}"#);
        out
    }

    pub fn content(&self) -> Cow<'_, str> {
        json::unescape(std::str::from_utf8(&self.escaped).expect("written from text"))
    }

    /// The type that clients receive. For a gray release it may differ from the stored one.
    pub fn config_type(&self) -> &str {
        self.inherited_type().unwrap_or_else(|| self.details.response_fields().0)
    }

    fn inherited_type(&self) -> Option<&str> {
        self.gray_fields.as_ref()?.inherited_type.as_deref()
    }

    /// The attributes as they are stored.
    pub fn details(&self) -> Details<'_> {
        self.details.unpack()
    }
}

/// `Bytes` allocates its reference count at the first clone. A query would put it in a page of
/// short-lived data, which would then stay resident. `Bytes::from_owner` is no alternative: the
/// cache of compressed contents needs `is_unique` to see that a content was replaced.
fn with_reference_count(content: Vec<u8>) -> Bytes {
    let content = Bytes::from(content);
    drop(content.clone());
    content
}

impl Gray {
    pub fn new(name: &str, rule: Rule<'_>, draft: &VariantParams<'_>) -> Self {
        Self {
            name: name.into(),
            kind: rule.kind,
            expression: rule.expression.into(),
            priority: rule.priority,
            variant: Variant::new(draft, (rule.kind != RuleKind::Rollout).then_some(rule)),
        }
    }

    pub fn rule(&self) -> Rule<'_> {
        let Self { kind, expression, priority, .. } = self;
        Rule { kind: *kind, expression, priority: *priority }
    }
}

impl Entry {
    /// The gray variants that users have published, excluding the one created by a staged rollout.
    pub fn gray_releases(&self) -> &[Gray] {
        match &*self.grays {
            [releases @ .., last] if last.kind == RuleKind::Rollout => releases,
            releases => releases,
        }
    }

    /// The gray variants that may serve a query. A query with a tag excludes a rollout's variant,
    /// and never receives the regular (formal) config either.
    pub fn grays_for_query(&self, tag: Option<&str>) -> &[Gray] {
        if tag.is_some() { self.gray_releases() } else { &self.grays }
    }

    pub fn match_gray(&self, labels: Labels<'_>) -> Option<&Gray> {
        self.grays.iter().find(|gray| gray.rule().matches(labels))
    }

    /// The variant served to a client with these labels, if it does not request a tag.
    pub fn variant_for(&self, labels: Labels<'_>) -> Option<&Variant> {
        self.match_gray(labels).map(|gray| &gray.variant).or(self.formal.as_ref())
    }

    pub fn gray(&self, name: &str) -> Option<&Gray> {
        self.grays.iter().find(|gray| *gray.name == *name)
    }
}

/// Sorts variants into the order in which their rules are tried.
pub(crate) fn sort_grays(grays: &mut [Gray]) {
    let rank = |gray: &Gray| (gray.kind != RuleKind::Rollout, gray.priority);
    grays.sort_by(|a, b| rank(b).cmp(&rank(a)).then_with(|| a.name.cmp(&b.name)));
}

pub fn url_encode(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    long_poll::write_url_encoded(&mut out, text);
    out
}

#[cfg(test)]
mod tests;
