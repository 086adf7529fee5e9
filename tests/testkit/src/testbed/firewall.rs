//! Firewall rules for the connections between nodes. [`super::network`] applies them.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuleAction {
    /// Nothing is delivered, and no error is reported.
    Drop,
    /// The connection is reset. If the rule covers every new connection to a node, they are refused
    /// instead: the proxy cannot identify the source before accepting.
    Reject,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectionKind {
    /// Raft, probes, forwarded calls, and the control messages of instance replication.
    Control,
    CoreLink,
}

/// Whether a connection was opened before or after a rule was added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectionAge {
    Established,
    New,
}

/// Blocks both directions of the connections that match. `None` matches everything.
///
/// `Rule::DROP.to(2)` drops all inbound traffic to the peer port of node 2, and
/// `Rule::REJECT.from(0).to(1).kind(ConnectionKind::CoreLink)` resets the core links that node 0
/// opens to node 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    pub action: RuleAction,
    pub from: Option<usize>,
    pub to: Option<usize>,
    /// A connection's kind is known only from its first request, so a rule with a kind never blocks
    /// the handshake.
    pub kind: Option<ConnectionKind>,
    pub age: Option<ConnectionAge>,
}

impl Rule {
    pub const DROP: Self =
        Self { action: RuleAction::Drop, from: None, to: None, kind: None, age: None };
    pub const REJECT: Self = Self { action: RuleAction::Reject, ..Self::DROP };

    pub fn from(self, node: usize) -> Self {
        Self { from: Some(node), ..self }
    }

    pub fn to(self, node: usize) -> Self {
        Self { to: Some(node), ..self }
    }

    pub fn with_kind(self, with_kind: ConnectionKind) -> Self {
        Self { kind: Some(with_kind), ..self }
    }

    pub fn with_age(self, with_age: ConnectionAge) -> Self {
        Self { age: Some(with_age), ..self }
    }

    pub fn reversed(self) -> Self {
        Self { from: self.to, to: self.from, ..self }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Connection {
    /// The connection's sequence number, in the order of acceptance.
    pub number: u64,
    pub from: usize,
    pub to: usize,
    pub kind: Option<ConnectionKind>,
}

#[derive(Default)]
pub(super) struct Firewall {
    /// Each rule with the number of the first connection accepted after it was added.
    rules: Vec<(Rule, u64)>,
    accepted: u64,
}

impl Firewall {
    pub fn add(&mut self, rule: Rule) {
        self.rules.push((rule, self.accepted));
    }

    pub fn clear(&mut self) {
        self.rules.clear();
    }

    pub fn next_connection_number(&mut self) -> u64 {
        self.accepted += 1;
        self.accepted - 1
    }

    pub fn first_matching_action(&self, connection: Connection) -> Option<RuleAction> {
        let matches = |(rule, first_new): &&(Rule, u64)| {
            let age = if connection.number < *first_new {
                ConnectionAge::Established
            } else {
                ConnectionAge::New
            };
            rule.from.is_none_or(|from| from == connection.from)
                && rule.to.is_none_or(|to| to == connection.to)
                && rule.kind.is_none_or(|kind| Some(kind) == connection.kind)
                && rule.age.is_none_or(|expected| expected == age)
        };
        self.rules.iter().find(matches).map(|(rule, _)| rule.action)
    }

    pub fn rejects_new_connections_to(&self, node: usize) -> bool {
        self.rules.iter().any(|(rule, _)| {
            matches!(rule, Rule { action: RuleAction::Reject, from: None, kind: None, .. })
                && rule.to.is_none_or(|to| to == node)
                && rule.age != Some(ConnectionAge::Established)
        })
    }
}

const TLS_HEADER_BYTES: usize = 5;
const TLS_ENCRYPTED: u8 = 23;
/// Bytes that TLS adds to each encrypted record: the content type and the authentication tag.
const TLS_OVERHEAD_BYTES: usize = 17;
/// Size of a core link request: message header, service and slot range.
const LINK_REQUEST_BYTES: usize = 8 + 1 + 4;

/// Determines a connection's kind from the bytes that its client has `sent`. Returns `None` until
/// the first request.
///
/// The traffic is encrypted, but record lengths are visible. The first request is the third
/// encrypted record, after the end of the TLS handshake and the hello. A core link request is
/// recognized by its unique length.
pub(super) fn classify_connection(mut sent: &[u8]) -> Option<ConnectionKind> {
    let records = std::iter::from_fn(|| {
        let [content_type, _, _, high, low] = *sent.first_chunk::<TLS_HEADER_BYTES>()?;
        let length = usize::from(u16::from_be_bytes([high, low]));
        sent = sent.get(TLS_HEADER_BYTES + length..).unwrap_or_default();
        Some((content_type, length))
    });
    let (_, length) = records.filter(|(content_type, _)| *content_type == TLS_ENCRYPTED).nth(2)?;
    let is_link = length == LINK_REQUEST_BYTES + TLS_OVERHEAD_BYTES;
    Some(if is_link { ConnectionKind::CoreLink } else { ConnectionKind::Control })
}
