use super::*;
use crate::config::md5::Md5;
use crate::durable::state::Author;
use crate::key::{ConfigKey, ConfigName, Home};
use crate::message::event::{EventFilter, Kind, Subject};

const READER: Waiter = Waiter::for_ticket(Home(Core(0)), 7);

fn config_changed_event(namespace: &str, number: usize) -> Event {
    let (data_id, group) = (&*number.to_string(), "g");
    let key = ConfigKey::from_valid(ConfigName { data_id, group, namespace });
    let author = Author::default();
    let subject = Subject::Config { key, gray: "".into(), md5: Some(Md5([0; 16])), author };
    Event { unix_ms: 0, kind: Kind::ConfigChanged, subject }
}

fn request_after(position: Position) -> EventsRequest {
    EventsRequest { after: Some(position), filter: EventFilter::default() }
}

fn data_ids(page: &EventPage) -> Vec<String> {
    let name = |event: &Arc<Event>| match &event.subject {
        Subject::Config { key, .. } => key.name().data_id.to_owned(),
        other => panic!("{other:?}"),
    };
    page.events.iter().map(name).collect()
}

fn read(journal: &mut Journal, read: EventsRequest) -> Option<EventPage> {
    journal.read(0, (Core(0), READER), read).expect("below the reader limit")
}

#[test]
fn reader_gets_events_after_its_position() {
    let mut journal = Journal::new(1);
    journal.append(config_changed_event("a", 0));
    let begin = EventsRequest { after: None, filter: EventFilter::default() };
    let first = read(&mut journal, begin).expect("where the journal ends");
    assert_eq!((data_ids(&first).len(), first.is_lost), (0, false));
    assert_eq!(read(&mut journal, request_after(first.next)), None, "the read is pending");
    assert!(!journal.may_have_replies());
    journal.append(config_changed_event("a", 1));
    journal.append(config_changed_event("b", 2));
    assert!(journal.may_have_replies());
    let replies = journal.take_replies(0);
    let [(Core(0), READER, page)] = &replies[..] else { panic!("{replies:?}") };
    assert_eq!(data_ids(page), ["1", "2"]);
    let only = EventFilter { namespaces: ["b".into()].into(), kinds: vec![] };
    let again = read(&mut journal, EventsRequest { after: Some(first.next), filter: only });
    assert_eq!(data_ids(&again.expect("an event in namespace b")), ["2"]);
    assert_eq!(journal.take_replies(0), []);
}

#[test]
fn filtered_events_advance_the_position() {
    let mut journal = Journal::new(1);
    let none = EventFilter { namespaces: [].into(), kinds: vec![Kind::Removed] };
    let start = journal.end_position();
    assert_eq!(read(&mut journal, EventsRequest { after: Some(start), filter: none }), None);
    for number in 0..2 * INSPECTION_VISITS_MAX {
        journal.append(config_changed_event("a", number));
    }
    while journal.may_have_replies() {
        assert_eq!(journal.take_replies(0), []);
    }
    let replies = journal.take_replies(JOURNAL_HOLD_MS);
    let [(.., page)] = &replies[..] else { panic!("{replies:?}") };
    assert_eq!((page.next, page.is_lost, data_ids(page).len()), (journal.end_position(), false, 0));
}

#[test]
fn slow_reader_detects_lost_events_and_resumes_at_end() {
    let mut journal = Journal::new(1);
    let start = journal.end_position();
    (0..=JOURNAL_EVENTS_MAX).for_each(|number| journal.append(config_changed_event("a", number)));
    assert_eq!(journal.events.len(), JOURNAL_EVENTS_MAX);
    let page = read(&mut journal, request_after(start)).expect("an answer");
    assert_eq!((page.is_lost, page.next, data_ids(&page).len()), (true, journal.end_position(), 0));
    let second = Position { number: start.number + 1, ..start };
    let page = read(&mut journal, request_after(second)).expect("an answer");
    assert_eq!((page.is_lost, page.events.len()), (false, INSPECTION_ROWS_MAX));
    // Positions from another process run or node, or that never existed, are invalid.
    for invalid in [Position { journal: 2, number: 1 }, Position { number: u64::MAX, ..start }] {
        assert!(
            read(&mut journal, request_after(invalid)).expect("an answer").is_lost,
            "{invalid:?}"
        );
    }
}

#[test]
fn journal_size_in_bytes_is_limited() {
    let mut journal = Journal::new(1);
    for number in 0..100 {
        let mut large = config_changed_event("a", number);
        if let Subject::Config { gray, .. } = &mut large.subject {
            *gray = "x".repeat(JOURNAL_BYTES_MAX / 10).into();
        }
        journal.append(large);
        assert!(journal.bytes <= JOURNAL_BYTES_MAX);
    }
    assert_eq!(journal.events.len(), 9);
}

#[test]
fn reader_count_is_limited_and_cancelling_a_reader_frees_its_slot() {
    let mut journal = Journal::new(1);
    let waiter = |ticket| Waiter::for_ticket(Home(Core(0)), ticket);
    let end = journal.end_position();
    for ticket in 0..JOURNAL_READERS_MAX as u32 {
        assert_eq!(journal.read(0, (Core(0), waiter(ticket)), request_after(end)), Ok(None));
    }
    assert_eq!(journal.read(0, (Core(0), waiter(999)), request_after(end)), Err(ReaderLimitError));
    journal.cancel_read(waiter(3));
    let completed: Vec<_> =
        journal.take_replies(0).into_iter().map(|(_, waiter, _)| waiter).collect();
    assert_eq!(completed, [waiter(3)]);
    assert_eq!(journal.read(0, (Core(0), waiter(999)), request_after(end)), Ok(None));
}

#[test]
fn journal_without_readers_expires() {
    let mut journal = Journal::new(1);
    let end = journal.end_position();
    assert_eq!(read(&mut journal, request_after(end)), None);
    assert!(journal.tick_and_check_in_use(10 * JOURNAL_RETENTION_MS), "a read is pending");
    assert_eq!(journal.take_replies(JOURNAL_HOLD_MS).len(), 1);
    assert!(journal.tick_and_check_in_use(JOURNAL_RETENTION_MS - 1));
    assert!(!journal.tick_and_check_in_use(JOURNAL_RETENTION_MS));
}
