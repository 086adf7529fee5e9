//! All rows of one config, and which of them are served.
//!
//! A default-namespace config has a row under both `''` and `public`; Nacos 2 and SQL edits change
//! only one. The tables alone decide which is served, so all nodes agree, even across restarts.

use super::leftover::{self, HistoryChange};
use super::limits::CONFIGS_PER_BATCH;
use super::rows::{
    self, ConfigRow, NAMESPACE_COPY_AUTHOR, RowFingerprint, RowMeta, TenantMapping,
    describe_config, encode_baseline,
};
use super::session::{Row, Session, SqlError, Value};
use super::statements as sql;
use nacre_shards::config::entry::{Gray, Variant};
use nacre_shards::durable::stored::{StoredRow, sorted_grays};
use nacre_shards::key::ConfigKey;
use std::collections::BTreeSet;

/// Tolerance for comparing modification times, because nacre rounds them up to the next second.
const ROUNDING_MS: u64 = 1_000;

/// The rows of one config, under every `tenant_id` of its namespace.
pub struct ConfigRows {
    pub key: ConfigKey,
    pub formal_rows: Vec<ConfigRow<Variant>>,
    pub grays: Vec<ConfigRow<Gray>>,
    /// The rows of gray (canary) releases that are invalid, and therefore not served.
    pub invalid_grays: Vec<RowFingerprint>,
    /// The `tenant_id` of a user's last change of the formal config. Read only if its rows differ.
    last_tenant: Option<String>,
    /// The rows left behind by a partial deletion, which are not served; see [`leftover`].
    pub leftovers: Vec<RowId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowId {
    /// The name of the gray variant; `None` for the formal config.
    pub gray: Option<Box<str>>,
    pub tenant: String,
    pub id: u64,
}

/// Returns the SQL parameters that select a config under both `tenant_id`s of its namespace.
pub fn key_values(tenants: TenantMapping, key: &ConfigKey) -> [Value; 4] {
    let name = key.name();
    let [one, other] = tenants.tenant_ids(name.namespace);
    [name.data_id, name.group, one, other].map(Value::from)
}

/// Returns the SQL parameters that select up to [`CONFIGS_PER_BATCH`] configs. A short batch is
/// padded by repeating keys, so that one prepared statement serves batches of any size.
pub fn batch_key_values(tenants: TenantMapping, keys: &[ConfigKey]) -> Vec<Value> {
    keys.iter().cycle().take(CONFIGS_PER_BATCH).flat_map(|key| key_values(tenants, key)).collect()
}

/// The last changes of a config and its gray variants, newest first.
fn read_last_changes(
    session: &mut dyn Session,
    tenants: TenantMapping,
    key: &ConfigKey,
) -> Result<Vec<HistoryChange>, SqlError> {
    let read = |mut row: Row| {
        let (time_ms, [tenant, kind, gray, operation, user]) =
            (row.next_number(), [(); 5].map(|()| row.next_text()));
        let gray = (kind == "gray").then(|| gray.into());
        let (is_deletion, is_copy) = (operation.trim_end() == "D", user == NAMESPACE_COPY_AUTHOR);
        HistoryChange { time_ms, tenant, gray, is_deletion, is_copy }
    };
    Ok(session.read(sql::LAST_CHANGES, &key_values(tenants, key))?.into_iter().map(read).collect())
}

impl ConfigRows {
    pub fn new(key: ConfigKey) -> Self {
        let (formal_rows, grays, invalid_grays, leftovers) = Default::default();
        Self { key, formal_rows, grays, invalid_grays, last_tenant: None, leftovers }
    }

