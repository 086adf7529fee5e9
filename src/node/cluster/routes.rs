//! Resolves each member's address from the recorded addresses and the results of probes.
//!
//! A member that responds at a new address has moved only if it is gone from the recorded one.
//! Otherwise the new node runs on a copy of its data directory. Either conclusion needs a probe of
//! the recorded address that began after the new node was first seen.

use super::hello::Hello;
use super::limits::MOVE_TIMEOUT;
use super::probe::{Observation, Observations, Outcome};
use nacre_storage::raft::network::Routes;
use nacre_storage::raft::store::redb_file::Identity;

/// Resolves the current address of each member. `members` yields their IDs and recorded addresses.
pub fn resolve<'a>(
    (own, own_address): (Identity, &str),
    members: impl Iterator<Item = (u64, &'a str)>,
    observations: &Observations,
) -> Routes {
    let mut routes = Routes::default();
    for (node, recorded) in members {
        let identity = Some(Identity { node, cluster: own.cluster });
        let is_member = |hello: &&Hello| hello.identity == identity;
        let elsewhere = observations.iter().filter(|(address, seen)| {
            let hello = seen.hello().filter(is_member);
            *address != recorded && hello.is_some_and(|hello| hello.address == **address)
        });
        let elsewhere: Vec<(&String, &Observation)> = elsewhere.collect();
        let at_recorded = observations.get(recorded);
        let is_checked = |seen: &Observation| {
            at_recorded.is_some_and(|at_recorded| at_recorded.probed_at > seen.since)
        };
        // Use the address that the process reports, which may be an alias of the recorded one.
        let running_at = match node == own.node {
            true => Some(own_address),
            false => at_recorded
                .and_then(Observation::hello)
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
                if is_checked(seen) && at_recorded.is_some_and(is_vacated) =>
            {
                address
            }
            (None, _) => recorded,
        };
        routes.addresses.insert(node, address.to_owned());
    }
    routes
}

/// Whether a member that did not respond at its recorded address can be considered gone from it.
fn is_vacated(recorded: &Observation) -> bool {
    match &recorded.outcome {
        Outcome::Pending => false,
        Outcome::Responded(hello) => !hello.view.is_loading,
        Outcome::Down => true,
        Outcome::Unresolved | Outcome::Unreachable => {
            recorded.probed_at >= recorded.since + MOVE_TIMEOUT
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::hello::tests::member;
    use nacre_runtime::executor::now;
    use std::time::Duration;

    /// Returns the resolved address of member 2, recorded at "old", and whether "new" is a
    /// duplicate of it. `home` is the outcome of probing "old" at second `probed_s`; "new" was
    /// first seen at second 1.
    fn locate(home: Outcome, probed_s: u64) -> (String, bool) {
        let start = now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let outcome = Outcome::Responded(Box::new(member("new", 2, 7)));
        let observations = Observations::from([
            (
                "old".to_owned(),
                Observation { outcome: home, probed_at: at(probed_s), since: start },
            ),
            ("new".to_owned(), Observation { outcome, probed_at: at(1), since: at(1) }),
        ]);
        let own = (Identity { node: 1, cluster: 7 }, "own");
        let routes = resolve(own, [(1, "own"), (2, "old")].into_iter(), &observations);
        (routes.addresses[&2].clone(), routes.duplicates.contains(&(2, "new".to_owned())))
    }

    #[test]
    fn a_member_has_moved_only_if_it_is_gone_from_its_recorded_address() {
        let responded = |address, node| Outcome::Responded(Box::new(member(address, node, 7)));
        for (home, probed_s, address, is_copy) in [
            (Outcome::Down, 2, "new", false),
            (Outcome::Down, 0, "old", false),
            (Outcome::Pending, 2, "old", false),
            (Outcome::Unreachable, 2, "old", false),
            (Outcome::Unreachable, 20, "new", false),
            (responded("old", 2), 2, "old", true),
            // The response may predate a quick move.
            (responded("old", 2), 0, "old", false),
            // Another member has taken the address.
            (responded("old", 3), 2, "new", false),
            // The same process responds at both addresses, so it is not a duplicate.
            (responded("new", 2), 2, "new", false),
        ] {
            let case = format!("{home:?} at {probed_s} s");
            assert_eq!(locate(home, probed_s), (address.to_owned(), is_copy), "{case}");
        }
    }
}
