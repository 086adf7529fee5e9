//! Checks, in both servers' histories, that a config change was made on top of its sync baseline. A
//! newer revision is no proof: a restored server issues new revisions for edits of old content, and
//! an old baseline cannot show that the target already had the change and has since reverted it.

use super::journal::Digest;
use super::options::index;
use crate::configs::Name;
use crate::http::HttpError;
use crate::side::Server;
use nacre_reconcile::{Baseline, Conflict, Decision, Observation, Replica, decide};

/// Returns a conflict if the config histories show that the write chosen by [`decide`] is unsafe.
pub fn find_history_conflict(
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
    let settled = observed.baseline_before_write(Some(baseline), target);
    let (Some(settled), Some(replaced)) = (settled, observed.version(target).digest) else {
        return Ok(None);
    };
    let had_digest = |side: Replica, digest: Digest| {
        let since = settled.revision(side);
        match observed.version(side).revision > since {
            true => sides[index(side)].had_content_since(name, digest.content, since.unwrap_or(0)),
            false => Ok(false),
        }
    };
    let source = target.other();
    if !had_digest(source, replaced)? {
        return Ok(Some(Conflict::RolledBack(source)));
    }
    // History rows are compared by content only, so a reverted attribute change goes undetected.
    let written = observed.version(source).digest.filter(|it| it.content != replaced.content);
    let was_reverted = written.map(|digest| had_digest(target, digest)).transpose()?;
    Ok((was_reverted == Some(true)).then_some(Conflict::BothChanged))
}
