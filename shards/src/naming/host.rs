//! One published instance in compact form.
//!
//! An instance's JSON (`grpc-protocol.md` 2.4) is about 380 bytes, mostly keys and values that all
//! instances of the service share. A [`Host`] stores only the rest: 48 bytes, plus a string of 20
//! to 100 bytes and its metadata. The shared part is added when a list is encoded. Metadata that
//! the instances of a service repeat is stored once.

mod checked;
mod edit;
mod encoding;
pub mod mirror;
pub(crate) mod store;
mod text;

use crate::budget::usage::Amount;
use crate::key::{Core, ServiceKey};
use crate::naming::check::is_blank;
use crate::naming::digits::Decimal;
use crate::time::Now;
use checked::CheckOptIn;
pub use checked::{CheckStatus, KUBERNETES_METADATA_KEYS};
pub use edit::{Edit, cluster_or_default};
use nacre_proto::json;
use nacre_proto::naming::Instance;
use nacre_proto::text::Pairs;
use std::borrow::Cow;
use std::hash::{Hash, Hasher};
use text::Text;

/// The instances that one client has registered for one service. Replaces its previous publication.
#[derive(Debug, Clone, PartialEq)]
pub enum Publication {
    /// A single instance, registered by an `InstanceRequest`.
    One(Host),
    /// The instances registered by a `BatchInstanceRequest`; may be empty.
    Batch(Box<[Host]>),
}

impl Publication {
    /// Returns the instances in the order in which the client sent them.
    pub fn hosts(&self) -> &[Host] {
        match self {
            Publication::One(host) => std::slice::from_ref(host),
            Publication::Batch(hosts) => hosts,
        }
    }

    pub(super) fn hosts_mut(&mut self) -> &mut [Host] {
        match self {
            Publication::One(host) => std::slice::from_mut(host),
            Publication::Batch(hosts) => hosts,
        }
    }
}

/// A service instance. Equal hosts have the same JSON, so Nacos treats them as one instance.
#[derive(Debug, Clone)]
pub struct Host {
    port: i32,
    ip_bytes: u16,
    cluster_bytes: u16,
    id_bytes: u32,
    metadata_bytes: u32,
    weight_bits: u64,
    /// The concatenation of: ip, cluster (empty for `DEFAULT`), instance id (empty if derived),
    /// metadata as JSON (empty if none), and any non-default JSON members that follow the metadata.
    text: Text,
    healthy: bool,
    enabled: bool,
    /// False if the client sent no ip, which is then omitted from the JSON.
    has_ip: bool,
    is_json_safe: bool,
    /// True if the host has an ip and the defaults in [`COMMON_JSON`]: weight 1, healthy, enabled,
    /// ephemeral, and in the default cluster.
    is_common: bool,
    /// False for a persistent instance, which is stored in the Raft log.
    ephemeral: bool,
    opt_in: CheckOptIn,
    id: IdForm,
}

// Keep these types small, because a node may hold millions of them.
const _: () = assert!(size_of::<Host>() <= 48);
const _: () = assert!(size_of::<Publication>() <= 48);

/// Compares values, however the metadata is stored.
impl PartialEq for Host {
    fn eq(&self, other: &Self) -> bool {
        let numbers = |host: &Self| {
            let lengths = (host.ip_bytes, host.cluster_bytes, host.id_bytes, host.metadata_bytes);
            let flags = (host.healthy, host.enabled, host.has_ip, host.ephemeral);
            (host.port, host.weight_bits, lengths, flags, host.opt_in, host.id)
        };
        let has_same_text = || {
            self.address_and_id() == other.address_and_id()
                && self.custom_json_fields() == other.custom_json_fields()
                && self.metadata() == other.metadata()
        };
        numbers(self) == numbers(other)
            && (self.text.is_same_allocation(&other.text) || has_same_text())
    }
}

impl Eq for Host {}

