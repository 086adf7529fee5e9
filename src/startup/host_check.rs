//! Checks whether this host can run the server, and suggests fixes if not. It only reads
//! [`HostCapabilities`] and makes no system calls, so every case is testable.

use crate::settings::EngineSettings;
use crate::startup::host::HostCapabilities;
use nacre_runtime::engine::IoApi;
use nacre_runtime::engine::limits::MEMLOCK_BYTES_PER_CORE;
use std::fmt;

/// The oldest kernel with usable io_uring. Linux 6.1 added the newest feature that nacre needs:
/// IORING_SETUP_DEFER_TASKRUN, with which the event loop gets completions only when it asks.
pub const KERNEL_MIN: (u32, u32) = (6, 1);

/// Before Linux 6.13, a ring releases a closed socket only after all older requests have ended. An
/// idle client's receive never ends, so the sockets of disconnected clients stay allocated.
pub const KERNEL_SOCKET_RELEASE_FIX: (u32, u32) = (6, 13);

/// Minimum open-files limit, for listeners, rings, the log and HTTP.
pub const NOFILE_MIN: u64 = 256;

/// A lower open-files limit causes a warning. The limit caps the connections of each io_uring ring,
/// and a core uses at most a few dozen rings.
pub const NOFILE_RECOMMENDED: u64 = 4_096;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostProblem {
    pub description: String,
    pub remedy: String,
}

impl fmt::Display for HostProblem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}\n  remedy: {}", self.description, self.remedy)
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct HostReport {
    pub problems: Vec<HostProblem>,
    pub warnings: Vec<String>,
}

/// Checks the host for a node with `cores` cores, and selects the socket engine.
pub fn check(host: &HostCapabilities, cores: usize, engine: &mut EngineSettings) -> HostReport {
    let mut report = HostReport::default();
    match engine.configured {
        None => {
            engine.fallback_reason = epoll_fallback_reason(host, cores);
            engine.kind =
                if engine.fallback_reason.is_some() { IoApi::Epoll } else { IoApi::IoUring };
            report.warnings.extend(engine.fallback_reason.as_ref().map(|reason| {
                format!(
                    "using epoll, not io_uring: {reason}. All features work, but small requests \
                     cost more CPU (docs/benchmarks.md). Set nacre.engine=io_uring to print the \
                     required host changes, or nacre.engine=epoll to silence this warning"
                )
            }));
        }
        Some(IoApi::IoUring) => {
            report.problems.extend(io_uring_problems(host, cores).into_iter().map(|problem| {
                let remedy = format!("{}; or leave nacre.engine at auto", problem.remedy);
                HostProblem { remedy, ..problem }
            }));
            report.warnings.extend(socket_leak_warning(host));
        }
        Some(IoApi::Epoll) => {}
    }
    report.problems.extend(check_open_files_limit(host));
    if host.nofile < NOFILE_RECOMMENDED {
        report.warnings.push(format!(
            "a limit of {} open files restricts the connections per core (epoll) or per ring \
             (io_uring); raise it with ulimit -n 1048576, or LimitNOFILE=1048576 in systemd",
            host.nofile
        ));
    }
    report
}

fn io_uring_problems(host: &HostCapabilities, cores: usize) -> Vec<HostProblem> {
    // An old kernel also makes io_uring setup fail. Report only the kernel, which is the cause.
    check_kernel(host)
        .or_else(|| check_io_uring(host))
        .into_iter()
        .chain(check_memlock(host, cores))
        .collect()
}

fn epoll_fallback_reason(host: &HostCapabilities, cores: usize) -> Option<String> {
    let problems = io_uring_problems(host, cores);
    problems
        .into_iter()
        .next()
        .map(|problem| problem.description)
        .or_else(|| socket_leak_warning(host))
}

fn socket_leak_warning(host: &HostCapabilities) -> Option<String> {
    let is_affected = kernel_version(&host.kernel)? < KERNEL_SOCKET_RELEASE_FIX;
    is_affected.then(|| {
        let (kernel, (major, minor)) = (&host.kernel, KERNEL_SOCKET_RELEASE_FIX);
        format!(
            "io_uring on Linux {kernel} does not release closed client sockets promptly (fixed \
             in {major}.{minor})"
        )
    })
}

fn new_problem(description: impl Into<String>, remedy: impl Into<String>) -> HostProblem {
    HostProblem { description: description.into(), remedy: remedy.into() }
}

/// Reports a kernel that is too old. If the version cannot be parsed, the io_uring probe decides.
fn check_kernel(host: &HostCapabilities) -> Option<HostProblem> {
    let current = kernel_version(&host.kernel)?;
    let (major, minor) = KERNEL_MIN;
    (current < KERNEL_MIN).then(|| {
        new_problem(
            format!(
                "Linux {} is too old: io_uring with deferred completions requires {major}.{minor}",
                host.kernel
            ),
            format!(
                "run on Linux {major}.{minor} or newer (Debian 12, Ubuntu 24.04, RHEL 10, Amazon \
                 Linux 2023 with kernel6.1); a container uses the kernel of its host"
            ),
        )
    })
}

