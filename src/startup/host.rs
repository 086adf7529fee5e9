//! Detects the capabilities and limits of the host. [`crate::startup::host_check`] validates them.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs;
use std::io;
use std::os::fd::{FromRawFd, OwnedFd};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostCapabilities {
    pub kernel: String,
    /// The result of creating a ring with the engine's flags; the error is an errno.
    pub ring: Result<(), i32>,
    /// `kernel.io_uring_disabled`: 1 and 2 forbid it; `None` if the kernel has no such setting.
    pub io_uring_disabled: Option<u8>,
    /// Whether a seccomp filter applies to this process, as in most containers.
    pub seccomp: bool,
    /// RLIMIT_MEMLOCK after raising the soft limit to the hard one; `u64::MAX` if unlimited.
    pub memlock_bytes: u64,
    /// The process has CAP_IPC_LOCK, so `memlock_bytes` does not apply.
    pub ipc_lock: bool,
    /// RLIMIT_NOFILE, after the soft limit was raised to the hard one.
    pub nofile: u64,
}

impl HostCapabilities {
    /// Queries the kernel. Also raises the soft limits for open files and locked memory to the hard
    /// ones, which needs no privileges; lower limits would only cause rejected connections.
    pub fn detect() -> HostCapabilities {
        raise_soft_limit(Resource::Nofile);
        raise_soft_limit(Resource::Memlock);
        let status = fs::read_to_string("/proc/thread-self/status").unwrap_or_default();
        HostCapabilities {
            kernel: read_trimmed("/proc/sys/kernel/osrelease"),
            ring: probe_io_uring(),
            io_uring_disabled: read_trimmed("/proc/sys/kernel/io_uring_disabled").parse().ok(),
            seccomp: status_field(&status, "Seccomp:").is_some_and(|mode| mode != "0"),
            memlock_bytes: get_rlimit(Resource::Memlock).0,
            ipc_lock: status_field(&status, "CapEff:")
                .and_then(|bits| u64::from_str_radix(bits, 16).ok())
                .is_some_and(|bits| bits & (1 << CAP_IPC_LOCK) != 0),
            nofile: get_rlimit(Resource::Nofile).0,
        }
    }
}

/// Bit number of the capability (`capabilities(7)`).
const CAP_IPC_LOCK: u32 = 14;

/// The CPUs this process may run on, ascending: in a container, its cpuset.
pub fn allowed_cpus() -> Vec<u16> {
    // SAFETY: a cpu_set_t is plain bits; all zero is the empty set.
    let mut set: libc::cpu_set_t = unsafe { std::mem::zeroed() };
    let bytes = size_of::<libc::cpu_set_t>();
    // SAFETY: the kernel writes at most `bytes` bytes to `set`, which lives through the call.
    if unsafe { libc::sched_getaffinity(0, bytes, &mut set) } != 0 {
        return vec![0];
    }
    let member = |cpu: &u16| {
        // SAFETY: `cpu` is below the number of bits in `set`.
        unsafe { libc::CPU_ISSET(usize::from(*cpu), &set) }
    };
    // Not CPU_SETSIZE: for musl the libc crate defines it as 128, although the set has 1024 bits.
    (0..(bytes * 8) as u16).filter(member).collect()
}

/// The parameter of `io_uring_setup`. We set `flags`; the kernel fills in the rest.
#[repr(C)]
#[derive(Default)]
struct RingParams {
    sq_entries: u32,
    cq_entries: u32,
    flags: u32,
    sq_thread_cpu: u32,
    sq_thread_idle: u32,
    features: u32,
    wq_fd: u32,
    rest: [u32; 3],
    offsets: [u64; 10],
}

// The kernel reads and writes exactly this many bytes (`struct io_uring_params`).
const _: () = assert!(size_of::<RingParams>() == 120);

/// IORING_SETUP_TASKRUN_FLAG, SINGLE_ISSUER and DEFER_TASKRUN, the flags of the engine's rings.
/// DEFER_TASKRUN needs Linux 6.1.
const RING_FLAGS: u32 = 1 << 9 | 1 << 12 | 1 << 13;

