//! What unit tests need from the host. They must pass for an ordinary user in a container, so a
//! test that needs io_uring or IPv6 probes for it, and reports that it was skipped.

use io_uring::IoUring;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CpuSet, sched_getaffinity};
use std::fs::File;
use std::io::{self, Write};
use std::net::{Ipv6Addr, TcpListener};

/// A comma-separated list of `io_uring` and `ipv6`. A test fails if it lacks a listed feature.
const REQUIRED_VARIABLE: &str = "NACRE_TEST_REQUIRE";

/// Names a file to which skips are appended, because nextest hides the output of a passed test.
const SKIP_LOG_VARIABLE: &str = "NACRE_TEST_SKIP_LOG";

/// Reports that the calling test, or a part of it, does not run.
pub fn report_skip(reason: &str) {
    let thread = std::thread::current();
    let line = format!("skipped: {} ({})\n", reason.trim(), thread.name().unwrap_or("a test"));

    // libtest captures `eprintln!`, and discards it when the test passes.
    let _ = io::stderr().write_all(line.as_bytes());

    if let Some(path) = std::env::var_os(SKIP_LOG_VARIABLE) {
        let log = File::options().create(true).append(true).open(path);
        log.and_then(|mut log| log.write_all(line.as_bytes())).expect("append to the skip log");
    }
}

/// Raises the soft limits of open files and locked memory to the hard ones, as the server does.
pub fn raise_limits() {
    for resource in [Resource::Nofile, Resource::Memlock] {
        let maximum = getrlimit(resource).maximum;
        // If the kernel refuses, the tests run with the old limit.
        let _ = setrlimit(resource, Rlimit { current: maximum, maximum });
    }
}

/// Raises the limits, and checks that rings with the server's flags can be created.
///
/// # Errors
/// The kernel is older than Linux 6.1, or the host forbids io_uring, or allows too little locked
/// memory for the tests' rings.
pub fn probe_io_uring() -> io::Result<()> {
    // The kernel frees the memory of a closed ring late, so this covers many small rings.
    const PROBE_ENTRIES: u32 = 8_192;
    // Probed once, because each probe takes locked memory too.
    static RESULT: std::sync::OnceLock<Result<(), String>> = std::sync::OnceLock::new();

    let result = RESULT.get_or_init(|| {
        raise_limits();
        let ring: io::Result<IoUring> =
            IoUring::builder().setup_single_issuer().setup_defer_taskrun().build(PROBE_ENTRIES);
        ring.map(drop).map_err(|error| error.to_string())
    });
    result.clone().map_err(io::Error::other)
}

/// Whether io_uring is available. Reports a skip otherwise.
///
/// # Panics
/// If it is missing, and `NACRE_TEST_REQUIRE` lists `io_uring`.
pub fn has_io_uring() -> bool {
    is_available("io_uring", probe_io_uring())
}

/// Whether the loopback interface has an IPv6 address. Reports a skip otherwise.
///
/// # Panics
/// If it is missing, and `NACRE_TEST_REQUIRE` lists `ipv6`.
pub fn has_ipv6() -> bool {
    is_available("ipv6", TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).map(drop))
}

/// The CPUs that this process may use, in ascending order. A container may lack CPU 0.
pub fn allowed_cpus() -> Vec<usize> {
    let allowed = sched_getaffinity(None).expect("the CPU affinity");
    (0..CpuSet::MAX_CPU).filter(|cpu| allowed.is_set(*cpu)).collect()
}

fn is_available(feature: &str, probe: io::Result<()>) -> bool {
    let Err(error) = probe else { return true };

    let required = std::env::var(REQUIRED_VARIABLE).unwrap_or_default();
    let is_required = required.split(',').any(|name| name.trim() == feature);
    assert!(!is_required, "{REQUIRED_VARIABLE} lists {feature}, which is unavailable: {error}");

    report_skip(&format!("no {feature}: {error}"));
    false
}
