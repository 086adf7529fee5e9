//! The rows of the `nacre tuning` report: each host setting with its recommended value.

use super::{HostInfo, HostSettingRow, SettingStatus};
use nacre_runtime::engine::limits::MEMLOCK_BYTES_PER_CORE;

/// The recommended accept backlog per listener: 100 ms of connections in a reconnect storm.
const BACKLOG: u64 = 4_096;

/// The recommended `netdev_max_backlog`: 250 ms of packets in both directions, for a million
/// clients that each send a keep-alive every five seconds.
const NETDEV_BACKLOG: u64 = 100_000;

/// The server's ports. They must be reserved, so that no outgoing connection takes one.
const SERVER_PORTS: [u64; 4] = [7_848, 8_848, 9_848, 9_849];

/// File descriptors that the process needs in addition to the io_uring file table.
const EXTRA_FDS: u64 = 256;

/// Connections are hashed to cores unevenly, so plan for this percentage of a core's fair share.
const UNEVEN_PERCENT: u64 = 110;

/// The maximum size of an io_uring file table (the kernel's IORING_MAX_FIXED_FILES).
const TABLE_MAX: u64 = 1 << 20;

const NOFILE_MIN: u64 = 65_536;

/// Locked memory needed by each additional io_uring.
const MEMLOCK_BYTES_PER_RING: u64 = 2 << 20;

/// Socket buffer pages per 1,000 clients at full load. A million clients used 540,000 pages.
const BUFFER_PAGES_PER_THOUSAND: u64 = 600;

/// Returns one report row for each host setting, in the order of `tuning/README.md`.
pub(super) fn all_rows(host: &HostInfo, clients: u64, cores: u64) -> Vec<HostSettingRow> {
    vec![
        open_files_row(host, clients, cores),
        sysctl_minimum_row(
            host,
            "fs.file-max",
            clients + clients / 10 + 65_536,
            "every socket counts against the system-wide limit on open files",
        ),
        locked_memory_row(host, clients, cores),
        io_uring_row(host),
        sysctl_minimum_row(
            host,
            "net.core.somaxconn",
            BACKLOG,
            "limits the accept queue; when it is full, connection attempts are dropped and \
             retried after a second",
        ),
        sysctl_minimum_row(
            host,
            "net.ipv4.tcp_max_syn_backlog",
            if clients > 100_000 { BACKLOG } else { 1_024 },
            "limits half-open connections during a reconnect storm; above it, SYN cookies are used",
        ),
        sysctl_minimum_row(
            host,
            "net.core.netdev_max_backlog",
            if clients > 100_000 { NETDEV_BACKLOG } else { 1_000 },
            "limits the per-core queue of loopback and RPS packets; when it is full, packets are \
             dropped and retransmitted after 200 ms or more",
        ),
        tcp_mem_row(host, clients),
        socket_buffers_row(host, "net.ipv4.tcp_rmem"),
        socket_buffers_row(host, "net.ipv4.tcp_wmem"),
        reserved_ports_row(host),
        port_range_row(host),
        tcp_congestion_row(host),
        rp_filter_row(host),
        conntrack_row(host, clients),
        huge_pages_row(host),
        nic_queues_row(host, cores),
        busy_poll_row(host),
        numa_nodes_row(host),
    ]
}

fn row(
    setting: &'static str,
    current: String,
    recommended: impl Into<String>,
    is_good: bool,
) -> HostSettingRow {
    let status = if is_good { SettingStatus::Good } else { SettingStatus::Change };
    HostSettingRow {
        setting,
        current,
        recommended: recommended.into(),
        status,
        reason: "",
        command: String::new(),
    }
}

fn format_limit(value: u64) -> String {
    if value == u64::MAX { "unlimited".to_owned() } else { value.to_string() }
}

fn format_sysctl(host: &HostInfo, name: &str) -> String {
    match host.sysctl(name) {
        None => "unavailable".to_owned(),
        Some("") => "none".to_owned(),
        Some(value) => value.split_whitespace().collect::<Vec<_>>().join(" "),
    }
}

