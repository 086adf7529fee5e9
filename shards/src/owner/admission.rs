//! Checks registrations of ephemeral instances against the memory budget and the quotas.

use crate::budget::{BudgetRejection, quota};
use crate::key::{ClientKey, ServiceKey};
use crate::naming::host::Publication;
use crate::owner::context::Context;

/// Publications of a service that are searched for the address of a rejected registration.
const SEARCHED_MAX: usize = 32_768;

/// Checks a local client's publication against the budget and quotas. `publisher` is `None` for a
/// new HTTP client.
///
/// A reconnecting client is still listed under its old connection. So a publication whose addresses
/// match exactly one existing publication counts as its replacement, and is admitted even at the
/// limit.
pub(super) fn admit(
    cx: &Context<'_>,
    key: &ServiceKey,
    publisher: Option<ClientKey>,
    publication: &Publication,
) -> Result<(), BudgetRejection> {
    let budget = cx.env.tables.budget();
    let check = |growth| budget.check_growth(quota::account(key), growth, Default::default());
    let new = publication.footprint(key);
    let Err(rejection) = check(new) else { return Ok(()) };
    let Some(service) = cx.services.service(key) else {
        return Err(budget.count_rejection(rejection));
    };
    let own = publisher.and_then(|publisher| service.publishers.get(publisher));
    let replaced = own.or_else(|| {
        let hosts = publication.hosts();
        let others = service.publishers.versions().take(SEARCHED_MAX).map(|(.., it)| it);
        let mut same = others.filter(|other| {
            let mut pairs = other.hosts().iter().zip(hosts);
            other.hosts().len() >= hosts.len()
                && pairs.all(|(other, host)| other.is_at(host.ip(), host.port()))
        });
        let only = same.next().filter(|_| same.next().is_none());
        only.filter(|_| budget.can_buffer(new.bytes() as u64))
    });
    let checked = replaced.map_or(Err(rejection), |old| check(new - old.footprint(key)));
    checked.map_err(|rejection| budget.count_rejection(rejection))
}