    /// Reads a config's rows. If `locked`, they stay locked until the transaction ends.
    pub fn read(
        session: &mut dyn Session,
        tenants: TenantMapping,
        key: &ConfigKey,
        locked: bool,
    ) -> Result<Self, SqlError> {
        let (configs, grays) = match locked {
            true => (sql::CONFIG_LOCKED, sql::GRAYS_LOCKED),
            false => (sql::CONFIG, sql::GRAYS),
        };
        let (values, mut entry) = (key_values(tenants, key), Self::new(key.clone()));
        session.for_each_row(configs, &values, &mut |row| {
            entry.formal_rows.push(rows::parse_config_row(row, tenants))
        })?;
        session.for_each_row(grays, &values, &mut |row| match rows::parse_gray(row, tenants) {
            Ok(gray) => entry.grays.push(gray),
            Err(mark) => entry.invalid_grays.push(mark),
        })?;
        // Keep exact key matches only: a nondeterministic PostgreSQL collation may match others.
        entry.formal_rows.retain(|row| row.mark.key.as_ref() == Some(key));
        entry.grays.retain(|row| row.mark.key.as_ref() == Some(key));
        if entry.needs_history() || entry.may_have_leftovers(tenants) {
            let changes = read_last_changes(session, tenants, key)?;
            let is_leftover = |(slot, row): &(RowId, &RowMeta)| {
                leftover::is_leftover(row, changes.iter().filter(|it| it.gray == slot.gray))
            };
            let leftovers = entry.leftover_candidates(tenants).into_iter().filter(is_leftover);
            entry.leftovers = leftovers.map(|(slot, _)| slot).collect();
            let last = changes.into_iter().find(|it| it.gray.is_none() && !it.is_copy);
            entry.last_tenant = last.map(|last| last.tenant);
        }
        Ok(entry)
    }

    /// Reads up to [`CONFIGS_PER_BATCH`] configs with two statements, without consulting history.
    pub fn read_batch(
        session: &mut dyn Session,
        tenants: TenantMapping,
        keys: &[ConfigKey],
    ) -> Result<Vec<Self>, SqlError> {
        let values = batch_key_values(tenants, keys);
        let mut entries: Vec<_> = keys.iter().cloned().map(Self::new).collect();
        let index =
            |mark: &RowFingerprint| keys.iter().position(|key| mark.key.as_ref() == Some(key));
        session.for_each_row(
            &sql::to_batch_statement(sql::CONFIG, CONFIGS_PER_BATCH),
            &values,
            &mut |row| {
                let config = rows::parse_config_row(row, tenants);
                if let Some(at) = index(&config.mark) {
                    entries[at].formal_rows.push(config);
                }
            },
        )?;
        session.for_each_row(
            &sql::to_batch_statement(sql::GRAYS, CONFIGS_PER_BATCH),
            &values,
            &mut |row| {
                let gray = rows::parse_gray(row, tenants);
                let Some(at) = index(gray.as_ref().map_or_else(|mark| mark, |it| &it.mark)) else {
                    return;
                };
                match gray {
                    Ok(config) => entries[at].grays.push(config),
                    Err(mark) => entries[at].invalid_grays.push(mark),
                }
            },
        )?;
        Ok(entries)
    }

    /// Whether two rows, neither a copy, differ, so that config history must decide which to serve.
    pub fn needs_history(&self) -> bool {
        let originals =
            || self.formal_rows.iter().map(|row| &row.origin).filter(|row| !row.is_copy);
        originals().any(|one| originals().any(|other| one.md5 != other.md5))
    }

    /// Iterates over the rows, each with its content and, for a gray (canary) release, its rule.
    pub fn variants(&self) -> impl Iterator<Item = (RowId, &Variant, Option<&Gray>)> {
        let formal_rows =
            self.formal_rows.iter().map(|row| (&row.mark, &row.origin, &row.value, None));
        let grays = self
            .grays
            .iter()
            .map(|row| (&row.mark, &row.origin, &row.value.variant, Some(&row.value)));
        formal_rows.chain(grays).map(|(mark, origin, variant, gray)| {
            let name = gray.map(|gray: &Gray| gray.name.clone());
            let tenant = origin.tenant.clone();
            (RowId { gray: name, tenant, id: mark.id }, variant, gray)
        })
    }

    pub fn row_ids(&self) -> Vec<RowId> {
        self.variants().map(|(slot, ..)| slot).collect()
    }

    /// Returns the rows that may be obsolete, as they exist under only one of `''` and `public`.
    fn leftover_candidates(&self, tenants: TenantMapping) -> Vec<(RowId, &RowMeta)> {
        let slots = self.row_ids();
        let is_alone = |slot: &RowId| slots.iter().filter(|it| it.gray == slot.gray).count() == 1;
        let origins = self.formal_rows.iter().map(|row| &row.origin);
        let rows = slots.iter().cloned().zip(origins.chain(self.grays.iter().map(|it| &it.origin)));
        let is_stored_under_both_names = tenants.is_stored_under_both_names(&self.key);
        rows.filter(|(slot, row)| {
            is_stored_under_both_names && is_alone(slot) && leftover::may_be_leftover(row)
        })
        .collect()
    }

