//! Settings of a cluster: its members, which of them this node is, and the secret they share.

use super::inventory::{IgnoreReason, IgnoredSetting};
use super::own_address::find_own_address;
use super::{Reader, Settings, Sources, members};
use crate::settings::keys;
use crate::settings::source::{NOT_SHOWN, Origin, SettingError};
use crate::settings::text::read_bounded;
use nacre_node::cluster::Secret;
use nacre_node::cluster::bootstrap::Policy;
use nacre_node::cluster::limits::{MEMBERS_MAX, PORT_OFFSET};
use nacre_proto::charset;
use nacre_storage::raft::timing::Timing;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The name by which error messages refer to the member list file.
const LIST_FILE: &str = "cluster.conf";

/// Length at which an invalid list is truncated in messages.
const LIST_CHARS_MAX: usize = 200;

#[derive(Debug, Clone)]
pub struct ClusterSettings {
    /// This node's address, spelled as in the member list.
    pub(crate) address: String,
    /// The `host:port` HTTP addresses of all members, sorted.
    pub(crate) members: Vec<String>,
    /// The listen addresses for connections from other nodes.
    pub(crate) listen: Vec<SocketAddr>,
    pub(crate) secret: Secret,
    /// The secret's file, if any; reloaded at run time.
    pub(crate) secret_file: Option<PathBuf>,
    pub(crate) unreachable_retention_ms: u64,
    /// Whether clients are redirected to nodes with fewer connections.
    pub(crate) rebalances_clients: bool,
    pub(crate) bootstrap: Policy,
    pub(crate) timing: Timing,
}

#[derive(Debug, Clone)]
pub struct AddressServer {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) path: String,
    pub(crate) tries: u32,
}

impl AddressServer {
    pub fn url(&self) -> String {
        let Self { host, port, path, .. } = self;
        format!("http://{}{path}", nacre_transport::outbound::authority(host, Some(*port)))
    }
}

pub(super) fn read_address_server(
    reader: &mut Reader<'_>,
    settings: &Settings,
) -> Option<AddressServer> {
    let (kind, _) = reader.text(&keys::LOOKUP);
    if reader.flag(&keys::STANDALONE) || !kind.eq_ignore_ascii_case("address-server") {
        return None;
    }
    let path = match reader.text(&keys::ADDRESS_SERVER_PATH).0 {
        path if path.is_empty() => format!("{}/serverlist", settings.context_path),
        path if path.starts_with('/') => path,
        path => format!("/{path}"),
    };
    Some(AddressServer {
        host: reader.text(&keys::ADDRESS_SERVER).0,
        port: reader.integer(&keys::ADDRESS_SERVER_PORT) as u16,
        path,
        tries: reader.integer(&keys::ADDRESS_SERVER_TRIES) as u32,
    })
}

/// Whether the node is meant to be a member, even if its cluster settings are invalid.
pub(super) fn is_configured(
    reader: &mut Reader<'_>,
    sources: &Sources,
    settings: &Settings,
) -> bool {
    let has_peers = member_list(reader, sources, settings).is_some_and(|(list, ..)| list.len() > 1);
    !reader.flag(&keys::STANDALONE) && (has_peers || settings.address_server.is_some())
}

/// Reads the cluster settings; `None` if the node is standalone.
pub(super) fn read(
    reader: &mut Reader<'_>,
    sources: &Sources,
    settings: &Settings,
) -> Option<ClusterSettings> {
    // With `nacos.standalone`, Nacos ignores all other membership settings.
    if reader.flag(&keys::STANDALONE) {
        return None;
    }
    let (members, key, origin) = member_list(reader, sources, settings)?;
    let members_min = if reader.flag(&keys::SINGLE_MEMBER) { 1 } else { 2 };
    if members.len() < members_min {
        return None;
    }
    let reject = |reader: &mut Reader<'_>, reason: String| {
        let value = members.iter().cloned().collect::<Vec<_>>().join(",");
        reader.push_error(SettingError {
            key: key.to_owned(),
            value,
            origin: origin.clone(),
            reason,
        });
    };
    if members.len() > MEMBERS_MAX {
        reject(
            reader,
            format!("too many members ({}); allowed: at most {MEMBERS_MAX}", members.len()),
        );
        return None;
    }
    let secret = match read_cluster_secret(reader) {
        Some(Ok(secret)) => secret,
        Some(Err(())) => return None,
        None => {
            let reason = "a cluster requires a shared secret: create one with openssl rand \
                       -base64 48, and set it on every node in NACRE_CLUSTER_SECRET, or \
                       in the file that nacre.cluster.secret.file names; allowed without a secret: \
                       one member, or nacos.standalone=true";
            reject(reader, reason.to_owned());
            return None;
        }
    };
    // The listen addresses are incomplete, which is an error already.
    if !reader.dns_failures.is_empty() {
        return None;
    }
    let address = match find_own_address(reader, &members, &settings.http) {
        Ok(address) => address,
        Err(reason) => {
            reject(reader, reason);
            return None;
        }
    };
    let listen = settings
        .http
        .iter()
        .map(|at| SocketAddr::new(at.ip(), at.port().saturating_add(PORT_OFFSET)));
    Some(ClusterSettings {
        address,
        listen: listen.collect(),
        members: members.into_iter().collect(),
        secret,
        secret_file: read_secret_file_path(reader),
        unreachable_retention_ms: reader.integer(&keys::UNREACHABLE_RETENTION),
        rebalances_clients: reader.flag(&keys::BALANCE),
        bootstrap: read_bootstrap_policy(reader),
        timing: read_raft_timing(reader),
    })
}

