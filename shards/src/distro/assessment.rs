//! One node's assessment of cluster connectivity: the single source for readiness, retention,
//! cleanup, leadership and alerts.
//!
//! Refused connections and timeouts are treated alike: a firewall can cause either while the member
//! keeps serving its clients. A late member is at fault itself: no node is incomplete because its
//! instances do not arrive, and none leaves its clients to it.

use super::late_members::{LateMembers, MemberDelays, Pace};
use super::limits::{
    INCOMPLETE_REPORT_MS, INCOMPLETE_UNREADY_MS, INTERRUPTION_MS_MAX, LATE_LEADER_MS,
    LEADER_TRANSFER_MS, RECONNECT_GRACE_FACTOR, REPLACEMENT_STABLE_MS,
};
use crate::presence::Reach;
use nacre_types::absence::{FAILOVER_MS, RECONNECT_GRACE_MS, RESUBSCRIBE_MS};
use std::collections::BTreeMap;

/// The state of instance replication from a voter to this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Inbound {
    Synced,
    /// Replication connections from the voter are being opened, or a repair is in progress.
    Syncing,
    /// The control connection to the voter is open, but a per-core link is down or keeps failing.
    Failing,
    Disconnected,
    /// The voter announced its shutdown and has not been seen to restart.
    ShutDown,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ListState {
    /// The node is not ready, has no leader, or has just lost contact with a member.
    #[default]
    Unknown,
    /// The node has a quorum and has received the instances of every member known to be serving.
    Complete,
    /// The node is not receiving the instances of a member that is serving clients.
    Incomplete,
    /// The node does not exchange instances with a majority of the voters.
    Isolated,
    /// The node is behind or has diverged, so its persistent instances may be wrong, and it cannot
    /// record the results of their health checks.
    Stale,
}

impl ListState {
    fn is_usable(self) -> bool {
        matches!(self, Self::Complete | Self::Unknown)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AssessmentReport {
    pub lists: ListState,
    /// Number of other voters with which the reporting node has two-way connectivity.
    pub links: u16,
    /// The voters that respond to the reporting node's requests.
    pub reachable_voters: Vec<u64>,
    /// The serving voters whose instances the reporting node receives.
    pub sources: Vec<u64>,
}

#[derive(Debug, Clone, Copy)]
pub struct ProbeResponse<'a> {
    /// The voter has finished starting, so it may have clients.
    pub is_serving: bool,
    /// The voter's own connectivity report; `None` until it has joined.
    pub report: Option<&'a AssessmentReport>,
}

/// The observed state of another voter. Learners are not assessed, because they have no clients.
#[derive(Debug, Clone, Copy)]
pub struct Voter<'a> {
    pub node: u64,
    pub inbound: Inbound,
    pub response: Option<ProbeResponse<'a>>,
    pub pace: Pace,
}

