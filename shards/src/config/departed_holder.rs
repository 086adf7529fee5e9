//! Notes the configs of which a client that has just left may still use an older content.

use crate::absences::Absences;
use crate::config::config_use::{ConfigUse, NameHash, Start};
use crate::presence::Departure;

pub struct DepartedHolder<'a> {
    pub usage: &'a ConfigUse,
    pub departure: Departure,
    pub sdk: &'a str,
    /// In Unix milliseconds.
    pub connected_ms: u64,
}

impl DepartedHolder<'_> {
    /// `listened` has the time of each config's last write. The names of the other configs that it
    /// has read are not kept, so any write counts for them.
    pub fn record(
        &self,
        absences: &Absences,
        listened: impl Iterator<Item = (NameHash, Option<u64>)>,
        tick_ms: u64,
    ) {
        // A client that may return can miss the next change meanwhile. A script that only reads
        // would not announce its exit, and may run every few seconds.
        let is_gone = self.departure.is_announced() || !self.usage.has_completed_start();
        let is_newer = |written_ms: u64| {
            is_gone && self.usage.start() == Start::Seen && written_ms <= self.connected_ms
        };
        let expect =
            |name: NameHash| absences.expect_holder(name, self.departure, self.sdk, tick_ms);

        let mut current = Vec::new();
        for (name, modified_ms) in listened {
            if modified_ms.is_some_and(is_newer) { current.push(name) } else { expect(name) }
        }
        if !is_newer(absences.last_config_write_ms()) {
            current.sort_unstable();
            self.usage
                .read_names()
                .filter(|it| current.binary_search(it).is_err())
                .for_each(expect);
        }
    }

    /// For a client that may have read any config of `namespace`, or of all if it is empty.
    pub fn record_unknown_reads(&self, absences: &Absences, namespace: &str, tick_ms: u64) {
        absences.expect_holder(namespace, self.departure, self.sdk, tick_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::presence::Symptom;

    const RUST: &str = "Nacos-Rust-Client:0.8.0";

    #[test]
    fn a_departure_concerns_only_older_contents_and_expires() {
        let mut usage = ConfigUse::default();
        usage.record_request(0);
        usage.record_read(NameHash(3), None, 0);
        let departure = Departure::Crashed(Symptom::Closed);
        let holder = DepartedHolder { usage: &usage, departure, sdk: RUST, connected_ms: 500 };
        let listened = [(NameHash(1), Some(600)), (NameHash(2), Some(400))];
        let absences = Absences::default();
        let wait_ms = |name, tick_ms| absences.expected_returns(NameHash(name), 0, tick_ms).wait_ms;

        holder.record(&absences, listened.into_iter(), 1_000);
        assert_eq!([1, 2, 3].map(|name| wait_ms(name, 1_000)), [74_000, 0, 0]);
        assert_eq!(wait_ms(1, 75_000), 0);

        absences.record_config_write(600);
        holder.record(&absences, listened.into_iter(), 1_000);
        assert_eq!([2, 3].map(|name| wait_ms(name, 1_000)), [0, 74_000]);
    }
}