fn read_bootstrap_policy(reader: &mut Reader<'_>) -> Policy {
    match reader.text(&keys::BOOTSTRAP).0.to_ascii_lowercase().as_str() {
        "majority" => Policy::Majority,
        "never" => Policy::Never,
        _ => Policy::All,
    }
}

fn read_raft_timing(reader: &mut Reader<'_>) -> Timing {
    let heartbeat = Duration::from_millis(reader.integer(&keys::RAFT_HEARTBEAT));
    let election = Duration::from_millis(reader.integer(&keys::RAFT_ELECTION));
    let ratio = Timing::HEARTBEATS_PER_ELECTION_MIN;
    if election < heartbeat * ratio {
        let is_configured = reader.valid_value(&keys::RAFT_ELECTION).is_some();
        let key = if is_configured { &keys::RAFT_ELECTION } else { &keys::RAFT_HEARTBEAT };
        let (value, origin) = reader.text(key);
        let (election, heartbeat) = (keys::RAFT_ELECTION.name, keys::RAFT_HEARTBEAT.name);
        let reason =
            format!("{election} is too short; allowed: at least {ratio} times {heartbeat}");
        reader.reject(key, &value, origin, reason);
    }
    Timing { heartbeat, election }
}

/// Returns the member list, with the key or file that defines it and its origin.
fn member_list(
    reader: &mut Reader<'_>,
    sources: &Sources,
    settings: &Settings,
) -> Option<(BTreeSet<String>, &'static str, Origin)> {
    let configured =
        settings.address_server.is_none().then(|| reader.valid_value(&keys::MEMBERS)).flatten();
    let configured = configured.map(|(text, origin)| (text, keys::MEMBERS.name, origin));
    let files = sources.member_files.iter().map(|(path, text)| {
        (text.clone(), LIST_FILE, Origin::File { path: path.clone(), line: 0 })
    });
    for (text, key, origin) in configured.into_iter().chain(files) {
        match members::parse(&text) {
            Ok(list) if list.is_empty() => {}
            Ok(list) => return Some((list, key, origin)),
            Err(error) => {
                let value = text.trim().chars().take(LIST_CHARS_MAX).collect();
                reader.push_error(SettingError {
                    key: key.to_owned(),
                    value,
                    origin,
                    reason: error.to_string(),
                });
                return None;
            }
        }
    }
    None
}

/// The member list files that differ from the list in use.
pub(super) fn unused_member_lists(
    reader: &mut Reader<'_>,
    sources: &Sources,
    settings: &Settings,
) -> Vec<IgnoredSetting> {
    let (used, reason) = match reader.flag(&keys::STANDALONE) {
        true => (None, "nacos.standalone is true"),
        false => (member_list(reader, sources, settings), "another member list takes precedence"),
    };
    let is_used = |list: BTreeSet<String>| {
        list.is_empty() || used.as_ref().is_some_and(|(members, ..)| *members == list)
    };
    let files = sources.member_files.iter();
    let unused = files.filter(|(_, text)| !members::parse(text).is_ok_and(is_used));
    let ignored = unused.map(|(path, _)| IgnoredSetting {
        name: LIST_FILE.to_owned(),
        origin: Origin::File { path: path.clone(), line: 0 },
        reason: IgnoreReason::UnreadFile(reason),
    });
    ignored.collect()
}

pub fn read_secret_file(path: &Path) -> Result<String, String> {
    let bytes = read_bounded(path).map_err(|error| error.to_string())?;
    charset::decode(&bytes).map(String::from).map_err(|reason| reason.to_string())
}

fn read_secret_file_path(reader: &mut Reader<'_>) -> Option<PathBuf> {
    let (path, _) = reader.valid_value(&keys::CLUSTER_SECRET_FILE)?;
    Some(path).filter(|path| !path.is_empty()).map(PathBuf::from)
}

/// Reads the cluster secret; `None` if none is set, `Err` if it is invalid.
fn read_cluster_secret(reader: &mut Reader<'_>) -> Option<Result<Secret, ()>> {
    let (text, key, value, origin) = match reader.valid_value(&keys::CLUSTER_SECRET_FILE) {
        Some((path, origin)) if !path.is_empty() => match read_secret_file(Path::new(&path)) {
            Ok(text) => (text, &keys::CLUSTER_SECRET_FILE, path, origin),
            Err(reason) => {
                let reason = format!("{reason}; allowed: a file with the secret in its first line");
                reader.reject(&keys::CLUSTER_SECRET_FILE, &path, origin, reason);
                return Some(Err(()));
            }
        },
        _ => {
            let (text, origin) = reader.valid_value(&keys::CLUSTER_SECRET)?;
            (text, &keys::CLUSTER_SECRET, NOT_SHOWN.to_owned(), origin)
        }
    };
    match Secret::parse(&text) {
        Ok(secret) => Some(Ok(secret)),
        Err(error) => {
            reader.reject(key, &value, origin, error.to_string());
            Some(Err(()))
        }
    }
}
