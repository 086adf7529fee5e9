//! Divides writes into atomic batches, and sends those or their dry runs.

use super::Write;
use crate::client::Session;
use crate::config::api::Key;
use crate::error::Error;
use crate::request::Encoded;
use nacre_messages::changes::ApplyLogEntry;
use nacre_messages::requests::{ApplyBatch, NamespaceParam};
use nacre_shards::budget::usage::Amount;
use nacre_shards::config::change::limits::ITEMS_MAX;
use nacre_shards::limits::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX};
use serde_json::{Value, json};

/// The most writes and bytes of one request.
#[derive(Clone, Copy)]
pub struct Capacity(usize, usize);

pub const BATCH: Capacity = Capacity(BATCH_ITEMS_MAX, BATCH_BYTES_MAX);

/// A change also stores what it replaces.
pub(super) const CHANGE: Capacity = Capacity(ITEMS_MAX, BATCH_BYTES_MAX / 2);

pub(super) const ALL: Capacity = Capacity(usize::MAX, usize::MAX);

/// A write that exceeds the capacity by itself gets a request of its own.
pub fn split(mut writes: &[Write], Capacity(count_max, bytes_max): Capacity) -> Vec<&[Write]> {
    let mut batches = Vec::new();
    while !writes.is_empty() {
        let mut bytes = 0;
        let fitting = writes.iter().take(count_max).take_while(|write| {
            bytes += write.request_bytes();
            bytes <= bytes_max
        });

        let (batch, rest) = writes.split_at(fitting.count().max(1));
        batches.push(batch);
        writes = rest;
    }
    batches
}

fn encode(writes: &[Write], apply: Option<&ApplyLogEntry>) -> String {
    let items = Vec::from_iter(writes.iter().map(|write| &write.item));
    json!({ "items": items, "apply": apply }).to_string()
}

/// Applies one batch. With a `source`, it records baselines, and `apply` in the source's log.
pub fn send(
    session: &Session,
    writes: &[Write],
    source: &str,
    apply: Option<&ApplyLogEntry>,
) -> Result<(), Error> {
    let request = ApplyBatch {
        namespace: session.namespace_param(),
        source: Some(source.to_owned()),
        dry_run: false,
        earlier_configs: None,
        earlier_bytes: None,
    };

    let request = Encoded::with_encoded_body(&request, encode(writes, apply));
    match session.client.send_encoded(&request)? {
        Value::Bool(true) => Ok(()),
        other => Err(Error::Request(format!("unexpected response to {}: {other}", request.path))),
    }
}

/// Asks the server whether it would accept the writes of one namespace, one batch after another.
pub struct DryRun<'a> {
    namespace: &'a str,
    send: &'a dyn Fn(&ApplyBatch, String) -> Result<(), Error>,
    /// What the accepted writes would add.
    growth: Amount,
}

impl<'a> DryRun<'a> {
    /// `send` gets each request with its body.
    pub fn new(
        namespace: &'a str,
        send: &'a dyn Fn(&ApplyBatch, String) -> Result<(), Error>,
    ) -> Self {
        Self { namespace, send, growth: Amount::default() }
    }

    pub(super) fn check(&mut self, batch: &[Write]) -> Result<(), Error> {
        let request = ApplyBatch {
            namespace: NamespaceParam::new(self.namespace),
            source: None,
            dry_run: true,
            earlier_configs: i32::try_from(self.growth.configs).ok(),
            earlier_bytes: u64::try_from(self.growth.stored_bytes).ok(),
        };
        (self.send)(&request, encode(batch, None))?;

        self.growth = self.growth + batch.iter().map(|write| write.growth(self.namespace)).sum();
        Ok(())
    }

    /// Returns each write that the server would reject, if it got the others in their order.
    ///
    /// # Errors
    /// The server is unavailable.
    pub fn find_rejections(&mut self, writes: &[Write]) -> Result<Vec<(Key, Error)>, Error> {
        let mut rejections = Vec::new();
        let mut remaining = Vec::from_iter(split(writes, BATCH).into_iter().rev());

        while let Some(batch) = remaining.pop() {
            match (self.check(batch), batch) {
                (Ok(()), _) => {}
                (Err(error @ Error::Unavailable(_)), _) => return Err(error),
                (Err(error), [only]) => rejections.push((only.key(), error)),
                (Err(_), _) => {
                    let (first, second) = batch.split_at(batch.len() / 2);
                    remaining.extend([second, first]);
                }
            }
        }
        Ok(rejections)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::api::Metadata;
    use crate::plan::Origin;

    fn writes(sizes: &[usize]) -> Vec<Write> {
        let write = |(number, bytes): (usize, &usize)| {
            let key = Key { group: "G".into(), data_id: format!("c{number}") };
            let content = "x".repeat(*bytes);
            Write::new(&key, None, Some((&content, &Metadata::default())), Origin::Generated)
        };
        sizes.iter().enumerate().map(write).collect()
    }

    #[test]
    fn batches_stay_within_item_and_byte_limits() {
        let lengths = |sizes: &[usize]| {
            Vec::from_iter(split(&writes(sizes), BATCH).iter().map(|it| it.len()))
        };

        assert_eq!(lengths(&[1; BATCH_ITEMS_MAX + 1]), [BATCH_ITEMS_MAX, 1]);
        assert_eq!(lengths(&[5, 5, 5, 13, 1].map(|mib| mib << 20)), [2, 1, 1, 1]);
    }

    #[test]
    fn rejections_include_those_that_only_the_sum_of_the_writes_causes() {
        let send = |request: &ApplyBatch, body: String| {
            let configs = body.matches("dataId").count() as i32 + request.earlier_configs.unwrap();
            let is_accepted = configs <= 4 && !body.contains("c1");
            is_accepted.then_some(()).ok_or(Error::Request("no".into()))
        };

        let rejections = DryRun::new("n", &send).find_rejections(&writes(&[1; 7])).unwrap();

        let names = Vec::from_iter(rejections.iter().map(|(key, _)| &*key.data_id));
        assert_eq!(names, ["c1", "c5", "c6"]);
    }
}