#[derive(Debug, Clone, Copy)]
pub struct AssessmentInputs<'a> {
    pub node: u64,
    pub is_serving: bool,
    /// Whether this node is running, as opposed to shutting down.
    pub is_running: bool,
    /// This node is unready because its replicated state is behind or has diverged.
    pub has_stale_store: bool,
    /// This node is behind with its input.
    pub is_late: bool,
    /// The leader whose heartbeats this node receives; `None` if that leader has lost its quorum.
    pub leader: Option<u64>,
    pub voters: &'a [Voter<'a>],
    /// How long to keep an unreachable member's instances: `nacre.naming.unreachable-retention-ms`.
    pub retention_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum VoterPresence {
    Synced,
    Syncing,
    /// The voter is starting or has shut down, so it has no clients.
    Idle,
    /// The voter or a peer reports that the voter is serving, but this node gets no instances.
    Missing,
    /// The voter is late, which explains why its instances do not arrive.
    Late,
    /// No node receives anything from the voter: it is dead, or serves clients behind a partition.
    Lost,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Assessment {
    /// This node exchanges messages in both directions with a leader that has a quorum.
    pub has_quorum: bool,
    /// This node has no quorum, and other nodes may have one.
    pub is_in_minority: bool,
    pub visibility: Reach,
    /// Every voter is serving, and this node has the current instances of each of them.
    pub is_synced: bool,
    /// The serving voters whose instances have been missing for [`INCOMPLETE_UNREADY_MS`].
    pub missing: Vec<u64>,
    /// The voters whose instances stopped arriving less than the retention time ago.
    pub unreachable: Vec<u64>,
    /// The voters that have been stopped or lost for long enough that their clients have moved.
    pub vacated: Vec<u64>,
    /// The voters with complete instance lists that can take this node's clients if it redirects.
    pub replacements: Vec<u64>,
    pub late: LateMembers,
    pub delays: MemberDelays,
    /// The nodes that must not own health checks: they are starting, late, or lack instances.
    pub excluded: Vec<u64>,
    /// Set on the leader: a voter that should take over, because it is connected to more members,
    /// or is on time while the leader is late.
    pub better_leader: Option<u64>,
    /// This node is the leader, and every voter is serving and synced. Only then does the absence
    /// of an instance justify deleting replicated state.
    pub may_clean_up: bool,
    pub report: AssessmentReport,
    timers: Timers,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Timers {
    absent_since_ms: BTreeMap<u64, u64>,
    /// Since when each voter has been idle or lost.
    inactive_since_ms: BTreeMap<u64, u64>,
    missing: Option<ConditionStreak>,
    /// Whether this node has ever been serving with no member missing.
    was_complete: bool,
    fragmentation: OutageTimer,
    isolation: OutageTimer,
    better_leader_since_ms: Option<u64>,
    /// How long another voter has had complete instance lists, and so could take over clients.
    replacement: Option<ConditionStreak>,
    /// The period during which a voter's instance lists may have differed from this node's.
    disagreement: Option<ConditionStreak>,
}

/// The period in which a condition has held, except for short interruptions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ConditionStreak {
    first_ms: u64,
    last_ms: u64,
}

impl ConditionStreak {
    fn duration_ms(self) -> u64 {
        self.last_ms - self.first_ms
    }

    fn updated(previous: Option<Self>, now_ms: u64, holds: bool) -> Option<Self> {
        let first_ms = previous.map_or(now_ms, |streak| streak.first_ms);
        match holds {
            true => Some(Self { first_ms, last_ms: now_ms }),
            false => previous.filter(|streak| now_ms < streak.last_ms + INTERRUPTION_MS_MAX),
        }
    }
}

/// A loss of connectivity and the grace period after it, in which links recover one by one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct OutageTimer {
    streak: Option<ConditionStreak>,
    grace_end_ms: u64,
}

impl OutageTimer {
    fn updated(self, now_ms: u64, holds: bool) -> Self {
        let streak = ConditionStreak::updated(self.streak, now_ms, holds);
        let grace_end_ms = streak.map_or(0, |streak| {
            streak.last_ms + (streak.duration_ms() * RECONNECT_GRACE_FACTOR).min(RECONNECT_GRACE_MS)
        });
        Self { streak, grace_end_ms: grace_end_ms.max(self.grace_end_ms) }
    }
}

impl Voter<'_> {
    fn report(&self) -> Option<&AssessmentReport> {
        self.response?.report
    }

    fn is_late(&self) -> bool {
        self.pace == Pace::Late
    }

    /// A late voter's lists do not count as complete, because it has yet to apply some changes.
    fn reports(&self, lists: ListState) -> bool {
        let is_outdated = lists == ListState::Complete && self.is_late();
        !is_outdated && self.report().is_some_and(|report| report.lists == lists)
    }

    fn is_starting(&self) -> bool {
        self.response.is_some_and(|response| !response.is_serving)
    }

    fn is_source(&self) -> bool {
        self.inbound == Inbound::Synced && !self.is_starting()
    }

    /// Whether the voter responds to this node's requests and replicates its instances here.
    fn is_connected(&self) -> bool {
        self.response.is_some() && matches!(self.inbound, Inbound::Synced | Inbound::Syncing)
    }

    /// Whether a connection with the voter works in at least one direction.
    fn is_in_contact(&self) -> bool {
        self.response.is_some()
            || !matches!(self.inbound, Inbound::Disconnected | Inbound::ShutDown)
    }

    fn presence(&self, voters: &[Voter<'_>]) -> VoterPresence {
        let mut reports = voters.iter().filter_map(Voter::report);
        match self.inbound {
            Inbound::Synced => VoterPresence::Synced,
            _ if self.is_starting() => VoterPresence::Idle,
            _ if self.is_late() && self.inbound != Inbound::ShutDown => VoterPresence::Late,
            Inbound::Syncing => VoterPresence::Syncing,
            Inbound::Failing => VoterPresence::Missing,
            _ if reports.any(|report| report.sources.contains(&self.node)) => {
                VoterPresence::Missing
            }
            Inbound::ShutDown => VoterPresence::Idle,
            // An isolated member redirects its clients elsewhere, so it counts as lost.
            Inbound::Disconnected if self.reports(ListState::Isolated) => VoterPresence::Lost,
            Inbound::Disconnected if self.response.is_some() => VoterPresence::Missing,
            Inbound::Disconnected => VoterPresence::Lost,
        }
    }
}

