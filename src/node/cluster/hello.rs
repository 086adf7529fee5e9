//! The handshake message that both sides send first on each connection.

use super::inbound::{InboundConnections, PeerIps};
use bytes::{Buf, BufMut, Bytes, TryGetError};
use nacre_runtime::executor::{lateness, now};
use nacre_shards::config::function_mode::FunctionMode;
use nacre_shards::distro::assessment::{AssessmentReport, ListState};
use nacre_shards::distro::item::RunId;
use nacre_shards::distro::late_members::LateMembers;
use nacre_shards::durable::version::{OLDEST, PREVIOUS_RELEASE, UNSET};
use nacre_shards::presence::Delay;
use nacre_storage::raft::network::PeerChannel;
use nacre_storage::raft::store::redb_file::Identity;
use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::time::Instant;

const MAGIC: u32 = 0x6e63_7231;

/// The cluster version that follows that of the previous release. It tells the two releases apart,
/// also while no command needs it. Fields appended to a message need no new version, because older
/// nodes ignore them.
pub const VERSION: u16 = OLDEST + 1;

const ADDRESS_BYTES_MAX: usize = 512;

/// This node's identity and status, as reported to peers.
#[derive(Debug)]
pub struct LocalNode {
    /// Host and HTTP port, as in the member list.
    pub address: String,
    /// A value that changes each time the process starts.
    pub incarnation: u64,
    pub list_checksum: u64,
    /// The node and cluster IDs. Set once the node belongs to a Raft group.
    pub identity: Cell<Option<Identity>>,
    /// The end of the period in which clients may reconnect. `None` until this node serves them.
    pub grace_ends_at: Cell<Option<Instant>>,
    pub clients: Cell<u64>,
    /// The replicated cluster version. Peers that do not support it are rejected.
    pub cluster_version: Cell<u16>,
    pub view: RefCell<ClusterView>,
    pub inbound: InboundConnections,
}

/// A node's view of its cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterView {
    /// The address of the leader, if the node is in contact with one.
    pub leader: Option<String>,
    /// The node is the leader but has lost contact with a quorum.
    pub is_quorum_lost: bool,
    pub is_ready: bool,
    pub applied: u64,
    pub voters: u16,
    pub membership_index: u64,
    /// The address of the node that, in this node's view, should bootstrap the cluster. Set only
    /// while this node has no data and may take part in a bootstrap.
    pub nominee: Option<String>,
    /// True if the node has data but is still loading it, so it cannot report its identity yet.
    pub is_loading: bool,
    /// True if the node lists instances from before its restart, whose clients may yet reconnect.
    pub awaits_clients: bool,
    /// The node's memory limit in bytes, reduced if its overhead is unusually high; 0 if unknown.
    pub memory_limit: u64,
    pub function_mode: FunctionMode,
    /// The node's report on how complete its instance lists are. `None` until the node has joined.
    pub report: Option<AssessmentReport>,
    /// The IP addresses from which peers are connected to the node. Sent only with a report.
    pub peer_ips: PeerIps,
    /// Addresses that have belonged to members, and no longer do. Sent only with a report.
    pub former_members: Vec<String>,
    /// How far the node is behind with its input. Sent only with a report.
    pub delay: Delay,
    /// Sent only with a report, and not by the previous release.
    pub usage: Option<Usage>,
}

/// How much a node has to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    /// The [work](nacre_shards::counts::ShardMetrics::client_work) of its clients.
    pub work: u64,
    /// The share of the last second in which its busiest core was running.
    pub busy_percent: u8,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hello {
    /// The [`VERSION`] of the node's release.
    pub version: u16,
    pub address: String,
    pub incarnation: u64,
    pub list_checksum: u64,
    pub identity: Option<Identity>,
    /// The node has served long enough for all its clients to have re-registered.
    pub is_settled: bool,
    pub clients: u64,
    pub is_serving: bool,
    pub view: ClusterView,
}

