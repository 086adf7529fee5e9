//! Checks registrations of ephemeral instances against the memory budget and the quotas.

use crate::budget::usage::Amount;
use crate::budget::{BudgetRejection, quota};
use crate::key::{ClientKey, ServiceKey};
use crate::naming::host::store::HostTotals;
use crate::naming::host::{Publication, estimate_list_bytes};
use crate::naming::publishers::{Publishers, footprint};
use crate::owner::context::Context;

/// Checks a local client's registration against the memory budget and quotas. `publisher` is `None`
/// for a new HTTP client. A reconnecting client is still listed under its old connection, so a
/// registration is admitted as a replacement if exactly one existing one has the same addresses.
///
/// Lists are built on demand, so they are not charged. But a service may grow only while there is
/// room for two copies of its list: the previous one is still being sent while the next is built.
pub(super) fn admit_publication(
    cx: &Context<'_>,
    key: &ServiceKey,
    publisher: Option<ClientKey>,
    publication: &Publication,
) -> Result<(), BudgetRejection> {
    let publishers = cx.services.service(key).map(|service| &service.publishers);
    admit_among(cx, key, publishers, publisher, publication)
}

/// Like [`admit_publication`], for a caller that has looked up the service's publishers.
pub(super) fn admit_among(
    cx: &Context<'_>,
    key: &ServiceKey,
    publishers: Option<&Publishers>,
    publisher: Option<ClientKey>,
    publication: &Publication,
) -> Result<(), BudgetRejection> {
    let budget = cx.env.tables.budget();
    let list_bytes = |it: HostTotals| estimate_list_bytes(key, it.instances, it.text_bytes);
    let mut new = HostTotals::from_hosts(publication.hosts());
    let listed_bytes = list_bytes(new) + publishers.map_or(0, |it| list_bytes(it.store().totals()));
    let check = |growth, listed_bytes: usize| {
        let pending = (Amount::default(), 2 * listed_bytes as u64);
        budget.check_growth(quota::quota_account(key), growth, pending)
    };

    // Most registrations fit even if they share no metadata and replace nothing.
    let Err(rejection) = check(footprint(key, 1, new), listed_bytes) else { return Ok(()) };
    let Some(publishers) = publishers else { return Err(budget.count_rejection(rejection)) };

    let own = publisher.and_then(|publisher| publishers.get(publisher));
    let replaced = own.or_else(|| {
        let fits_meanwhile = budget.can_buffer(new.held_bytes as u64);
        only_publication_at_addresses(publishers, publication).filter(|_| fits_meanwhile)
    });
    if replaced == Some(publication) {
        return Ok(());
    }

    let old = HostTotals::from_hosts(replaced.map_or(&[], Publication::hosts));
    new.held_bytes = publishers.store().held_bytes_if_added(publication.hosts());
    let mut growth = footprint(key, 1, new) - footprint(key, replaced.is_some().into(), old);
    if list_bytes(new) > list_bytes(old) {
        growth.instance_bytes = growth.instance_bytes.max(1);
    }
    let checked = check(growth, listed_bytes - list_bytes(old));
    checked.map_err(|rejection| budget.count_rejection(rejection))
}

fn only_publication_at_addresses<'a>(
    publishers: &'a Publishers,
    publication: &Publication,
) -> Option<&'a Publication> {
    let hosts = publication.hosts();
    let first = hosts.first()?;
    let others = publishers.at_address(first.ip(), first.port()).map(|it| it.publication);
    let mut same = others.filter(|other| {
        let mut pairs = other.hosts().iter().zip(hosts);
        other.hosts().len() >= hosts.len()
            && pairs.all(|(other, host)| other.has_addr(host.ip(), host.port()))
    });
    same.next().filter(|_| same.next().is_none())
}