impl AssessmentInputs<'_> {
    fn voter_ids(&self, is_selected: impl Fn(&Voter<'_>) -> bool) -> Vec<u64> {
        self.voters.iter().filter(|voter| is_selected(voter)).map(|voter| voter.node).collect()
    }

    fn any_has_presence(&self, presence: VoterPresence) -> bool {
        self.voters.iter().any(|voter| voter.presence(self.voters) == presence)
    }

    fn any_reports(&self, lists: ListState) -> bool {
        self.voters.iter().any(|voter| voter.reports(lists))
    }

    fn has_quorum(&self) -> bool {
        let responds =
            |node| self.voters.iter().any(|voter| voter.node == node && voter.response.is_some());
        self.leader.is_some_and(|leader| leader == self.node || responds(leader))
    }

    /// Whether the voter may lack instances that this node lists. A voter still reports complete
    /// lists while it repairs a link, so its sources count too.
    fn may_lack_instances(&self, voter: &Voter<'_>) -> bool {
        let Some(report) = voter.report() else { return false };
        let others = self.voters.iter().filter(|it| it.is_source() && it.node != voter.node);
        let mut sources = others.map(|it| it.node).chain(self.is_serving.then_some(self.node));
        !voter.reports(ListState::Complete) || sources.any(|it| !report.sources.contains(&it))
    }

    /// Whether another voter may have a quorum, and so may serve this node's clients better. A
    /// quorum that needs a late member does not.
    fn may_have_quorum_elsewhere(&self) -> bool {
        let punctual = self.voter_ids(|voter| !voter.is_late()).len();
        let may_be_punctual = punctual == self.voters.len() || punctual * 2 > self.voters.len() + 1;

        self.voters.iter().any(|voter| match voter.response {
            Some(_) => voter.reports(ListState::Complete),
            None => may_be_punctual && voter.presence(self.voters) != VoterPresence::Idle,
        })
    }

    /// Whether this node and the voters that `is_selected` accepts form a majority together.
    fn is_majority(&self, is_selected: impl Fn(&Voter<'_>) -> bool) -> bool {
        (self.voter_ids(is_selected).len() + 1) * 2 > self.voters.len() + 1
    }

    /// Whether this node exchanges instances with a quorum or with all voters that may have any.
    fn is_connected(&self) -> bool {
        let is_idle = |voter: &Voter<'_>| voter.presence(self.voters) == VoterPresence::Idle;
        self.is_majority(|voter| voter.is_connected())
            || self.voters.iter().all(|voter| voter.is_connected() || is_idle(voter))
    }

    /// Whether neither this node nor any responding voter gets instances from a majority of voters.
    fn lacks_quorum_instances(&self) -> bool {
        !self.is_connected() && !self.any_reports(ListState::Complete)
    }

    /// Whether the voters that this node cannot reach could form a quorum, to which its clients may
    /// have moved. Only then are instances kept indefinitely.
    fn is_isolated(&self) -> bool {
        let unreachable = self.voter_ids(|voter| !voter.is_in_contact()).len();
        self.lacks_quorum_instances()
            && !self.has_quorum()
            && unreachable * 2 > self.voters.len() + 1
    }

    /// The best-connected voter, if it is connected to more voters than this node is.
    fn better_leader(&self, links: u16) -> Option<u64> {
        let rank = |voter: &Voter<'_>| {
            let report = voter.report().filter(|report| report.lists != ListState::Isolated)?;
            let rank = (report.links, report.lists == ListState::Complete, voter.node);
            (!voter.is_late()).then_some(rank)
        };
        let (most, _, node) = self.voters.iter().filter_map(rank).max()?;
        (most > links).then_some(node)
    }

    /// The voters that are on time, and have reported no fault of their own.
    fn punctual_voters(&self) -> impl Iterator<Item = (u64, &AssessmentReport)> {
        let voters = self.voters.iter().filter(|voter| !voter.is_late() && !voter.is_starting());
        let reports = voters.filter_map(|voter| Some((voter.node, voter.report()?)));
        reports.filter(|(_, report)| report.lists.is_usable())
    }

    /// Classifies this node's instance lists. `is_incomplete` means a member was missing too long.
    fn list_state(&self, is_incomplete: bool) -> ListState {
        let is_active = self.is_serving && self.is_running && self.has_quorum();
        match () {
            () if !self.is_connected() => ListState::Isolated,
            () if is_incomplete => ListState::Incomplete,
            () if self.is_serving && self.has_stale_store => ListState::Stale,
            () if is_active && !self.any_has_presence(VoterPresence::Missing) => {
                ListState::Complete
            }
            () => ListState::Unknown,
        }
    }

    fn nodes_excluded_from_ownership(&self, is_complete: bool) -> Vec<u64> {
        let has_complete = is_complete || self.any_reports(ListState::Complete);
        let lacks_instances = |voter: &Voter<'_>| {
            let states = [ListState::Incomplete, ListState::Isolated, ListState::Stale];
            states.into_iter().any(|lists| voter.reports(lists))
        };
        // A starting voter counts as having no clients, so it must not own HTTP clients' instances.
        self.voter_ids(|voter| voter.is_starting() || has_complete && lacks_instances(voter))
    }

    /// Whether some node could take over health checks. It needs no leader, which may be late.
    fn has_punctual_member(&self, lists: ListState) -> bool {
        self.is_serving && !self.is_late && lists.is_usable()
            || self.punctual_voters().next().is_some()
    }

    fn visibility(&self, now_ms: u64, timers: &Timers, has_unreachable: bool) -> Reach {
        match has_unreachable {
            _ if self.is_isolated() || now_ms < timers.isolation.grace_end_ms => Reach::Isolated,
            _ if self.lacks_quorum_instances() || now_ms < timers.fragmentation.grace_end_ms => {
                Reach::Fragmented
            }
            _ if self.any_has_presence(VoterPresence::Missing)
                || self.any_has_presence(VoterPresence::Late)
                || self.any_has_presence(VoterPresence::Syncing) =>
            {
                Reach::Incomplete
            }
            true => Reach::MemberUnreachable,
            false => Reach::Complete,
        }
    }

    fn connected_voter_count(&self) -> u16 {
        let reaches_back = |report: &AssessmentReport| report.reachable_voters.contains(&self.node);
        let responses = self.voters.iter().filter_map(|voter| voter.response);
        responses.filter(|response| response.report.is_none_or(reaches_back)).count() as u16
    }
}

