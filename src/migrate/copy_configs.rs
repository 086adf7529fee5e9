//! Compares the configs of a namespace, and copies those that are missing or differ.

use super::configs::{Config, ConfigRow, ListScope, Name};
use super::copy_ai::AiResources;
use super::http::HttpError;
use super::index::{ConfigIndex, DiffState};
use super::item::Item;
use super::parallel;
use super::progress::Progress;
use super::side::Server;
use super::state::{StateDirectory, format_log_line};
use serde_json::json;
use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

/// How to handle configs and services that exist on the target with different content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConflictPolicy {
    /// Write nothing if there is any conflict.
    Abort,
    Skip,
    Overwrite,
}

/// Maximum names listed per category; the rest are only counted.
pub const LISTED_MAX: usize = 20;

pub const STOPPED: &str = "stopped by a signal; run the import again to continue";

/// Retry delays while a server is unavailable.
const RETRY_DELAYS_MS: [u64; 5] = [100, 500, 2_000, 5_000, 10_000];

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConfigDiff {
    pub equal: u64,
    pub missing: u64,
    pub differing: u64,
    pub target_only: u64,
    /// The names of the first few configs that differ between source and target.
    pub examples: Vec<String>,
    /// The configs that differ, without beta releases.
    pub differing_names: Vec<Name>,
    /// Number of beta releases whose content or client addresses differ on the target.
    pub differing_betas: u64,
    /// The configs and beta releases of the source.
    pub items: Vec<Item>,
    /// The source's configs and beta releases that the target lacks.
    pub absent: Vec<Item>,
    /// Configs that cannot be compared, with the reason.
    pub failures: Vec<String>,
}

impl ConfigDiff {
    pub fn merge(&mut self, other: ConfigDiff) {
        self.equal += other.equal;
        self.missing += other.missing;
        self.differing += other.differing;
        self.target_only += other.target_only;
        self.differing_betas += other.differing_betas;
        self.items.extend(other.items);
        self.absent.extend(other.absent);
        self.failures.extend(other.failures);
        self.differing_names.extend(other.differing_names);
        self.examples.extend(other.examples);
        self.examples.truncate(LISTED_MAX);
    }

    fn add_comparison(&mut self, name: &Name, ConfigComparison { formal, beta }: ConfigComparison) {
        match formal {
            Some(DiffState::Equal) => self.equal += 1,
            Some(DiffState::Missing) => self.missing += 1,
            Some(DiffState::Differs) => {
                self.differing += 1;
                self.examples.push(name.to_string());
                self.differing_names.push(name.clone());
            }
            None => {}
        }
        if beta == Some(DiffState::Differs) {
            self.differing_betas += 1;
            self.examples.push(format!("beta of {name}"));
        }
        self.examples.truncate(LISTED_MAX);
        for (state, item) in
            [(formal, Item::Config(name.clone())), (beta, Item::Beta(name.clone()))]
        {
            self.absent.extend((state == Some(DiffState::Missing)).then(|| item.clone()));
            self.items.extend(state.map(|_| item));
        }
    }
}

/// How a config and its beta release differ on the target; `None` for one that the source lacks.
#[derive(Debug, Clone, Copy)]
struct ConfigComparison {
    formal: Option<DiffState>,
    beta: Option<DiffState>,
}

#[derive(Debug, Default)]
pub struct CopyStats {
    pub configs: u64,
    pub betas: u64,
    /// The first few configs that the target rejected, each with the reason.
    pub rejected: Vec<String>,
    pub rejections: u64,
}

pub struct ConfigCopier<'a> {
    pub source: &'a Server,
    pub target: &'a Server,
    pub policy: ConflictPolicy,
    /// Maximum concurrent requests.
    pub jobs: usize,
    /// Previous versions to copy per config.
    pub history: usize,
    /// Configs that have only a beta release, which no API lists.
    pub beta_only: &'a [Name],
    /// Items that are not copied, because they were deleted on the target.
    pub excluded: &'a BTreeSet<Item>,
    /// The namespace's AI resources, whose configs are not copied one by one.
    pub ai: &'a AiResources,
    /// The directory in which overwritten content is logged; `None` if it is unusable.
    pub state: Option<&'a StateDirectory>,
    /// Whether a stop signal was received. The config being copied is still finished.
    pub is_stopped: &'a (dyn Fn() -> bool + Sync),
}

struct BetaComparison {
    config: Config,
    addresses: String,
    existing: Option<(Config, String)>,
    state: DiffState,
}

