//! Instance metadata like that of common frameworks, which decides how well a list compresses.

use crate::scenario::feed;
use nacre_proto::client::Instance;
use std::hash::{DefaultHasher, Hash, Hasher};

const DUBBO_URL_PARAMS: &str = concat!(
    r#"{"prefer.serialization":"hessian2,fastjson2","version":"1.0.0","dubbo":"2.0.2","#,
    r#""release":"3.3.4","side":"provider","port":"20880","protocol":"dubbo"}"#
);
const DUBBO_ENDPOINTS: &str =
    r#"[{"port":20880,"protocol":"dubbo"},{"port":50051,"protocol":"tri"}]"#;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Metadata {
    /// Only a sequence number
    #[default]
    Minimal,
    /// Like Spring Cloud Alibaba
    Spring,
    /// Like Dubbo 3 with application-level discovery
    Dubbo,
}

impl Metadata {
    /// A [`feed::instance`] with this metadata. `bench/Subscriber.java` reads its `version`.
    pub(super) fn instance(self, number: usize, sequence: u64, is_new: bool) -> Instance {
        let version = if is_new { "1.5.0" } else { "1.4.0" };
        let random = scatter(number);
        let entries: &[(&str, &str)] = match self {
            Self::Minimal => &[],
            Self::Spring => &[
                ("preserved.register.source", "SPRING_CLOUD"),
                ("IPv6", &format!("[fd00:10:244:{:x}::{:x}]", random % 40, random >> 52)),
                ("management.port", "8081"),
                ("version", version),
            ],
            Self::Dubbo => &[
                ("dubbo.metadata-service.url-params", DUBBO_URL_PARAMS),
                ("dubbo.endpoints", DUBBO_ENDPOINTS),
                ("dubbo.metadata.revision", &format!("{0:016x}{0:016x}", scatter(version))),
                ("dubbo.metadata.storage-type", "local"),
                ("meta-v", "2.0.0"),
                ("methods", "create,cancel,find,list,pay,refund,ship,track"),
                ("timestamp", &(1_798_600_000_000 + random % 999_983).to_string()),
                ("pid", &(random % 30_011).to_string()),
                ("pod", &format!("orders-{random:016x}")),
                ("zone", ["zone-a", "zone-b", "zone-c"][number % 3]),
                ("version", version),
            ],
        };

        let mut instance = feed::instance(number, sequence, 0);
        let entries = entries.iter().map(|&(key, value)| (key.to_owned(), value.to_owned()));
        instance.metadata.get_or_insert_default().extend(entries);
        instance
    }
}

/// A pseudorandom number that is the same in every run.
pub(in crate::scenario) fn scatter(seed: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    seed.hash(&mut hasher);
    hasher.finish()
}