fn info_row(setting: &'static str, current: String, recommended: &str) -> HostSettingRow {
    HostSettingRow { status: SettingStatus::Info, ..row(setting, current, recommended, true) }
}

/// A row for a sysctl that cannot be read, as in a container.
fn unavailable_row(setting: &'static str) -> HostSettingRow {
    info_row(
        setting,
        "unavailable".to_owned(),
        "not checked: this kernel or container does not expose it",
    )
}

fn sysctl_minimum_row(
    host: &HostInfo,
    name: &'static str,
    recommended: u64,
    reason: &'static str,
) -> HostSettingRow {
    let Some(current) = host.sysctl_number(name) else { return unavailable_row(name) };
    let command = format!("sysctl -w {name}={recommended}");
    HostSettingRow {
        reason,
        command,
        ..row(name, current.to_string(), format!(">= {recommended}"), current >= recommended)
    }
}

fn sockets_per_core(clients: u64, cores: u64) -> u64 {
    clients * UNEVEN_PERCENT / 100 / cores + 1
}

fn open_files_row(host: &HostInfo, clients: u64, cores: u64) -> HostSettingRow {
    let table = sockets_per_core(clients, cores).min(TABLE_MAX) + EXTRA_FDS;
    let needed = table.clamp(NOFILE_MIN, TABLE_MAX);
    let is_good = host.nofile >= needed;
    HostSettingRow {
        reason: "client sockets use no file descriptors, but this limit bounds a ring's file table; \
             with a lower limit each core needs several rings and more system calls",
        command: format!("ulimit -n {needed}, or LimitNOFILE={needed} in the unit"),
        ..row("open files (ulimit -n)", format_limit(host.nofile), format!(">= {needed}"), is_good)
    }
}

fn locked_memory_row(host: &HostInfo, clients: u64, cores: u64) -> HostSettingRow {
    let table = host.nofile.saturating_sub(EXTRA_FDS).clamp(1, TABLE_MAX);
    let rings = cores * sockets_per_core(clients, cores).div_ceil(table);
    let needed = cores * MEMLOCK_BYTES_PER_CORE + rings * MEMLOCK_BYTES_PER_RING;
    let name = "locked memory (ulimit -l)";
    if host.ipc_lock {
        return info_row(
            name,
            "CAP_IPC_LOCK".to_owned(),
            "any: the limit does not apply with CAP_IPC_LOCK",
        );
    }
    let is_good = host.memlock_bytes >= needed;
    HostSettingRow {
        reason: "io_uring memory counts against this limit; if it is too low, the server falls back \
             to epoll",
        command: format!("LimitMEMLOCK={needed} in the unit, or grant CAP_IPC_LOCK"),
        ..row(name, format_limit(host.memlock_bytes), format!(">= {needed}"), is_good)
    }
}

fn io_uring_row(host: &HostInfo) -> HostSettingRow {
    let name = "kernel.io_uring_disabled";
    let Some(current) = host.sysctl_number(name) else { return unavailable_row(name) };
    HostSettingRow {
        reason: "without io_uring the server falls back to epoll, which costs more CPU",
        command: format!("sysctl -w {name}=0"),
        ..row(name, current.to_string(), "0", current == 0)
    }
}

fn tcp_mem_row(host: &HostInfo, clients: u64) -> HostSettingRow {
    let name = "net.ipv4.tcp_mem";
    let needed = clients * BUFFER_PAGES_PER_THOUSAND / 1_000;
    let current = host.sysctl_numbers(name);
    let [_, pressure, _] = current[..] else { return unavailable_row(name) };
    let (low, high) = (needed * 3 / 4, needed * 3 / 2);
    HostSettingRow {
        reason: "pages for all socket buffers; above the second value the kernel shrinks windows, \
             above the third it drops packets",
        command: format!("sysctl -w {name}=\"{low} {needed} {high}\""),
        ..row(
            name,
            format_sysctl(host, name),
            format!("second value >= {needed}"),
            pressure >= needed,
        )
    }
}

