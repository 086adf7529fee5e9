use super::*;
use proptest::prelude::*;

fn joint_membership() -> Membership {
    let nodes = [(1, "a:1"), (2, "b:2"), (3, "c:3"), (4, "learner")];
    let nodes: BTreeMap<_, _> =
        nodes.into_iter().map(|(id, addr)| (id, BasicNode { addr: addr.to_owned() })).collect();
    let configs = vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])];
    Membership::new(configs, nodes).unwrap()
}

fn encode_rows(entry: &StoredEntry) -> Vec<(u64, Vec<u8>)> {
    let mut rows = Vec::new();
    let written = entry.write_rows(|key, bytes, fill| {
        let mut buffer = vec![0; bytes];
        fill(&mut buffer);
        rows.push((key, buffer));
        Ok::<_, ()>(())
    });
    written.unwrap();
    assert_eq!(rows.len(), entry.row_count());
    rows
}

fn read_rows(rows: &[(u64, Vec<u8>)]) -> Result<StoredEntry, DecodeError> {
    let mut assembly = EntryAssembler::default();
    let mut read = None;
    for (key, part) in rows {
        read = assembly.push_row(*key, part)?;
    }
    assembly.check_complete()?;
    read.ok_or(DecodeError::EntryIncomplete(0))
}

fn round_trip(entry: &StoredEntry) -> Result<StoredEntry, DecodeError> {
    read_rows(&encode_rows(entry))
}

#[test]
fn raft_entries_split_into_several_rows_round_trip() {
    let whole_part = PART_BYTES - ENTRY_HEAD_BYTES;
    for bytes in [whole_part - 1, whole_part, whole_part + 1, 3 * PART_BYTES, 12 << 20] {
        let body: Vec<u8> = (0..bytes).map(|at| at as u8).collect();
        let entry = StoredEntry { index: 5, term: 2, kind: Kind::Batch as u8, body: body.into() };
        let stored = encode_rows(&entry);
        assert_eq!(read_rows(&stored).unwrap(), entry);
        assert!(stored.len() == 1 || read_rows(&stored[1..]).is_err(), "without its first part");
        assert!(read_rows(&stored[..stored.len() - 1]).is_err(), "without its last part");
        // The entry after a corrupt one can still be read.
        let next = StoredEntry { index: 6, ..entry.clone() };
        let mut assembly = EntryAssembler::default();
        let both = stored[..stored.len() - 1].iter().cloned().chain(encode_rows(&next));
        let read: Vec<_> = both.map(|(key, part)| assembly.push_row(key, &part)).collect();
        let errors = read.iter().filter(|row| row.is_err()).count();
        assert_eq!(errors, usize::from(stored.len() > 1), "{bytes}");
        assert_eq!(read.last().unwrap(), &Ok(Some(next)));
    }
}

#[test]
fn raft_stored_values_round_trip_through_their_encoding() {
    let batch =
        pack_batch(&[Bytes::from_static(b"one"), Bytes::new(), Bytes::from_static(b"three")]);
    for payload in [Payload::Blank, Payload::Normal(batch), Payload::Membership(joint_membership())]
    {
        let entry = StoredEntry::new(&log_id(7, 9), &payload);
        let back = round_trip(&entry).unwrap();
        assert_eq!(back, entry);
        assert_eq!(back.id(), log_id(7, 9));
        assert_eq!(back.payload().unwrap(), payload);
    }
    let stored = StoredMembership::new(Some(log_id(1, 2)), joint_membership());
    assert_eq!(decode_stored_membership(encode_stored_membership(&stored).into()).unwrap(), stored);
    let none = StoredMembership::default();
    assert_eq!(decode_stored_membership(encode_stored_membership(&none).into()).unwrap(), none);
    for committed in [false, true] {
        let leader = leader_id_std::LeaderId { term: 3, voted_for: u64::MAX };
        let vote = Vote::from_leader_id(leader, committed);
        assert_eq!(decode_vote(&mut encode_vote(&vote).into()).unwrap(), vote);
    }
}

