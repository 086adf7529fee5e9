//! The types of the query that finds out whom gray releases reach.

use crate::config::gray::RuleKind;
use crate::key::ConfigKey;
use std::sync::Arc;

/// A gray rule that has not been published: its kind and its expression.
pub type DraftRule = (RuleKind, Arc<str>);

/// A listener, as gray rules see it.
#[derive(Debug, Clone, PartialEq)]
pub struct GrayListener {
    /// The address with which a rule is compared.
    pub ip: String,
    pub app: String,
    /// The config and the name of the gray release that it is served.
    pub release: Option<(ConfigKey, Box<str>)>,
    /// Whether it has the content that it is served.
    pub is_current: bool,
    pub matches_draft: bool,
}