/// Checks a socket buffer's minimum and initial size. Idle sockets never grow to the maximum.
fn socket_buffers_row(host: &HostInfo, name: &'static str) -> HostSettingRow {
    let current = host.sysctl_numbers(name);
    let [min, initial, max] = current[..] else { return unavailable_row(name) };
    let is_good = min <= 4_096 && initial <= 131_072;
    HostSettingRow {
        reason: "the second value is a socket's initial buffer size; a larger one increases the \
             memory per active client",
        command: format!("sysctl -w {name}=\"4096 {} {max}\"", initial.min(131_072)),
        ..row(name, format_sysctl(host, name), "first value <= 4096, second <= 131072", is_good)
    }
}

fn reserved_ports_row(host: &HostInfo) -> HostSettingRow {
    let name = "net.ipv4.ip_local_reserved_ports";
    let current = host.sysctl(name).unwrap_or_default();
    let spans: Vec<(u64, u64)> = current.split(',').filter_map(parse_port_range).collect();
    let is_reserved = |port: &u64| spans.iter().any(|(low, high)| (low..=high).contains(&port));
    let range = host.sysctl_numbers("net.ipv4.ip_local_port_range");
    let is_outside = |port: &u64| range.len() == 2 && !(range[0]..=range[1]).contains(port);
    let is_good = SERVER_PORTS.iter().all(|port| is_reserved(port) || is_outside(port));
    let all = SERVER_PORTS.map(|port| port.to_string()).join(",");
    let merged = if current.is_empty() { all.clone() } else { format!("{current},{all}") };
    HostSettingRow {
        reason: "the ephemeral port range contains the server's ports; an outgoing connection may \
             occupy one during a restart",
        command: format!("sysctl -w {name}={merged}"),
        ..row(
            name,
            format_sysctl(host, name),
            format!("{all}, if they are in ip_local_port_range"),
            is_good,
        )
    }
}

/// Parses a port (`8848`) or a port range (`9848-9849`).
fn parse_port_range(text: &str) -> Option<(u64, u64)> {
    let (low, high) = text.trim().split_once('-').unwrap_or((text.trim(), text.trim()));
    Some((low.parse().ok()?, high.parse().ok()?))
}

fn port_range_row(host: &HostInfo) -> HostSettingRow {
    let name = "net.ipv4.ip_local_port_range";
    info_row(name, format_sysctl(host, name), "any: only outgoing connections use ephemeral ports")
}

fn tcp_congestion_row(host: &HostInfo) -> HostSettingRow {
    let name = "net.ipv4.tcp_congestion_control";
    let current = format_sysctl(host, name);
    let offered = host.sysctl("net.ipv4.tcp_available_congestion_control").unwrap_or_default();
    if !offered.split_whitespace().any(|known| known == "cubic") {
        return info_row(name, current, "cubic, which this kernel does not offer");
    }
    let is_good = current != "bbr";
    HostSettingRow {
        reason: "bbr paces each small response with a timer; cubic served 10 % more requests on 1,000 \
             connections of one link",
        command: format!("sysctl -w {name}=cubic"),
        ..row(name, current, "cubic within a data centre", is_good)
    }
}

fn rp_filter_row(host: &HostInfo) -> HostSettingRow {
    let name = "net.ipv4.conf.all.rp_filter";
    let Some(current) = host.sysctl_number(name) else { return unavailable_row(name) };
    if current == 1 {
        let advice = "2 with asymmetric routing, otherwise any";
        return info_row(name, current.to_string(), advice);
    }
    row(name, current.to_string(), "0 or 2", true)
}