/// Logs a write that replaces or deletes something on the target.
///
/// # Errors
/// Fails if the log cannot be written. The caller must then not send the write.
pub fn log_previous(
    state: Option<&StateDirectory>,
    action: &str,
    item: &Item,
    replaced: &serde_json::Value,
) -> Result<(), HttpError> {
    eprintln!("{item}: {action} on the new server");
    let logged = state.map(|it| it.log_writes(&format_log_line(action, "new", item, replaced)));
    logged.unwrap_or(Ok(())).map_err(|error| HttpError::permanent(error.to_string()))
}

#[derive(Debug, Clone, Copy, Default)]
struct CopyOutcome {
    copied: bool,
    beta: bool,
}

/// A source config and how it differs by the servers' config lists; `None` if it is beta-only.
type ListedConfig = (Name, Option<DiffState>);

impl ConfigCopier<'_> {
    /// Calls `page` for each page of a namespace's configs. Returns the count of target-only ones.
    fn for_each_page(
        &self,
        namespace: &str,
        mut page: impl FnMut(Vec<ListedConfig>) -> Result<(), HttpError>,
    ) -> Result<u64, HttpError> {
        let mut index = ConfigIndex::load(self.target, namespace)?;
        let mut beta_only: Vec<_> =
            self.beta_only.iter().filter(|it| it.namespace == namespace).collect();
        self.source.for_each_config_page(namespace, ListScope::WithInternal, &mut |rows, _| {
            let compare = |ConfigRow { name, md5, kind, .. }| {
                beta_only.retain(|it| **it != name);
                let state = index.compare_and_remove(&name, md5, kind.as_deref());
                let is_deleted = state == DiffState::Differs && self.ai.is_tombstone(&name);
                let state = if is_deleted { DiffState::Missing } else { state };
                (!self.ai.omits_config(&name)).then_some((name, Some(state)))
            };
            page(rows.into_iter().filter_map(compare).collect())
        })?;
        page(beta_only.into_iter().map(|name| (name.clone(), None)).collect())?;
        Ok(index.len() as u64)
    }

    pub fn compare_namespace(&self, namespace: &str, betas: bool) -> Result<ConfigDiff, HttpError> {
        let mut diff = ConfigDiff::default();
        let target_only = self.for_each_page(namespace, |rows| {
            let results = parallel::map(&rows, self.jobs, |(name, listed)| {
                let formal = listed.map(|state| self.diff_formal(name, state)).transpose()?;
                let beta =
                    if betas { self.compare_beta(name)?.map(|beta| beta.state) } else { None };
                match (formal, beta) {
                    (None, None) if betas => Err(HttpError::permanent(
                        "the beta release does not exist on the old server",
                    )),
                    _ => Ok(ConfigComparison { formal, beta }),
                }
            });
            for ((name, _), result) in rows.iter().zip(results) {
                match result {
                    Ok(comparison) => diff.add_comparison(name, comparison),
                    Err(error) if error.is_retryable() => return Err(error),
                    Err(error) => diff.failures.push(format!("config {name}: {error}")),
                }
            }
            Ok(())
        })?;
        Ok(ConfigDiff { target_only, ..diff })
    }

    /// Compares a config's content and attributes. `listed`, the result from the config lists, is
    /// only a hint: lists omit most attributes and do not reveal an interrupted history replay.
    fn diff_formal(&self, name: &Name, listed: DiffState) -> Result<DiffState, HttpError> {
        if listed == DiffState::Missing {
            return Ok(listed);
        }
        let Some(existing) = self.target.config(name)? else { return Ok(DiffState::Missing) };
        if listed == DiffState::Differs && existing.is_replay {
            return Ok(DiffState::Missing);
        }
        let config = self.source.config(name)?;
        let is_equal =
            config.map_or(listed == DiffState::Equal, |it| self.configs_match(&it, &existing));
        Ok(if is_equal { DiffState::Equal } else { DiffState::Differs })
    }

    fn configs_match(&self, config: &Config, existing: &Config) -> bool {
        let with_usage = self.source.reports_usage() && self.target.reports_usage();
        config.content == existing.content
            && config.attributes(with_usage) == existing.attributes(with_usage)
    }

    fn compare_beta(&self, name: &Name) -> Result<Option<BetaComparison>, HttpError> {
        let Some((config, addresses)) = self.source.get_beta(name)? else { return Ok(None) };
        let existing = self.target.get_beta(name)?;
        let state = match &existing {
            None => DiffState::Missing,
            Some((other, to)) if other.md5() == config.md5() && *to == addresses => {
                DiffState::Equal
            }
            Some(_) => DiffState::Differs,
        };
        Ok(Some(BetaComparison { config, addresses, existing, state }))
    }

    /// Copies configs according to the policy. A rerun resumes, because equal configs are skipped.
    ///
    /// # Errors
    /// Fails if a server is still unreachable after retries, or a signal has stopped the import.
    pub fn copy(
        &self,
        namespace: &str,
        progress: &mut Progress,
        copied: &mut CopyStats,
    ) -> Result<(), HttpError> {
        let copy_page = |rows: Vec<ListedConfig>| {
            let result =
                parallel::map(&rows, self.jobs, |(name, state)| match (self.is_stopped)() {
                    true => Err(HttpError::no_response(STOPPED)),
                    false => self.with_retries(|| self.copy_config_and_beta(name, *state)),
                });
            for ((name, _), result) in rows.iter().zip(result) {
                match result {
                    Ok(result) => {
                        copied.configs += u64::from(result.copied);
                        copied.betas += u64::from(result.beta);
                    }
                    Err(error) if error.is_retryable() => return Err(error),
                    Err(error) => {
                        copied.rejections += 1;
                        if copied.rejected.len() < LISTED_MAX {
                            copied.rejected.push(format!("{name}: {error}"));
                        }
                    }
                }
            }
            progress.add(rows.iter().filter(|(_, state)| state.is_some()).count() as u64);
            Ok(())
        };
        self.for_each_page(namespace, copy_page).map(drop)
    }

    fn copy_config_and_beta(
        &self,
        name: &Name,
        listed: Option<DiffState>,
    ) -> Result<CopyOutcome, HttpError> {
        let mut outcome = CopyOutcome::default();
        let should_copy = |state| {
            state == DiffState::Missing
                || state == DiffState::Differs && self.policy == ConflictPolicy::Overwrite
        };
        let listed = listed.filter(|_| !self.excluded.contains(&Item::Config(name.clone())));
        let listed = listed.filter(|_| !self.ai.is_resource_config(name));
        // Configs listed as equal can differ only in attributes, which only `Overwrite` copies.
        let listed =
            listed.filter(|it| *it != DiffState::Equal || self.policy == ConflictPolicy::Overwrite);
        if listed.map(|state| self.diff_formal(name, state)).transpose()?.is_some_and(should_copy) {
            outcome.copied = self.copy_formal(name)?;
        }
        let is_excluded = self.excluded.contains(&Item::Beta(name.clone()));
        if let Some(beta) =
            self.compare_beta(name)?.filter(|beta| !is_excluded && should_copy(beta.state))
        {
            if let Some(replaced) = &beta.existing {
                log_previous(self.state, "update", &Item::Beta(name.clone()), &json!(replaced))?;
            }
            let replaces = beta.existing.and_then(|(config, _)| config.server_md5);
            self.target.publish(name, &beta.config, replaces, Some(&beta.addresses))?;
            outcome.beta = true;
        }
        Ok(outcome)
    }

    /// Copies a formal config and its history. Each write is conditional on the previous one, so a
    /// concurrent publish is never overwritten.
    fn copy_formal(&self, name: &Name) -> Result<bool, HttpError> {
        let existing = self.target.config(name)?;
        // The config may have been removed since it was listed.
        let Some(config) = self.source.config(name)? else { return Ok(false) };
        let mut replaces = existing.as_ref().and_then(|it| it.server_md5);
        match existing {
            Some(existing) if self.configs_match(&config, &existing) => {
                return Ok(false);
            }
            Some(existing) if !existing.is_replay => {
                if self.policy != ConflictPolicy::Overwrite {
                    return Err(HttpError::permanent(
                        "it was published concurrently on the new server",
                    ));
                }
                log_previous(self.state, "update", &Item::Config(name.clone()), &json!(existing))?;
            }
            _ if self.history > 0 => {
                let mut versions = self.source.previous_versions(name, self.history)?;
                // Skip versions equal to the current one: a bridge would think the replay was done.
                versions.retain(|it| it.md5() != config.md5());
                let replayed = versions.iter().rposition(|it| Some(it.md5()) == replaces);
                for version in &versions[replayed.map_or(0, |at| at + 1)..] {
                    match self.target.publish(name, version, replaces, None) {
                        Ok(()) => replaces = Some(version.md5()),
                        Err(error) if error.is_retryable() => return Err(error),
                        // Continue: an incomplete history must not block the current version.
                        Err(error) => {
                            eprintln!("config {name}: a previous version was rejected: {error}")
                        }
                    }
                }
            }
            _ => {}
        }
        self.target.publish(name, &config, replaces, None)?;
        Ok(true)
    }

    pub fn with_retries<T>(&self, work: impl Fn() -> Result<T, HttpError>) -> Result<T, HttpError> {
        for pause in RETRY_DELAYS_MS {
            match work() {
                Err(error) if error.is_retryable() => thread::sleep(Duration::from_millis(pause)),
                done => return done,
            }
        }
        work()
    }
}
