//! Validates exports and links against namespaces and approval policies. The checks run when a
//! command is applied, so concurrent commands cannot evade them.

use crate::auth::identities::ROLE_ADMIN;
use crate::config::change::policy::Policy;
use crate::config::change::table::ChangeTable;
use crate::config::sharing::pattern::intersects;
use crate::config::sharing::record::{
    ALL_CONSUMERS_MAX, CONSUMERS_MAX, ConsumerChange, Edit, EditRequest, Export, Header, Kind,
    Link, PER_NAMESPACE_MAX, RECORDS_MAX, ROLE_PREFIX, Side, decode,
};
use crate::config::sharing::rules::{RuleSet, is_ai_registry_name};
use crate::durable::answer::CommandReply;
use crate::durable::changes::request::ChangeOperation;
use crate::durable::command::Command;
use crate::durable::configs::ConfigsPerNamespace;
use crate::durable::kind;
use crate::durable::namespace::Namespaces;
use crate::key::PUBLIC;
use nacre_proto::code::Code;

/// The longest ID of a namespace, and the `*`.
const CONSUMER_PATTERN_BYTES_MAX: usize = 129;
const ROLE_BYTES_MAX: usize = 50;

pub(in crate::durable) type CheckResult = Result<(), CommandReply>;

pub(in crate::durable) fn reject(code: Code, text: String) -> CheckResult {
    Err(CommandReply::rejected(code, text))
}

pub(in crate::durable) fn check_limit(count: usize, max: usize, what: &str) -> CheckResult {
    if count > max {
        reject(Code::OverThreshold, format!("the limit is {max} {what}"))
    } else {
        Ok(())
    }
}

/// Rejects a link whose config names overlap an approval policy, unless it explicitly bypasses
/// approval. Changes in the link's source namespace would otherwise take effect without approval.
fn check_no_overlap(link: &Link, policy: &Policy) -> CheckResult {
    let Header { name, kind, group, pattern, .. } = &link.header;
    let overlaps = intersects(group, &policy.group) && intersects(pattern, &policy.data_id);
    if *kind != Kind::Config || link.bypasses_approval || !overlaps {
        return Ok(());
    }
    let text = format!(
        "link {name} overlaps approval policy {}, and changes in its sources would need no \
         approval here: narrow a pattern, or set bypassApproval and a comment on the link",
        policy.name
    );
    reject(Code::ApprovalRequired, text)
}

pub struct SharingValidator<'a> {
    pub rules: &'a RuleSet,
    pub namespaces: &'a Namespaces,
    pub changes: &'a ChangeTable,
    pub(in crate::durable) config_counts: &'a ConfigsPerNamespace,
}

