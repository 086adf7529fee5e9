//! The limits of this process's cgroup, in either version of cgroups.

use std::fs;
use std::path::{Path, PathBuf};

const MOUNT: &str = "/sys/fs/cgroup";

/// The controller of a limit, with its files in cgroups v2 and v1.
struct Controller {
    name: &'static str,
    v2_files: &'static [&'static str],
    v1_files: &'static [&'static str],
}

const MEMORY: Controller = Controller {
    name: "memory",
    v2_files: &["memory.max", "memory.high"],
    v1_files: &["memory.limit_in_bytes"],
};

const CPU: Controller =
    Controller { name: "cpu", v2_files: &["cpu.max"], v1_files: &["cpu.cfs_quota_us"] };

const CPU_STATISTICS: Controller =
    Controller { name: "cpu", v2_files: &["cpu.stat"], v1_files: &["cpu.stat"] };

pub(super) fn memory_limit() -> Option<u64> {
    own_limit(&MEMORY)
}

pub(super) fn has_cpu_quota() -> bool {
    own_limit(&CPU).is_some()
}

/// The number of periods in which a CPU limit has throttled this process.
pub(super) fn throttled_periods() -> u64 {
    let read_count = |path: PathBuf| -> Option<u64> {
        let text = fs::read_to_string(path).ok()?;
        text.lines().find_map(|line| line.strip_prefix("nr_throttled "))?.parse().ok()
    };

    let files = control_files(Path::new(MOUNT), &own_membership(), &CPU_STATISTICS);
    files.into_iter().filter_map(read_count).sum()
}

fn own_membership() -> String {
    fs::read_to_string("/proc/self/cgroup").unwrap_or_default()
}

fn own_limit(controller: &Controller) -> Option<u64> {
    lowest_limit(Path::new(MOUNT), &own_membership(), controller)
}

fn lowest_limit(mount: &Path, membership: &str, controller: &Controller) -> Option<u64> {
    control_files(mount, membership, controller).iter().filter_map(|file| read_limit(file)).min()
}

/// A controller's files in a cgroup and its ancestors. In a container, only an ancestor of the
/// listed path may exist.
fn control_files(mount: &Path, membership: &str, controller: &Controller) -> Vec<PathBuf> {
    let files_of_line = |line: &str| -> Option<Vec<PathBuf>> {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (mount, files) = match controllers {
            "" => (mount.to_owned(), controller.v2_files),
            _ if controllers.split(',').any(|name| name == controller.name) => {
                (mount.join(controller.name), controller.v1_files)
            }
            _ => return None,
        };
        let groups = Path::new(path.trim_start_matches('/')).ancestors();
        let files = groups.flat_map(|group| files.iter().map(move |file| group.join(file)));
        Some(files.map(|file| mount.join(file)).collect())
    };
    membership.lines().filter_map(files_of_line).flatten().collect()
}

/// The first field of a file. `None` for `max` and `-1`, which mean that there is no limit.
fn read_limit(path: &Path) -> Option<u64> {
    fs::read_to_string(path).ok()?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cgroup_limit_is_the_lowest_of_all_ancestors() {
        let mount = std::env::temp_dir().join(format!("nacre-cgroup-{}", std::process::id()));
        for (file, value) in [
            ("pod/memory.max", "3000\n"),
            ("pod/container/memory.max", "max\n"),
            ("pod/throttled/memory.high", "2000\n"),
            ("memory/memory.limit_in_bytes", "5000\n"),
            ("pod/container/cpu.max", "max 100000\n"),
            ("pod/throttled/cpu.max", "50000 100000\n"),
            ("cpu/cpu.cfs_quota_us", "-1\n"),
            ("cpu/limited/cpu.cfs_quota_us", "200000\n"),
        ] {
            let path = mount.join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, value).unwrap();
        }

        for (membership, controller, expected) in [
            ("0::/pod/container\n", &MEMORY, Some(3_000)),
            ("0::/pod/throttled\n", &MEMORY, Some(2_000)),
            ("4:memory:/docker/1\n1:cpu:/pod\n0::/\n", &MEMORY, Some(5_000)),
            ("0::/other\n", &MEMORY, None),
            ("0::/pod/container\n", &CPU, None),
            ("0::/pod/throttled\n", &CPU, Some(50_000)),
            ("1:cpu,cpuacct:/docker/1\n", &CPU, None),
            ("1:cpu,cpuacct:/limited\n", &CPU, Some(200_000)),
        ] {
            assert_eq!(lowest_limit(&mount, membership, controller), expected, "{membership}");
        }
        fs::remove_dir_all(mount).unwrap();
    }
}