    /// Whether a row may be left over from a partial deletion; only the config's history can tell.
    pub fn may_have_leftovers(&self, tenants: TenantMapping) -> bool {
        !self.leftover_candidates(tenants).is_empty()
    }

    fn is_leftover(&self, gray: Option<&str>) -> bool {
        self.leftovers.iter().any(|slot| slot.gray.as_deref() == gray)
    }

    pub fn to_stored_row(&self) -> StoredRow {
        let names: BTreeSet<&str> = self.grays.iter().map(|row| &*row.value.name).collect();
        let gray =
            |name: &str| choose_row(self.grays.iter().filter(|row| *row.value.name == *name), None);
        let served = names.into_iter().filter(|name| !self.is_leftover(Some(name)));
        let grays = served.filter_map(gray).map(|(row, _)| row.value.clone()).collect();
        let formal = self.served_formal_row().map(|(row, _)| row.value.clone());
        StoredRow::Config { key: self.key.clone(), formal, grays: sorted_grays(grays) }
    }

    fn served_formal_row(&self) -> Option<(&ConfigRow<Variant>, bool)> {
        choose_row(self.formal_rows.iter(), self.last_tenant.as_deref())
            .filter(|_| !self.is_leftover(None))
    }

    /// Describes any obsolete, duplicate or conflicting rows, which a user must resolve.
    pub fn describe_problem(&self) -> Option<String> {
        if let Some(RowId { gray, tenant, id }) = self.leftovers.first() {
            let config = describe_config(&self.key);
            return Some(match gray {
                None => format!(
                    "config_info id {id} is not served: another server deleted {config} but left \
                     this row under tenant_id '{tenant}'; delete or publish the config here"
                ),
                Some(gray) => format!(
                    "config_info_gray id {id} is not served: another server stopped the gray \
                     release {gray} of {config} but left this row under tenant_id '{tenant}'; \
                     stop the release here"
                ),
            });
        }
        let (served, is_conflict) = self.served_formal_row()?;
        let (id, tenant) = (served.mark.id, &served.origin.tenant);
        let what = if self.formal_rows.iter().filter(|row| row.origin.tenant == *tenant).count() > 1
        {
            "has duplicate rows, because config_info lacks its unique key"
        } else if is_conflict {
            "has conflicting rows under tenant_id '' and 'public'; publish it to resolve this"
        } else {
            return None;
        };
        Some(format!("config_info id {id} is served, but {} {what}", describe_config(&self.key)))
    }
}

/// Chooses between a config's `public` and `''` rows; the flag says if an edit is thereby hidden.
fn choose_row<'a, T>(
    rows: impl Iterator<Item = &'a ConfigRow<T>> + Clone,
    last_tenant: Option<&str>,
) -> Option<(&'a ConfigRow<T>, bool)> {
    let newest = |is_empty: bool| {
        let rows = rows.clone().filter(|row| row.origin.tenant.is_empty() == is_empty);
        rows.max_by_key(|row| row.mark.id)
    };
    let (named, empty) = match (newest(false), newest(true)) {
        (Some(named), Some(empty)) => (named, empty),
        (named, empty) => return named.or(empty).map(|only| (only, false)),
    };
    let (is_named, is_conflict) = compare_rows(&named.origin, &empty.origin, last_tenant);
    Some((if is_named { named } else { empty }, is_conflict))
}

