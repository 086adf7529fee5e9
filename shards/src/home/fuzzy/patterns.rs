//! The fuzzy-watch patterns of this core's clients, and the fan-out of name changes to them.
//! The directory core reports added and removed names. This core matches each name again, to notify
//! every client that watches *any* matching pattern. The fan-out proceeds in steps.

use crate::containers::slab::Slab;
use crate::naming::fuzzy::{MatchableName, NameChange, Pattern};
use ahash::RandomState;
use std::collections::{HashMap, VecDeque};

#[derive(Debug)]
pub struct WatchedPatterns<N> {
    records: Slab<WatchedPattern>,
    by_text: HashMap<Box<str>, u32, RandomState>,
    /// The added and removed names for which some watchers still have to be notified.
    fan_outs: HashMap<N, NameFanOut, RandomState>,
    fan_out_queue: VecDeque<N>,
    /// Slots of connections with messages to send.
    ready: VecDeque<u32>,
}

#[derive(Debug)]
struct WatchedPattern {
    pattern: Pattern,
    /// The connection slots of this pattern's watchers, unordered.
    watchers: Vec<u32>,
}

#[derive(Debug)]
struct NameFanOut {
    change: NameChange,
    /// The patterns still to process, as (pattern index, number of watchers to notify). An index
    /// may since have been reused, so each pattern is matched against the name again.
    remaining: Vec<(u32, u32)>,
    /// The name changed again after some watchers were notified, so the fan-out must be repeated.
    needs_rerun: bool,
}

impl<N: MatchableName> WatchedPatterns<N> {
    pub fn new(hasher: RandomState) -> Self {
        Self {
            records: Slab::default(),
            by_text: HashMap::with_hasher(hasher.clone()),
            fan_outs: HashMap::with_hasher(hasher),
            fan_out_queue: VecDeque::new(),
            ready: VecDeque::new(),
        }
    }

    pub fn has_work(&self) -> bool {
        !self.ready.is_empty() || !self.fan_out_queue.is_empty()
    }

    pub fn cancel_notifications(&mut self) {
        self.ready = VecDeque::new();
        self.fan_out_queue = VecDeque::new();
        self.fan_outs.clear();
    }

    pub fn len(&self) -> usize {
        self.records.len()
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub fn namespaces(&self) -> impl Iterator<Item = &str> {
        self.records.iter().map(|(_, record)| record.pattern.namespace())
    }

    pub fn watcher_slots(&self) -> Vec<u32> {
        self.records.iter().flat_map(|(_, record)| &record.watchers).copied().collect()
    }

    pub fn contains(&self, text: &str) -> bool {
        self.by_text.contains_key(text)
    }

    pub fn add_watcher(&mut self, text: &str, slot: u32) {
        let index = match self.by_text.get(text) {
            Some(index) => *index,
            None => {
                let Some(pattern) = Pattern::parse(text) else { return };
                let record = WatchedPattern { pattern, watchers: Vec::new() };
                let index = self.records.insert(record);
                self.by_text.insert(text.into(), index);
                index
            }
        };
        self.records[index].watchers.push(slot);
    }

    pub fn remove_watcher(&mut self, text: &str, slot: u32) {
        let Some(index) = self.by_text.get(text).copied() else { return };
        let watchers = &mut self.records[index].watchers;
        if let Some(position) = watchers.iter().position(|watcher| *watcher == slot) {
            watchers.swap_remove(position);
        }
        if watchers.is_empty() {
            self.by_text.remove(text);
            self.records.remove(index);
        }
    }

    fn matching_patterns(&self, name: &N) -> Vec<(u32, u32)> {
        let matching = self.records.iter().filter(|(_, record)| record.pattern.matches(name));
        matching.map(|(index, record)| (index, record.watchers.len() as u32)).collect()
    }

    /// Starts to notify watchers of a name change, or updates a running fan-out of that name.
    pub fn start_fan_out(&mut self, name: N, change: NameChange) {
        if let Some(fan) = self.fan_outs.get_mut(&name) {
            fan.change = change;
            fan.needs_rerun = true;
            return;
        }
        let left = self.matching_patterns(&name);
        if !left.is_empty() {
            self.fan_outs
                .insert(name.clone(), NameFanOut { change, remaining: left, needs_rerun: false });
            self.fan_out_queue.push_back(name);
        }
    }

    /// Returns the next notification to send: the connection slot, the name and its change.
    pub fn next_change(&mut self) -> Option<(u32, N, NameChange)> {
        while let Some(name) = self.fan_out_queue.front().cloned() {
            if let Some((slot, change)) = self.next_watcher(&name) {
                return Some((slot, name, change));
            }
            let fan = self.fan_outs.get_mut(&name).expect("one for each name in the list");
            if fan.needs_rerun {
                fan.needs_rerun = false;
                let left = self.matching_patterns(&name);
                self.fan_outs.get_mut(&name).expect("looked at above").remaining = left;
                continue;
            }
            self.fan_outs.remove(&name);
            self.fan_out_queue.pop_front();
        }
        None
    }

    /// The next watcher to notify in the current pass of a name's fan-out.
    fn next_watcher(&mut self, name: &N) -> Option<(u32, NameChange)> {
        let fan = self.fan_outs.get_mut(name)?;
        while let Some((index, below)) = fan.remaining.last_mut() {
            let record = self.records.get(*index).filter(|record| record.pattern.matches(name));
            let watchers = record.map_or(&[][..], |record| &record.watchers);
            *below = (*below).min(watchers.len() as u32);
            if *below == 0 {
                fan.remaining.pop();
                continue;
            }
            *below -= 1;
            return Some((watchers[*below as usize], fan.change));
        }
        None
    }

    pub fn push_ready_slot(&mut self, slot: u32) {
        self.ready.push_back(slot);
    }

    pub fn pop_ready_slot(&mut self) -> Option<u32> {
        self.ready.pop_front()
    }
}
