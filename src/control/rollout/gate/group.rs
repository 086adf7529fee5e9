//! Counts the applications of one service, or those of one config that have no instance, for the
//! two rules of the gate: [`Group::undisturbed_ms`] and [`Group::has_too_many_failures`].

use super::application::{Application, Outcome, Round};
use super::restarts::Restarts;
use nacre_shards::config::change::observation::{Drains, Share, Subject};
use nacre_shards::config::change::record::{Baseline, Failures};
use nacre_shards::config::change::selection::Selection;
use nacre_types::absence::{POLL_GAP_MS, RECONNECT_GRACE_MS, RECONNECT_MS, SHUTDOWN_MS};
use std::collections::{BTreeMap, BTreeSet};

/// One in this many selected applications may be disturbed or missing.
const APPLICATIONS_PER_EXCEPTION: u32 = 50;

/// The applications that are up in an observation, with the keys of [`Group::members`].
type Running<'a> = BTreeMap<(u64, u32), &'a Share>;

#[derive(Debug, Default)]
pub struct Group {
    /// Empty if this leader has never seen the subject.
    pub name: String,
    pub is_config: bool,
    /// By position, and by a number among the applications that share it.
    members: BTreeMap<(u64, u32), Application>,
    /// The positions in this leader's first observation.
    initial_positions: BTreeSet<u64>,
    pub(super) restarts: Restarts,
    /// The former members whose hosts are in maintenance.
    maintained: BTreeMap<(u64, u32), Application>,
    /// Drained applications that have exited without deregistering, oldest first. They have failed
    /// unless their number is made up in time.
    unreplaced: Vec<(u64, Application)>,
    /// Until then, absent applications may only be registering again on another node.
    grace_until_ms: u64,
    /// The number of applications when the rollout began.
    initial_size: u32,
    is_inherited: bool,
    /// The selected applications that a running check had taken down before this leader began.
    absent_under_test: u32,
    /// How many selected applications must be up. Only a stop lowers it.
    expected: u32,
    /// The highest value of `expected`.
    pub peak: u32,
    /// As in [`Baseline`].
    listed: u32,
    /// Whether a node failure may explain the missing applications.
    is_uncertain: bool,
    /// When a selected application was last up, if one ever was.
    served_ms: Option<u64>,
    /// When selected applications have left, within the bake time.
    departures_ms: Vec<u64>,
    /// The address of the last one.
    last_departed: Option<String>,
    /// The stops of selected applications, less those of the others.
    excess_stops: i32,
    /// Whether a selected application has stopped after a drain, as it does after a failed probe.
    has_drained_stop: bool,
    /// New applications that have soon stopped. If they come back, they are restarting again.
    early_stops: Vec<(u64, Application)>,
    /// The last of those stops that was followed by a start at another address.
    cycled_ms: Option<u64>,
    pub failures: Failures,
    /// The addresses of the selected applications that have failed, by position.
    pub failed: BTreeMap<u64, String>,
}

impl Group {
    /// Continues with what the previous leader has recorded.
    pub fn from_baseline(baseline: &Baseline) -> Self {
        Self {
            initial_size: baseline.total,
            is_inherited: true,
            expected: baseline.selected,
            listed: baseline.listed,
            served_ms: (baseline.selected > 0).then_some(0),
            ..Self::default()
        }
    }

    /// While a check runs, a next leader must also wait for a canary that has already stopped.
    pub fn baseline(
        &self,
        subject: u64,
        selection: &Selection,
        is_check_running: bool,
    ) -> Baseline {
        let expected = if is_check_running { self.required() } else { self.expected };
        let selected = expected.max(self.count(|at, it| it.is_up() && selection.contains(at)));
        Baseline { subject, selected, total: self.initial_size, listed: self.listed }
    }

    fn count(&self, matches: impl Fn(u64, &Application) -> bool) -> u32 {
        self.members.iter().filter(|((position, _), it)| matches(*position, it)).count() as u32
    }

    fn selected_up(&self) -> u32 {
        self.count(|_, it| it.is_selected && it.is_up())
    }

    pub fn positions(&self) -> impl Iterator<Item = u64> {
        self.members.keys().map(|(position, _)| *position)
    }

