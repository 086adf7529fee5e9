//! The steps of a sync round that keep operators' overrides in force on both servers.

use super::{EphemeralReconciler, ListsBySide};
use crate::bridge::mirrors::{MirrorRecord, MirrorRecords, is_mirror};
use crate::bridge::options::SIDE_NAMES;
use crate::bridge::overrides::Clocks;
use crate::item::Item;
use crate::parallel;
use crate::provenance::Override;
use crate::services::{Instance, ServiceName};
use nacre_runtime::clock::wall_ms;
use std::collections::HashMap;
use std::io::{self, Write};

impl EphemeralReconciler<'_> {
    /// Adds nacre's overrides to its lists. Omits a service whose overrides cannot be read.
    pub(super) fn read_overrides(&mut self, at: usize, lists: &mut ListsBySide) {
        let server = &self.servers[at];
        let is_read = |name: &&ServiceName| self.may_have_overrides(at, name, lists);
        let names = lists[at].keys().filter(|_| server.side.is_nacre()).filter(is_read);
        let names: Vec<_> = names.cloned().collect();
        let results =
            parallel::map(&names, self.jobs, |name| server.call(|it| it.get_overrides(name)));
        for (name, result) in names.iter().zip(results) {
            match result {
                Ok(overrides) => {
                    for instance in lists[at].get_mut(name).into_iter().flatten() {
                        instance.overridden =
                            overrides.get(&instance.key()).copied().unwrap_or_default();
                    }
                }
                Err(error) => {
                    lists[at].remove(name);
                    let side = SIDE_NAMES[at];
                    self.failures
                        .push(format!("overrides of service {name} on the {side} server: {error}"));
                }
            }
        }
    }

    /// Whether server `at` may have an override in this service that affects the sync. Its list
    /// does not reveal an override with the default values, so the other server's state counts too.
    fn may_have_overrides(&self, at: usize, name: &ServiceName, lists: &ListsBySide) -> bool {
        let listed = lists.iter().filter_map(|it| it.get(name)).flatten();
        let clients = listed.filter(|it| it.ephemeral && !is_mirror(it));
        let previous = self.servers[at].originals.get(name).into_iter().flat_map(HashMap::values);
        let is_overridden = |it: &Instance| it.may_be_overridden() || !it.overridden.is_empty();
        let records = self.servers[1 - at].records.get(name);
        clients.chain(previous.map(|it| &it.instance)).any(is_overridden)
            || records.is_some_and(|it| it.values().any(MirrorRecord::is_probing))
            || self.precedence.has_baselines(name)
    }

    /// Probes and restores the overrides on Nacos that a mirror's expiry may have deleted.
    pub(super) fn track_overrides(
        &mut self,
        lists: &mut HashMap<ServiceName, Vec<Instance>>,
        now_ms: u64,
    ) {
        let (server, none) = (&self.servers[0], MirrorRecords::new());
        let (mut steps, now) = (Vec::new(), Clocks { elapsed_ms: now_ms, unix_ms: wall_ms() });
        for (name, list) in lists {
            let records = server.records.get(name).unwrap_or(&none);
            let planned = self.overrides.plan(name, list, records, now);
            steps.extend(planned.into_iter().map(|step| (name, step)));
        }
        if self.is_read_only {
            return;
        }
        let results = parallel::map(&steps, self.jobs, |(name, step)| {
            server.call(|it| step.execute(it, name))
        });
        for ((name, step), result) in steps.into_iter().zip(results) {
            if let Err(error) = &result {
                let item = Item::Instance(name.clone(), step.key());
                self.failures.push(format!("override of {item} on the old server: {error}"));
            }
            self.overrides.on_result(name, &step, result.ok());
        }
    }

    /// Applies the operators' edits on Nacos to nacre: sets and releases holds, and removes
    /// superseded overrides. Returns the number of changes.
    pub(super) fn follow_nacos_edits(&mut self, lists: &ListsBySide, now_ms: u64) -> usize {
        let ([old, new], unix_ms) = (&self.servers, wall_ms());
        self.holds.drop_old_observations(unix_ms);
        let are_up = old.down_since_ms.is_none() && new.down_since_ms.is_none();
        if !(are_up && old.side.hides_overrides() && new.side.has_conditional_mirrors()) {
            return 0;
        }
        let (mut holds, mut removals) = (Vec::new(), Vec::new());
        let (is_replaying, now) =
            (old.is_replaying(now_ms), Clocks { elapsed_ms: now_ms, unix_ms });
        for (name, on_new) in &lists[1] {
            let Some(on_old) = lists[0].get(name) else { continue };
            let planned = self.holds.plan_changes(name, [on_old, on_new], is_replaying, unix_ms);
            holds.extend(planned.into_iter().map(|(key, hold)| (name, key, hold)));
            if is_replaying {
                continue;
            }
            let planned = self.precedence.plan(name, [on_old, on_new], old.records.get(name), now);
            // An override that Nacos has deleted is being restored; no operator has edited it.
            let edited = planned.into_iter().filter(|(key, _)| !self.overrides.is_saved(name, key));
            removals.extend(edited.map(|(key, values)| (name, key, values)));
        }
        if !self.is_read_only {
            let failures = parallel::map(&holds, self.jobs, |(name, key, hold)| {
                let error = new.call(|it| it.set_instance_hold(name, key, *hold)).err()?;
                let item = Item::Instance((*name).clone(), key.clone());
                Some(format!("hold of {item} on the new server: {error}"))
            });
            self.failures.extend(failures.into_iter().flatten());
            let failures = parallel::map(&removals, self.jobs, |(name, key, values)| {
                let item = Item::Instance((*name).clone(), key.clone());
                let result = new.call(|it| it.remove_override_values(name, key, *values));
                let error = result.inspect(|()| log_removal(&item, *values)).err()?;
                Some(format!("override of {item} on the new server: {error}"))
            });
            self.failures.extend(failures.into_iter().flatten());
        }
        holds.len() + removals.len()
    }
}

fn log_removal(item: &Item, values: Override) {
    // A closed pipe must not stop the bridge.
    let _ = writeln!(
        io::stderr(),
        "{item}: removed the override ({values}) on the new server after a change on the old server"
    );
}
