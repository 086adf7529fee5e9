//! Decides the next step of `nacre scale` from the pods' reports alone, so that an interrupted run
//! can be repeated. Members that are not pods of the release are left alone.

use crate::startup::scale::{Membership, ScaleRequest};

const NO_RESPONSE: &str = "no pod responds on its peer port. The nodes must be running, have this \
    cluster secret, and be reachable from the Job";

const NO_CLUSTER: &str = "no running pod has joined a cluster. If the release has never been ready, \
    set scaling.enabled=false for this upgrade";

pub struct Pod {
    pub address: String,
    /// `None` if the pod does not exist, or does not respond.
    pub report: Option<PodReport>,
}

pub struct PodReport {
    pub is_leader: bool,
    pub is_ready: bool,
    /// The node has started, so it may have clients.
    pub is_serving: bool,
    pub voter_count: usize,
    /// `None` if the node is starting, or did not respond to this request.
    pub membership: Option<Membership>,
}

impl Pod {
    fn reports(&self, condition: impl Fn(&PodReport) -> bool) -> bool {
        self.report.as_ref().is_some_and(condition)
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// Every remaining pod is a voter or may join, and no other pod is a member.
    Done,
    /// Requests, each with the address of its receiver.
    Send(Vec<(&'a str, ScaleRequest)>),
    Blocked(String),
}

/// `pods` has every possible pod, in order. Their number changes from `installed` to `replicas`.
pub fn next_step(pods: &[Pod], installed: usize, replicas: usize) -> Step<'_> {
    let (kept, surplus) = pods.split_at(replicas);
    let (leader, report) = match find_leader(pods) {
        Ok(found) => found,
        Err(_) if restores_voters(pods, installed, replicas) => return Step::Done,
        Err(reason) => return Step::Blocked(reason),
    };

    let Some(members) = &report.membership else { return not_accepting(leader) };

    let is_voter = |pod: &Pod| members.voters.contains(&pod.address);
    let leaving: Vec<_> = surplus.iter().filter(|pod| is_voter(pod)).collect();
    if !leaving.is_empty() {
        return remove_voters(leader, members, kept, &leaving);
    }

    let is_invited = |pod: &Pod| members.invited.contains(&pod.address);
    let removals = surplus
        .iter()
        .filter(|pod| is_invited(pod) || members.learners.contains(&pod.address))
        .map(|pod| (leader, ScaleRequest::Remove(pod.address.clone())));
    let invitations = kept
        .iter()
        .filter(|pod| !is_voter(pod) && !is_invited(pod))
        .map(|pod| (leader, ScaleRequest::Invite(pod.address.clone())));

    let requests: Vec<_> = removals.chain(invitations).collect();
    if requests.is_empty() { Step::Done } else { Step::Send(requests) }
}

/// Whether the cluster has fewer pods than voters, and gets a pod for each again.
fn restores_voters(pods: &[Pod], installed: usize, replicas: usize) -> bool {
    let voters = pods.iter().filter_map(|pod| Some(pod.report.as_ref()?.voter_count)).max();
    voters.is_some_and(|voters| installed < voters && voters <= replicas)
}

fn find_leader(pods: &[Pod]) -> Result<(&str, &PodReport), String> {
    let responding = || pods.iter().filter_map(|pod| Some((&*pod.address, pod.report.as_ref()?)));
    let leaders: Vec<_> = responding().filter(|(_, report)| report.is_leader).collect();

    match leaders[..] {
        [leader] => Ok(leader),
        [] if responding().next().is_none() => Err(NO_RESPONSE.to_owned()),
        [] if responding().all(|(_, report)| report.voter_count == 0) => Err(NO_CLUSTER.to_owned()),
        [] => Err("no pod is the leader of a quorum".to_owned()),
        [(first, _), (second, _), ..] => Err(format!("both {first} and {second} are leaders")),
    }
}

fn remove_voters<'a>(
    leader: &'a str,
    members: &Membership,
    kept: &[Pod],
    leaving: &[&'a Pod],
) -> Step<'a> {
    // A quorum is not enough, because the remaining pods restart next.
    let is_fit = |pod: &Pod| members.voters.contains(&pod.address) && pod.reports(|it| it.is_ready);
    if let Some(pod) = kept.iter().find(|pod| !is_fit(pod)) {
        return Step::Blocked(format!("{} would remain, but is not a ready member", pod.address));
    }

    let cannot_leave = |report: &PodReport| report.is_serving && report.membership.is_none();
    if let Some(pod) = leaving.iter().find(|pod| pod.reports(cannot_leave)) {
        return not_accepting(&pod.address);
    }

    if leaving.iter().any(|pod| pod.address == leader) {
        return Step::Send(vec![(leader, ScaleRequest::TransferLeader(kept[0].address.clone()))]);
    }

    let request = |pod: &&'a Pod| match pod.reports(|it| it.is_serving) {
        true => (pod.address.as_str(), ScaleRequest::Leave),
        false => (leader, ScaleRequest::Remove(pod.address.clone())),
    };
    Step::Send(leaving.iter().map(request).collect())
}

