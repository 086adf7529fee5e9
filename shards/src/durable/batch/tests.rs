use super::*;
use crate::config::rules::{DefaultQuotas, Limits};
use crate::durable::admission;
use crate::durable::query::{Lookup, StateQuery, StateReply};
use crate::durable::state::ReplicatedState;
use crate::durable::{Record, Table};
use crate::limits::{APPLIES_PER_SOURCE_MAX, BASELINES_PER_CONFIG_MAX};
use std::sync::Arc;

const LIMITS: Limits = Limits {
    grays_max: 1,
    history_entries_max: 9,
    history_bytes_max: 9_999,
    quotas: Some(DefaultQuotas { cluster: 9, namespace: 3, content_bytes: 4 }),
};

fn config_name(data_id: &str) -> ConfigName<'_> {
    ConfigName { data_id, group: "g", namespace: "n" }
}

/// Encodes a single publish, or a deletion if `content` is empty.
fn encode_write(data_id: &str, content: &str) -> Bytes {
    let (at_ms, limits, name) = (1, LIMITS, config_name(data_id));
    if content.is_empty() {
        let remove = Remove { at_ms, limits, name, gray: "", source_user: "", source_ip: "" };
        return Command::Remove(remove).encode();
    }
    Command::Publish(Publish::new(at_ms, limits, name, content)).encode()
}

/// Each item is a data ID, the expected old content, and the new content or `keep`.
fn encode_batch(source: &str, items: &[[&str; 3]]) -> Bytes {
    let mut builder = BatchBuilder::default();
    for [data_id, base, content] in items {
        let base = (!base.is_empty()).then(|| Md5::digest(base));
        match *content {
            "keep" => builder.add_unchanged(base, config_name(data_id), false),
            _ => builder.add_write(base, &encode_write(data_id, content)),
        }
    }
    builder.finish("n", source, None)
}

fn apply(state: &mut ReplicatedState, command: &[u8]) -> Result<Vec<Record>, Code> {
    let mut records = Vec::new();
    let reply = state.apply(1, command, &mut records);
    let changes = state.swap_tables();
    let CommandReply::Rejected(rejection) = reply else { return Ok(records) };
    assert!(records.is_empty() && changes.is_empty(), "{rejection:?}");
    Err(rejection.code)
}

fn query_baselines(state: &ReplicatedState) -> Vec<(String, Md5, bool)> {
    let query = StateQuery::Baselines { namespace: "n".into() };
    let Lookup::StateReply(StateReply::Baselines(Some(all))) = state.lookup(&query) else {
        panic!()
    };
    let all = all.baselines.values().flat_map(|all| all.iter());
    all.map(|it| (it.source.to_string(), it.md5, it.is_owner)).collect()
}

#[test]
fn batch_produces_the_same_records_as_separate_writes() {
    let [mut batched, mut singly] = [(); 2].map(|()| ReplicatedState::new(Arc::default()));
    let rounds = [
        [["a", "", "1"], ["b", "", "1"], ["c", "", ""]],
        [["a", "1", "2"], ["b", "1", ""], ["c", "", "3"]],
    ];
    let without_revision = |mut records: Vec<Record>| {
        records.retain(|record| record.table != Table::Global);
        records
    };
    for items in rounds {
        let records = apply(&mut batched, &encode_batch("", &items)).unwrap();
        let each =
            items.iter().flat_map(|it| apply(&mut singly, &encode_write(it[0], it[2])).unwrap());
        assert_eq!(without_revision(records), without_revision(each.collect()));
    }
    assert_eq!((batched.revision(), query_baselines(&batched)), (5, vec![]));
}

#[test]
fn one_failed_check_rejects_the_whole_batch() {
    let mut state = ReplicatedState::new(Arc::default());
    apply(&mut state, &encode_batch("s", &[["a", "", "1"], ["b", "", "1"]])).unwrap();
    for (item, code) in [
        (["b", "0", "2"], Code::ResourceConflict),
        (["b", "", "2"], Code::ResourceConflict),
        (["b", "0", ""], Code::ResourceConflict),
        (["b", "0", "keep"], Code::ResourceConflict),
        (["absent", "1", "2"], Code::ResourceConflict),
        (["absent", "1", "keep"], Code::ResourceConflict),
        (["b", "1", "too long"], Code::ContentTooLarge),
        (["d", "", "1"], Code::TenantQuotaReached),
        (["c", "", "2"], Code::ParameterValidateError),
        (["a", "1", "3"], Code::ParameterValidateError),
    ] {
        let command = encode_batch("s", &[["a", "1", "2"], ["c", "", "1"], item]);
        let Err(Ok(CommandReply::Rejected(predicted))) =
            admission::dry_run(state.tables(), &command, Default::default())
        else {
            panic!("the dry run accepts {item:?}")
        };
        assert_eq!((apply(&mut state, &command), predicted.code), (Err(code), code), "{item:?}");
    }
    // The quota applies to the state after the batch.
    let command = encode_batch("s", &[["c", "", "1"], ["d", "", "1"], ["a", "1", ""]]);
    assert_eq!(admission::dry_run(state.tables(), &command, Default::default()), Ok(()));
    apply(&mut state, &command).unwrap();
    assert_eq!(state.config_count("n"), 3);
}

