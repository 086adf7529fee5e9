//! Reads the baselines that the server keeps for directories.

use super::order::ApplyLogEntry;
use crate::client::Session;
use crate::config::api::Key;
use crate::error::Error;
use crate::request::Encoded;
use nacre_messages::requests::GetBaselines;
use serde::Deserialize;

/// A server with an external database applies config batches, but keeps no baselines or changes.
pub const NO_BASELINES: &str = "the server stores configs in an external database";

/// A config's MD5 when it was last in sync with a source, such as a directory of files.
#[derive(Debug, Deserialize)]
pub struct SyncBaseline {
    #[serde(flatten)]
    pub key: Key,
    pub source: String,
    pub md5: String,
    /// True if this baseline's sync source was the last one to write the config.
    pub owner: bool,
}

#[derive(Debug, Deserialize)]
pub struct Baselines {
    /// Why the server keeps no baselines.
    pub unsupported: Option<String>,
    pub items: Vec<SyncBaseline>,
    pub applies: Vec<ApplyLogEntry>,
}

/// Fetches all baselines, and the entries of `source`'s apply log that overlap `group`.
pub fn fetch_baselines(
    session: &Session,
    group: Option<&str>,
    source: &str,
) -> Result<Baselines, Error> {
    let request = GetBaselines {
        namespace_id: session.namespace.clone(),
        group_name: group.map(str::to_owned),
        source: Some(source.to_owned()),
    };
    let all = session.client.send_encoded::<Baselines>(&Encoded::new(&request));
    let all = all.map_err(|error| error.context("failed to read the baselines"))?;

    match all.unsupported.as_deref() {
        None | Some("database") => Ok(all),
        Some(reason) => {
            Err(Error::Request(format!("the server keeps no baselines ({reason}); upgrade it")))
        }
    }
}