impl Assessment {
    /// Whether the quorum may be across a partition and so miss client heartbeats that arrive here.
    pub fn quorum_may_miss_heartbeats(&self) -> bool {
        self.is_in_minority && self.report.lists == ListState::Isolated
    }

    /// Whether this node has the current instances of every member that its quorum can reach.
    pub fn has_complete_lists(&self) -> bool {
        self.report.lists == ListState::Complete
            && matches!(self.visibility, Reach::Complete | Reach::MemberUnreachable)
    }

    /// The voters whose instances are missing here and must be polled, as this node keeps serving.
    pub fn voters_to_poll(&self) -> &[u64] {
        if self.replacements.is_empty() { &self.missing } else { &[] }
    }

    /// Returns true if a client may arrive with a list that differs from this node's: a voter is
    /// unreachable, is late or lacks instances, or was so until just now.
    pub fn peer_lists_may_differ(&self) -> bool {
        self.timers.disagreement.is_some()
    }

    /// Computes the assessment at `now_ms`. `self` is the previous assessment, and only supplies
    /// how long each condition has held.
    pub fn reassess<'a>(&self, now_ms: u64, inputs: &AssessmentInputs<'a>) -> Self {
        let pace = |is_late| if is_late { Pace::Late } else { Pace::NotLate };
        let own = (inputs.node, pace(inputs.is_late));
        let paces = inputs.voters.iter().map(|voter| (voter.node, voter.pace)).chain([own]);
        let late = self.late.updated(now_ms, paces, inputs.retention_ms);

        let judged = |voter: &Voter<'a>| Voter { pace: pace(late.contains(voter.node)), ..*voter };
        let voters: Vec<_> = inputs.voters.iter().map(judged).collect();
        let is_late = late.contains(inputs.node);
        let assessment =
            self.assess(now_ms, &AssessmentInputs { voters: &voters, is_late, ..*inputs }, late);

        let paces = inputs.voters.iter().map(|voter| (voter.node, voter.pace));
        Self { delays: self.delays.updated(now_ms, paces), ..assessment }
    }

    /// In `inputs`, exactly the members of `late` are late.
    fn assess(&self, now_ms: u64, inputs: &AssessmentInputs<'_>, late: LateMembers) -> Self {
        let presence = |voter: &Voter<'_>| voter.presence(inputs.voters);
        let has_quorum = inputs.has_quorum();
        let missing = inputs.voter_ids(|voter| presence(voter) == VoterPresence::Missing);
        let complete = inputs.voter_ids(|voter| voter.reports(ListState::Complete));
        let (links, is_leader) =
            (inputs.connected_voter_count(), inputs.leader == Some(inputs.node));
        let better_leader = inputs.better_leader(links).filter(|_| is_leader);

        let timers = self.timers.updated(now_ms, inputs, better_leader.is_some());
        let better_leader = match is_leader && late.has_lasted(inputs.node, LATE_LEADER_MS) {
            true => inputs.punctual_voters().max_by_key(|(_, it)| it.links).map(|(node, _)| node),
            false => better_leader.filter(|_| {
                timers.better_leader_since_ms.is_some_and(|at| now_ms >= at + LEADER_TRANSFER_MS)
            }),
        };

        // A node that never had complete instance lists has no clients to lose, so skip the delay.
        let has_held = |streak: Option<ConditionStreak>, ms| {
            streak.is_some_and(|period| period.duration_ms() >= ms || !timers.was_complete)
        };
        let is_recent = |since_ms: &u64| now_ms < since_ms + inputs.retention_ms;
        let unreachable = inputs
            .voter_ids(|voter| timers.absent_since_ms.get(&voter.node).is_some_and(is_recent));
        let is_incomplete = has_held(timers.missing, INCOMPLETE_REPORT_MS);
        let lists = inputs.list_state(is_incomplete);
        // Wait before redirecting: when a partition heals, one node recovers just before the rest.
        let is_replaced = has_held(timers.replacement, REPLACEMENT_STABLE_MS);
        let mut excluded = inputs.nodes_excluded_from_ownership(lists == ListState::Complete);
        let lacks_instances = is_incomplete || lists == ListState::Stale;
        excluded.extend((lacks_instances && is_replaced).then_some(inputs.node));
        excluded.extend(late.lasting().filter(|_| inputs.has_punctual_member(lists)));
        let is_unready = inputs.is_serving && has_held(timers.missing, INCOMPLETE_UNREADY_MS);
        let sources = inputs.voter_ids(|voter| voter.is_source());
        let is_synced = sources.len() == inputs.voters.len();
        Self {
            has_quorum,
            is_in_minority: !has_quorum && inputs.may_have_quorum_elsewhere(),
            visibility: inputs.visibility(now_ms, &timers, !unreachable.is_empty()),
            is_synced,
            missing: match is_unready {
                _ if timers.is_fragmented_too_long() => {
                    timers.absent_since_ms.keys().copied().collect()
                }
                true => non_empty_or(missing, &self.missing),
                false => Vec::new(),
            },
            unreachable,
            vacated: timers.vacated_voters(now_ms, inputs),
            replacements: match is_unready && is_replaced {
                true => {
                    let nodes = non_empty_or(complete, &self.replacements);
                    nodes.into_iter().filter(|node| !late.contains(*node)).collect()
                }
                false => Vec::new(),
            },
            excluded,
            better_leader,
            may_clean_up: is_leader && lists == ListState::Complete && is_synced && late.is_empty(),
            report: AssessmentReport {
                lists,
                links,
                reachable_voters: inputs.voter_ids(|voter| voter.response.is_some()),
                sources,
            },
            late,
            delays: MemberDelays::default(),
            timers,
        }
    }
}

