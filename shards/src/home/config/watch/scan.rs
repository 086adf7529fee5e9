//! Starts, continues and completes the config table scans for new fuzzy watches.

use crate::auth::ResourceKind;
use crate::auth::resource::for_config;
use crate::config::class::ConfigClass;
use crate::home::config::ConfigListeners;
use crate::home::config::verify::UnverifiedWatcher;
use crate::home::config::watch::{WatchScan, WatchScans, config_exists, parse_group_key};
use crate::home::conns::connection::ConnectionResources;
use crate::home::conns::{Connections, MustClose};
use crate::home::context::Context;
use crate::home::env::Env;
use crate::home::fuzzy::delivery::{ConnWatches, FuzzyTiming};
use crate::home::fuzzy::visibility::may_disclose;
use crate::home::fuzzy::{Configs, FuzzyModule, FuzzyWatches, watches_mut};
use crate::home::turn::Turn;
use crate::key::{ConfigKey, ConnKey, SLOTS};
use crate::limits::FUZZY_PATTERNS_PER_CORE_MAX;
use crate::message::body::Body;
use crate::message::waiter::Waiter;
use crate::naming::fuzzy::{NameChange, Pattern, Watch};
use crate::response;
use crate::response::naming::{FuzzySync, GrpcRejection};
use crate::settings::Settings;
use crate::validate::config::FuzzyOp;
use crate::wheel::Timer;
use nacre_proto::code::{Code, RESULT_FAIL};
use std::collections::BTreeSet;

impl FuzzyModule for Configs {
    type Name = ConfigKey;
    const KIND: ResourceKind = ResourceKind::Config;

    fn timing(settings: &Settings) -> FuzzyTiming {
        FuzzyTiming {
            batch_size: settings.config.fuzzy_batch_size,
            first_delay_ms: 0,
            finish_delay_ms: 0,
            finish_batches: 0,
            ack_timeout_ms: u64::from(settings.config.push_timeout_ms),
            retry_delay_ms: 0,
            backoff_step_ms: 2_000,
            retries_max: Some(settings.config.push_tries_max),
        }
    }

    fn watches(resources: &mut ConnectionResources) -> &mut Option<Box<ConnWatches<ConfigKey>>> {
        &mut resources.config_fuzzy
    }

    fn timer(slot: u32) -> Timer {
        Timer::ConfigFuzzy(slot)
    }

    /// Nothing to clean up, because no other core holds state for a config watch.
    fn on_watch_ended(_: &mut Context, _: ConnKey, _: Box<str>, _: &mut Turn<'_>) {}

    fn may_be_hidden(cx: &Context, slot: u32, key: &ConfigKey) -> bool {
        cx.conns.may_be_hidden(slot, key)
    }

    fn is_visible(cx: &Context, slot: u32, key: &ConfigKey) -> bool {
        cx.conns.is_visible(&cx.env, slot, key)
    }

    fn is_deleted(cx: &Context, key: &ConfigKey) -> bool {
        !config_exists(&cx.env.tables, key)
    }

    fn sync_message(request_id: u64, sync: &FuzzySync<'_, ConfigKey>) -> Body {
        response::config::fuzzy_sync_push(request_id, sync)
    }

    fn change_message(request_id: u64, key: &ConfigKey, change: NameChange) -> Body {
        response::config::fuzzy_change_push(request_id, key, change)
    }
}

impl WatchScans {
    pub(crate) fn handle_fuzzy_op(
        &mut self,
        cx: &mut Context,
        waiter: Waiter,
        op: FuzzyOp,
        watches: &mut FuzzyWatches<Configs>,
        turn: &mut Turn<'_>,
    ) -> Result<Option<Body>, GrpcRejection> {
        let mut watch = match op {
            FuzzyOp::Cancel(pattern) => {
                self.end_scans_of_pattern(cx, waiter, &pattern, turn);
                watches.unwatch(cx, waiter.conn, &pattern);
                return Ok(Some(response::config::fuzzy_watch_ok()));
            }
            FuzzyOp::Watch(watch) => watch,
        };
        // The new watch replaces any unfinished scan of the same pattern.
        let is_resync = self.end_scans_of_pattern(cx, waiter, &watch.pattern, turn);
        watch.initializing |= is_resync;
        let pattern = Pattern::parse(&watch.pattern).expect("parsed when it was accepted");
        if !self.has_pattern_capacity(cx, watches, &watch.pattern, pattern.namespace()) {
            cx.env.counters.configs.patterns_rejected += 1;
            return Err(watch_limit_rejection(Code::FuzzyWatchPatternOverLimit));
        }
        watches.watch(cx, waiter.conn, &watch.pattern)?;
        let found = BTreeSet::new();
        self.queue.push_back(WatchScan {
            waiter,
            watch,
            pattern,
            is_resync,
            next_slot: 0,
            rules_epoch: 0,
            matches: found,
            hidden: Vec::new(),
        });
        Ok(None)
    }

