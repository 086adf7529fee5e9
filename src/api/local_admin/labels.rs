//! Display names for the text output. The identifiers that they replace are part of `--json` output
//! and of backup manifests, and cannot change.

/// The name of a limit in `nacre status`.
pub fn limit(name: &str) -> &str {
    match name {
        "subscriptions of a core" => "subscriptions per core",
        "listeners of a core" => "config listeners per core",
        "beating instances of a core" => "heartbeat instances per core",
        "long polls of a core" => "long polls per core",
        "pollers of a core" => "UDP subscribers per core",
        "asks under way of a core" => "in-flight cross-core requests per core",
        "commands waiting" => "queued writes",
        "bytes of commands waiting" => "bytes of queued writes",
        "reserve of free bytes" => "disk space (nacre.store.reserve-bytes of the free bytes)",
        other => other,
    }
}

/// What the records of a table are, in the plural.
pub fn table(name: &str) -> &str {
    match name {
        "config" => "configs",
        "gray" => "gray releases",
        "history" => "history entries",
        "historyrow" => "history contents",
        "namespace" => "namespaces",
        "capacity" => "quotas",
        "instance" => "persistent instances",
        "metadata" => "service metadata records",
        "identity" => "user and permission records",
        "global" => "switches and counters",
        "lock" => "lock records",
        "cluster" => "cluster version records",
        other => other,
    }
}

/// The name of a field in `nacre inspect`.
pub fn field(name: &str) -> &str {
    match name {
        "why" => "reason",
        "votes" => "voter",
        "wrong" => "errors",
        "families" => "tables",
        "historyrow" => "history_content",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use nacre_shards::durable::Table;

    #[test]
    fn every_table_has_a_display_name() {
        for table in Table::ALL {
            let name = format!("{table:?}").to_lowercase();
            assert_ne!(super::table(&name), name);
        }
    }
}