fn not_accepting(address: &str) -> Step<'static> {
    Step::Blocked(format!("{address} does not accept scaling requests"))
}

#[cfg(test)]
mod tests {
    use super::ScaleRequest::{Invite, Leave, Remove, TransferLeader};
    use super::*;

    /// One letter per pod: `L` leads, `r` is ready, `u` is not, and `-` does not respond. `O` and
    /// `o` are a leader and a follower that report no members. An address is one character.
    fn pods(states: &str, voters: &str, invited: &str) -> Vec<Pod> {
        let membership = Membership {
            voters: voters.chars().map(String::from).collect(),
            learners: Vec::new(),
            invited: invited.chars().map(String::from).collect(),
        };
        let pod = |(number, state): (usize, char)| Pod {
            address: number.to_string(),
            report: (state != '-').then(|| PodReport {
                is_leader: state.is_uppercase(),
                is_ready: state != 'u',
                is_serving: true,
                voter_count: voters.len(),
                membership: (!"Oo".contains(state)).then(|| membership.clone()),
            }),
        };
        states.chars().enumerate().map(pod).collect()
    }

    #[test]
    fn new_pods_are_invited_and_surplus_ones_removed() {
        for (states, voters, invited, replicas, expected) in [
            ("Lrr--", "012", "3", 5, vec![("0", Invite("4".into()))]),
            ("Lrr--", "012", "3", 3, vec![("0", Remove("3".into()))]),
            ("rrrrL", "01234", "", 3, vec![("4", TransferLeader("0".into()))]),
            ("rLru-", "01234", "", 3, vec![("3", Leave), ("1", Remove("4".into()))]),
        ] {
            let pods = pods(states, voters, invited);
            assert_eq!(next_step(&pods, voters.len(), replicas), Step::Send(expected), "{states}");
        }
    }

    #[test]
    fn matching_members_and_those_outside_the_release_stay() {
        for (states, voters, invited, replicas) in
            [("Lr---", "012x", "", 3), ("Lrr--", "012", "34", 5)]
        {
            assert_eq!(
                next_step(&pods(states, voters, invited), 3, replicas),
                Step::Done,
                "{states}"
            );
        }
    }

    #[test]
    fn without_a_quorum_only_the_missing_voters_may_return() {
        let pods = pods("r----", "012", "");
        assert_eq!(next_step(&pods, 1, 3), Step::Done);
        assert!(matches!(next_step(&pods, 3, 5), Step::Blocked(_)));
    }

    #[test]
    fn unsafe_changes_are_blocked() {
        for (states, voters, expected) in [
            ("-----", "01234", "no pod responds"),
            ("rr---", "01234", "no pod is the leader"),
            ("u----", "", "never been ready"),
            ("LrrLr", "01234", "both 0 and 3"),
            ("L-rrr", "01234", "1 would remain"),
            ("Lrurr", "01234", "2 would remain"),
            ("Lrrrr", "0134", "2 would remain"),
            ("Lrrro", "01234", "does not accept scaling requests"),
            ("Ooooo", "01234", "does not accept scaling requests"),
            ("--Ooo", "234", "does not accept scaling requests"),
        ] {
            let pods = pods(states, voters, "");
            let step = next_step(&pods, 5, 3);
            assert!(matches!(&step, Step::Blocked(it) if it.contains(expected)), "{step:?}");
        }
    }
}