/// Hashes every field that can take many values, so that clients cannot craft colliding instances.
impl Hash for Host {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let lengths = u64::from(self.ip_bytes) << 48
            | u64::from(self.cluster_bytes) << 32
            | u64::from(self.id_bytes);
        self.address_and_id().hash(state);
        self.metadata().hash(state);
        state.write_u64(lengths);
        state.write_u64(u64::from(self.metadata_bytes) << 32 | u64::from(self.port as u32));
        state.write_u64(self.weight_bits);
    }
}

/// How an instance's id is stored, or derived when its JSON is written (`naming.md` 4.3, 18).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum IdForm {
    /// The id is stored in `Host::text`: it is client-chosen, a snowflake id, or a special case.
    Text,
    /// The id is derived as `ip#port#null#group@@service`, because the client sent no cluster.
    Null,
    /// The id is derived as `ip#port##group@@service`, because the client sent an empty cluster.
    Empty,
    /// The id is derived as `ip#port#cluster#group@@service`.
    Cluster,
}

/// Maximum bytes of an ip or a cluster name; reachable only if the parameter check is off.
pub const FIELD_BYTES_MAX: usize = u16::MAX as usize;

/// Estimates the JSON of `instances` whose strings have `text_bytes` in all.
pub(crate) fn estimate_list_bytes(
    service: &ServiceKey,
    instances: usize,
    text_bytes: usize,
) -> usize {
    /// Size of the field names and default values of one instance in a list's JSON.
    const LIST_ENTRY_JSON_BYTES: usize = 320;
    instances * (LIST_ENTRY_JSON_BYTES + 2 * service.grouped().len()) + text_bytes
}

/// The cluster name that is used if an instance specifies none.
pub const DEFAULT_CLUSTER: &str = "DEFAULT";

/// Metadata keys under which Nacos stores its own values while an instance is published. They are
/// never shown as metadata (`naming.md` 4.1).
const RESERVED_KEYS: [&str; 3] =
    ["customInstanceId", "publishInstanceWeight", "publishInstanceEnable"];

pub const HEART_BEAT_INTERVAL: &str = "preserved.heart.beat.interval";
pub const HEART_BEAT_TIMEOUT: &str = "preserved.heart.beat.timeout";
pub const IP_DELETE_TIMEOUT: &str = "preserved.ip.delete.timeout";
const ID_GENERATOR: &str = "preserved.instance.id.generator";

const SNOWFLAKE: &str = "snowflake";

/// The JSON between `port` and the value of `serviceName`, for a host with default values.
const COMMON_JSON: &str = concat!(
    r#","weight":1.0,"healthy":true,"enabled":true,"ephemeral":true,"#,
    r#""clusterName":"DEFAULT","serviceName":""#
);
/// The JSON that follows `metadata`, for a host with the default heartbeat times.
const TIMES_JSON: &str = concat!(
    r#","instanceHeartBeatInterval":5000,"instanceHeartBeatTimeOut":15000,"#,
    r#""ipDeleteTimeout":30000"#
);
/// The default `instanceIdGenerator` field, which follows [`TIMES_JSON`] in hosts without metadata.
const GENERATOR_JSON: &str = r#","instanceIdGenerator":"simple""#;
/// Bytes of JSON keys and punctuation in one host, not counting the `#` separators of a derived id.
const FIXED_BYTES: usize = r#"{"instanceId":"","ip":"","port":","metadata":}"#.len();

/// `group@@service`, escaped for a JSON string; built once per view.
#[derive(Debug)]
pub struct EscapedName(Vec<u8>);

impl EscapedName {
    pub fn new(service: &ServiceKey) -> Self {
        let mut text = Vec::with_capacity(service.grouped().len());
        json::write_escaped(&mut text, service.grouped());
        Self(text)
    }
}

/// An instance's heartbeat interval, and the timeouts after which it is unhealthy and deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeartbeatTimes {
    pub interval_ms: i64,
    pub timeout_ms: i64,
    pub delete_ms: i64,
}

impl HeartbeatTimes {
    pub const DEFAULT: Self = Self { interval_ms: 5_000, timeout_ms: 15_000, delete_ms: 30_000 };

