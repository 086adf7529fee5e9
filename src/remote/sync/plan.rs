//! Decides what `pull` and `apply` do with one config. No I/O.

use super::state::Record;

/// The MD5s of a config; `None` where it does not exist.
#[derive(Debug, Default)]
pub struct Versions {
    pub file: Option<String>,
    pub server: Option<String>,
    pub record: Record,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Unchanged,
    Create,
    Update,
    Delete,
    /// The sides differ and stay so, for this reason.
    Keep(&'static str),
    /// The change would overwrite another one, for this reason.
    Conflict(&'static str),
}

impl Action {
    pub fn is_write(self) -> bool {
        matches!(self, Self::Create | Self::Update | Self::Delete)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Unchanged => "unchanged",
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::Keep(_) => "keep",
            Self::Conflict(_) => "conflict",
        }
    }

    pub fn reason(self) -> Option<&'static str> {
        match self {
            Self::Keep(reason) | Self::Conflict(reason) => Some(reason),
            _ => None,
        }
    }

    fn copy(from: &Option<String>, to: &Option<String>) -> Self {
        match (from, to) {
            (None, _) => Self::Delete,
            (_, None) => Self::Create,
            _ => Self::Update,
        }
    }
}

pub fn pull(versions: &Versions, prune: bool, force: bool) -> Action {
    let Versions { file, server, record: Record { base, .. } } = versions;
    match server {
        _ if file == server => Action::Unchanged,
        None if base.is_none() => Action::Keep("not on the server"),
        None if !prune => Action::Keep("deleted on the server; --prune deletes the file"),
        _ if file == base || force => Action::copy(server, file),
        _ if server == base && file.is_none() => Action::Keep("deleted locally"),
        _ if server == base => Action::Keep("edited locally"),
        _ if base.is_none() => Action::Conflict("differs from the server and was never pulled"),
        _ => Action::Conflict("changed both locally and on the server"),
    }
}

pub fn apply(versions: &Versions, prune: bool, force: bool) -> Action {
    let Versions { file, server, record } = versions;
    match (server.as_deref(), record.expected()) {
        _ if file == server => Action::Unchanged,
        _ if file.is_none() && !prune => Action::Keep("has no file; --prune deletes the config"),
        (found, expected) if found == expected || force => Action::copy(file, server),
        (None, _) => Action::Conflict("deleted on the server since the last pull or diff"),
        (_, None) => Action::Conflict("exists on the server, but was not pulled or diffed"),
        _ => Action::Conflict("changed on the server since the last pull or diff"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_force_overwrites_a_version_that_was_not_recorded() {
        let md5 = |number: u32| ["a", "b", "c"].get(number as usize % 4).map(|it| it.to_string());
        for number in 0..256 {
            let record = Record { base: md5(number >> 4), diffed: md5(number >> 6) };
            let it = Versions { file: md5(number), server: md5(number >> 2), record };
            for prune in [false, true] {
                if pull(&it, prune, false).is_write() {
                    assert_eq!(it.file, it.record.base, "{it:?}");
                }
                if apply(&it, prune, false).is_write() {
                    assert_eq!(it.server.as_deref(), it.record.expected(), "{it:?}");
                }
            }
            assert_ne!(pull(&it, false, true), Action::Delete);
            assert_ne!(apply(&it, false, true), Action::Delete);
        }
    }
}
