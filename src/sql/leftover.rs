//! Detects leftover rows. The default namespace has two tenant names, "" and "public"; a server
//! that deletes a config under only one of them, as Nacos 2 does, leaves the other row behind.
//! Such a row is hidden and reported, and the next write of the config deletes it. The decision
//! depends on the tables alone, so all nodes agree, before and after a restart.

use super::rows::RowMeta;

/// A row older than this may have lost its history. History is kept for at least a day, and time
/// zones differ from UTC by at most 14 hours.
const HISTORY_EXPIRED_MS: u64 = 15 * 3_600_000;

pub struct HistoryChange {
    pub time_ms: u64,
    pub tenant: String,
    pub gray: Option<Box<str>>,
    pub is_deletion: bool,
    pub is_copy: bool,
}

/// Whether a row that exists under only one `tenant_id` must be checked with [`is_leftover`]. Two
/// kinds of row are exempt: those that Nacos 2 wrote and still serves, and those edited with SQL.
pub fn may_be_leftover(row: &RowMeta) -> bool {
    (row.is_copy || !row.tenant.is_empty()) && row.stored_md5 == Some(row.md5)
}

/// Whether the latest user change deleted the config under its other `tenant_id` while `row`
/// already existed. `changes` is the history of the same config variant, newest first.
pub fn is_leftover<'a>(
    row: &RowMeta,
    mut changes: impl Iterator<Item = &'a HistoryChange> + Clone,
) -> bool {
    let last = changes.clone().find(|change| !change.is_copy);
    let Some(deletion) = last.filter(|last| last.is_deletion && last.tenant != row.tenant) else {
        return false;
    };
    match changes.find(|change| change.tenant == row.tenant) {
        // If the row exists after its own deletion, it was restored and is not a leftover.
        Some(own) => !own.is_deletion,
        // A row without history is a leftover if it is a copy or its history has expired. Otherwise
        // someone inserted it directly with SQL.
        None => row.is_copy || row.modified_ms + HISTORY_EXPIRED_MS < deletion.time_ms,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::config::md5::Md5;

    const NOW_MS: u64 = 100 * HISTORY_EXPIRED_MS;

    fn row_is_hidden(modified_ms: u64, history: &[(&str, bool)]) -> bool {
        let (tenant, md5) = ("public".to_owned(), Md5::digest("a"));
        let stored_md5 = Some(md5);
        let row = RowMeta { tenant, modified_ms, is_copy: false, md5, stored_md5, baseline: None };
        let change = |&(tenant, is_deletion): &(&str, bool)| {
            let tenant = tenant.to_owned();
            HistoryChange { time_ms: NOW_MS, tenant, gray: None, is_deletion, is_copy: false }
        };
        is_leftover(&row, history.iter().map(change).collect::<Vec<_>>().iter())
    }

    #[test]
    fn row_is_hidden_only_if_it_predates_the_deletion_under_the_other_tenant() {
        assert!(row_is_hidden(NOW_MS, &[("", true), ("", false), ("public", false)]));
        assert!(row_is_hidden(0, &[("", true)]), "its own history has expired");
        assert!(!row_is_hidden(NOW_MS, &[("", true)]), "inserted in SQL");
        assert!(!row_is_hidden(0, &[("", true), ("public", true)]), "restored");
        assert!(!row_is_hidden(0, &[("public", false), ("", true)]), "published again");
        assert!(!row_is_hidden(0, &[]));
    }
}