impl LocalNode {
    /// A node that belongs to no cluster yet, and serves no clients.
    pub fn new(address: String, incarnation: u64, list_checksum: u64) -> Self {
        Self {
            address,
            incarnation,
            list_checksum,
            identity: Cell::new(None),
            grace_ends_at: Cell::new(None),
            clients: Cell::new(0),
            cluster_version: Cell::new(UNSET),
            view: RefCell::default(),
            inbound: InboundConnections::default(),
        }
    }

    pub fn is_serving(&self) -> bool {
        self.grace_ends_at.get().is_some()
    }

    pub fn hello(&self) -> Hello {
        Hello {
            version: VERSION,
            address: self.address.clone(),
            incarnation: self.incarnation,
            list_checksum: self.list_checksum,
            identity: self.identity.get(),
            is_settled: self.grace_ends_at.get().is_some_and(|end| now() >= end),
            clients: self.clients.get(),
            is_serving: self.is_serving(),
            // Read the lateness now: a late node may respond before it has updated its view.
            view: ClusterView { delay: Delay::of(&lateness()), ..self.view.borrow().clone() },
        }
    }

    pub fn is_other_cluster(&self, other: &Hello) -> bool {
        self.identity
            .get()
            .zip(other.identity)
            .is_some_and(|(local, remote)| local.cluster != remote.cluster)
    }

    pub fn check_peer(&self, other: &Hello) -> Result<(), HelloError> {
        let required = self.cluster_version.get();
        if other.version < required {
            return Err(HelloError::ClusterVersion {
                address: other.address.clone(),
                supported: other.version,
                required,
            });
        }
        match (self.identity.get(), other.identity) {
            (Some(local), Some(remote)) if local.cluster != remote.cluster => {
                Err(HelloError::ForeignCluster {
                    peer: other.address.clone(),
                    peer_cluster: remote.cluster,
                    local: self.address.clone(),
                    local_cluster: local.cluster,
                })
            }
            _ => Ok(()),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HelloError {
    #[error("the handshake message is truncated")]
    Truncated,
    #[error("invalid handshake message: the peer is not a nacre node")]
    Magic,
    #[error("invalid address in the handshake message")]
    Address,
    #[error("unknown connection type {0}")]
    Lane(u8),
    #[error(
        "the peer runs a release before {PREVIOUS_RELEASE}, which supports only cluster version \
         {0}; upgrade it"
    )]
    OldRelease(u16),
    #[error(
        "{address} supports cluster version {supported}, but the cluster requires {required}; \
         upgrade it"
    )]
    ClusterVersion { address: String, supported: u16, required: u16 },
    #[error(
        "{peer} belongs to cluster {peer_cluster:032x} and {local} to cluster \
         {local_cluster:032x}; clusters do not merge"
    )]
    ForeignCluster { peer: String, peer_cluster: u128, local: String, local_cluster: u128 },
}

impl Hello {
    /// Returns the node's ID and incarnation, or `None` while it belongs to no cluster.
    pub fn run_id(&self) -> Option<RunId> {
        Some(RunId { node: self.identity?.node, incarnation: self.incarnation })
    }

    /// Whether the node's cluster has a leader.
    pub fn has_quorum(&self) -> bool {
        self.view.leader.is_some()
    }

    pub fn has_multi_node_quorum(&self) -> bool {
        self.has_quorum() && self.view.voters > 1
    }

    pub fn is_ready(&self) -> bool {
        self.view.is_ready
    }

    /// Whether clients may be redirected to the node, given the members that are `late`.
    pub fn accepts_clients(&self, late: &LateMembers) -> bool {
        let was_late = self.identity.is_some_and(|identity| late.contains(identity.node));
        self.is_ready() && self.view.delay == Delay::None && !was_late
    }

    /// Whether rebalancing may send clients to the node. A node that has just started is still
    /// gaining clients, and one without a quorum or complete instance lists is shedding them.
    pub fn accepts_rebalanced_clients(&self) -> bool {
        let report = self.view.report.as_ref();
        self.is_settled && report.is_none_or(|report| report.lists == ListState::Complete)
    }