impl SharingValidator<'_> {
    pub fn check(&self, command: &Command<'_>) -> CheckResult {
        self.check_sites(command)?;

        match command {
            Command::Sharing { request } => {
                self.check_edit(&decode(request).map_err(|_| kind::unhandled_reply())?)
            }
            Command::DeleteNamespace { id } => self.check_namespace_deletion(id),
            Command::Change(change) => match change.decode_request().operation {
                ChangeOperation::SetPolicy { policy } => {
                    // Reject a mistyped namespace ID, whose policy would protect nothing. A
                    // namespace that has configs but no namespace record counts as existing.
                    if self.config_counts.get(change.namespace()) == 0 {
                        self.check_namespace_exists(change.namespace())?;
                    }
                    let links = self.rules.links_of(change.namespace());
                    links.iter().try_for_each(|link| check_no_overlap(link, &policy))
                }
                _ => Ok(()),
            },
            _ => Ok(()),
        }
    }

    /// Rejects deleting a namespace with exports or links, as a recreated one would inherit them.
    fn check_namespace_deletion(&self, id: &str) -> CheckResult {
        if self.rules.links_of(id).is_empty() && self.rules.exports_of(id).is_empty() {
            return Ok(());
        }
        reject(
            Code::IllegalNamespace,
            format!("namespace {id} has exports or links: delete them first"),
        )
    }

    fn check_edit(&self, EditRequest { if_revision, edit }: &EditRequest) -> CheckResult {
        edit.validate().or_else(|text| reject(Code::ParameterValidateError, text))?;
        let (rules, (side, namespace, name)) = (self.rules, edit.target_record());
        let (headers, total): (Vec<&Header>, usize) = match side {
            Side::Export => (
                rules.exports_of(namespace).iter().map(|it| &it.header).collect(),
                rules.exports.values().map(Vec::len).sum(),
            ),
            Side::Link => (
                rules.links_of(namespace).iter().map(|it| &it.header).collect(),
                rules.sharing_links.values().map(Vec::len).sum(),
            ),
        };
        let (side, old) = (side.name(), headers.iter().find(|header| header.name == name));
        if old.is_none() && matches!(edit, Edit::Delete { .. } | Edit::ChangeConsumers { .. }) {
            let text = format!("{side} {name} does not exist in namespace {namespace}");
            return reject(Code::ResourceNotFound, text);
        }
        let revision = old.map_or(0, |old| old.revision);
        if let Some(expected) = if_revision.filter(|expected| *expected != revision) {
            let text = match expected {
                0 => format!("{side} {name} already exists"),
                _ => format!("{side} {name} has changed since revision {expected}"),
            };
            return reject(Code::ResourceConflict, text);
        }
        if old.is_none() {
            self.check_namespace_exists(namespace)?;
            check_limit(headers.len() + 1, PER_NAMESPACE_MAX, &format!("{side}s per namespace"))?;
            check_limit(total + 1, RECORDS_MAX, &format!("{side}s"))?;
        }
        match edit {
            Edit::PutExport { export } => self.check_export(export),
            Edit::PutLink { link } => self.check_link(link),
            Edit::Delete { .. } => Ok(()),
            Edit::ChangeConsumers { change } => self.check_consumer_change(change),
        }
    }

    fn check_consumer_change(&self, change: &ConsumerChange) -> CheckResult {
        let ConsumerChange { namespace, name, removed, .. } = change;
        let old = self.rules.export(namespace, name).ok_or_else(kind::unhandled_reply)?;
        if let Some(absent) = removed.iter().find(|consumer| !old.lists(consumer)) {
            let hint = if old.allows(absent) { ", but a pattern that matches it" } else { "" };
            let text = format!("export {name} does not list the consumer {absent:.129}{hint}");
            return reject(Code::ResourceNotFound, text);
        }

        let new = old.with_consumer_change(change);
        if new.consumers.is_empty() {
            let text = format!("export {name} would have no consumers: delete the export instead");
            return reject(Code::ParameterValidateError, text);
        }
        self.check_export(&new)
    }

    fn check_consumer(&self, consumer: &str) -> CheckResult {
        if let Some(role) = consumer.strip_prefix(ROLE_PREFIX) {
            return check_role(role);
        }

        if !consumer.contains('*') {
            return self.check_namespace_exists(consumer);
        }

        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        let rest = consumer.replacen('*', "", 1);
        if consumer.len() <= CONSUMER_PATTERN_BYTES_MAX && rest.bytes().all(is_legal) {
            return Ok(());
        }
        let text = format!(
            "invalid consumer {consumer:.129}: expected one *, and up to 128 letters, digits, - \
             and _"
        );
        reject(Code::ParameterValidateError, text)
    }

    fn check_namespace_exists(&self, id: &str) -> CheckResult {
        if id == PUBLIC || self.namespaces.get(id).is_some() {
            return Ok(());
        }
        let text = format!("namespace {id:.128} does not exist: expected the ID of a namespace");
        reject(Code::NamespaceNotExist, text)
    }

    pub(in crate::durable) fn check_export(&self, export: &Export) -> CheckResult {
        let Header { namespace, name, .. } = &export.header;
        check_not_reserved(&export.header)?;
        check_limit(export.consumers.len(), CONSUMERS_MAX, "consumers of an export")?;
        let old = self.rules.export(namespace, name);
        // Check only added consumers, so that a deleted namespace does not block other edits.
        let mut added = export.consumers.iter().filter(|it| old.is_none_or(|old| !old.lists(it)));
        added.try_for_each(|consumer| self.check_consumer(consumer))?;
        let total: usize = self.rules.exports().map(|export| export.consumers.len()).sum();
        let total = total + export.consumers.len() - old.map_or(0, |old| old.consumers.len());
        check_limit(total, ALL_CONSUMERS_MAX, "consumers of all exports")
    }

    fn check_link(&self, link: &Link) -> CheckResult {
        let Header { namespace, name, kind, group, pattern, .. } = &link.header;
        check_not_reserved(&link.header)?;
        let mut others = self.rules.links_of(namespace).iter().map(|other| &other.header);
        if let Some(same) = others.find(|it| it.name != *name && it.has_same_patterns(&link.header))
        {
            let text = format!("link {} has the same patterns: add the source to it", same.name);
            return reject(Code::ResourceConflict, text);
        }
        for source in
            link.sources.iter().filter(|source| !self.rules.is_exported_for_link(link, source))
        {
            self.check_namespace_exists(&source.namespace)?;
            let (from, kind, group) = (&source.namespace, kind.name(), source.group_for(group));
            let text = format!(
                "namespace {from} exports no {kind} that matches {group}/{pattern} to namespace \
                 {namespace}: create the export first"
            );
            reject(Code::ParameterValidateError, text)?;
        }
        self.changes
            .policies(namespace)
            .iter()
            .try_for_each(|policy| check_no_overlap(link, policy))
    }
}

/// The role need not exist: the export comes first, and then the token with its role.
fn check_role(role: &str) -> CheckResult {
    let is_legal = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
    if (1..=ROLE_BYTES_MAX).contains(&role.len())
        && role.chars().all(is_legal)
        && role != ROLE_ADMIN
    {
        return Ok(());
    }
    let text = format!(
        "invalid role {role:.64}: expected 1 to {ROLE_BYTES_MAX} letters, digits, -, _ and ., and \
         not {ROLE_ADMIN}"
    );
    reject(Code::ParameterValidateError, text)
}

fn check_not_reserved(Header { kind, group, pattern, .. }: &Header) -> CheckResult {
    if is_ai_registry_name(*kind, group, pattern) {
        let text =
            format!("{group}/{pattern} is reserved for the AI registry and cannot be shared");
        return reject(Code::ParameterValidateError, text);
    }
    Ok(())
}
