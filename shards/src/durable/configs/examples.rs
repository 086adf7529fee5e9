//! Example config commands, for the tests that run on every resource kind.

use crate::config::gray::{Rule, RuleKind};
use crate::config::md5::Md5;
use crate::config::rules::Limits;
use crate::durable::batch::BatchBuilder;
use crate::durable::changes;
use crate::durable::command::{
    CapacityDraft, CapacityLimits, Command, GrayDraft, Publish, Remove, Scope,
};
use crate::durable::history::HistoryTrim;
use crate::key::ConfigName;
use bytes::Bytes;

pub const NAME: ConfigName<'static> = ConfigName { data_id: "a", group: "g", namespace: "public" };

pub fn commands() -> Vec<Bytes> {
    let limits =
        Limits { grays_max: 2, history_entries_max: 10, history_bytes_max: 1 << 20, quotas: None };
    let draft =
        |at_ms, name, gray, content| Publish { gray, ..Publish::new(at_ms, limits, name, content) };
    let publish = |at_ms, name, gray, content| Command::Publish(draft(at_ms, name, gray, content));
    let rule = Rule { kind: RuleKind::Tag, expression: "canary", priority: 1 };
    let labels = Rule { kind: RuleKind::MultiLabel, expression: "a=1&&b=2", priority: -1 };
    let name = ConfigName { data_id: "removed", ..NAME };
    let sizes = CapacityLimits { quota: 5, ..CapacityLimits::default() };
    let commands = [
        publish(1, name, None, "removed"),
        publish(2, NAME, None, "first"),
        publish(3, NAME, None, "second"),
        publish(4, NAME, Some(GrayDraft { name: "tag_canary", rule }), "gray"),
        Command::Remove(Remove {
            at_ms: 5,
            limits,
            name,
            gray: "",
            source_user: "",
            source_ip: "",
        }),
        Command::SweepHistory { before_ms: 2 },
        Command::TrimHistory(HistoryTrim {
            bytes_max: 1 << 20,
            rows_max: 99,
            truncated_until_ms: 0,
        }),
        Command::SetCapacity(CapacityDraft { at_ms: 6, scope: Scope::Group, id: "g", sizes }),
        publish(7, NAME, Some(GrayDraft { name: "named", rule: labels }), "labelled"),
        Command::Publish(Publish { comment: "why", ..draft(8, NAME, None, "third") }),
        Command::Publish(Publish { is_author_verified: true, ..draft(8, NAME, None, "third") }),
    ];
    let mut batch = BatchBuilder::default();
    batch.add_write(Some(Md5::digest("third")), &publish(9, NAME, None, "fourth").encode());
    batch.add_unchanged(None, name, false);
    let mut items = BatchBuilder::default();
    items.add_write(Some(Md5::digest("fourth")), &publish(10, NAME, None, "fifth").encode());
    let items = items.finish(NAME.namespace, "", None);
    commands
        .iter()
        .map(Command::encode)
        .chain([batch.finish(NAME.namespace, "source", None)])
        .chain(changes::examples::example_commands(NAME.namespace, &items))
        .collect()
}