    /// Reads the times from their reserved metadata keys. A non-numeric value counts as absent.
    pub fn from_metadata(metadata: &Pairs<'_>) -> Self {
        let time =
            |key: &str, default: i64| metadata.get(key).and_then(parse_digits).unwrap_or(default);
        Self {
            interval_ms: time(HEART_BEAT_INTERVAL, Self::DEFAULT.interval_ms),
            timeout_ms: time(HEART_BEAT_TIMEOUT, Self::DEFAULT.timeout_ms),
            delete_ms: time(IP_DELETE_TIMEOUT, Self::DEFAULT.delete_ms),
        }
    }
}

fn parse_digits(text: &str) -> Option<i64> {
    let is_numeric = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    // If the number overflows an i64, Nacos throws an exception; nacre uses the default.
    is_numeric.then(|| text.parse().ok()).flatten()
}

impl Host {
    /// Builds the stored form of an instance. The caller must have checked that the port is in
    /// range, and that ip and cluster are within [`FIELD_BYTES_MAX`].
    pub fn new(
        instance: &Instance<'_>,
        service: &ServiceKey,
        ids: &mut IdGenerator,
        now: Now,
    ) -> Self {
        let ip = instance.ip.as_deref();
        let cluster = match instance.cluster_name.as_deref() {
            Some(name) if !is_blank(name) && name != DEFAULT_CLUSTER => name,
            _ => "",
        };
        let (id, id_text) = choose_id_form(instance, service, ids, now);
        let pairs = instance.metadata.iter().map(|(key, value)| key.len() + value.len() + 6);
        let text_bytes = ip.unwrap_or("").len() + cluster.len() + id_text.len();
        let braces = usize::from(!instance.metadata.is_empty());
        let mut text = Vec::with_capacity(text_bytes + pairs.sum::<usize>() + braces);
        text.extend_from_slice(ip.unwrap_or("").as_bytes());
        text.extend_from_slice(cluster.as_bytes());
        text.extend_from_slice(id_text.as_bytes());
        let plain = text.iter().all(|byte| *byte >= 0x20 && !matches!(byte, b'"' | b'\\'));
        let before_metadata = text.len();
        write_metadata_json(&mut text, &instance.metadata);
        let metadata_bytes = text.len() - before_metadata;
        write_custom_json_fields(&mut text, &instance.metadata);
        let text = String::from_utf8(text).expect("joined from text");
        let to_u16 = |len: usize| u16::try_from(len).expect("checked: FIELD_BYTES_MAX");
        // A request is at most 10 MiB, so the length of each field fits in 32 bits.
        let to_u32 = |len: usize| u32::try_from(len).expect("less than a message");
        Self {
            port: i32::try_from(instance.port).unwrap_or_default(),
            ip_bytes: to_u16(ip.unwrap_or("").len()),
            cluster_bytes: to_u16(cluster.len()),
            id_bytes: to_u32(id_text.len()),
            metadata_bytes: to_u32(metadata_bytes),
            weight_bits: instance.weight.to_bits(),
            text: Text::Whole(text.into()),
            healthy: instance.healthy,
            enabled: instance.enabled,
            has_ip: ip.is_some(),
            is_json_safe: plain,
            is_common: instance.weight == 1.0
                && instance.healthy
                && instance.enabled
                && cluster.is_empty()
                && ip.is_some(),
            ephemeral: true,
            opt_in: CheckOptIn::from_metadata(&instance.metadata),
            id,
        }
    }

    /// The instance's IP address as the client sent it; empty if it sent none.
    pub fn ip(&self) -> &str {
        &self.text.own()[..usize::from(self.ip_bytes)]
    }

    pub fn port(&self) -> i32 {
        self.port
    }

    /// The size of the instance's strings, including metadata that it shares with others.
    pub fn text_len(&self) -> usize {
        self.id_end_offset() + self.metadata_bytes as usize + self.custom_json_fields().len()
    }