    /// Applies an observation. `subject` is `None` if the service no longer exists. The clients in
    /// `excluded` belong to other groups.
    pub fn update(
        &mut self,
        subject: Option<&Subject>,
        excluded: &BTreeSet<u64>,
        round: &Round<'_>,
    ) {
        let awaits_registration = subject.is_some_and(|it| it.awaits_registration);
        if awaits_registration {
            self.grace_until_ms = round.now_ms + RECONNECT_GRACE_MS;
        }
        let may_reconnect = round.may_reconnect || round.now_ms < self.grace_until_ms;
        let round = &Round { may_reconnect, ..*round };

        let shares = subject.iter().flat_map(|subject| &subject.shares);
        let own = shares.clone().filter(|share| !excluded.contains(&share.position));
        let up: Running<'_> = own
            .flat_map(|it| (0..it.count).map(move |number| ((it.position, number), it)))
            .collect();
        if round.now_ms == 0 {
            self.initial_positions = up.keys().map(|(position, _)| *position).collect();
        }
        if round.now_ms == 0 && !self.is_inherited {
            self.initial_size = up.len() as u32;
        }

        // An application may fail between its selection and this observation.
        for ((position, _), member) in self.members.iter_mut().filter(|(_, it)| it.is_up()) {
            member.is_selected = round.selection.contains(*position);
            member.is_under_test |= member.is_selected && round.has_check_started;
        }
        self.expected = self.expected.max(self.selected_up());

        let no_drains = Drains::new();
        self.apply_drains(subject.map_or(&no_drains, |it| &it.drains), &up, round);

        let listed = subject.map_or(0, |subject| subject.listed);
        let is_confirmed = self.listed.saturating_sub(listed) >= self.missing().max(1);
        let is_incomplete = round.observed.has_incomplete_lists || awaits_registration;
        self.is_uncertain = round.may_reconnect && (is_incomplete || !is_confirmed);

        self.release(excluded, up.len() as u32);
        self.observe(&up, round);

        self.expected = self.expected.max(self.selected_up());
        self.settle_unreplaced(round);
        self.track_restarts(round);
        self.peak = self.peak.max(self.expected);
        self.departures_ms.retain(|at_ms| round.now_ms < at_ms + round.bake_ms);
        if self.missing() == 0 && !round.may_reconnect {
            self.listed = listed;
        }
        let is_served = shares.clone().any(|share| round.selection.contains(share.position));
        if is_served || (self.served_ms.is_none() && self.expected > 0) {
            self.served_ms = Some(round.now_ms);
        }
    }

    /// Waits for the selected applications that have stopped, and counts those that fail to start.
    fn track_restarts(&mut self, round: &Round<'_>) {
        self.restarts.observe(&self.members, round);

        // A new leader has not seen them deregister, and leaves the verdict to the check.
        let is_taken_over = round.now_ms == 0 && round.has_check_started;
        self.absent_under_test = match is_taken_over {
            true => self.missing(),
            false => self.missing().min(self.absent_under_test),
        };

        let selected = self.members.values().filter(|it| it.is_selected);
        let stopping =
            selected.filter(|it| it.has_deregistered).count() as u32 + self.absent_under_test;
        let may_return = round.is_check_running || self.restarts.is_any_starting();
        if may_return && self.expected <= stopping && self.served_ms.is_some() {
            self.served_ms = Some(round.now_ms);
        }

        for (position, label) in self.restarts.take_failed_starts(round) {
            self.expected += 1;
            self.failures.selected += 1;
            self.failed.insert(position, label);
        }
    }

    /// How many applications would be up if none had come or gone, except for maintenance.
    fn full_size(&self) -> u32 {
        self.initial_size.saturating_sub(self.maintained.len() as u32)
    }

    /// Stops judging the applications whose maintenance begins. The gate then selects others.
    fn apply_drains(&mut self, drains: &Drains, up: &Running<'_>, round: &Round<'_>) {
        self.members.values_mut().for_each(|it| it.observe_drains(drains, round.now_ms));

        let is_maintained = |key: &(u64, u32), member: &mut Application| {
            // Maintenance does not excuse an application that was already down.
            member.is_up()
                && !up.contains_key(key)
                && member.is_in_maintenance(key.0, drains, round)
        };
        self.maintained.retain(is_maintained);

        for (key, member) in self.members.extract_if(.., is_maintained) {
            if member.is_selected {
                self.departures_ms.push(round.now_ms);
                self.expected = self.expected.saturating_sub(1);
                if self.expected == 0 {
                    // The group starts over, as one that no stage has reached yet.
                    self.served_ms = None;
                    self.excess_stops = 0;
                }
            }
            self.maintained.insert(key, member);
        }
    }

