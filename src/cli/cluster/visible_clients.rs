//! `nacre inspect clients` without the on-call permission, from the console's filtered list.

use super::{Missing, command_error, member_address};
use nacre_admin::commands::lists::table::Listing;
use nacre_admin::commands::wire::{CommandError, ListRequest, ROWS_MAX};
use nacre_messages::clients::ClientPageRow;
use nacre_messages::lists::{ListEnd, ListedClient, RowOrigin};
use nacre_messages::requests::ListClients;
use nacre_remote::client::Client;
use nacre_remote::output::note;

pub fn list(client: &Client, listing: &ListRequest) -> Result<Listing<ListedClient>, CommandError> {
    note("only the clients of readable names are listed; all need the on-call permission");
    let limit = listing.limit.clamp(1, ROWS_MAX);
    let is_wanted = |row: &ClientPageRow| {
        listing.namespace.as_ref().is_none_or(|id| *id == row.client.namespace)
    };

    let mut missing = Missing::default();
    let mut rows = Vec::new();
    let mut next = Some(listing.from.clone().unwrap_or_default());
    while let Some(from) = next.as_deref().filter(|_| rows.len() < limit) {
        let request = ListClients {
            text: Some(listing.name.clone()),
            from: Some(from.to_owned()),
            page_size: i32::try_from(limit - rows.len()).ok(),
            ..ListClients::default()
        };
        let page = client.send(&request).map_err(command_error)?;

        for node in page.silent {
            missing.nodes.insert(node, "it does not respond".into());
        }
        rows.extend(page.rows.into_iter().filter(is_wanted).map(to_listed));
        next = page.next;
    }
    Ok(Listing { rows, end: ListEnd { next, gaps: missing.into_gaps() } })
}

fn to_listed(ClientPageRow { client, node }: ClientPageRow) -> ListedClient {
    ListedClient {
        id: client.client_id,
        ip: client.ip,
        version: client.version,
        app: client.app_name,
        module: client.module,
        tenant: client.namespace_id,
        namespace: Some(client.namespace),
        user: Some(client.user),
        publishes: client.publishes,
        subscribes: client.subscribes,
        listens: client.listens,
        silent_ms: client.silent_ms,
        congested: client.does_not_read,
        core: None,
        origin: Some(RowOrigin { node: member_address(&node) }),
    }
}