    /// Returns what a persistent or mirrored instance counts against the memory budget and instance
    /// quota. Its list JSON counts twice, because the previous list is still being sent while the
    /// next is built.
    pub fn footprint(&self, service: &ServiceKey) -> Amount {
        let listed = estimate_list_bytes(service, 1, self.text_len());
        let instance_bytes = (size_of::<Self>() + self.text_len() + 2 * listed) as i64;
        Amount { instances: 1, instance_bytes, ..Amount::default() }
    }

    /// The cluster name; `DEFAULT` if the client sent none.
    pub fn cluster(&self) -> &str {
        let start = usize::from(self.ip_bytes);
        match &self.text.own()[start..start + usize::from(self.cluster_bytes)] {
            "" => DEFAULT_CLUSTER,
            name => name,
        }
    }

    pub fn healthy(&self) -> bool {
        self.healthy
    }

    pub fn enabled(&self) -> bool {
        self.enabled
    }

    pub fn ephemeral(&self) -> bool {
        self.ephemeral
    }

    pub fn weight(&self) -> f64 {
        f64::from_bits(self.weight_bits)
    }

    /// Whether clients send traffic to the instance: it is healthy, enabled and weighted above 0.
    pub fn is_available(&self) -> bool {
        self.healthy() && self.enabled() && self.weight() > 0.0
    }

    /// The instance ID, unless it is derived from the address; then it is empty.
    pub fn stored_id(&self) -> &str {
        let start = usize::from(self.ip_bytes) + usize::from(self.cluster_bytes);
        &self.text.own()[start..start + self.id_bytes as usize]
    }

    /// The metadata as a JSON object of strings; empty if there is none.
    pub fn metadata(&self) -> Cow<'_, str> {
        if let Text::Whole(text) = &self.text {
            return text[self.id_end_offset()..][..self.metadata_bytes as usize].into();
        }

