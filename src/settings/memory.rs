//! Settings of the memory budget and of namespace quotas.

use super::Reader;
use super::keys::{self, Key};
use nacre_proto::list;
use nacre_shards::budget::quota::{Quota, Quotas};

/// Minimum memory limit. With less, a node cannot write a checkpoint of the largest config.
const LIMIT_BYTES_MIN: u64 = 64 << 20;

#[derive(Debug, Clone, Default)]
pub struct MemorySettings {
    /// The configured memory limit; `None` uses the limit that the kernel reports.
    pub(crate) limit: Option<u64>,
    pub(crate) quotas: Quotas,
}

pub(super) fn read(reader: &mut Reader<'_>) -> MemorySettings {
    let limit = |text: &str| match text {
        "" => Some(None),
        _ => parse_size(text).filter(|bytes| *bytes >= LIMIT_BYTES_MIN).map(Some),
    };
    let instances = |text: &str| parse_quota(text, |number| number.parse().ok());
    MemorySettings {
        limit: read_parsed_setting(reader, &keys::MEMORY_LIMIT, limit),
        quotas: Quotas {
            instances: read_parsed_setting(reader, &keys::INSTANCE_QUOTA, instances),
            stored_bytes: read_parsed_setting(reader, &keys::STORAGE_QUOTA, |text| {
                parse_quota(text, parse_size)
            }),
        },
    }
}

fn read_parsed_setting<T: Default>(
    reader: &mut Reader<'_>,
    key: &Key,
    parse: impl Fn(&str) -> Option<T>,
) -> T {
    let (value, origin) = reader.text(key);
    parse(value.trim()).unwrap_or_else(|| {
        reader.reject(key, &value, origin, key.value_type.error_message());
        T::default()
    })
}

/// Parses a byte size with an optional binary unit, in JVM, systemd, Docker or Kubernetes style.
fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let shift = match unit.trim().to_ascii_lowercase().as_str() {
        "" | "b" => 0,
        "k" | "kb" | "ki" | "kib" => 10,
        "m" | "mb" | "mi" | "mib" => 20,
        "g" | "gb" | "gi" | "gib" => 30,
        "t" | "tb" | "ti" | "tib" => 40,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(1 << shift)
}

/// Parses a list of `namespace=limit` entries. `*`, or a bare limit, sets the default.
fn parse_quota(text: &str, limit: impl Fn(&str) -> Option<u64>) -> Option<Quota> {
    let mut quota = Quota::default();
    for item in list::entries(text) {
        let (namespace, value) = item.split_once('=').unwrap_or(("*", item));
        let value = match value.trim() {
            "unlimited" => None,
            value => Some(limit(value)?),
        };
        let namespace = Some(namespace.trim()).filter(|namespace| !namespace.is_empty())?;
        // Patterns are not supported, and would match no namespace.
        if namespace != "*" && namespace.contains('*') {
            return None;
        }
        if quota.by_namespace.insert(namespace.into(), value).is_some() {
            return None;
        }
    }
    quota.default = quota.by_namespace.remove("*").flatten();
    Some(quota)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_binary_units() {
        for text in ["268435456", "256m", "256M", "256Mi", "256 MiB", "262144kb"] {
            assert_eq!(parse_size(text), Some(256 << 20), "{text}");
        }
        for text in ["", "MiB", "1.5g", "-1", "256x", "99999999999t"] {
            assert_eq!(parse_size(text), None, "{text}");
        }
    }

    #[test]
    fn quotas_have_a_default_and_per_namespace_overrides() {
        let parsed = parse_quota("*=1k, dev = 10 ,prod=unlimited,", parse_size).unwrap();
        assert_eq!(
            ["dev", "prod", "x"].map(|namespace| parsed.limit(namespace)),
            [Some(10), None, Some(1_024)]
        );
        assert_eq!(parse_quota("5", parse_size).unwrap().limit("x"), Some(5));
        assert!(parse_quota("dev*=5", parse_size).is_none());
        assert_eq!(parse_quota("dev=5", parse_size).unwrap().limit("x"), None);
        for text in ["dev", "dev=", "=5", "dev=1,dev=2", "1,2"] {
            assert_eq!(parse_quota(text, parse_size), None, "{text}");
        }
    }
}