fn conntrack_row(host: &HostInfo, clients: u64) -> HostSettingRow {
    let name = "net.netfilter.nf_conntrack_max";
    let needed = clients + clients / 5 + 65_536;
    let (Some(max), Some(used)) =
        (host.sysctl_number(name), host.sysctl_number("net.netfilter.nf_conntrack_count"))
    else {
        return info_row(
            name,
            format_sysctl(host, name),
            "no change: connection tracking is not loaded",
        );
    };
    let current = format!("{max} ({used} used)");
    if used == 0 {
        // The conntrack module is loaded, but no firewall rule uses it.
        return info_row(name, current, "no change: no connections are tracked");
    }
    HostSettingRow {
        reason: "a full table drops new connections; not tracking these ports costs less than a \
              larger table",
        command: format!("sysctl -w {name}={needed}, or a notrack rule for the server's ports"),
        ..row(name, current, format!(">= {needed}"), max >= needed)
    }
}

fn huge_pages_row(host: &HostInfo) -> HostSettingRow {
    let name = "transparent huge pages";
    let advice = "any; madvise or never before Linux 3.15";
    info_row(name, host.huge_pages.clone(), advice)
}

fn nic_queues_row(host: &HostInfo, cores: u64) -> HostSettingRow {
    let name = "NIC receive queues";
    let labels: Vec<_> =
        host.nics.iter().map(|(card, queues)| format!("{card}: {queues}")).collect();
    let Some((card, _)) = host.nics.iter().find(|(_, queues)| *queues < cores) else {
        let current =
            if labels.is_empty() { "no network interface".to_owned() } else { labels.join(", ") };
        return info_row(name, current, "one per core, pinned as in tuning/cores");
    };
    let mask = (1u128 << cores.min(127)) - 1;
    let path = format!("/sys/class/net/{card}/queues/rx-0/rps_cpus");
    HostSettingRow {
        command: format!("echo {mask:x} > {path}, or ethtool -L {card} combined {cores}"),
        ..info_row(name, labels.join(", "), "one per core, or RPS over the server's cores")
    }
}

fn busy_poll_row(host: &HostInfo) -> HostSettingRow {
    let name = "net.core.busy_read";
    info_row(
        name,
        format_sysctl(host, name),
        "0: busy polling does not help a core that serves many sockets",
    )
}