    /// Forgets the drained applications that were made up for, and counts the overdue ones.
    fn settle_unreplaced(&mut self, round: &Round<'_>) {
        if self.unreplaced.is_empty() {
            return;
        }
        let others = self.count(|_, it| !it.is_selected);
        let mut selected_gap = self.expected.saturating_sub(self.count(|_, it| it.is_selected));
        let mut other_gap = self.full_size().saturating_sub(self.expected + others);
        let others = others + other_gap;

        for (position, member) in std::mem::take(&mut self.unreplaced).into_iter().rev() {
            let gap = if member.is_selected { &mut selected_gap } else { &mut other_gap };
            let Some(rest) = gap.checked_sub(1) else { continue };
            *gap = rest;

            if self.is_uncertain || round.now_ms < member.listened_ms + SHUTDOWN_MS {
                self.unreplaced.push((position, member));
            } else {
                self.count_failure(position, member, others);
            }
        }
        self.unreplaced.reverse();
    }

    /// Hands over the applications that have registered their first instance.
    fn release(&mut self, excluded: &BTreeSet<u64>, size: u32) {
        let mut selected = 0;
        for (_, member) in self.members.extract_if(.., |(at, _), _| excluded.contains(at)) {
            let was_initial = member.started_ms == 0 && !self.is_inherited;
            self.initial_size = self.initial_size.saturating_sub(was_initial.into());
            selected += u32::from(member.is_selected);
        }
        if size >= self.full_size() {
            self.expected = self.expected.saturating_sub(selected);
        }
    }

    fn observe(&mut self, up: &Running<'_>, round: &Round<'_>) {
        let clients = &round.observed.clients;
        let known = up.keys().filter(|key| self.members.contains_key(key)).count() as u32;
        let is_recent = |it: &Application| it.is_new && round.now_ms < it.started_ms + SHUTDOWN_MS;
        let has_successor = self.members.values().any(is_recent);
        let is_full = known >= self.full_size();

        let mut ended = Vec::new();
        for (key @ (position, number), member) in &mut self.members {
            if member.is_up() {
                // A deployment retires an old application, and a job ends by itself.
                let may_leave = if member.is_new { self.is_config } else { has_successor };
                member.is_surplus = is_full;
                member.may_retire = member.is_surplus && may_leave;
            }
            let outcome = match up.get(key) {
                Some(share) => member.observe_up(&clients[position], share, round),
                None => member.observe_down(clients.get(position), round),
            };
            // A restart at a shared address counts once.
            let is_explained = up.contains_key(key)
                && (round.may_reconnect || up.contains_key(&(*position, number + 1)));
            if up.contains_key(key) || !self.is_uncertain {
                ended.extend(outcome.map(|outcome| (*key, outcome, is_explained)));
            }
        }

        let others = self.count(|_, it| !it.is_selected);
        for (key, outcome, is_explained) in ended {
            let member = self.members.remove(&key).expect("listed above");
            if !is_explained {
                self.conclude((key, member), outcome, others, round);
            }
        }
        for (key @ (position, _), share) in up {
            let is_selected = round.selection.contains(*position);
            let start = || Application::new(&clients[position], share, is_selected, round);
            self.members.entry(*key).or_insert_with(start);
        }

        let last_start_ms = self.members.values().map(|it| it.started_ms).max();
        for (position, member) in std::mem::take(&mut self.early_stops) {
            let mut same_address = self.members.range((position, 0)..=(position, u32::MAX));
            if same_address.any(|(_, it)| it.started_ms > member.listened_ms) {
                self.count_failure(position, member, others);
            } else if round.now_ms < member.listened_ms + SHUTDOWN_MS {
                if member.is_selected && last_start_ms > Some(member.listened_ms) {
                    self.cycled_ms = self.cycled_ms.max(Some(member.listened_ms));
                }
                self.early_stops.push((position, member));
            }
        }
    }

