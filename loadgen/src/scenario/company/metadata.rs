//! Service names and instances, as Dubbo 3.3 and Spring Cloud Alibaba register them.

use crate::scenario::rolling::metadata::scatter;
use std::borrow::Cow;
use std::net::Ipv4Addr;

const NOUNS: [&str; 10] = [
    "Account",
    "Transfer",
    "Statement",
    "Payee",
    "Deposit",
    "Loan",
    "Card",
    "Customer",
    "Invoice",
    "Contract",
];
const ROLES: [&str; 5] = ["Query", "Command", "Audit", "Batch", "Report"];
const VERBS: [&str; 6] = ["cancel", "create", "list", "query", "update", "verify"];
const DETAILS: [&str; 5] = ["", "Limit", "Item", "Note", "Fee"];

const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 64, 0, 1);
const FIRST_START_MS: u64 = 1_798_600_000_000;

/// A shorter random value would repeat.
const UNIQUE_BYTES_MIN: usize = 8;

/// Entries in the order of the request. No key or value needs escaping in JSON.
type Metadata<'a> = Vec<(&'static str, Cow<'a, str>)>;

pub(super) struct Service {
    pub(super) name: String,
    /// `None` for a Spring application.
    interface: Option<Interface>,
}

struct Interface {
    name: String,
    application: String,
    methods: String,
}

pub(super) struct Instance<'a> {
    pub(super) ip: Ipv4Addr,
    pub(super) port: u16,
    /// Spring names the cluster `DEFAULT`; Dubbo leaves that to the server.
    pub(super) names_cluster: bool,
    pub(super) metadata: Metadata<'a>,
}

impl Service {
    pub(super) fn spring(application: &str) -> Self {
        Self { name: application.to_owned(), interface: None }
    }

    /// The interface number `index` of an application. It has 20 to 30 methods.
    pub(super) fn dubbo(application: &str, index: usize) -> Self {
        let package = application.replace('-', "");
        let noun = NOUNS[index % NOUNS.len()];
        let role = ROLES[index / NOUNS.len() % ROLES.len()];
        let version = index / (NOUNS.len() * ROLES.len()) + 1;
        let name = format!("com.example.{package}.api.v{version}.{noun}{role}Service");

        // Each interface has its own selection, so that services do not share their largest value.
        let variants = |verb| DETAILS.map(|detail| (verb, detail));
        let mut methods: Vec<_> = VERBS
            .into_iter()
            .flat_map(variants)
            .take(20 + scatter(&name) as usize % 11)
            .map(|(verb, detail)| {
                let noun = NOUNS[scatter((&name, verb, detail)) as usize % NOUNS.len()];
                format!("{verb}{noun}{detail}")
            })
            .collect();
        methods.sort();

        let interface =
            Interface { name, application: application.to_owned(), methods: methods.join(",") };
        Self { name: format!("providers:{}:1.0.0:", interface.name), interface: Some(interface) }
    }

    /// The instance of a process that has been deployed `release` times. Like a pod, it has
    /// another address than its predecessor.
    pub(super) fn instance(&self, process: usize, release: u32) -> Instance<'_> {
        let ip = Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + 2 * process as u32 + release % 2);
        let random = scatter((process, release));

        match &self.interface {
            Some(interface) => Instance {
                ip,
                port: 20_880,
                names_cluster: false,
                metadata: interface.metadata(random, release),
            },
            None => Instance {
                ip,
                port: 8_080,
                names_cluster: true,
                metadata: spring_metadata(random, release),
            },
        }
    }
}

impl Interface {
    /// The entries of a Dubbo 3.3.4 provider with a version and a timeout, in its order. `pid` is
    /// added, so that replicas differ in more than the last value.
    fn metadata(&self, random: u64, release: u32) -> Metadata<'_> {
        let started_ms = FIRST_START_MS + u64::from(release) * 86_400_000 + random % 3_600_000;
        let exported_ms = started_ms + scatter((&self.name, random)) % 5_000;

        vec![
            ("side", "provider".into()),
            ("release", "3.3.4".into()),
            ("methods", self.methods.as_str().into()),
            ("deprecated", "false".into()),
            ("dubbo", "2.0.2".into()),
            ("pid", (1 + random % 32_749).to_string().into()),
            ("interface", self.name.as_str().into()),
            ("service-name-mapping", "true".into()),
            ("version", "1.0.0".into()),
            ("timeout", "3000".into()),
            ("generic", "false".into()),
            ("revision", format!("1.4.{release}").into()),
            ("path", self.name.as_str().into()),
            ("protocol", "dubbo".into()),
            ("application", self.application.as_str().into()),
            ("prefer.serialization", "hessian2,fastjson2".into()),
            ("dynamic", "true".into()),
            ("category", "providers".into()),
            ("timestamp", exported_ms.to_string().into()),
        ]
    }
}

fn spring_metadata(random: u64, release: u32) -> Metadata<'static> {
    vec![
        ("preserved.register.source", "SPRING_CLOUD".into()),
        ("IPv6", format!("[fd00:10:244:{:x}::{:x}]", random % 40, random >> 48).into()),
        ("management.port", "8081".into()),
        ("version", format!("1.4.{release}").into()),
    ]
}

impl Instance<'_> {
    /// Replaces each metadata value with pseudorandom text of about the same length.
    pub(super) fn make_metadata_unique(&mut self) {
        let seed = scatter((self.ip, &self.metadata));
        for (key, value) in &mut self.metadata {
            let length = value.len().max(UNIQUE_BYTES_MIN);
            let mut text = String::with_capacity(length + 16);
            while text.len() < length {
                text += &format!("{:016x}", scatter((seed, *key, text.len())));
            }

            text.truncate(length);
            *value = text.into();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn differing_keys(left: &Instance<'_>, right: &Instance<'_>) -> Vec<&'static str> {
        let pairs = left.metadata.iter().zip(&right.metadata);
        pairs.filter(|(left, right)| left != right).map(|(entry, _)| entry.0).collect()
    }

    #[test]
    fn replicas_differ_in_few_values_unless_metadata_is_unique() {
        let service = Service::dubbo("app-001", 7);
        let mut first = service.instance(0, 0);
        let mut second = service.instance(1, 0);
        assert_eq!(differing_keys(&first, &second), ["pid", "timestamp"]);

        first.make_metadata_unique();
        second.make_metadata_unique();
        assert_eq!(differing_keys(&first, &second).len(), first.metadata.len());
    }

    #[test]
    fn instances_are_on_loopback_and_within_the_metadata_limit_of_nacos() {
        for index in 0..2_000 {
            let service = Service::dubbo("app-10000", index);
            let mut instance = service.instance(index << 11, 100);
            instance.make_metadata_unique();

            let bytes: usize =
                instance.metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
            assert!(bytes <= 1_024, "{bytes}");
            assert!(instance.ip.is_loopback());
        }
    }
}
