//! Starts, continues and answers scans.

use crate::auth::Kind;
use crate::auth::resource::of_config;
use crate::config::class::ConfigClass;
use crate::home::HomeState;
use crate::home::config::verify::Unverified;
use crate::home::config::watch::{Scan, exists, parse_group_key};
use crate::home::conns::connection::Links;
use crate::home::fuzzy::delivery::{Fuzzy, Pace};
use crate::home::fuzzy::patterns::Patterns;
use crate::home::fuzzy::{Configs, FuzzyModule};
use crate::home::turn::Turn;
use crate::key::{ConfigKey, ConnKey, SLOTS};
use crate::limits::FUZZY_PATTERNS_PER_CORE_MAX;
use crate::message::body::Body;
use crate::message::waiter::Waiter;
use crate::naming::fuzzy::{NameChange, Pattern, Watch};
use crate::response;
use crate::response::naming::{FuzzySync, Refusal};
use crate::settings::Settings;
use crate::validate::config::FuzzyOp;
use crate::wheel::Timer;
use nacre_proto::code::{Code, RESULT_FAIL};
use std::collections::BTreeSet;

impl FuzzyModule for Configs {
    type Name = ConfigKey;
    const KIND: Kind = Kind::Config;

    fn pace(settings: &Settings) -> Pace {
        Pace {
            batch: settings.config.fuzzy_batch,
            first_ms: 0,
            finish_ms: 0,
            finish_batches: 0,
            timeout_ms: u64::from(settings.config.push_timeout_ms),
            repeat_ms: 0,
            step_ms: 2_000,
            tries_max: Some(settings.config.push_tries_max),
        }
    }

    fn of(links: &mut Links) -> &mut Option<Box<Fuzzy<ConfigKey>>> {
        &mut links.config_fuzzy
    }

    fn patterns(home: &mut HomeState) -> &mut Patterns<ConfigKey> {
        &mut home.config_patterns
    }

    fn timer(slot: u32) -> Timer {
        Timer::ConfigFuzzy(slot)
    }

    /// No other core has state of the watch.
    fn ended(_: &mut HomeState, _: ConnKey, _: Box<str>, _: &mut Turn<'_>) {}

    fn discloses(home: &mut HomeState, slot: u32, key: &ConfigKey, change: NameChange) -> bool {
        if !home.may_be_hidden(slot, key) {
            return true;
        }
        let is_visible = home.is_visible(slot, key);
        let Some(fuzzy) = home.fuzzy_of::<Self>(slot) else { return false };
        if change == NameChange::Deleted {
            return fuzzy.disclosed.remove(key);
        }
        fuzzy.disclosed.extend(is_visible.then(|| key.clone()));
        is_visible
    }

    fn sync(request_id: u64, sync: &FuzzySync<'_, ConfigKey>) -> Body {
        response::config::fuzzy_sync(request_id, sync)
    }

    fn change(request_id: u64, key: &ConfigKey, change: NameChange) -> Body {
        response::config::fuzzy_change(request_id, key, change)
    }
}

impl HomeState {
    pub(crate) fn config_fuzzy(
        &mut self,
        waiter: Waiter,
        op: FuzzyOp,
        turn: &mut Turn<'_>,
    ) -> Result<Option<Body>, Refusal> {
        let mut watch = match op {
            FuzzyOp::Cancel(pattern) => {
                self.end_scans(waiter, &pattern, turn);
                self.unwatch::<Configs>(waiter.conn, &pattern);
                return Ok(Some(response::config::fuzzy()));
            }
            FuzzyOp::Watch(watch) => watch,
        };
        // This watch also covers what an unfinished earlier one would have sent.
        let from_nothing = self.end_scans(waiter, &watch.pattern, turn);
        watch.initializing |= from_nothing;
        let pattern = Pattern::parse(&watch.pattern).expect("parsed when it was accepted");
        if !self.has_pattern_room(&watch.pattern, pattern.namespace()) {
            self.counters.configs.patterns_refused += 1;
            return Err(over(Code::FuzzyWatchPatternOverLimit));
        }
        self.watch::<Configs>(waiter.conn, &watch.pattern)?;
        let found = BTreeSet::new();
        self.scans.push_back(Scan { waiter, watch, pattern, from_nothing, next_slot: 0, found });
        Ok(None)
    }

    /// Whether a config could belong to another user's private AI resource.
    fn may_be_hidden(&self, slot: u32, key: &ConfigKey) -> bool {
        let name = key.name();
        self.has_user(slot) && !ConfigClass::from_key(name.group, name.data_id).is_user()
    }

    fn is_visible(&self, slot: u32, key: &ConfigKey) -> bool {
        let (connection, tables) = (self.table.at(slot), &self.config_tables);
        !self.may_be_hidden(slot, key)
            || self.connection_users.may_read(connection, tables, &of_config(key))
    }

    /// Whether the limits of the namespace and of the core allow this pattern.
    fn has_pattern_room(&self, text: &str, namespace: &str) -> bool {
        let scanned =
            self.scans.iter().map(|scan| (&*scan.watch.pattern, scan.pattern.namespace()));
        let new = scanned.chain([(text, namespace)]);
        let new: BTreeSet<_> = new.filter(|(text, _)| !self.config_patterns.has(text)).collect();
        let all = self.config_patterns.namespaces().chain(new.iter().map(|(_, of)| *of));
        let max = self.settings.config.fuzzy_patterns_max;
        all.filter(|of| *of == namespace).count() <= max
            && self.config_patterns.len() + new.len() <= FUZZY_PATTERNS_PER_CORE_MAX.max(max)
    }

