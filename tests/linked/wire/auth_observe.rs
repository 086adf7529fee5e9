//! The stored form of the rules that enforce authentication in a namespace.

use nacre_shards::durable::command::Command;
use nacre_shards::durable::state::ReplicatedState;

#[test]
fn rules_keep_their_encoding_and_have_a_limit() {
    let encode = |namespace: &str| {
        Command::SetEnforcement { namespace, is_enforced: true, at_ms: 7 }.encode()
    };
    assert_eq!(encode("dev"), &b"\x01\x43\x03dev\x01\x07"[..]);

    let mut state = ReplicatedState::new(Default::default());
    let mut records = Vec::new();
    for number in 0..=10_000 {
        state.apply(1, &encode(&number.to_string()), &mut records);
    }
    assert_eq!(state.revision(), 10_000);
    assert_eq!((records[0].table as u8, &records[0].key[..]), (18, &b"0"[..]));
    assert_eq!(records[0].value.as_deref(), Some(&b"\x01\x01\x07"[..]));
}