#[test]
fn detects_any_flipped_bit_in_entry() {
    let entry =
        StoredEntry::new(&log_id(7, 9), &Payload::Normal(pack_batch(&[Bytes::from_static(b"x")])));
    let mut stored = encode_rows(&entry);
    for bit in 0..entry.len() * 8 {
        stored[0].1[bit / 8] ^= 1 << (bit % 8);
        assert!(read_rows(&stored).is_err(), "bit {bit}");
        stored[0].1[bit / 8] ^= 1 << (bit % 8);
    }
    assert_eq!(read_rows(&stored).unwrap(), entry);
    stored[0].0 = first_row_key(10);
    assert!(read_rows(&stored).is_err(), "stored under another index");
}

#[test]
fn entry_batch_with_a_newer_format_version_is_rejected() {
    let mut bytes = pack_batch(&[]).0.to_vec();
    bytes[0] = 3;
    assert!(unpack_batch(&Batch(bytes.into())).unwrap_err().to_string().contains("version 3"));
}

#[test]
fn cluster_version_raise_is_encoded_as_a_barrier_entry() {
    let header = |commands: &[Bytes]| {
        let stored = StoredEntry::new(&log_id(1, 1), &Payload::Normal(pack_batch(commands)));
        assert!(matches!(stored.payload(), Ok(Payload::Normal(_))));
        (stored.kind, stored.body[0])
    };
    let other = Command::CheckState.encode();
    assert_eq!(header(&[other.clone(), Command::RaiseVersion { version: 2 }.encode()]), (3, 2));
    assert_eq!(header(&[other]), (1, 1));
}

#[test]
fn removing_a_record_from_totals_undoes_adding_it() {
    let mut totals = Totals::default();
    totals.add_record(1, 5, 10);
    let one = totals.clone();
    totals.add_record(1, 6, 10);
    totals.add_record(2, 6, 10);
    assert_eq!(Totals::decode(totals.encode().into()).unwrap(), totals);
    totals.remove(2, 6, 10);
    totals.remove(1, 6, 10);
    assert_eq!(totals, one);
    totals.remove(1, 5, 10);
    assert_eq!(totals, Totals::default());
}

fn arbitrary_bytes(bytes_max: usize) -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(any::<u8>(), 0..bytes_max)
}

proptest! {
    #[test]
    fn raft_entry_batches_round_trip_through_their_encoding(
        commands in prop::collection::vec(arbitrary_bytes(50), 0..20)
    ) {
        let commands: Vec<Bytes> = commands.into_iter().map(Bytes::from).collect();
        prop_assert_eq!(unpack_batch(&pack_batch(&commands)).unwrap(), commands);
    }

    #[test]
    fn decoding_arbitrary_raft_data_never_panics(bytes in arbitrary_bytes(200)) {
        let bytes = Bytes::from(bytes);
        let _ = unpack_batch(&Batch(bytes.clone()));
        let _ = EntryAssembler::default().push_row(first_row_key(1), &bytes);
        let _ = decode_vote(&mut bytes.clone());
        let _ = decode_membership(&mut bytes.clone());
        let _ = decode_stored_membership(bytes.clone());
        let _ = Totals::decode(bytes.clone());
        let _ = decode_chunk(bytes.clone());
        // Repeat with a valid checksum, so that the records are parsed.
        let mut chunk = crc32c::crc32c(&bytes).to_le_bytes().to_vec();
        chunk.extend_from_slice(&bytes);
        let _ = decode_chunk(chunk.into());
    }

    #[test]
    fn record_chunks_round_trip_through_their_encoding(
        records in prop::collection::vec((1_u8..10, arbitrary_bytes(9), arbitrary_bytes(9)), 0..9)
    ) {
        let chunk = encode_chunk(records.iter().map(|(t, k, v)| (*t, k.as_slice(), v.as_slice())));
        let back = decode_chunk(chunk).unwrap();
        prop_assert_eq!(back.len(), records.len());
        for (record, (table, key, value)) in back.iter().zip(&records) {
            prop_assert_eq!(record.table as u8, *table);
            prop_assert_eq!(&record.key[..], &key[..]);
            prop_assert_eq!(&record.value.as_ref().unwrap()[..], &value[..]);
        }
    }
}
