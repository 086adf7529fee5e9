//! Re-reads all items round-robin, to find changes that no list or listener reports: config
//! attributes, service settings, and re-registrations with equal content.

use super::journal::BaselineJournal;
use crate::ai_layout::may_belong_to_resource;
use crate::item::Item;

/// Number of configs, and of persistent instances, that are re-read per scan.
const ITEMS_PER_SCAN: usize = 8;

/// The configs and the instances that the current pass has not read yet.
#[derive(Default)]
pub struct RereadSweep([Vec<Item>; 2]);

impl RereadSweep {
    /// Returns the next items to re-read. Skips items whose last synced state is "deleted".
    pub fn next_batch(&mut self, journal: &BaselineJournal<'_>, with_configs: bool) -> Vec<Item> {
        let mut next = Vec::new();
        for (remaining, is_config_list) in self.0.iter_mut().zip([true, false]) {
            let is_swept = |item: &&Item| match item {
                // Skip the configs of AI resources, which older releases put in the journal.
                Item::Config(name) => {
                    is_config_list && with_configs && !may_belong_to_resource(name)
                }
                item => !is_config_list && matches!(item, Item::Instance(..)),
            };
            let exists =
                |it: &&Item| journal.get(it).is_some_and(|it| it.baseline.digest.is_some());
            if remaining.is_empty() {
                remaining.extend(journal.items().filter(is_swept).filter(exists).cloned());
            }
            next.extend(remaining.drain(remaining.len().saturating_sub(ITEMS_PER_SCAN)..));
        }
        next
    }
}
