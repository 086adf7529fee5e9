//! Display names for identifiers that cannot change, since `--json` and backup manifests use them.

pub fn limit_label(name: &str) -> &str {
    match name {
        "subscriptions of a core" => "subscriptions per core",
        "listeners of a core" => "config listeners per core",
        "beating instances of a core" => "heartbeat instances per core",
        "long polls of a core" => "long polls per core",
        "pollers of a core" => "UDP subscribers per core",
        "asks under way of a core" => "in-flight cross-core requests per core",
        "commands waiting" => "queued writes",
        "bytes of commands waiting" => "bytes of queued writes",
        other => other,
    }
}

pub fn table_label(name: &str) -> &str {
    match name {
        "gray" => "gray release",
        "history" => "history entry",
        "historyrow" => "history content",
        "capacity" => "quota",
        "baseline" => "config baseline",
        "instance" => "persistent instance",
        "metadata" => "service metadata record",
        "identity" => "user or permission record",
        "global" => "internal state record",
        "change" => "change or policy record",
        "apitoken" => "API token",
        "sharing" => "export or link record",
        "site" => "site or mirror record",
        "enforcement" => "enforcement rule",
        "networks" => "network rule",
        "lock" => "lock record",
        "cluster" => "cluster version record",
        other => other,
    }
}

pub fn field_label(name: &str) -> &str {
    match name {
        "why" => "reason",
        "votes" => "voter",
        "applied" => "applied_index",
        "lag" => "apply_lag",
        "checkpointed" => "checkpoint_index",
        "log_last" => "last_log_index",
        "log_purged" => "purged_log_index",
        "free_bytes" => "free_disk_bytes",
        "invitations" => "invited_nodes",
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
            let is_clear = ["config", "namespace"].contains(&name.as_str());
            assert!(is_clear || super::table_label(&name) != name, "{name}");
        }
    }
}
