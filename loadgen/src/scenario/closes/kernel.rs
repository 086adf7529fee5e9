//! Reads kernel resource usage from `/proc`: the server's sockets, open files, memory.

use crate::probe::ProcessProbe;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::{fs, io};

/// Names of the socket states, which `/proc/net/tcp` numbers from 1.
const STATES: [&str; 12] = [
    "established",
    "syn sent",
    "syn received",
    "fin wait 1",
    "fin wait 2",
    "time wait",
    "closed",
    "close wait",
    "last ack",
    "listening",
    "closing",
    "new syn received",
];

/// States not counted as connections. TIME_WAIT holds no socket and expires after a minute.
const IGNORED_STATES: [&str; 2] = ["listening", "time wait"];

#[derive(Debug, Default)]
pub(super) struct ResourceUsage {
    states: BTreeMap<&'static str, u64>,
    /// Number of open files on the whole host.
    pub files: u64,
    /// Memory that the kernel has allocated for its own objects.
    pub kernel_bytes: u64,
    /// Resident memory of the server's process, if it is measured.
    pub server_bytes: Option<u64>,
}

impl ResourceUsage {
    pub fn read(server: SocketAddr, process: Option<&ProcessProbe>) -> io::Result<Self> {
        let table = if server.is_ipv4() { "/proc/net/tcp" } else { "/proc/net/tcp6" };
        let files = fs::read_to_string("/proc/sys/fs/file-nr")?;
        let memory = fs::read_to_string("/proc/meminfo")?;
        let slab = memory.lines().find_map(|line| line.strip_prefix("Slab:")).unwrap_or_default();
        Ok(Self {
            states: count_by_state(&fs::read_to_string(table)?, server.port()),
            files: parse_first_number(&files),
            kernel_bytes: parse_first_number(slab) * 1_024,
            server_bytes: process.map(ProcessProbe::resident_bytes).transpose()?,
        })
    }

    /// Counts the server's sockets, including those of closed connections that it has not released.
    pub fn socket_count(&self) -> u64 {
        self.states.values().sum()
    }

    pub fn format_states(&self) -> String {
        let states = self.states.iter().map(|(state, count)| format!("{count} {state}"));
        states.collect::<Vec<_>>().join(", ")
    }
}

fn parse_first_number(text: &str) -> u64 {
    text.split_whitespace().next().and_then(|number| number.parse().ok()).unwrap_or_default()
}

fn count_by_state(table: &str, port: u16) -> BTreeMap<&'static str, u64> {
    let suffix = format!(":{port:04X}");
    let mut states = BTreeMap::new();
    for line in table.lines().skip(1) {
        let mut fields = line.split_whitespace().skip(1);
        let (Some(local), Some(_), Some(state)) = (fields.next(), fields.next(), fields.next())
        else {
            continue;
        };
        let state = usize::from_str_radix(state, 16).ok().and_then(|at| at.checked_sub(1));
        let state = state.and_then(|at| STATES.get(at)).copied().unwrap_or("unknown");
        if local.ends_with(&suffix) && !IGNORED_STATES.contains(&state) {
            *states.entry(state).or_default() += 1;
        }
    }
    states
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_only_server_side_sockets() {
        let table = "\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:2678 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 7 1
   1: 0100007F:2678 0100007F:D431 08 00000000:00000000 00:00000000 00000000     0        0 8 1
   2: 0100007F:D431 0100007F:2678 05 00000000:00000000 00:00000000 00000000     0        0 0 1
   3: 0100007F:2678 0100007F:D432 01 00000000:00000000 00:00000000 00000000     0        0 9 1
   4: 0100007F:2678 0100007F:D433 06 00000000:00000000 03:00000000 00000000     0        0 0 3
";
        let usage =
            ResourceUsage { states: count_by_state(table, 9_848), ..ResourceUsage::default() };
        assert_eq!(usage.socket_count(), 2);
        assert_eq!(usage.format_states(), "1 close wait, 1 established");
    }

    #[test]
    fn reads_usage_of_the_local_host() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let peer = std::net::TcpStream::connect(address).unwrap();
        let usage = ResourceUsage::read(address, Some(&ProcessProbe::current_process())).unwrap();
        assert_eq!(usage.socket_count(), 1, "{usage:?}");
        assert!(usage.files > 0 && usage.kernel_bytes > 0 && usage.server_bytes > Some(0));
        drop(peer);
    }
}
