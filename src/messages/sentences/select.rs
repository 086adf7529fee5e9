//! Selects the sentence of a row, and the values in it.

use super::{Phrase, PhraseKey as Key, Sentence, Word, split};
use crate::timeline::{TimelineAction, TimelineEvent};
use nacre_types::permissions::{ALL_NAMESPACES, ON_CALL};

impl Sentence {
    /// Returns `None` if no user has caused the event.
    pub fn new(row: &TimelineEvent) -> Option<Self> {
        let phrase = phrase(row, select_key(row)?);
        let lacks_subject = row.service_count > 0 && !phrase.words.contains_key("subject");

        let facts = lacks_subject.then_some(Word::Subjects).into_iter().chain(facts(row)).collect();
        Some(Self { phrase, facts })
    }
}

fn select_key(row: &TimelineEvent) -> Option<Key> {
    let (kind, action) = (row.kind.as_str(), row.action.as_ref());
    if kind.starts_with("config-") {
        return Some(config_key(row));
    }
    if kind != "operator-action" && !(action.is_some() && kind.starts_with("instance-")) {
        return None;
    }

    let operation = action.map_or(&*row.operation, |action| &action.operation);
    let specific = match operation {
        "instance.update" | "instance.set_health" => {
            Key::parse(kind).or_else(|| action.and_then(edit_key))
        }
        "member.add" if action.is_some_and(|it| !it.value.is_empty()) => Some(Key::MemberReplace),
        _ => None,
    };
    Some(specific.or_else(|| Key::parse(operation)).unwrap_or(Key::Unknown))
}

fn config_key(row: &TimelineEvent) -> Key {
    let [plain, gray, change] = match &*row.kind {
        "config-published" => [Key::Published, Key::PublishedGray, Key::PublishedChange],
        _ => [Key::Deleted, Key::DeletedGray, Key::DeletedChange],
    };
    match &row.action {
        Some(action) if action.operation == "change.revert" => Key::RolledBack,
        Some(_) => change,
        None if row.detail.is_empty() => plain,
        None => gray,
    }
}

/// Names an edit of instances by what it has requested.
fn edit_key(action: &TimelineAction) -> Option<Key> {
    match (action.healthy, action.enabled) {
        (Some(true), _) => Some(Key::InstanceHealthy),
        (Some(false), _) => Some(Key::InstanceUnhealthy),
        (_, Some(true)) => Some(Key::InstanceEnabled),
        (_, Some(false)) => Some(Key::InstanceDisabled),
        _ => action.weight.map(|_| Key::InstanceWeight),
    }
}

pub(super) fn phrase(row: &TimelineEvent, key: Key) -> Phrase {
    let template = key.template();
    let names = split(template).filter_map(|(_, name)| name);
    let words = names.filter_map(|name| Some((name, word(row, name)?))).collect();
    Phrase { key, template, words }
}

fn part(row: &TimelineEvent, key: Key) -> Word {
    Word::Phrase { phrase: phrase(row, key) }
}

/// A record of an earlier release lacks most values, so each word has a substitute. Returns `None`
/// for an unknown placeholder.
fn word(row: &TimelineEvent, placeholder: &str) -> Option<Word> {
    let unrecorded = TimelineAction::default();
    let action = row.action.as_ref().unwrap_or(&unrecorded);
    let TimelineAction { name, value, .. } = action;

    let requested = || addresses(&action.addresses, action.address_count);
    let name_or = |other: &String| if name.is_empty() { other } else { name }.clone();
    let value_or = |key| match value.is_empty() {
        true => part(row, key),
        false => Word::Name { name: value.clone() },
    };

    Some(match placeholder {
        "user" => actor(row),
        "login" => Word::User { name: requester(row).to_owned() },
        "proposer" => Word::Text { text: row.user.clone() },
        "subject" => Word::Subjects,
        "instances" => addresses(&row.addresses, row.address_count)
            .or_else(requested)
            .unwrap_or_else(|| part(row, Key::SomeInstances)),
        "host" => requested().unwrap_or_else(|| part(row, Key::SomeHost)),
        "weight" if row.kind == "instance-weight" => Word::Text { text: row.detail.clone() },
        "weight" => Word::Text { text: action.weight.map(|it| it.to_string()).unwrap_or_default() },
        "gray" => Word::Name { name: row.detail.clone() },
        "change" => match row.change_id {
            Some(id) => Word::Change { id: id.to_string() },
            None if name.is_empty() => part(row, Key::SomeChange),
            None => Word::Change { id: name.clone() },
        },
        "name" => Word::Name { name: name_or(&row.object) },
        "namespace" if name == ALL_NAMESPACES => part(row, Key::AllNamespaces),
        "namespace" => Word::Namespace { id: name_or(&row.namespace_id) },
        "member" if value == "*" => part(row, Key::AllUsers),
        "member" => value_or(Key::SomeUser),
        "permission" => part(row, permission_key(action)),
        "resource" => Word::Resource { pattern: value.clone() },
        "value" => value_or(Key::NotRecorded),
        "object" => Word::Code { text: row.object.clone() },
        "operation" => Word::Code { text: row.operation.clone() },
        _ => return None,
    })
}

fn addresses(listed: &[String], total: usize) -> Option<Word> {
    (!listed.is_empty()).then(|| Word::Addresses { addresses: listed.to_vec(), total })
}

fn requester(row: &TimelineEvent) -> &str {
    row.action.as_ref().map_or(&row.user, |action| &action.user)
}

fn actor(row: &TimelineEvent) -> Word {
    let key = match requester(row) {
        "" if row.by_application => Key::Client,
        _ if row.by_application => Key::NamedClient,
        "" if row.kind.starts_with("config-") => Key::Someone,
        "" => Key::Operator,
        name => return Word::User { name: name.to_owned() },
    };
    part(row, key)
}

fn permission_key(TimelineAction { value, access, .. }: &TimelineAction) -> Key {
    match (value.as_str(), access.as_str()) {
        ("", _) => Key::SomePermission,
        (ON_CALL, _) => Key::OnCall,
        (_, "r") => Key::ReadAccess,
        (_, "w") => Key::WriteAccess,
        _ => Key::FullAccess,
    }
}

fn facts(row: &TimelineEvent) -> impl Iterator<Item = Word> {
    let change = row.action.as_ref().filter(|_| row.kind.starts_with("config-"));
    let edit =
        row.action.as_ref().filter(|it| row.kind == "operator-action" && it.enabled.is_some());
    let is_bypass = change.is_some_and(|it| it.operation == "change.bypass");

    let facts = [
        row.total.map(|total| Word::Instances { count: row.address_count, total }),
        edit.and_then(|it| it.weight).map(|_| part(row, Key::WithWeight)),
        is_bypass.then(|| part(row, Key::WithoutApproval)),
        change.filter(|it| it.user != row.user).map(|_| part(row, Key::ProposedBy)),
        row.count.map(|count| Word::Listeners { count }),
    ];
    facts.into_iter().flatten()
}
