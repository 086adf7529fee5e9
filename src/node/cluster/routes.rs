//! Resolves each member's address from the recorded addresses and the results of probes.
//!
//! A member that responds at a new address has moved only if it is gone from the recorded one.
//! Otherwise the new node runs on a copy of its data directory. Either conclusion needs a probe of
//! the recorded address that began after the new node was first seen.

use super::hello::Hello;
use super::limits::MOVE_TIMEOUT;
use super::probe::{ObservationsByAddress, PeerProbeOutcome, ProbeObservation};
use nacre_storage::raft::network::MemberRoutes;
use nacre_storage::raft::store::redb_file::Identity;

/// Resolves the current address of each member. `members` yields IDs and recorded addresses.
pub fn resolve_routes<'a>(
    (own, own_address): (Identity, &str),
    members: impl Iterator<Item = (u64, &'a str)>,
    observations: &ObservationsByAddress,
) -> MemberRoutes {
    let mut routes = MemberRoutes::default();
    for (node, recorded) in members {
        let identity = Some(Identity { node, cluster: own.cluster });
        let is_member = |hello: &&Hello| hello.identity == identity;
        let elsewhere = observations.iter().filter(|(address, seen)| {
            let hello = seen.hello().filter(is_member);
            *address != recorded && hello.is_some_and(|hello| hello.address == **address)
        });
        let elsewhere: Vec<(&String, &ProbeObservation)> = elsewhere.collect();
        let at_recorded = observations.get(recorded);
        let is_checked = |seen: &ProbeObservation| {
            at_recorded.is_some_and(|at_recorded| at_recorded.probed_at > seen.since)
        };
        // Use the address that the process reports, which may be an alias of the recorded one.
        let running_at = match node == own.node {
            true => Some(own_address),
            false => at_recorded
                .and_then(ProbeObservation::hello)
                .filter(is_member)
                .map(|hello| &*hello.address),
        };
        let address = match (running_at, &elsewhere[..]) {
            (Some(address), _) => {
                let copies = elsewhere.iter().filter(|(other, seen)| {
                    *other != address && (node == own.node || is_checked(seen))
                });
                routes.duplicates.extend(copies.map(|(other, _)| (node, (*other).clone())));
                address
            }
            (None, [(address, _)]) if recorded == own_address => address,
            (None, [(address, seen)])
                if is_checked(seen) && at_recorded.is_some_and(is_address_vacated) =>
            {
                address
            }
            (None, _) => recorded,
        };
        routes.addresses.insert(node, address.to_owned());
    }
    routes
}

/// Whether a member that did not respond at its recorded address can be assumed to have left it.
fn is_address_vacated(recorded: &ProbeObservation) -> bool {
    match &recorded.outcome {
        PeerProbeOutcome::Pending => false,
        PeerProbeOutcome::Responded(hello) => !hello.view.is_loading,
        PeerProbeOutcome::Down => true,
        PeerProbeOutcome::Unresolved | PeerProbeOutcome::Unreachable => {
            recorded.probed_at >= recorded.since + MOVE_TIMEOUT
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::hello::tests::member_hello;
    use nacre_runtime::executor::now;
    use std::time::Duration;

    /// Resolves member 2, recorded at "old" and seen at "new" from second 1. Returns its address
    /// and whether "new" is a clone. `home` is the result of probing "old" at second `probed_s`.
    fn resolve(home: PeerProbeOutcome, probed_s: u64) -> (String, bool) {
        let start = now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let outcome = PeerProbeOutcome::Responded(Box::new(member_hello("new", 2, 7)));
        let observations = ObservationsByAddress::from([
            (
                "old".to_owned(),
                ProbeObservation { outcome: home, probed_at: at(probed_s), since: start },
            ),
            ("new".to_owned(), ProbeObservation { outcome, probed_at: at(1), since: at(1) }),
        ]);
        let own = (Identity { node: 1, cluster: 7 }, "own");
        let routes = resolve_routes(own, [(1, "own"), (2, "old")].into_iter(), &observations);
        (routes.addresses[&2].clone(), routes.duplicates.contains(&(2, "new".to_owned())))
    }

    #[test]
    fn member_moves_only_after_its_recorded_address_is_vacated() {
        let responded =
            |address, node| PeerProbeOutcome::Responded(Box::new(member_hello(address, node, 7)));
        for (home, probed_s, address, is_copy) in [
            (PeerProbeOutcome::Down, 2, "new", false),
            (PeerProbeOutcome::Down, 0, "old", false),
            (PeerProbeOutcome::Pending, 2, "old", false),
            (PeerProbeOutcome::Unreachable, 2, "old", false),
            (PeerProbeOutcome::Unreachable, 20, "new", false),
            (responded("old", 2), 2, "old", true),
            // The old address was probed before the new one appeared, so this may be a move.
            (responded("old", 2), 0, "old", false),
            // A different member now responds at this member's old address.
            (responded("old", 3), 2, "new", false),
            // One process responds at both the old and the new address, so it is not a clone.
            (responded("new", 2), 2, "new", false),
        ] {
            let case = format!("{home:?} at {probed_s} s");
            assert_eq!(resolve(home, probed_s), (address.to_owned(), is_copy), "{case}");
        }
    }
}
