//! `nacre config history --key`: who has changed a key, and when.

use crate::args::HistoryArgs;
use crate::client::Session;
use crate::config::api::Key;
use crate::error::Error;
use crate::key_text::change_text;
use crate::output::{note, pluralize, table, time_cell};
use nacre_messages::keys::{KeyHistory, KeyRevision};
use nacre_messages::requests::GetKeyHistory;
use nacre_messages::to_json;

pub fn run(session: &Session, args: &HistoryArgs, key: &str) -> Result<(), Error> {
    let config = Key::from(&args.name);
    let limit = args.limit as usize;

    let mut all = KeyHistory { next: Some(String::new()), ..KeyHistory::default() };
    while let Some(from) = all.next.take().filter(|_| all.revisions.len() <= limit) {
        let page = session.client.send(&GetKeyHistory {
            data_id: config.data_id.clone(),
            group_name: config.group.clone(),
            namespace: session.namespace_param(),
            key: key.to_owned(),
            from: Some(from),
            show_secrets: args.secrets.show_secrets,
        })?;
        all.revisions.extend(page.revisions);
        all.searched += page.searched;
        all.next = page.next;
    }

    if all.revisions.is_empty() {
        return Err(Error::NotFound(match all.searched {
            0 => format!("{config} has no history"),
            count => format!(
                "{key} has not changed in the history of {config}, which has {}",
                pluralize(count, "write")
            ),
        }));
    }
    if all.revisions.len() > limit {
        all.revisions.truncate(limit);
        note(&format!("{key} has more than {limit} changes; raise --limit to list them"));
    }

    let header = ["ID", "TIME (UTC)", "USER", "ADDRESS?", "CHANGE", "COMMENT"];
    session
        .output
        .print(&to_json(&all.revisions), || table(header, all.revisions.iter().flat_map(rows)))
}

fn rows(revision: &KeyRevision) -> impl Iterator<Item = [String; 6]> {
    let KeyRevision { id, time, user, address, comment, changes, problem } = revision;
    let unknown = problem.iter().map(|problem| format!("unknown: {}", problem.text));

    changes.iter().map(change_text).chain(unknown).map(|change| {
        [id.clone(), time_cell(*time), user.clone(), address.clone(), change, comment.clone()]
    })
}