    pub fn encode(&self, channel: PeerChannel) -> Bytes {
        let mut bytes = Vec::new();
        bytes.put_u32_le(MAGIC);
        bytes.put_u16_le(self.version);
        bytes.put_u8(channel as u8);
        write_prefixed_string(&mut bytes, &self.address);
        bytes.put_u64_le(self.incarnation);
        bytes.put_u64_le(self.list_checksum);
        let identity = self.identity.unwrap_or(Identity { node: 0, cluster: 0 });
        bytes.put_u64_le(identity.node);
        bytes.put_u128_le(identity.cluster);
        // Reserved.
        bytes.put_u16_le(0);
        bytes.put_u8(u8::from(self.is_settled));
        bytes.put_u64_le(self.clients);
        bytes.put_u8(u8::from(self.is_serving));
        self.view.encode(&mut bytes);
        bytes.into()
    }

    pub fn decode(mut bytes: Bytes) -> Result<(Self, PeerChannel), HelloError> {
        let truncated = |_| HelloError::Truncated;
        if bytes.try_get_u32_le().map_err(truncated)? != MAGIC {
            return Err(HelloError::Magic);
        }
        let version = bytes.try_get_u16_le().map_err(truncated)?;
        if version < OLDEST {
            return Err(HelloError::OldRelease(version));
        }
        let channel = match bytes.try_get_u8().map_err(truncated)? {
            0 => PeerChannel::Control,
            1 => PeerChannel::Bulk,
            2 => PeerChannel::Changes,
            channel => return Err(HelloError::Lane(channel)),
        };
        let address = read_prefixed_string(&mut bytes)?;
        let incarnation = bytes.try_get_u64_le().map_err(truncated)?;
        let list_checksum = bytes.try_get_u64_le().map_err(truncated)?;
        let node = bytes.try_get_u64_le().map_err(truncated)?;
        let cluster = bytes.try_get_u128_le().map_err(truncated)?;
        let identity = (node != 0).then_some(Identity { node, cluster });
        let _reserved = bytes.try_get_u16_le().map_err(truncated)?;
        let is_settled = bytes.try_get_u8().map_err(truncated)? != 0;
        let clients = bytes.try_get_u64_le().map_err(truncated)?;
        let is_serving = bytes.try_get_u8().map_err(truncated)? != 0;
        let view = ClusterView::decode(&mut bytes)?;
        Ok((
            Self {
                version,
                address,
                incarnation,
                list_checksum,
                identity,
                is_settled,
                clients,
                is_serving,
                view,
            },
            channel,
        ))
    }
}

impl ClusterView {
    fn encode(&self, out: &mut Vec<u8>) {
        write_prefixed_string(out, self.leader.as_deref().unwrap_or_default());
        out.put_u8(u8::from(self.is_quorum_lost));
        out.put_u8(u8::from(self.is_ready));
        out.put_u64_le(self.applied);
        out.put_u16_le(self.voters);
        out.put_u64_le(self.membership_index);
        write_prefixed_string(out, self.nominee.as_deref().unwrap_or_default());
        out.put_u8(u8::from(self.is_loading));
        out.put_u8(u8::from(self.awaits_clients));
        out.put_u64_le(self.memory_limit);
        out.put_u8(self.function_mode.bits());
        if let Some(report) = &self.report {
            // A late node cannot know that its lists are still complete.
            let is_outdated = self.delay != Delay::None && report.lists == ListState::Complete;
            out.put_u8(if is_outdated { ListState::Unknown } else { report.lists } as u8);
            out.put_u16_le(report.links);
            for nodes in [&report.reachable_voters, &report.sources] {
                out.put_u16_le(nodes.len() as u16);
                nodes.iter().for_each(|node| out.put_u64_le(*node));
            }
            self.encode_addresses(out);
            out.put_u8(match self.delay {
                Delay::None => 0,
                Delay::Long => 1,
                Delay::Short => 2,
            });
            if let Some(usage) = self.usage {
                out.put_u64_le(usage.work);
                out.put_u8(usage.busy_percent);
            }
        }
    }