fn kernel_version(release: &str) -> Option<(u32, u32)> {
    let mut parts = release.split(|character: char| !character.is_ascii_digit());
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

fn check_io_uring(host: &HostCapabilities) -> Option<HostProblem> {
    let errno = host.ring.err()?;
    let disabled = host.io_uring_disabled.unwrap_or(0);
    Some(match errno {
        libc::EPERM | libc::EACCES if disabled > 0 => new_problem(
            format!("io_uring is disabled on this host: kernel.io_uring_disabled = {disabled}"),
            "run sysctl -w kernel.io_uring_disabled=0, and persist the setting in /etc/sysctl.d/",
        ),
        libc::EPERM | libc::EACCES | libc::ENOSYS if host.seccomp => new_problem(
            "io_uring is blocked by a seccomp profile, as container engines do by default",
            "allow io_uring_setup, io_uring_enter and io_uring_register: with Docker or Podman \
             --security-opt seccomp=PROFILE.json (or seccomp=unconfined to try it), in Kubernetes \
             securityContext.seccompProfile {type: Localhost, localhostProfile: PROFILE.json}",
        ),
        libc::EPERM | libc::EACCES => new_problem(
            "io_uring is denied to this process by a security module or host policy",
            "allow io_uring to this user (SELinux: its io_uring class; see dmesg and audit log)",
        ),
        libc::ENOSYS => new_problem(
            "this kernel has no io_uring: built without CONFIG_IO_URING, or emulated as by gVisor",
            "run on a kernel with CONFIG_IO_URING=y; gVisor and WSL 1 do not support io_uring",
        ),
        libc::EINVAL => new_problem(
            format!("io_uring on kernel {} does not support deferred completions", host.kernel),
            format!("run on Linux {}.{} or newer", KERNEL_MIN.0, KERNEL_MIN.1),
        ),
        libc::ENOMEM => new_problem(
            "failed to allocate memory for an io_uring",
            "raise the locked-memory limit (ulimit -l unlimited; LimitMEMLOCK=infinity in systemd; \
             --ulimit memlock=-1 with Docker) or the container's memory limit",
        ),
        libc::EMFILE | libc::ENFILE => new_problem(
            "no file descriptor is available for an io_uring",
            "raise the open-files limit: ulimit -n 1048576, or LimitNOFILE=1048576 in systemd",
        ),
        other => new_problem(
            format!("io_uring_setup failed: {}", std::io::Error::from_raw_os_error(other)),
            "see dmesg; io_uring must be usable by this process",
        ),
    })
}

fn check_memlock(host: &HostCapabilities, cores: usize) -> Option<HostProblem> {
    let needed = if host.ipc_lock { 0 } else { MEMLOCK_BYTES_PER_CORE * cores as u64 };
    (host.memlock_bytes < needed).then(|| {
        let kib = needed / 1024;
        new_problem(
            format!(
                "the locked-memory limit is {} KiB, but io_uring needs {kib} KiB for this number \
                 of cores ({cores})",
                host.memlock_bytes / 1024
            ),
            format!(
                "ulimit -l {kib} or more; LimitMEMLOCK=infinity in systemd; --ulimit memlock=-1 \
                 with Docker; or fewer cores with --cores"
            ),
        )
    })
}

fn check_open_files_limit(host: &HostCapabilities) -> Option<HostProblem> {
    (host.nofile < NOFILE_MIN).then(|| {
        new_problem(
            format!(
                "the open-files limit is {}, but at least {NOFILE_MIN} are needed",
                host.nofile
            ),
            "ulimit -n 1048576; LimitNOFILE=1048576 in systemd; \
             --ulimit nofile=1048576 with Docker",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn supported_host_fixture() -> HostCapabilities {
        HostCapabilities {
            kernel: "6.14.0-45-generic".to_owned(),
            ring: Ok(()),
            io_uring_disabled: Some(0),
            seccomp: false,
            memlock_bytes: 8 * 1024 * 1024,
            ipc_lock: false,
            nofile: 1_048_576,
        }
    }

    fn problems_of_modified_host(change: impl FnOnce(&mut HostCapabilities)) -> Vec<HostProblem> {
        let mut host = supported_host_fixture();
        change(&mut host);
        let mut engine = engine_settings(Some(IoApi::IoUring));
        check(&host, 2, &mut engine).problems
    }

    fn engine_settings(configured: Option<IoApi>) -> EngineSettings {
        EngineSettings { configured, kind: IoApi::IoUring, fallback_reason: None }
    }

    #[test]
    fn supported_host_uses_io_uring_without_problems() {
        let mut engine = engine_settings(None);
        assert_eq!(check(&supported_host_fixture(), 2, &mut engine), HostReport::default());
        assert_eq!((engine.kind, engine.fallback_reason), (IoApi::IoUring, None));
    }

    /// A change to the host, and a substring of the expected reason for not using io_uring.
    type FallbackCase = (fn(&mut HostCapabilities), &'static str);

    #[test]
    fn unsuitable_host_falls_back_to_epoll_and_reports_why() {
        let cases: [FallbackCase; 6] = [
            (|host| host.kernel = "5.15.0-100-generic".into(), "too old"),
            (|host| host.kernel = "6.1.0-28-amd64".into(), "fixed in 6.13"),
            (|host| host.kernel = "6.12.9".into(), "fixed in 6.13"),
            (|host| (host.ring, host.seccomp) = (Err(libc::EPERM), true), "seccomp"),
            (|host| host.ring = Err(libc::ENOSYS), "CONFIG_IO_URING"),
            (|host| host.memlock_bytes = 64 * 1024, "64 KiB"),
        ];
        for (change, word) in cases {
            let mut host = supported_host_fixture();
            change(&mut host);
            let mut engine = engine_settings(None);
            let report = check(&host, 2, &mut engine);
            let reason = engine.fallback_reason.unwrap_or_default();
            assert!(engine.kind == IoApi::Epoll && reason.contains(word), "{word}: {reason}");
            assert!(report.problems.is_empty(), "{report:?}");
            assert!(report.warnings[0].contains(&reason), "{report:?}");
            let mut engine = engine_settings(Some(IoApi::Epoll));
            assert_eq!(check(&host, 2, &mut engine), HostReport::default());
        }
    }

    #[test]
    fn kernel_before_6_1_is_rejected_for_io_uring() {
        for (release, enough) in [
            ("6.1.0", true),
            ("6.1", true),
            ("6.18.44-fc-v445", true),
            ("7.0.0-rc1", true),
            ("6.0.19", false),
            ("5.15.0-100-generic", false),
            ("4.18.0-553.el8", false),
            ("unreadable", true),
        ] {
            let problems = problems_of_modified_host(|host| host.kernel = release.to_owned());
            assert_eq!(problems.is_empty(), enough, "{release}: {problems:?}");
        }
    }

    #[test]
    fn old_kernel_is_reported_without_the_resulting_ring_error() {
        let problems = problems_of_modified_host(|host| {
            host.kernel = "5.10.0".to_owned();
            host.ring = Err(libc::EINVAL);
        });
        assert_eq!(problems.len(), 1);
        assert!(problems[0].description.contains("5.10.0 is too old"));
    }

    #[test]
    fn each_io_uring_setup_error_has_a_description_and_remedy() {
        for (errno, disabled, seccomp, description, remedy) in [
            (libc::EPERM, Some(2), false, "io_uring_disabled = 2", "sysctl -w"),
            (libc::EPERM, Some(1), true, "io_uring_disabled = 1", "sysctl -w"),
            (libc::EPERM, Some(0), true, "seccomp", "--security-opt seccomp="),
            (libc::ENOSYS, Some(0), true, "seccomp", "seccompProfile"),
            (libc::EACCES, None, false, "security module", "SELinux"),
            (libc::ENOSYS, None, false, "no io_uring", "CONFIG_IO_URING"),
            (libc::EINVAL, Some(0), false, "deferred completions", "6.1"),
            (libc::ENOMEM, Some(0), false, "failed to allocate", "LimitMEMLOCK"),
            (libc::EMFILE, Some(0), false, "file descriptor", "LimitNOFILE"),
            (libc::EIO, Some(0), false, "io_uring_setup failed", "dmesg"),
        ] {
            let problems = problems_of_modified_host(|host| {
                host.ring = Err(errno);
                host.io_uring_disabled = disabled;
                host.seccomp = seccomp;
            });
            assert_eq!(problems.len(), 1, "{errno}");
            assert!(problems[0].description.contains(description), "{errno}: {}", problems[0]);
            assert!(problems[0].remedy.contains(remedy), "{errno}: {}", problems[0]);
        }
    }

    #[test]
    fn insufficient_locked_memory_limit_is_reported() {
        let four = 4 * MEMLOCK_BYTES_PER_CORE;
        for (bytes, cores, ipc_lock, enough) in [
            (four, 4, false, true),
            (four - 1, 4, false, false),
            (0, 4, true, true),
            (MEMLOCK_BYTES_PER_CORE - 1, 1, false, false),
            (MEMLOCK_BYTES_PER_CORE, 1, false, true),
            (u64::MAX, 128, false, true),
        ] {
            let host =
                HostCapabilities { memlock_bytes: bytes, ipc_lock, ..supported_host_fixture() };
            let problems = check(&host, cores, &mut engine_settings(Some(IoApi::IoUring))).problems;
            assert_eq!(problems.is_empty(), enough, "{bytes} bytes, {cores} cores, {ipc_lock}");
        }
    }

    #[test]
    fn low_open_files_limit_is_an_error_or_a_warning() {
        let problems = problems_of_modified_host(|host| host.nofile = NOFILE_MIN - 1);
        assert!(problems[0].description.contains("limit is 255"), "{}", problems[0]);
        assert!(problems_of_modified_host(|host| host.nofile = NOFILE_MIN).is_empty());
        let mut host = supported_host_fixture();
        host.nofile = NOFILE_RECOMMENDED - 1;
        assert_eq!(check(&host, 2, &mut engine_settings(None)).warnings.len(), 1);
    }
}
