//! Checks compare-and-swap writes: each replaces exactly the value that its writer read, so the
//! values of one config form a chain.

use std::collections::{HashMap, HashSet};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CasOutcome {
    Applied,
    Conflict,
    /// There was no response, or the response does not say whether the write was applied.
    Unknown,
}

/// One attempt to replace a value with a new, unique one.
#[derive(Debug)]
pub struct CasAttempt {
    pub replaced: String,
    pub written: String,
    pub outcome: CasOutcome,
}

/// Follows the chain from the last value back to the first. Fails if an acknowledged write is
/// missing from it, or a rejected write is in it.
pub fn check_cas_chain(first: &str, last: &str, swaps: &[CasAttempt]) -> Result<(), String> {
    let by_written: HashMap<&str, &CasAttempt> =
        swaps.iter().map(|swap| (swap.written.as_str(), swap)).collect();
    let (mut current, mut chain) = (last, HashSet::new());
    while let Some(swap) = by_written.get(current) {
        if !chain.insert(current) {
            return Err(format!("{current} was written twice"));
        }
        current = &swap.replaced;
    }
    if current != first {
        return Err(format!("the chain begins with {current}, not with {first}"));
    }
    let is_wrong = |swap: &&CasAttempt| match swap.outcome {
        CasOutcome::Applied => !chain.contains(swap.written.as_str()),
        CasOutcome::Conflict => chain.contains(swap.written.as_str()),
        CasOutcome::Unknown => false,
    };
    swaps.iter().find(is_wrong).map_or(Ok(()), |swap| Err(format!("{swap:?} against {last}")))
}

#[test]
fn lost_writes_and_wrong_responses_are_detected() {
    let swap = |replaced: &str, written: &str, outcome| CasAttempt {
        replaced: replaced.to_owned(),
        written: written.to_owned(),
        outcome,
    };
    let chain = || vec![swap("a", "b", CasOutcome::Applied), swap("b", "c", CasOutcome::Unknown)];
    assert_eq!(check_cas_chain("a", "c", &chain()), Ok(()));
    assert_eq!(check_cas_chain("a", "b", &chain()), Ok(()));
    assert!(check_cas_chain("a", "a", &chain()).unwrap_err().contains("Applied"), "b is lost");
    let mut two = chain();
    two.push(swap("a", "d", CasOutcome::Applied));
    assert!(
        check_cas_chain("a", "c", &two).unwrap_err().contains("\"d\""),
        "two writes replaced the same value"
    );
    two[2].outcome = CasOutcome::Conflict;
    assert_eq!(check_cas_chain("a", "c", &two), Ok(()));
    assert!(check_cas_chain("a", "d", &two).is_err(), "d was rejected");
}