    /// A config appeared: adds it to running scans, which may have passed its slot.
    pub(crate) fn scans_find(&mut self, key: &ConfigKey) {
        for scan in self.scans.iter_mut().filter(|scan| scan.pattern.matches(key)) {
            scan.found.insert(key.clone());
        }
    }

    /// Ends unfinished scans for a pattern that is cancelled or watched again. They are answered
    /// first, or the client would take a late answer for a new watch. Returns true if one of them
    /// was an initial watch.
    fn end_scans(&mut self, waiter: Waiter, pattern: &str, turn: &mut Turn<'_>) -> bool {
        let mut from_nothing = false;
        let of_it =
            |scan: &Scan| scan.waiter.conn == waiter.conn && *scan.watch.pattern == *pattern;
        while let Some(at) = self.scans.iter().position(of_it) {
            let scan = self.scans.remove(at).expect("found above");
            from_nothing |= scan.watch.initializing;
            self.answer(scan.waiter, response::config::fuzzy(), turn);
        }
        from_nothing
    }

    /// Continues the scan at the head of the queue.
    pub(crate) fn scan_some(&mut self, turn: &mut Turn<'_>) {
        let Some(mut scan) = self.scans.pop_front() else { return };
        if self.table.get(scan.waiter.conn).is_none() {
            return;
        }
        let max = self.settings.config.fuzzy_matches_max;
        let slot = scan.waiter.conn.slot;
        scan.walk(&self.config_tables, max, |key| self.is_visible(slot, key));
        if scan.next_slot < SLOTS {
            return self.scans.push_back(scan);
        }
        let Scan { waiter, watch, pattern, from_nothing, mut found, .. } = scan;
        // Also drops configs that vanished during the scan: their own message may have been sent
        // before.
        found.retain(|key| {
            exists(&self.config_tables, key)
                && Configs::discloses(self, slot, key, NameChange::Added)
        });
        let is_over = found.len() > max;
        while found.len() > max {
            found.pop_last();
        }
        let body = if is_over {
            self.counters.configs.matches_over += 1;
            over(Code::FuzzyWatchMatchOverLimit).body(nacre_proto::request::Kind::ConfigFuzzyWatch)
        } else {
            response::config::fuzzy()
        };
        let known = known(&watch, &pattern);
        let is_new = |key: &&ConfigKey| from_nothing || !known.contains(*key);
        let added = found.iter().filter(is_new).map(|key| (key.clone(), NameChange::Added));
        let mut differences: Vec<_> = added.collect();
        if !is_over {
            // A hidden config is reported like a missing one.
            let is_gone =
                |key: &ConfigKey| !exists(&self.config_tables, key) || !self.is_visible(slot, key);
            let gone: Vec<_> = known.into_iter().filter(is_gone).collect();
            if self.settings.configs_may_lag && !gone.is_empty() {
                self.withhold_deletions(waiter.conn.slot, &pattern, gone);
            } else {
                differences.extend(gone.into_iter().map(|key| (key, NameChange::Deleted)));
            }
        }
        self.answer(waiter, body, turn);
        // A client that restarts its synchronisation forgets what it received before the answer, so
        // pending changes are sent again.
        let tables = self.config_tables.clone();
        let truth = |key: &ConfigKey| {
            let change = if exists(&tables, key) { NameChange::Added } else { NameChange::Deleted };
            pattern.matches(key).then_some(change)
        };
        self.refresh::<Configs>(waiter.conn, truth, turn);
        self.watched::<Configs>(waiter.conn, &watch, differences, turn);
    }

    /// The client may know configs that this node has yet to receive.
    fn withhold_deletions(&mut self, slot: u32, pattern: &Pattern, names: Vec<ConfigKey>) {
        let Some(fuzzy) = self.fuzzy_of::<Configs>(slot) else { return };
        let fits = fuzzy.withhold_deletions(pattern, names.clone());
        self.counters.configs.unverified_over += u64::from(!fits);
        self.verify_later(Unverified::Watches(slot), names);
    }

    /// A round has confirmed that the configs that this node lacks are deleted.
    pub(crate) fn release_deletions(&mut self, slot: u32, turn: &mut Turn<'_>) {
        let tables = self.config_tables.clone();
        let Some(fuzzy) = self.fuzzy_of::<Configs>(slot) else { return };
        fuzzy.release_deletions(|key| exists(&tables, key), turn.lived_ms);
        self.within_bound_or_close::<Configs>(slot, turn);
        self.resume_fuzzy::<Configs>(slot);
    }
}

/// The names that a client says it knows, as far as the pattern matches them.
fn known(watch: &Watch, pattern: &Pattern) -> BTreeSet<ConfigKey> {
    let keys = watch.known.iter().filter_map(|text| parse_group_key(text));
    keys.filter(|key| pattern.matches(key)).collect()
}

fn over(code: Code) -> Refusal {
    let (error_code, message) = (code.number(), code.text().into());
    Refusal { typed: true, result_code: RESULT_FAIL, error_code, message }
}