        let mut metadata = String::with_capacity(self.metadata_bytes as usize);
        self.for_each_metadata_part(|part| metadata.push_str(part));
        metadata.into()
    }

    fn for_each_metadata_part(&self, mut write: impl FnMut(&str)) {
        let rest = &self.text.own()[self.id_end_offset()..];
        match &self.text {
            Text::Whole(_) => write(&rest[..self.metadata_bytes as usize]),
            Text::Patched(patched) => patched.patch.apply(rest, &patched.base, write),
        }
    }

    /// The concatenation of ip, cluster and instance id.
    fn address_and_id(&self) -> &str {
        &self.text.own()[..self.id_end_offset()]
    }

    fn custom_json_fields(&self) -> &str {
        let own_metadata_bytes = match &self.text {
            Text::Whole(_) => self.metadata_bytes as usize,
            Text::Patched(patched) => patched.patch.literal_bytes(),
        };
        &self.text.own()[self.id_end_offset() + own_metadata_bytes..]
    }

    fn id_end_offset(&self) -> usize {
        usize::from(self.ip_bytes) + usize::from(self.cluster_bytes) + self.id_bytes as usize
    }

    /// The exact size of [`Self::write_json`]'s output.
    pub fn json_len(&self, grouped: &EscapedName) -> usize {
        if !self.is_json_safe || !self.has_ip || self.port < 0 {
            let mut json = Vec::new();
            self.write_json(grouped, &mut json);
            return json.len();
        }

        let cluster = self.cluster().len();
        let id = match self.id {
            IdForm::Text => self.stored_id().len(),
            // The derived id is `ip#port#cluster#group@@service`.
            IdForm::Null => self.ip().len() + 4 + grouped.0.len(),
            IdForm::Empty => self.ip().len() + grouped.0.len(),
            IdForm::Cluster => self.ip().len() + cluster + grouped.0.len(),
        };
        let port = Decimal::new(u64::from(self.port.unsigned_abs())).as_str().len();
        let port = if self.id == IdForm::Text { port } else { 2 * port + 3 };
        // `false` is one byte longer than `true`.
        let flags = [self.healthy, self.enabled, self.ephemeral].iter().filter(|it| !**it).count();
        let tail = match (self.metadata_bytes, self.custom_json_fields()) {
            (0, _) => "{}".len() + TIMES_JSON.len() + GENERATOR_JSON.len(),
            (_, "") => TIMES_JSON.len(),
            (_, tail) => tail.len(),
        };
        let defaults = "1.0".len() + DEFAULT_CLUSTER.len();
        let values = id + self.ip().len() + port + self.weight_json_len() + flags + cluster;
        FIXED_BYTES + COMMON_JSON.len() - defaults
            + values
            + grouped.0.len()
            + self.metadata_bytes as usize
            + tail
    }

    fn weight_json_len(&self) -> usize {
        if self.weight() == 1.0 {
            return "1.0".len();
        }

        let mut json = Vec::new();
        json::write_f64(&mut json, self.weight());
        json.len()
    }

    /// Appends this host as a `hosts[]` JSON element, typically in 50 ns.
    pub fn write_json(&self, grouped: &EscapedName, out: &mut Vec<u8>) {
        out.extend_from_slice(b"{\"instanceId\":\"");
        self.write_id(grouped, out);
        if self.has_ip {
            out.extend_from_slice(b"\",\"ip\":\"");
            self.write_escaped(out, self.ip());
        }
        out.extend_from_slice(b"\",\"port\":");
        json::write_i64(out, i64::from(self.port));
        match self.is_common {
            true => out.extend_from_slice(COMMON_JSON.as_bytes()),
            false => self.write_non_default_fields(out),
        }
        out.extend_from_slice(&grouped.0);
        out.extend_from_slice(b"\",\"metadata\":");
        self.write_metadata(out);
        out.push(b'}');
    }

    /// Writes the [`COMMON_JSON`] fields with this host's values.
    fn write_non_default_fields(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b",\"weight\":");
        json::write_f64(out, self.weight());
        out.extend_from_slice(b",\"healthy\":");
        json::write_bool(out, self.healthy);
        out.extend_from_slice(b",\"enabled\":");
        json::write_bool(out, self.enabled);
        out.extend_from_slice(b",\"ephemeral\":");
        json::write_bool(out, self.ephemeral);
        out.extend_from_slice(b",\"clusterName\":\"");
        self.write_escaped(out, self.cluster());
        out.extend_from_slice(b"\",\"serviceName\":\"");
    }

    fn write_escaped(&self, out: &mut Vec<u8>, text: &str) {
        match self.is_json_safe {
            true => out.extend_from_slice(text.as_bytes()),
            false => json::write_escaped(out, text),
        }
    }

    fn write_id(&self, grouped: &EscapedName, out: &mut Vec<u8>) {
        if self.id == IdForm::Text {
            return self.write_escaped(out, self.stored_id());
        }
        let ip = if self.has_ip { self.ip() } else { "null" };
        self.write_escaped(out, ip);
        out.push(b'#');
        json::write_i64(out, i64::from(self.port));
        out.push(b'#');
        match self.id {
            IdForm::Null => out.extend_from_slice(b"null"),
            IdForm::Cluster => self.write_escaped(out, self.cluster()),
            IdForm::Empty | IdForm::Text => {}
        }
        out.push(b'#');
        out.extend_from_slice(&grouped.0);
    }

    fn write_metadata(&self, out: &mut Vec<u8>) {
        if self.metadata_bytes == 0 {
            out.extend_from_slice(b"{}");
            out.extend_from_slice(TIMES_JSON.as_bytes());
            out.extend_from_slice(GENERATOR_JSON.as_bytes());
            return;
        }
        self.for_each_metadata_part(|part| out.extend_from_slice(part.as_bytes()));
        match self.custom_json_fields() {
            "" => out.extend_from_slice(TIMES_JSON.as_bytes()),
            tail => out.extend_from_slice(tail.as_bytes()),
        }
    }
}

