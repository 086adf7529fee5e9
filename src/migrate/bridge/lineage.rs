//! Checks in the servers' histories that a change of a config descends from its baseline.
//!
//! A newer revision alone does not prove that. A server that was restored issues new revisions for
//! edits of its outdated content, and an outdated baseline does not know that the target has
//! already had the change and was rolled back since.

use super::journal::Digest;
use super::options::index;
use crate::configs::Name;
use crate::http::HttpError;
use crate::side::Server;
use nacre_reconcile::{Baseline, Conflict, Decision, Observation, Replica, decide};

/// The conflict that forbids the write which [`decide`] allows, if there is one.
pub fn check(
    sides: [&Server; 2],
    name: &Name,
    baseline: &Baseline<Digest>,
    observed: &Observation<Digest>,
) -> Result<Option<Conflict>, HttpError> {
    let (Decision::Copy { to: target } | Decision::Delete { from: target }) =
        decide(Some(baseline), observed)
    else {
        return Ok(None);
    };
    let settled = observed.before_write(Some(baseline), target);
    let (Some(settled), Some(replaced)) = (settled, observed.version(target).digest) else {
        return Ok(None);
    };
    let has_held = |side: Replica, digest: Digest| {
        let since = settled.revision(side);
        match observed.version(side).revision > since {
            true => sides[index(side)].had_content(name, digest.content, since.unwrap_or(0)),
            false => Ok(false),
        }
    };
    let source = target.other();
    if !has_held(source, replaced)? {
        return Ok(Some(Conflict::RolledBack(source)));
    }
    // History rows are compared by content, so they say nothing about a change of attributes.
    let written = observed.version(source).digest.filter(|it| it.content != replaced.content);
    let was_reverted = written.map(|digest| has_held(target, digest)).transpose()?;
    Ok((was_reverted == Some(true)).then_some(Conflict::BothChanged))
}