    fn encode_addresses(&self, out: &mut Vec<u8>) {
        out.put_u16_le(self.peer_ips.len() as u16);
        for (address, ip) in &self.peer_ips {
            write_prefixed_string(out, address);
            write_prefixed_string(out, &ip.to_string());
        }

        out.put_u16_le(self.former_members.len() as u16);
        self.former_members.iter().for_each(|address| write_prefixed_string(out, address));
    }

    fn decode(bytes: &mut Bytes) -> Result<Self, HelloError> {
        let truncated = |_| HelloError::Truncated;
        let optional = |text: String| Some(text).filter(|text| !text.is_empty());
        Ok(Self {
            leader: optional(read_prefixed_string(bytes)?),
            is_quorum_lost: bytes.try_get_u8().map_err(truncated)? != 0,
            is_ready: bytes.try_get_u8().map_err(truncated)? != 0,
            applied: bytes.try_get_u64_le().map_err(truncated)?,
            voters: bytes.try_get_u16_le().map_err(truncated)?,
            membership_index: bytes.try_get_u64_le().map_err(truncated)?,
            nominee: optional(read_prefixed_string(bytes)?),
            is_loading: bytes.try_get_u8().map_err(truncated)? != 0,
            awaits_clients: bytes.try_get_u8().map_err(truncated)? != 0,
            memory_limit: bytes.try_get_u64_le().map_err(truncated)?,
            function_mode: FunctionMode::from_bits(bytes.try_get_u8().map_err(truncated)?),
            report: (!bytes.is_empty())
                .then(|| decode_report(bytes))
                .transpose()
                .map_err(truncated)?,
            peer_ips: decode_optional_list(bytes, decode_peer_ip)?,
            former_members: decode_optional_list(bytes, read_prefixed_string)?,
            delay: match bytes.try_get_u8() {
                Ok(0) | Err(_) => Delay::None,
                Ok(2) => Delay::Short,
                Ok(_) => Delay::Long,
            },
            usage: (!bytes.is_empty())
                .then(|| decode_usage(bytes))
                .transpose()
                .map_err(truncated)?,
        })
    }
}

/// Decodes a count and that many items. A message that has ended yields none.
fn decode_optional_list<T, L: FromIterator<T>>(
    bytes: &mut Bytes,
    decode_item: fn(&mut Bytes) -> Result<T, HelloError>,
) -> Result<L, HelloError> {
    let count = match bytes.is_empty() {
        true => 0,
        false => bytes.try_get_u16_le().map_err(|_| HelloError::Truncated)?,
    };
    (0..count).map(|_| decode_item(bytes)).collect()
}

fn decode_peer_ip(bytes: &mut Bytes) -> Result<(String, IpAddr), HelloError> {
    let address = read_prefixed_string(bytes)?;
    let ip = read_prefixed_string(bytes)?.parse().map_err(|_| HelloError::Address)?;
    Ok((address, ip))
}

fn decode_usage(bytes: &mut Bytes) -> Result<Usage, TryGetError> {
    Ok(Usage { work: bytes.try_get_u64_le()?, busy_percent: bytes.try_get_u8()? })
}

fn decode_report(bytes: &mut Bytes) -> Result<AssessmentReport, TryGetError> {
    use ListState::{Complete, Incomplete, Isolated, Stale, Unknown};
    let states = [Unknown, Complete, Incomplete, Isolated, Stale];
    let lists = states.get(usize::from(bytes.try_get_u8()?)).copied().unwrap_or_default();
    let links = bytes.try_get_u16_le()?;
    let mut nodes = || -> Result<Vec<u64>, TryGetError> {
        (0..bytes.try_get_u16_le()?).map(|_| bytes.try_get_u64_le()).collect()
    };
    Ok(AssessmentReport { lists, links, reachable_voters: nodes()?, sources: nodes()? })
}

fn write_prefixed_string(out: &mut Vec<u8>, text: &str) {
    out.put_u16_le(text.len() as u16);
    out.put_slice(text.as_bytes());
}

