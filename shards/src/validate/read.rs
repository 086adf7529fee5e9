//! Config reads for the HTTP and typed gRPC APIs: functions over the shared tables, for any core.

use crate::config::entry::{Entry, Gray, Variant};
use crate::config::gray::Labels;
use crate::config::rules::ConfigSettings;
use crate::config::table::Tables;
use crate::message::result::{CallError, ErrorKind};
use crate::naming::check::is_blank;
use crate::validate;
use crate::validate::config::NamePart;
use nacre_proto::code::Code;
use std::sync::Arc;

/// Parameters of a read; blank ones count as missing.
#[derive(Debug, Clone, Copy)]
pub struct ReadParams<'a> {
    /// The config's name: data ID, group and tenant.
    pub parts: [NamePart<'a>; 3],
    /// If set, only the gray variant with this tag is read, with no fallback to the base config.
    pub tag: NamePart<'a>,
    /// The client's tag label. If a gray variant of the config has this tag, it is selected.
    pub auto_tag: NamePart<'a>,
    pub client_ip: &'a str,
}

#[derive(Debug, Clone, PartialEq)]
pub enum ReadResult {
    Formal(Arc<Entry>),
    Gray(Arc<Entry>, usize),
    NotFound,
    NoSuchTag,
}

impl ReadResult {
    pub fn variant(&self) -> Option<&Variant> {
        match self {
            ReadResult::Formal(entry) => entry.formal.as_ref(),
            ReadResult::Gray(entry, at) => entry.grays.get(*at).map(|gray| &gray.variant),
            ReadResult::NotFound | ReadResult::NoSuchTag => None,
        }
    }

    pub fn gray(&self) -> Option<&Gray> {
        match self {
            ReadResult::Gray(entry, at) => entry.grays.get(*at),
            _ => None,
        }
    }
}

/// Reads the variant of a config for this client. Fails for an invalid name or during log replay.
pub fn find_variant(
    tables: &Tables,
    rules: &ConfigSettings,
    params: &ReadParams<'_>,
) -> Result<ReadResult, CallError> {
    let is_present = |part: NamePart<'_>| part.is_some_and(|part| !is_blank(part));
    let requested = params.tag.filter(|_| is_present(params.tag));
    let label = params.auto_tag.filter(|_| is_present(params.auto_tag));
    validate::config::check_read_tag(requested)?;
    let name = validate::config::check_name(params.parts, rules)?;
    check_ready(tables)?;
    let labels = Labels::new(params.client_ip, requested.or(label));
    let Some(entry) = tables.served_config(name, labels) else {
        return Ok(if requested.is_some() { ReadResult::NoSuchTag } else { ReadResult::NotFound });
    };

    let gray = entry.grays_for_query(requested).iter().position(|gray| gray.rule().matches(labels));
    Ok(match gray {
        Some(at) => ReadResult::Gray(entry, at),
        None if requested.is_some() => ReadResult::NoSuchTag,
        None if entry.formal.is_some() => ReadResult::Formal(entry),
        None => ReadResult::NotFound,
    })
}

/// Reads a config with all its gray variants, without following links to other namespaces.
pub fn lookup(
    tables: &Tables,
    rules: &ConfigSettings,
    parts: [NamePart<'_>; 3],
) -> Result<Option<Arc<Entry>>, CallError> {
    let name = validate::config::check_name(parts, rules)?;
    check_ready(tables)?;
    Ok(tables.get(name))
}

/// Fails with 503 until the log has been replayed. Before that, a "no such config" response would
/// be wrong and make clients delete their copies.
pub fn check_ready(tables: &Tables) -> Result<(), CallError> {
    match tables.is_ready() {
        true => Ok(()),
        false => Err(CallError::busy("server is STARTING now, please try again later!")),
    }
}

pub fn to_call_error(rejection: crate::durable::answer::CommandRejection) -> CallError {
    let reason = match rejection.code {
        Code::GrayOverMaxVersion | Code::NamespaceAlreadyExist | Code::IllegalNamespace => {
            ErrorKind::Invalid
        }
        Code::NamespaceNotExist => ErrorKind::NotFound,
        Code::ApprovalRequired | Code::AccessDenied => ErrorKind::Forbidden,
        // As in Nacos, a conflict or any other storage error is reported as status 500.
        _ => ErrorKind::Failed,
    };
    CallError::new(reason, rejection.code, rejection.text)
}