    /// Decides whether an application has stopped or failed.
    fn conclude(
        &mut self,
        (key @ (position, _), member): ((u64, u32), Application),
        outcome: Outcome,
        others: u32,
        round: &Round<'_>,
    ) {
        // Without an instance there is nothing to deregister, so a first exit may be a deployment.
        let may_be_deployed =
            (self.is_config || round.replace_ms > 0) && outcome != Outcome::Unhealthy;
        let is_early = member.is_short_lived(round.bake_ms);
        // A hook also runs after a failed liveness probe, so only a replacement confirms the stop.
        let is_announced = (member.drained_since_ms.is_some() || member.is_under_test)
            && !is_early
            && outcome != Outcome::Unhealthy;

        let is_retired = outcome == Outcome::Exited && member.may_retire;
        let has_stopped = (is_retired && (may_be_deployed || is_announced))
            || (member.has_deregistered && outcome != Outcome::Unhealthy);
        if outcome == Outcome::Exited && member.is_selected {
            self.departures_ms.push(member.listened_ms);
            self.last_departed = Some(member.label.clone());
            self.expected = self.expected.saturating_sub(has_stopped.into());
        }
        if outcome == Outcome::Exited && has_stopped {
            self.excess_stops += if member.is_selected { 1 } else { -1 };
            if !self.is_config {
                self.restarts.mark_stopped(key);
            }
            self.has_drained_stop |= member.is_selected && member.drained_since_ms.is_some();
        }

        let is_replaced = outcome == Outcome::Exited && member.is_surplus;

        if !has_stopped && is_retired {
            // A deployment that kills it looks like a crash during a scale-up, so the stage waits.
            self.failed.extend(member.is_selected.then_some((position, member.label)));
        } else if !has_stopped && is_announced {
            if outcome == Outcome::Exited && !may_be_deployed {
                self.unreplaced.push((position, member));
            }
        } else if !has_stopped && (member.is_new || !may_be_deployed) {
            self.count_failure(position, member, others);
        } else if is_early && !is_replaced {
            self.early_stops.push((position, member));
        }
    }

    fn count_failure(&mut self, position: u64, member: Application, others: u32) {
        if member.is_selected {
            self.failures.selected += 1;
            self.failed.insert(position, member.label);
        } else {
            self.failures.control_thousandths +=
                1_000 * u64::from(self.expected) / u64::from(others.max(1));
        }
    }

    /// How many selected applications must be up. A service cannot pass with none.
    pub fn required(&self) -> u32 {
        let needs_one = !self.is_config && self.initial_size > 0 && self.served_ms.is_some();
        self.expected.max(needs_one.into())
    }

    pub fn missing(&self) -> u32 {
        self.required().saturating_sub(self.selected_up())
    }

    pub fn exceptions(&self) -> u32 {
        self.expected / APPLICATIONS_PER_EXCEPTION
    }

    /// How many selected applications have the new content, and how many are up.
    pub fn delivery(&self) -> (u32, u32) {
        let updated = self.count(|_, it| it.is_selected && it.is_up() && it.has_new_content());
        (updated, self.selected_up())
    }

    /// The addresses of the selected applications that are down or have failed.
    pub fn labels(&self) -> impl Iterator<Item = &String> {
        let down = self.members.values().filter(|it| it.is_selected && !it.is_up());
        down.map(|it| &it.label).chain(self.failed.values()).chain(&self.last_departed)
    }

    /// The first rule: for how long the selected applications have run with the new content.
    pub fn undisturbed_ms(&self, now_ms: u64) -> u64 {
        if self.restarts.is_any_starting() {
            return 0;
        }

        let selected = self.members.values().filter(|it| it.is_selected);
        let times = selected.map(|it| if it.is_up() { it.disturbed_ms } else { now_ms });
        let mut times: Vec<_> = times.chain(self.departures_ms.iter().copied()).collect();

        times.sort_unstable();
        times.iter().nth_back(self.exceptions() as usize).map_or(u64::MAX, |at_ms| now_ms - at_ms)
    }