#[test]
fn baselines_survive_other_writes_and_their_count_per_config_is_capped() {
    let mut state = ReplicatedState::new(Arc::default());
    let baseline =
        |source: &str, content, is_owner| (source.to_owned(), Md5::digest(content), is_owner);
    apply(&mut state, &encode_batch("s", &[["a", "", "1"]])).unwrap();
    apply(&mut state, &encode_write("a", "")).unwrap();
    apply(&mut state, &encode_write("a", "2")).unwrap();
    assert_eq!(query_baselines(&state), [baseline("s", "1", true)]);
    apply(&mut state, &encode_batch("t", &[["a", "2", "3"]])).unwrap();
    assert_eq!(query_baselines(&state), [baseline("s", "1", false), baseline("t", "3", true)]);
    let others: Vec<_> = (0..BASELINES_PER_CONFIG_MAX).map(|it| it.to_string()).collect();
    for source in &others {
        apply(&mut state, &encode_batch(source, &[["a", "3", "keep"]])).unwrap();
    }
    let mut expected = vec![baseline("t", "3", true)];
    expected.extend(others[1..].iter().map(|source| baseline(source, "3", false)));
    assert_eq!(query_baselines(&state), expected);

    apply(&mut state, &encode_batch("t", &[["a", "3", ""]])).unwrap();
    for source in &others {
        apply(&mut state, &encode_batch(source, &[["a", "", "keep"]])).unwrap();
    }
    assert_eq!(query_baselines(&state), []);
    assert_eq!(state.tables().budget().usage().get("n").stored_bytes, 0);
}

#[test]
fn batch_and_baseline_encodings_are_stable() {
    let (md5, remove) = (Md5::digest("1").0, encode_write("b", ""));
    let items =
        [&[1][..], &md5, b"\x02\x01a\x01g\x01n", &[0, 1, remove.len() as u8], &remove].concat();
    let fixture = [&b"\x01\x09\x01n\x01s"[..], &[items.len() as u8], &items].concat();
    assert_eq!(encode_batch("s", &[["a", "1", "keep"], ["b", "", ""]]), fixture);
    let mut state = ReplicatedState::new(Arc::default());
    apply(&mut state, &encode_write("a", "1")).unwrap();
    let [record] = &apply(&mut state, &fixture).unwrap()[..] else { panic!() };
    assert_eq!((record.table as u8, &record.key[..]), (13, &b"\x01a\x01g\x01n"[..]));
    assert_eq!(record.value.as_deref(), Some(&[&b"\x01\x01s"[..], &md5, &[0]].concat()[..]));
    assert!((0..fixture.len()).all(|end| Command::decode(&fixture[..end]).is_err()));
}

#[test]
fn apply_log_rejects_stale_applies_and_is_capped_and_persisted() {
    let logged = |number, group, files: &str| {
        let mut builder = BatchBuilder::default();
        builder.add_unchanged(None, config_name("a"), false);
        builder.finish(
            "n",
            "s",
            Some(ApplyLogEntry { number, group, digest: Md5::digest(files), revision: "r" }),
        )
    };
    let log = |state: &ReplicatedState| {
        let query = StateQuery::Baselines { namespace: "n".into() };
        let Lookup::StateReply(StateReply::Baselines(Some(all))) = state.lookup(&query) else {
            panic!()
        };
        all.applies["s"].to_vec()
    };
    let entry = |number| [&[number, 1, b'g'][..], &Md5::digest("1").0, b"\x01r"].concat();
    let fixture = [&b"\x01\x09\x01n\x01s\x08\0\x02\x01a\x01g\x01n"[..], &entry(0)].concat();
    assert_eq!(logged(0, "g", "1"), fixture);
    let [mut state, mut loaded] = [(); 2].map(|()| ReplicatedState::new(Arc::default()));
    let [record] = &apply(&mut state, &fixture).unwrap()[..] else { panic!() };
    assert_eq!((record.table as u8, &record.key[..]), (13, &b"\0\x01s\x01n"[..]));
    assert_eq!(record.value.as_deref(), Some(&[&[1][..], &entry(1)].concat()[..]));
    loaded.load(record.clone()).unwrap();
    assert_eq!(log(&loaded), log(&state));

    for group in ["g", ""] {
        assert_eq!(apply(&mut state, &logged(0, group, "2")), Err(Code::ResourceConflict));
    }
    for _ in 0..APPLIES_PER_SOURCE_MAX {
        apply(&mut state, &logged(0, "other", "2")).unwrap();
    }
    assert_eq!((log(&state).len(), log(&state)[0].number), (APPLIES_PER_SOURCE_MAX, 2));
}

#[test]
fn batch_with_other_namespace_or_non_write_item_fails_to_decode() {
    for (namespace, command) in [
        ("other", encode_write("a", "1")),
        ("n", encode_batch("", &[])),
        ("n", Command::CheckState.encode()),
    ] {
        let mut builder = BatchBuilder::default();
        builder.add_write(None, &command);
        assert!(Command::decode(&builder.finish(namespace, "", None)).is_err());
    }
}
