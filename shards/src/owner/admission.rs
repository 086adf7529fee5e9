//! Checks registrations of ephemeral instances against the memory budget and the quotas.

use crate::budget::{BudgetRejection, quota};
use crate::key::{ClientKey, ServiceKey};
use crate::naming::host::Publication;
use crate::owner::context::Context;

/// Maximum publications scanned to find the one that an over-limit registration would replace.
const REPLACEMENT_SEARCH_MAX: usize = 32_768;

/// Checks a local client's registration against the memory budget and quotas. `publisher` is `None`
/// for a new HTTP client. A reconnecting client is still listed under its old connection, so a
/// registration is admitted as a replacement if exactly one existing one has the same addresses.
pub(super) fn admit_publication(
    cx: &Context<'_>,
    key: &ServiceKey,
    publisher: Option<ClientKey>,
    publication: &Publication,
) -> Result<(), BudgetRejection> {
    let budget = cx.env.tables.budget();
    let check = |growth| budget.check_growth(quota::quota_account(key), growth, Default::default());
    let new = publication.footprint(key);
    let Err(rejection) = check(new) else { return Ok(()) };
    let Some(service) = cx.services.service(key) else {
        return Err(budget.count_rejection(rejection));
    };
    let own = publisher.and_then(|publisher| service.publishers.get(publisher));
    let replaced = own.or_else(|| {
        let hosts = publication.hosts();
        let others = service.publishers.versioned().take(REPLACEMENT_SEARCH_MAX).map(|(.., it)| it);
        let mut same = others.filter(|other| {
            let mut pairs = other.hosts().iter().zip(hosts);
            other.hosts().len() >= hosts.len()
                && pairs.all(|(other, host)| other.has_addr(host.ip(), host.port()))
        });
        let only = same.next().filter(|_| same.next().is_none());
        only.filter(|_| budget.can_buffer(new.total_bytes() as u64))
    });
    let checked = replaced.map_or(Err(rejection), |old| check(new - old.footprint(key)));
    checked.map_err(|rejection| budget.count_rejection(rejection))
}