    /// The second rule. Chance may give the selected applications twice the failures of the others.
    pub fn has_too_many_failures(&self) -> bool {
        let limit = if self.peak <= 4 { 2 } else { self.peak.div_ceil(5).max(3) };
        let explained = (2 * self.failures.control_thousandths).div_ceil(1_000);
        u64::from(self.failures.selected) >= u64::from(limit) + explained
    }

    /// Whether no selected application is left, and none has come in time.
    pub fn is_lost(&self, round: &Round<'_>) -> bool {
        let may_be_stopping = |it: &&Application| {
            it.is_selected
                && (it.has_deregistered
                    || it.may_retire
                    || it.is_under_test
                    || it.drained_since_ms.is_some())
        };
        let all = self.members.values().chain(self.unreplaced.iter().map(|(_, it)| it));
        let stopping = all.filter(may_be_stopping).count() as u32 + self.absent_under_test;

        let timeout_ms = if self.expected > stopping { RECONNECT_MS } else { SHUTDOWN_MS };
        let is_due = |served_ms| round.now_ms >= served_ms + timeout_ms.max(round.replace_ms);
        self.missing() > 0 && !self.is_uncertain && self.served_ms.is_some_and(is_due)
    }

    /// How many of how many applications are gone, if that is most of a service or of its stage.
    /// One that deregisters on SIGTERM looks the same after a failed probe as in a scale-down.
    pub fn lost_majority(&self) -> Option<(u32, u32)> {
        let size = self.full_size();
        let gone = size.saturating_sub(self.members.len() as u32);

        // A single stop proves nothing, even in a stage of one.
        let gone_selected = gone.min(self.excess_stops.max(0) as u32);
        let is_most = 2 * gone > size || gone_selected > self.expected.max(1);

        // A new leader does not know how the applications have stopped.
        let may_have_failed = self.has_drained_stop || self.is_inherited;
        let is_reached_service = !self.is_config && self.served_ms.is_some();
        (is_reached_service && is_most && may_have_failed).then_some((gone, size))
    }

    /// Whether replacements are being replaced. Both an autoscaler and a bad change can do that.
    pub fn is_cycling(&self, round: &Round<'_>) -> bool {
        self.cycled_ms.is_some_and(|at_ms| round.now_ms < at_ms + 2 * round.bake_ms)
    }

    /// Whether it shrinks mostly by selected applications, so that the content may be ending them.
    pub fn is_draining(&self, allowed_stops: i32) -> bool {
        self.excess_stops > allowed_stops && self.count(|_, it| it.is_up()) < self.full_size()
    }

    /// Makes up the number of selected applications. Only new ones replace those that have failed,
    /// so that a bad change cannot work through the service. While one may be restarting, only
    /// an application at a new address replaces it, and none while it starts or a check runs.
    pub fn select_replacements(&self, selection: &mut Selection, round: &Round<'_>) {
        let remaining = self.count(|position, it| {
            let is_there = round.now_ms <= it.listened_ms + POLL_GAP_MS;
            is_there && selection.contains(position)
        });
        let accepts_any = self.expected == 0 && !self.is_draining(1);
        let is_waiting =
            self.absent_under_test > 0 || self.restarts.awaited(round).next().is_some();
        if self.restarts.is_any_starting() || (is_waiting && round.is_check_running) {
            return;
        }

        let mut candidates: Vec<_> = self.members.iter().collect();
        candidates.retain(|((position, _), it)| {
            let is_serving = it.is_up() && !round.observed.clients[position].is_drained;
            let is_eligible = match is_waiting {
                true => it.is_new && !self.initial_positions.contains(position),
                false => it.is_new || accepts_any,
            };
            is_serving && is_eligible && !selection.contains(*position)
        });
        candidates.sort_by_key(|(_, it)| it.started_ms);

        let wanted = self.required().saturating_sub(remaining) as usize;
        candidates.iter().rev().take(wanted).for_each(|((at, _), _)| selection.insert(*at));
    }

    /// Stops waiting for the missing applications, because a person has decided to go on.
    pub fn accept_losses(&mut self) {
        self.members.retain(|_, member| member.is_up());
        if let Some((gone, _)) = self.lost_majority() {
            self.initial_size -= gone;
        }

        self.unreplaced.clear();
        self.restarts = Restarts::default();
        self.expected = 0;
        self.served_ms = None;
    }
}