    fn has_pattern_capacity(
        &self,
        cx: &Context,
        watches: &FuzzyWatches<Configs>,
        text: &str,
        namespace: &str,
    ) -> bool {
        let scanned =
            self.queue.iter().map(|scan| (&*scan.watch.pattern, scan.pattern.namespace()));
        let new = scanned.chain([(text, namespace)]);
        let new: BTreeSet<_> = new.filter(|(text, _)| !watches.patterns().contains(text)).collect();
        let all = watches.patterns().namespaces().chain(new.iter().map(|(_, other)| *other));
        let max = cx.env.settings.config.fuzzy_patterns_max;
        all.filter(|other| *other == namespace).count() <= max
            && watches.patterns().len() + new.len() <= FUZZY_PATTERNS_PER_CORE_MAX.max(max)
    }

    /// Adds a new config to the running scans that match it, since they may already be past it.
    pub(crate) fn on_config_created(&mut self, key: &ConfigKey) {
        for scan in self.queue.iter_mut().filter(|scan| scan.pattern.matches(key)) {
            scan.matches.insert(key.clone());
        }
    }

    /// Ends unfinished scans for a pattern that is cancelled or watched again. Their responses are
    /// sent now, so that the client cannot mistake one for the response to a new watch. Returns
    /// true if any ended scan was for a watch's initial synchronization.
    fn end_scans_of_pattern(
        &mut self,
        cx: &mut Context,
        waiter: Waiter,
        pattern: &str,
        turn: &mut Turn<'_>,
    ) -> bool {
        let mut is_resync = false;
        let is_match =
            |scan: &WatchScan| scan.waiter.conn == waiter.conn && *scan.watch.pattern == *pattern;
        while let Some(at) = self.queue.iter().position(is_match) {
            let scan = self.queue.remove(at).expect("found above");
            is_resync |= scan.watch.initializing;
            cx.conns.respond(scan.waiter, response::config::fuzzy_watch_ok(), turn);
        }
        is_resync
    }

    pub(crate) fn advance_scans(
        &mut self,
        cx: &mut Context,
        watches: &mut FuzzyWatches<Configs>,
        listeners: &mut ConfigListeners,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        let Some(mut scan) = self.queue.pop_front() else { return Ok(()) };
        if cx.conns.get(scan.waiter.conn).is_none() {
            return Ok(());
        }
        let max = cx.env.settings.config.fuzzy_matches_max;
        let slot = scan.waiter.conn.slot;
        scan.advance(&cx.env.tables, max, |key| cx.conns.is_visible(&cx.env, slot, key));
        if scan.next_slot < SLOTS {
            self.queue.push_back(scan);
            return Ok(());
        }
        let WatchScan { waiter, watch, pattern, is_resync, matches: mut found, hidden, .. } = scan;
        found.extend(hidden);
        // Drop configs deleted during the scan: their deletion may already have been pushed.
        found.retain(|key| {
            config_exists(&cx.env.tables, key)
                && may_disclose::<Configs>(cx, slot, key, NameChange::Added)
        });
        let is_truncated = found.len() > max;
        while found.len() > max {
            found.pop_last();
        }
        self.record_linked_names(cx, watches, &found);
        let body = if is_truncated {
            cx.env.counters.configs.match_overflows += 1;
            watch_limit_rejection(Code::FuzzyWatchMatchOverLimit)
                .body(nacre_proto::request::Kind::ConfigFuzzyWatch)
        } else {
            response::config::fuzzy_watch_ok()
        };
        let known = client_reported_names(&watch, &pattern);
        let is_new = |key: &&ConfigKey| is_resync || !known.contains(*key);
        let added = found.iter().filter(is_new).map(|key| (key.clone(), NameChange::Added));
        let mut differences: Vec<_> = added.collect();
        if !is_truncated {
            // A hidden config is reported like a missing one.
            let is_deleted = |key: &ConfigKey| {
                !config_exists(&cx.env.tables, key) || !cx.conns.is_visible(&cx.env, slot, key)
            };
            let deleted: Vec<_> = known.into_iter().filter(is_deleted).collect();
            if cx.env.settings.configs_may_lag && !deleted.is_empty() {
                self.withhold_deletions(cx, listeners, waiter.conn.slot, &pattern, deleted);
            } else {
                differences.extend(deleted.into_iter().map(|key| (key, NameChange::Deleted)));
            }
        }
        cx.conns.respond(waiter, body, turn);
        // A client that restarts a fuzzy watch discards what it received before the response, so
        // send the pending changes again.
        let tables = cx.env.tables.clone();
        let hidden = cx.conns.hidden_items(&cx.env, slot, pattern.namespace());
        let current = |key: &ConfigKey| {
            let name = key.name();
            let is_hidden =
                hidden.as_ref().is_some_and(|it| it.has_config(name.group, name.data_id));
            let is_listed = config_exists(&tables, key) && !is_hidden;
            let change = if is_listed { NameChange::Added } else { NameChange::Deleted };
            pattern.matches(key).then_some(change)
        };
        watches.resend_pending_changes(cx, waiter.conn, current, turn);
        watches.on_watch_reply(cx, waiter.conn, &watch, differences, turn)
    }