/// Returns whether to serve the row under `public` rather than the one under `''`, and whether that
/// hides an edit of the other row. `last_tenant` is the tenant of the last change in history.
fn compare_rows(named: &RowMeta, empty: &RowMeta, last_tenant: Option<&str>) -> (bool, bool) {
    let differ = named.md5 != empty.md5;
    let is_edited = |row: &RowMeta| row.stored_md5.is_some_and(|stored| stored != row.md5);
    if named.is_copy == empty.is_copy {
        // nacre always marks the `''` row as a copy, so an unmarked one was written by Nacos 2.
        let by_time = named.modified_ms > empty.modified_ms + ROUNDING_MS;
        let is_named = last_tenant.map_or(by_time, |tenant| !tenant.is_empty());
        return (is_named, differ && is_edited(if is_named { empty } else { named }));
    }
    let (original, copy) = if empty.is_copy { (named, empty) } else { (empty, named) };
    // Compare both rows with the baseline, the MD5 that the content had when it was copied.
    let copied =
        copy.baseline.clone().or(copy.stored_md5.filter(|_| is_edited(copy)).map(encode_baseline));
    let (copy_changed, original_changed) = match copied {
        Some(copied) => {
            (encode_baseline(copy.md5) != copied, encode_baseline(original.md5) != copied)
        }
        // Without a baseline MD5, use times: an unedited `''` copy is as old as its original.
        None => {
            let is_later = copy.modified_ms > original.modified_ms + ROUNDING_MS;
            (empty.is_copy && is_later && !is_edited(original), false)
        }
    };
    let serves_copy = differ && copy_changed && !original_changed;
    (serves_copy == named.is_copy, differ && copy_changed && original_changed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use nacre_shards::config::md5::Md5;

    const PUBLIC_WINS: (bool, bool) = (true, false);
    const EMPTY_WINS: (bool, bool) = (false, false);

    fn row(content: &str, modified_ms: u64) -> RowMeta {
        let (tenant, md5) = (String::new(), Md5::digest(content));
        RowMeta { tenant, modified_ms, is_copy: false, md5, stored_md5: Some(md5), baseline: None }
    }

    fn copied(content: &str, modified_ms: u64) -> RowMeta {
        RowMeta { is_copy: true, ..row(content, modified_ms) }
    }

    #[test]
    fn baseline_md5_identifies_the_edited_row_regardless_of_timestamps() {
        for time in [0, 5_000, 9_000] {
            let copy_of_a = |content| RowMeta {
                baseline: Some(encode_baseline(Md5::digest("a"))),
                ..copied(content, time)
            };
            assert_eq!(compare_rows(&row("a", 5_000), &copy_of_a("a"), None), PUBLIC_WINS);
            assert_eq!(compare_rows(&row("b", 5_000), &copy_of_a("a"), None), PUBLIC_WINS);
            assert_eq!(compare_rows(&row("a", 5_000), &copy_of_a("b"), None), EMPTY_WINS);
            assert_eq!(compare_rows(&row("b", 5_000), &copy_of_a("b"), None), PUBLIC_WINS);
            assert_eq!(compare_rows(&row("b", 5_000), &copy_of_a("c"), None), (true, true));
        }
    }

    #[test]
    fn copied_row_without_a_baseline_md5_is_served_only_if_edited() {
        let edited = RowMeta { md5: Md5::digest("b"), ..copied("a", 5_000) };
        assert_eq!(compare_rows(&row("a", 5_000), &edited, None), EMPTY_WINS);
        assert_eq!(compare_rows(&edited, &row("a", 5_000), None), PUBLIC_WINS);
        assert_eq!(compare_rows(&edited, &row("c", 5_000), None), (false, true));
        assert_eq!(compare_rows(&row("a", 5_000), &copied("b", 9_000), None), EMPTY_WINS);
        assert_eq!(compare_rows(&row("b", 8_000), &copied("a", 9_000), None), PUBLIC_WINS);
        // Nacos 3 copied this config to `public`, then Nacos 2 edited it in another time zone.
        assert_eq!(compare_rows(&copied("a", 9_000), &row("b", 1_000), None), EMPTY_WINS);
    }

    #[test]
    fn history_decides_between_two_differing_original_rows() {
        assert_eq!(compare_rows(&row("a", 9_000), &row("b", 1_000), Some("")), EMPTY_WINS);
        assert_eq!(compare_rows(&row("a", 1_000), &row("b", 9_000), Some("public")), PUBLIC_WINS);
        assert_eq!(compare_rows(&row("a", 9_000), &row("b", 8_000), None), EMPTY_WINS);
        assert_eq!(compare_rows(&row("a", 9_000), &row("b", 7_000), None), PUBLIC_WINS);
    }
}
