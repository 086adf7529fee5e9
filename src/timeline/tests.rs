mod files;
mod outages;
mod rows;
mod simulation;

use crate::filter::Filter;
use crate::page::PageRequest;
use crate::record::{Kind, Record, Scope};
use crate::snapshot::Access;
use crate::store::{Limits, Store};
use nacre_messages::timeline::{TimelineEvent, TimelineRequest};
use tempfile::TempDir;

const LIMITS: Limits = Limits { retention_ms: 7 * 86_400_000, bytes_max: 4 << 20 };

fn instance(time: u64, kind: Kind, service: &str, host: u64) -> Record {
    let mut record = Record::new(time, kind, Scope::Service, ["prod", "G", service]);
    record.address = format!("10.0.{}.{}:80", host / 256, host % 256);
    record.details.total = Some(3);
    record.derive_id(host);
    record
}

fn config(time: u64, data_id: &str) -> Record {
    let mut record =
        Record::new(time, Kind::ConfigPublished, Scope::Config, ["prod", "G", data_id]);
    record.is_shared = true;
    record.user = "lead".to_owned();
    record.details.count = Some(2);
    record.details.listeners = vec![7, 9];
    record.derive_id(0);
    record
}

/// Registrations that have nothing in common, one per second.
fn unrelated(numbers: impl Iterator<Item = u64>) -> impl Iterator<Item = Record> {
    numbers.map(|it| instance(it * 1_000, Kind::Registered, &format!("service-{it}"), it))
}

fn store_of(records: impl IntoIterator<Item = Record>) -> (Store, TempDir) {
    let directory = TempDir::new().unwrap();
    let mut store = Store::open(directory.path(), LIMITS, None, 0).unwrap();
    store.append(&mut records.into_iter()).unwrap();
    (store, directory)
}

fn all_pages(
    stores: &[&Store],
    mut request: TimelineRequest,
    access: Access<'_>,
) -> Vec<TimelineEvent> {
    let filter = Filter::from_request(&request).unwrap();
    request.limit.get_or_insert(1_000);

    let mut all = Vec::new();
    loop {
        let page = PageRequest::new(&request).unwrap();
        let select = |store: &&Store| store.snapshot(0).select(&filter, page.window, access, "");
        let (rows, next) =
            page.build(stores.iter().map(|it| (String::new(), select(it))).collect());
        all.extend(rows);

        let Some(next) = next else { return all };
        request.cursor = next;
    }
}

fn oldest_first() -> TimelineRequest {
    TimelineRequest { oldest_first: true, ..TimelineRequest::default() }
}

fn all_rows(store: &Store) -> Vec<TimelineEvent> {
    all_pages(&[store], oldest_first(), None)
}