    /// Records scanned configs that exist only via sharing links; forgets unwatched namespaces.
    fn record_linked_names(
        &mut self,
        cx: &Context,
        watches: &FuzzyWatches<Configs>,
        found: &BTreeSet<ConfigKey>,
    ) {
        let watched: BTreeSet<_> = watches.patterns().namespaces().collect();
        self.linked.retain(|key| watched.contains(key.name().namespace));
        self.linked.extend(
            found.iter().filter(|key| !cx.env.tables.has_formal_content(key.name())).cloned(),
        );
    }

    /// Defers deletion notices, because the client may know configs that this node still lacks.
    fn withhold_deletions(
        &mut self,
        cx: &mut Context,
        listeners: &mut ConfigListeners,
        slot: u32,
        pattern: &Pattern,
        names: Vec<ConfigKey>,
    ) {
        let Some(fuzzy) = watches_mut::<Configs>(&mut cx.conns, slot) else { return };
        let fits = fuzzy.withhold_deletions(pattern, names.clone());
        cx.env.counters.configs.verify_overflows += u64::from(!fits);
        listeners.queue_for_verification(cx, UnverifiedWatcher::Watches(slot), names);
    }
}

impl Connections {
    /// Returns true if the config could belong to another user's private AI resource.
    fn may_be_hidden(&self, slot: u32, key: &ConfigKey) -> bool {
        let name = key.name();
        self.has_user(slot) && !ConfigClass::from_key(name.group, name.data_id).is_user()
    }

    pub(crate) fn is_visible(&self, env: &Env, slot: u32, key: &ConfigKey) -> bool {
        let (connection, tables) = (self.at(slot), &env.tables);
        !self.may_be_hidden(slot, key) || self.may_read(connection, tables, &for_config(key))
    }
}

impl FuzzyWatches<Configs> {
    /// Notifies a watcher of deferred config deletions, now that this node is known to be current.
    pub(crate) fn send_deferred_deletions(
        &mut self,
        cx: &mut Context,
        slot: u32,
        turn: &mut Turn<'_>,
    ) -> Result<(), MustClose> {
        let tables = cx.env.tables.clone();
        let Some(fuzzy) = watches_mut::<Configs>(&mut cx.conns, slot) else { return Ok(()) };
        fuzzy.release_deletions(|key| config_exists(&tables, key), turn.run_time_ms);
        self.close_on_overflow(cx, slot)?;
        self.queue_for_sending(cx, slot);
        Ok(())
    }
}

fn client_reported_names(watch: &Watch, pattern: &Pattern) -> BTreeSet<ConfigKey> {
    let keys = watch.known.iter().filter_map(|text| parse_group_key(text));
    keys.filter(|key| pattern.matches(key)).collect()
}

fn watch_limit_rejection(code: Code) -> GrpcRejection {
    let (error_code, message) = (code.number(), code.text().into());
    GrpcRejection { typed: true, result_code: RESULT_FAIL, error_code, message }
}