/// Tests for io_uring support by creating and closing a minimal ring with the engine's flags.
fn probe_io_uring() -> Result<(), i32> {
    let mut params = RingParams { flags: RING_FLAGS, ..RingParams::default() };
    // SAFETY: the kernel reads and writes one io_uring_params, whose size is asserted above, and
    // `params` lives through the call.
    let fd = unsafe { libc::syscall(libc::SYS_io_uring_setup, 2, &raw mut params) };
    if fd < 0 {
        return Err(io::Error::last_os_error().raw_os_error().unwrap_or_default());
    }
    // SAFETY: the call returned this descriptor to us alone.
    drop(unsafe { OwnedFd::from_raw_fd(fd as i32) });
    Ok(())
}

fn get_rlimit(resource: Resource) -> (u64, u64) {
    let limit = getrlimit(resource);
    (limit.current.unwrap_or(u64::MAX), limit.maximum.unwrap_or(u64::MAX))
}

fn raise_soft_limit(resource: Resource) {
    let maximum = getrlimit(resource).maximum;
    // If the kernel refuses, the old limit stays and the host check reports it.
    let _ = setrlimit(resource, Rlimit { current: maximum, maximum });
}

fn read_trimmed(path: &str) -> String {
    fs::read_to_string(path).unwrap_or_default().trim().to_owned()
}

fn status_field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::EngineSettings;
    use crate::startup::host_check::check;
    use nacre_runtime::engine::IoApi;

    #[test]
    fn detects_capabilities_of_the_current_host() {
        let host = HostCapabilities::detect();
        assert!(host.kernel.starts_with(|first: char| first.is_ascii_digit()), "{host:?}");
        assert!(host.nofile > 0 && host.memlock_bytes > 0, "{host:?}");
        let (soft, hard) = get_rlimit(Resource::Nofile);
        assert_eq!(soft, hard);
    }

    /// Applies the io_uring rule of a container engine's default seccomp profile to this thread.
    fn forbid_io_uring() {
        let step =
            |code: u32, jt: u8, jf: u8, k: u32| libc::sock_filter { code: code as u16, jt, jf, k };
        let equal = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
        let deny = libc::SECCOMP_RET_ERRNO | libc::EPERM as u32;
        let mut steps = [
            // The first word of seccomp_data is the number of the system call.
            step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0, 0),
            step(equal, 0, 1, libc::SYS_io_uring_setup as u32),
            step(libc::BPF_RET | libc::BPF_K, 0, 0, deny),
            step(libc::BPF_RET | libc::BPF_K, 0, 0, libc::SECCOMP_RET_ALLOW),
        ];
        let program = libc::sock_fprog { len: 4, filter: steps.as_mut_ptr() };
        // SAFETY: the kernel copies the program during the call; it binds the calling thread only.
        unsafe {
            assert_eq!(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
            let mode = libc::SECCOMP_MODE_FILTER;
            assert_eq!(libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const program), 0);
        }
    }

    #[test]
    fn detects_and_reports_seccomp_profile() {
        let blocked = || {
            forbid_io_uring();
            HostCapabilities::detect()
        };
        let mut host = std::thread::scope(|scope| scope.spawn(blocked).join().unwrap());
        assert_eq!((host.ring, host.seccomp), (Err(libc::EPERM), true));

        // On another host, the report could name an old kernel or the sysctl instead.
        host.kernel = "6.13.0".to_owned();
        host.io_uring_disabled = None;
        let configured = Some(IoApi::IoUring);
        let mut engine = EngineSettings { configured, kind: IoApi::IoUring, fallback_reason: None };
        let report = check(&host, 1, &mut engine);
        assert!(
            report.problems[0].description.contains("seccomp profile"),
            "{}",
            report.problems[0]
        );
    }

    #[test]
    fn allowed_cpus_are_sorted_and_cover_available_parallelism() {
        let cpus = allowed_cpus();
        assert!(!cpus.is_empty());
        assert!(cpus.windows(2).all(|pair| pair[0] < pair[1]));
        let threads = std::thread::available_parallelism().unwrap().get();
        assert!(threads <= cpus.len(), "a quota may only lower the number");
    }

    #[test]
    fn parses_fields_of_proc_status() {
        let status = "Name:\tx\nCapEff:\t0000000000004000\nSeccomp:\t2\n";
        assert_eq!(status_field(status, "Seccomp:"), Some("2"));
        assert_eq!(status_field(status, "CapEff:"), Some("0000000000004000"));
        assert_eq!(status_field(status, "Absent:"), None);
    }
}
