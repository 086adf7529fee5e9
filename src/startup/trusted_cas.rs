//! Finds when the CAs expire with which this node verifies other servers.

use crate::settings::Settings;
use crate::settings::text::read_bounded;
use nacre_shards::config::table::Tables;
use nacre_sql::target::Encryption;
use nacre_transport::tls::{Deadline, ca_deadline, parse_certificates};

/// Blocks, because it reads the files that their users also read for each connection. Those users
/// report a file that is unreadable.
pub fn read_deadlines(settings: &Settings, tables: &Tables) -> Vec<(String, Deadline)> {
    let mut all = Vec::new();
    let mut add = |name: &str, deadline: Option<Deadline>| {
        all.extend(deadline.map(|deadline| (name.to_owned(), deadline)));
    };
    let parse = |content: &[u8]| ca_deadline(&parse_certificates(content).ok()?);

    for (key, deadline) in &settings.ca_deadlines {
        add(key, Some(*deadline));
    }
    for (name, site) in &tables.sharing().rules().sites.sites {
        add(&format!("site {name}"), parse(site.ca.as_bytes()));
    }

    let targets = settings.database.iter().flat_map(|database| &database.targets);
    let verified = targets.filter(|it| matches!(it.encryption, Encryption::Verified(_)));
    let files = verified.filter_map(|it| read_bounded(it.ca_file.as_ref()?).ok());
    add("db.url", files.filter_map(|content| parse(&content)).min());

    #[cfg(feature = "kubernetes")]
    if let Some(sync) = &settings.kubernetes {
        let cas: Vec<_> = sync.access.read_cas().into_iter().map(Into::into).collect();
        add("Kubernetes", ca_deadline(&cas));
    }
    all
}