fn non_empty_or(nodes: Vec<u64>, previous: &[u64]) -> Vec<u64> {
    if nodes.is_empty() { previous.to_vec() } else { nodes }
}

impl Timers {
    fn vacated_voters(&self, now_ms: u64, inputs: &AssessmentInputs<'_>) -> Vec<u64> {
        inputs.voter_ids(|voter| {
            let needed_ms = match voter.presence(inputs.voters) {
                VoterPresence::Idle => RESUBSCRIBE_MS,
                // In a minority, the clients are moving to the voters that seem lost.
                _ if !inputs.is_connected() => return false,
                _ => FAILOVER_MS,
            };
            self.inactive_since_ms.get(&voter.node).is_some_and(|at_ms| now_ms >= at_ms + needed_ms)
        })
    }

    fn is_fragmented_too_long(&self) -> bool {
        let is_long = |streak: ConditionStreak| streak.duration_ms() >= INCOMPLETE_UNREADY_MS;
        self.fragmentation.streak.is_some_and(is_long) && self.isolation.streak.is_none()
    }

    fn updated(&self, now_ms: u64, inputs: &AssessmentInputs<'_>, has_better_leader: bool) -> Self {
        let since = |last: Option<u64>, holds: bool| holds.then(|| last.unwrap_or(now_ms));
        let absent_since = |voter: &Voter<'_>| {
            let presence = voter.presence(inputs.voters);
            let is_absent = matches!(presence, VoterPresence::Missing | VoterPresence::Lost);
            Some((voter.node, since(self.absent_since_ms.get(&voter.node).copied(), is_absent)?))
        };
        let inactive_since = |voter: &Voter<'_>| {
            let presence = voter.presence(inputs.voters);
            let is_inactive = matches!(presence, VoterPresence::Idle | VoterPresence::Lost);
            let last = self.inactive_since_ms.get(&voter.node).copied();
            Some((voter.node, since(last, is_inactive)?))
        };
        let is_missing = inputs.any_has_presence(VoterPresence::Missing);
        // A syncing voter still counts as missing, so a flapping link cannot reset the timer.
        let is_repairing =
            self.missing.is_some() && inputs.any_has_presence(VoterPresence::Syncing);
        let is_resolved =
            !is_missing && !is_repairing && !inputs.any_has_presence(VoterPresence::Lost);
        let absent_since_ms: BTreeMap<_, _> =
            inputs.voters.iter().filter_map(absent_since).collect();
        let is_recent = |since_ms: &u64| now_ms < since_ms + inputs.retention_ms;
        let may_differ = |voter: &Voter<'_>| {
            let is_serving = !voter.is_starting() && voter.inbound != Inbound::ShutDown;
            absent_since_ms.get(&voter.node).is_some_and(is_recent)
                || is_serving && inputs.may_lack_instances(voter)
        };
        let any_may_differ = inputs.is_late || inputs.voters.iter().any(may_differ);
        Self {
            disagreement: ConditionStreak::updated(self.disagreement, now_ms, any_may_differ),
            absent_since_ms,
            inactive_since_ms: inputs.voters.iter().filter_map(inactive_since).collect(),
            missing: ConditionStreak::updated(self.missing, now_ms, is_missing || is_repairing)
                .filter(|_| !is_resolved),
            was_complete: self.was_complete || inputs.is_serving && !is_missing,
            fragmentation: self
                .fragmentation
                .updated(now_ms, inputs.is_serving && inputs.lacks_quorum_instances()),
            isolation: self.isolation.updated(now_ms, inputs.is_serving && inputs.is_isolated()),
            replacement: ConditionStreak::updated(
                self.replacement,
                now_ms,
                inputs.any_reports(ListState::Complete),
            ),
            better_leader_since_ms: since(self.better_leader_since_ms, has_better_leader),
        }
    }
}

#[cfg(test)]
mod tests;
