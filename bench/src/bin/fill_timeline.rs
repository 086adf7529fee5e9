//! Writes six days of events into a new timeline: `fill_timeline DIRECTORY EVENTS`.
//!
//! Services and hosts are scattered over the whole time, which is the worst case for the index.

use nacre_timeline::record::{DEREGISTERED, Kind, Record, Scope};
use nacre_timeline::store::{Limits, Store};
use std::error::Error;
use std::path::Path;
use std::time::UNIX_EPOCH;

const PERIOD_MS: u64 = 6 * 86_400_000;
const SERVICES: u64 = 20_011;
const HOSTS: u64 = 10_007;

/// The events of one second, when there are five million.
const EVENTS_PER_BLOCK: u64 = 10;

fn event(number: u64, time: u64) -> Record {
    let (kind, scope) = match number % 100 {
        0 => (Kind::ConfigPublished, Scope::Config),
        1..50 => (Kind::Registered, Scope::Service),
        _ => (Kind::Removed, Scope::Service),
    };
    let subject = number % SERVICES;
    let namespace = format!("team-{}", subject % 50);
    let name = format!("com.example.Service{subject}");
    let host = number % HOSTS;

    let mut record = Record::new(time, kind, scope, [&namespace, "DEFAULT_GROUP", &name]);
    record.set_id(number);
    if scope == Scope::Config {
        record.user = format!("user-{}", subject % 500);
    } else {
        record.address = format!("10.0.{}.{}:20880", host / 256, host % 256);
        record.details.cause = if kind == Kind::Removed { DEREGISTERED } else { "" }.to_owned();
        record.details.total = Some(10);
    }
    record
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [directory, count] = &arguments[..] else {
        return Err("usage: fill_timeline DIRECTORY EVENTS".into());
    };
    let count: u64 = count.parse()?;

    let start_ms = UNIX_EPOCH.elapsed()?.as_millis() as u64 - PERIOD_MS;
    let limits = Limits { retention_ms: PERIOD_MS, bytes_max: u64::MAX };
    let mut store = Store::open(Path::new(directory), limits, None, start_ms)?;
    for first in (0..count).step_by(EVENTS_PER_BLOCK as usize) {
        let numbers = first..count.min(first + EVENTS_PER_BLOCK);
        store.append(&mut numbers.map(|it| event(it, start_ms + it * PERIOD_MS / count)))?;
    }

    store.close();
    Ok(())
}