fn numa_nodes_row(host: &HostInfo) -> HostSettingRow {
    let advice = if host.numa_nodes > 1 { "one node's cores: numactl -N 0 -m 0" } else { "1" };
    info_row("NUMA nodes", host.numa_nodes.to_string(), advice)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tuned_host() -> HostInfo {
        let mut host = HostInfo {
            nofile: 1 << 20,
            memlock_bytes: 64 << 20,
            huge_pages: "madvise".into(),
            numa_nodes: 1,
            cores: 2,
            ..HostInfo::default()
        };
        for (name, value) in [
            ("fs.file-max", "9223372036854775807"),
            ("kernel.io_uring_disabled", "0"),
            ("net.core.busy_read", "0"),
            ("net.core.netdev_max_backlog", "100000"),
            ("net.core.somaxconn", "4096"),
            ("net.ipv4.tcp_max_syn_backlog", "4096"),
            ("net.ipv4.tcp_mem", "450000\t600000\t900000"),
            ("net.ipv4.tcp_rmem", "4096\t131072\t6291456"),
            ("net.ipv4.tcp_wmem", "4096\t16384\t4194304"),
            ("net.ipv4.ip_local_port_range", "1024\t65535"),
            ("net.ipv4.ip_local_reserved_ports", "7848,8848,9848-9849"),
            ("net.ipv4.tcp_available_congestion_control", "reno bbr cubic"),
            ("net.ipv4.tcp_congestion_control", "cubic"),
            ("net.ipv4.conf.all.rp_filter", "2"),
            ("net.netfilter.nf_conntrack_max", "2000000"),
            ("net.netfilter.nf_conntrack_count", "5"),
        ] {
            host.set_sysctl(name, value);
        }
        host
    }

    fn find_row(host: &HostInfo, setting: &str) -> HostSettingRow {
        let rows = all_rows(host, 1_000_000, 2);
        rows.into_iter().find(|row| row.setting == setting).unwrap()
    }

    #[test]
    fn tuned_host_needs_no_changes() {
        for row in all_rows(&tuned_host(), 1_000_000, 2) {
            assert_ne!(row.status, SettingStatus::Change, "{row:?}");
        }
    }

    #[test]
    fn each_badly_tuned_host_setting_is_reported() {
        for (name, value, command) in [
            ("fs.file-max", "1000000", "fs.file-max=1165536"),
            ("kernel.io_uring_disabled", "2", "disabled=0"),
            ("net.core.somaxconn", "128", "somaxconn=4096"),
            ("net.core.netdev_max_backlog", "1000", "max_backlog=100000"),
            ("net.ipv4.tcp_max_syn_backlog", "512", "backlog=4096"),
            ("net.ipv4.tcp_mem", "1 2 3", "\"450000 600000 900000\""),
            ("net.ipv4.tcp_rmem", "4096 524288 6291456", "\"4096 131072 6291456\""),
            ("net.ipv4.ip_local_reserved_ports", "1,9848", "=1,9848,7848,8848,9848,9849"),
            ("net.ipv4.tcp_congestion_control", "bbr", "=cubic"),
            ("net.netfilter.nf_conntrack_max", "262144", "max=1265536"),
        ] {
            let mut host = tuned_host();
            host.set_sysctl(name, value);
            let row = find_row(&host, name);
            assert_eq!(row.status, SettingStatus::Change, "{row:?}");
            assert!(row.command.contains(command) && !row.reason.is_empty(), "{row:?}");
        }
    }

    #[test]
    fn recommended_host_limits_scale_with_clients_and_cores() {
        let mut host = tuned_host();
        host.nofile = 20_000;
        let row = find_row(&host, "open files (ulimit -n)");
        assert_eq!((row.status, row.recommended.as_str()), (SettingStatus::Change, ">= 550257"));
        // With this open-files limit, each of the two cores needs 28 io_uring instances.
        let row = find_row(&host, "locked memory (ulimit -l)");
        assert_eq!(row.status, SettingStatus::Change, "{row:?}");
        host.ipc_lock = true;
        assert_eq!(find_row(&host, "locked memory (ulimit -l)").status, SettingStatus::Info);
        let small = all_rows(&host, 10_000, 2);
        assert_eq!(small[0].recommended, ">= 65536");
    }

    #[test]
    fn host_settings_that_do_not_apply_are_not_flagged_for_change() {
        let mut host = tuned_host();
        host.set_sysctl("net.ipv4.ip_local_reserved_ports", "");
        host.set_sysctl("net.ipv4.ip_local_port_range", "32768 60999");
        assert_eq!(find_row(&host, "net.ipv4.ip_local_reserved_ports").status, SettingStatus::Good);
        host.set_sysctl("net.netfilter.nf_conntrack_count", "0");
        host.set_sysctl("net.netfilter.nf_conntrack_max", "1");
        assert_eq!(find_row(&host, "net.netfilter.nf_conntrack_max").status, SettingStatus::Info);
        host.set_sysctl("net.ipv4.tcp_available_congestion_control", "reno bbr");
        host.set_sysctl("net.ipv4.tcp_congestion_control", "bbr");
        assert_eq!(find_row(&host, "net.ipv4.tcp_congestion_control").status, SettingStatus::Info);
        host.nics = vec![("eth0".into(), 1)];
        let row = find_row(&host, "NIC receive queues");
        assert!(row.command.starts_with("echo 3 > /sys/class/net/eth0"), "{row:?}");
        assert_eq!(
            all_rows(&HostInfo::default(), 1, 1)[4].status,
            SettingStatus::Info,
            "an unreadable sysctl is only informational"
        );
    }
}