/// Chooses how the instance ID is stored. Also returns its text, unless it can be derived later.
fn choose_id_form(
    instance: &Instance<'_>,
    service: &ServiceKey,
    ids: &mut IdGenerator,
    now: Now,
) -> (IdForm, String) {
    if let Some(id) = instance.instance_id.as_deref().filter(|id| !id.is_empty()) {
        return (IdForm::Text, id.to_owned());
    }
    let sent_cluster = instance.cluster_name.as_deref();
    let cluster = sent_cluster.unwrap_or("null");
    let named = instance.service_name.as_deref().filter(|name| !is_blank(name));
    let grouped = named.unwrap_or(service.grouped());
    if instance.metadata.get(ID_GENERATOR) == Some(SNOWFLAKE) {
        return (IdForm::Text, format!("{}#{cluster}#{grouped}", ids.next(now)));
    }
    let form = match sent_cluster {
        None => IdForm::Null,
        Some("") => IdForm::Empty,
        Some(name) if !is_blank(name) => IdForm::Cluster,
        Some(_) => IdForm::Text,
    };
    if form != IdForm::Text && grouped == service.grouped() {
        return (form, String::new());
    }
    let ip = instance.ip.as_deref().unwrap_or("null");
    (IdForm::Text, format!("{ip}#{}#{cluster}#{grouped}", instance.port))
}

fn write_metadata_json(out: &mut Vec<u8>, metadata: &Pairs<'_>) {
    let mut separator = b'{';
    for (key, value) in metadata.iter().filter(|(key, _)| !RESERVED_KEYS.contains(key)) {
        out.push(separator);
        separator = b',';
        json::write_string(out, key);
        out.push(b':');
        json::write_string(out, value);
    }
    if separator == b',' {
        out.push(b'}');
    }
}

/// Appends the JSON fields that follow `metadata`, if reserved metadata keys change their defaults.
fn write_custom_json_fields(out: &mut Vec<u8>, metadata: &Pairs<'_>) {
    let times = HeartbeatTimes::from_metadata(metadata);
    let generator = metadata.get(ID_GENERATOR);
    if times == HeartbeatTimes::DEFAULT && generator.is_none() {
        return;
    }
    for (key, value) in [
        (",\"instanceHeartBeatInterval\":", times.interval_ms),
        (",\"instanceHeartBeatTimeOut\":", times.timeout_ms),
        (",\"ipDeleteTimeout\":", times.delete_ms),
    ] {
        out.extend_from_slice(key.as_bytes());
        json::write_i64(out, value);
    }
    if let Some(generator) = generator {
        out.extend_from_slice(b",\"instanceIdGenerator\":");
        json::write_string(out, generator);
    }
}

/// Generates the snowflake instance ids of one core: 41 bits of milliseconds, 10 bits of core
/// number, and a 12-bit counter. Deterministic, so that simulations are repeatable.
#[derive(Debug, Clone)]
pub struct IdGenerator {
    core: u64,
    last_ms: u64,
    sequence: u64,
}

impl IdGenerator {
    /// Unix milliseconds of 2020-01-01, so that 41 bits last until 2089.
    const EPOCH_MS: u64 = 1_577_836_800_000;
    const CORE_BITS: u32 = 10;
    const SEQUENCE_BITS: u32 = 12;

    pub fn new(core: Core) -> Self {
        Self { core: u64::from(core.0) % (1 << Self::CORE_BITS), last_ms: 0, sequence: 0 }
    }

    /// Returns an id unique in this process. Beyond 4,096 ids per ms, future timestamps are used.
    pub fn next(&mut self, now: Now) -> u64 {
        let now_ms = now.unix_ms.saturating_sub(Self::EPOCH_MS);
        if now_ms > self.last_ms {
            (self.last_ms, self.sequence) = (now_ms, 0);
        } else {
            self.sequence += 1;
            if self.sequence == 1 << Self::SEQUENCE_BITS {
                (self.last_ms, self.sequence) = (self.last_ms + 1, 0);
            }
        }
        let time = self.last_ms << (Self::CORE_BITS + Self::SEQUENCE_BITS);
        time | self.core << Self::SEQUENCE_BITS | self.sequence
    }
}

#[cfg(test)]
mod tests;