fn read_prefixed_string(bytes: &mut Bytes) -> Result<String, HelloError> {
    let length = bytes.try_get_u16_le().map_err(|_| HelloError::Truncated)?;
    let length = usize::from(length);
    if length > ADDRESS_BYTES_MAX || length > bytes.len() {
        return Err(HelloError::Address);
    }
    String::from_utf8(bytes.split_to(length).to_vec()).map_err(|_| HelloError::Address)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// After a report: two empty lists of addresses, and no delay.
    const NOTHING_MORE: &[u8] = &[0; 5];

    pub fn member_hello(address: &str, node: u64, cluster: u128) -> Hello {
        Hello {
            version: VERSION,
            address: address.to_owned(),
            incarnation: 7,
            list_checksum: 8,
            identity: Some(Identity { node, cluster }),
            is_settled: true,
            clients: 10,
            is_serving: true,
            view: ClusterView::default(),
        }
    }

    #[test]
    fn hello_round_trips_and_truncated_hello_is_rejected() {
        let view = ClusterView {
            leader: Some("10.0.0.2:8848".to_owned()),
            is_quorum_lost: false,
            is_ready: true,
            applied: 11,
            voters: 3,
            membership_index: 5,
            nominee: None,
            is_loading: true,
            awaits_clients: true,
            memory_limit: 1 << 30,
            function_mode: FunctionMode::Config,
            ..ClusterView::default()
        };
        let hello = Hello { view, ..member_hello("10.0.0.1:8848", 1, 2) };
        let bytes = hello.encode(PeerChannel::Bulk);
        assert_eq!(Hello::decode(bytes.clone()), Ok((hello, PeerChannel::Bulk)));
        for length in 0..bytes.len() {
            assert!(Hello::decode(bytes.slice(..length)).is_err(), "{length} bytes");
        }
        let error = Hello::decode(Bytes::from_static(b"GET / HTTP/1.1\r\n\r\n")).unwrap_err();
        assert_eq!(error, HelloError::Magic);
    }

    /// Decodes fixed bytes, to detect a change of the wire format; see this directory's README.
    #[test]
    fn hello_of_the_previous_release_is_decoded_and_older_ones_are_refused() {
        let head = |version: u8| {
            let ids = [7, 8, 1, 2, 0].map(u64::to_le_bytes).concat();
            [&b"1rcn"[..], &[version, 0, 0], b"\x03\0a:1", &ids].concat()
        };
        let status = b"\x01\x0a\0\0\0\0\0\0\0\x01";
        let view = b"\x03\0b:2\0\x01\x0b\0\0\0\0\0\0\0\x03\0\x05\0\0\0\0\0\0\0\0\0\0\0";
        let rest = [&b"\0\0"[..], status, view, b"\0\0\0\x40\0\0\0\0\0"].concat();
        let decode = |version| Hello::decode([head(version), rest.clone()].concat().into());
        assert_eq!(decode(10), Err(HelloError::OldRelease(10)));

        let (hello, _) = decode(11).unwrap();
        let (leader, is_ready) = (Some("b:2".to_owned()), true);
        let (applied, voters, membership_index) = (11, 3, 5);
        let expected = ClusterView {
            leader,
            is_ready,
            applied,
            voters,
            membership_index,
            memory_limit: 1 << 30,
            ..ClusterView::default()
        };
        assert_eq!(hello.view, expected);
    }

    #[test]
    fn node_accepts_rebalanced_clients_only_when_settled_with_complete_instance_lists() {
        for (is_settled, lists, expected) in [
            (true, None, true),
            (true, Some(ListState::Complete), true),
            (true, Some(ListState::Isolated), false),
            (true, Some(ListState::Unknown), false),
            (false, Some(ListState::Complete), false),
        ] {
            let mut hello = Hello { is_settled, ..member_hello("a:1", 1, 2) };
            hello.view.report = lists.map(|lists| AssessmentReport { lists, ..Default::default() });
            assert_eq!(hello.accepts_rebalanced_clients(), expected, "{is_settled}, {lists:?}");
        }
    }

    #[test]
    fn assessment_report_is_encoded_after_the_fields_of_older_releases() {
        let report = AssessmentReport {
            lists: ListState::Incomplete,
            links: 1,
            reachable_voters: vec![5],
            sources: vec![],
        };
        let mut hello = member_hello("a:1", 1, 2);
        let older = hello.encode(PeerChannel::Control);
        hello.view.report = Some(report);
        let bytes = hello.encode(PeerChannel::Control);
        let short = [&older[..], b"\x02\x01\0\x01\0\x05\0\0\0\0\0\0\0\0\0"].concat();
        assert_eq!(bytes, [&short[..], NOTHING_MORE].concat());
        assert_eq!(Hello::decode(bytes.slice(..short.len() - 1)), Err(HelloError::Truncated));
        assert_eq!(Hello::decode(short.into()), Ok((hello, PeerChannel::Control)));
    }

    #[test]
    fn addresses_are_encoded_after_the_assessment_report() {
        let mut hello = member_hello("a:1", 1, 2);
        hello.view.report = Some(AssessmentReport::default());
        let older = hello.encode(PeerChannel::Control);

        hello.view.peer_ips.insert("b:2".to_owned(), "::1".parse().unwrap());
        hello.view.former_members.push("c:3".to_owned());
        let bytes = hello.encode(PeerChannel::Control);

        let report = older.strip_suffix(NOTHING_MORE).unwrap();
        assert_eq!(bytes, [report, b"\x01\0\x03\0b:2\x03\0::1\x01\0\x03\0c:3\0"].concat());
        assert!(Hello::decode(bytes.slice(..bytes.len() - 2)).is_err());
        assert_eq!(Hello::decode(bytes), Ok((hello, PeerChannel::Control)));
    }

    #[test]
    fn usage_is_encoded_last() {
        let mut hello = member_hello("a:1", 1, 2);
        hello.view.report = Some(AssessmentReport::default());
        let older = hello.encode(PeerChannel::Control);

        hello.view.usage = Some(Usage { work: 258, busy_percent: 7 });
        let bytes = hello.encode(PeerChannel::Control);

        assert_eq!(bytes, [&older[..], b"\x02\x01\0\0\0\0\0\0\x07"].concat());
        assert!(Hello::decode(bytes.slice(..bytes.len() - 1)).is_err());
        assert_eq!(Hello::decode(bytes), Ok((hello, PeerChannel::Control)));
    }

    #[test]
    fn late_node_appends_a_flag_and_reports_no_complete_lists() {
        let mut hello = member_hello("a:1", 1, 2);
        let older = hello.encode(PeerChannel::Control);

        let report = AssessmentReport { lists: ListState::Complete, ..Default::default() };
        hello.view.report = Some(report);
        hello.view.delay = Delay::Short;
        let bytes = hello.encode(PeerChannel::Control);
        assert_eq!(bytes, [&older[..], b"\0\0\0\0\0\0\0", b"\0\0\0\0\x02"].concat());

        let (decoded, _) = Hello::decode(bytes.clone()).unwrap();
        assert_eq!(decoded.view.delay, Delay::Short);
        let (without_flag, _) = Hello::decode(bytes.slice(..bytes.len() - 1)).unwrap();
        assert!(
            without_flag.view.delay == Delay::None && !without_flag.accepts_rebalanced_clients()
        );
    }

    #[test]
    fn nodes_of_different_clusters_reject_each_other() {
        let node = |cluster: Option<u128>| LocalNode {
            identity: Cell::new(cluster.map(|cluster| Identity { node: 1, cluster })),
            ..LocalNode::new("a:1".to_owned(), 1, 0)
        };
        assert!(
            node(Some(1))
                .check_peer(&node(Some(2)).hello())
                .unwrap_err()
                .to_string()
                .contains("do not merge")
        );
        assert!(node(Some(1)).check_peer(&node(Some(1)).hello()).is_ok());
        assert!(node(None).check_peer(&node(Some(2)).hello()).is_ok());
    }
}
