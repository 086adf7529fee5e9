//! CPU time and memory of a process. Needs only the process owner's privileges.

use crate::engine::process_cpu_ns;
use std::path::PathBuf;
use std::{fs, io};

#[derive(Debug, Clone)]
pub struct ProcessProbe(Target);

#[derive(Debug, Clone)]
enum Target {
    Pid(u32),
    /// A file with the current process id, read at each measurement.
    PidFile(PathBuf),
    /// The processes of a cluster; their measurements are summed.
    Cluster(Vec<ProcessProbe>),
    /// CPU time of the calling thread, and memory of the whole process.
    Thread,
}

impl ProcessProbe {
    pub fn from_pid(pid: u32) -> io::Result<Self> {
        let probe = Self(Target::Pid(pid));
        let context = |error| io::Error::other(format!("process {pid}: {error}"));
        probe.cpu_ns().map_err(context)?;
        Ok(probe)
    }

    /// Parses a process ID, or `@FILE` for a PID file, which may change when the server restarts.
    /// Commas separate the processes of a cluster.
    pub fn parse(text: &str) -> io::Result<Self> {
        if text.contains(',') {
            let probes = text.split(',').map(Self::parse).collect::<io::Result<_>>()?;
            return Ok(Self(Target::Cluster(probes)));
        }
        if let Some(path) = text.strip_prefix('@') {
            let probe = Self(Target::PidFile(path.into()));
            probe.cpu_ns()?;
            return Ok(probe);
        }
        let wrong = |_| io::Error::other(format!("{text}: want a process id or @FILE"));
        Self::from_pid(text.parse().map_err(wrong)?)
    }

    pub fn current_process() -> Self {
        Self(Target::Pid(std::process::id()))
    }

    pub fn current_thread() -> Self {
        Self(Target::Thread)
    }

    fn pid(&self) -> io::Result<u32> {
        match &self.0 {
            Target::Pid(pid) => Ok(*pid),
            Target::PidFile(path) => {
                fs::read_to_string(path)?.trim().parse().map_err(io::Error::other)
            }
            Target::Thread => Ok(std::process::id()),
            Target::Cluster(_) => Err(io::Error::other("a cluster has several process IDs")),
        }
    }

    fn proc_dir(&self) -> io::Result<String> {
        Ok(format!("/proc/{}", self.pid()?))
    }

    /// User plus system CPU time, including that of threads that have exited.
    pub fn cpu_ns(&self) -> io::Result<u64> {
        match &self.0 {
            Target::Cluster(all) => all.iter().map(Self::cpu_ns).sum(),
            Target::Thread => self.sum_schedstat_field(0),
            Target::Pid(_) | Target::PidFile(_) => process_cpu_ns(self.pid()?),
        }
    }

    /// Time that the process's threads spent runnable but waiting for a CPU.
    pub fn run_queue_wait_ns(&self) -> io::Result<u64> {
        self.sum_schedstat_field(1)
    }

    fn sum_schedstat_field(&self, field: usize) -> io::Result<u64> {
        let parse = |text: &str| {
            text.split_whitespace().nth(field).and_then(|ns| ns.parse::<u64>().ok()).unwrap_or(0)
        };
        match &self.0 {
            Target::Cluster(all) => {
                return all.iter().map(|it| it.sum_schedstat_field(field)).sum();
            }
            Target::Thread => {
                return Ok(parse(&fs::read_to_string("/proc/thread-self/schedstat")?));
            }
            Target::Pid(_) | Target::PidFile(_) => {}
        }
        let mut sum = 0;
        for task in fs::read_dir(format!("{}/task", self.proc_dir()?))? {
            let text = match fs::read_to_string(task?.path().join("schedstat")) {
                Ok(text) => text,
                // A thread may end after it was listed, or between open and read.
                Err(error) if is_task_exited(&error) => continue,
                Err(error) => return Err(error),
            };
            sum += parse(&text);
        }
        Ok(sum)
    }

    pub fn resident_bytes(&self) -> io::Result<u64> {
        if let Target::Cluster(all) = &self.0 {
            return all.iter().map(Self::resident_bytes).sum();
        }
        let status = fs::read_to_string(format!("{}/status", self.proc_dir()?))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = line.and_then(|rest| rest.trim().strip_suffix(" kB"));
        let kib = kib.and_then(|kib| kib.parse::<u64>().ok());
        Ok(kib.ok_or_else(|| io::Error::other("no VmRSS"))? * 1_024)
    }
}

/// Whether a read failed because the thread has exited: its file is missing or returns ESRCH.
fn is_task_exited(error: &io::Error) -> bool {
    const ESRCH: i32 = 3;
    error.kind() == io::ErrorKind::NotFound || error.raw_os_error() == Some(ESRCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "the test measures this thread")]
    fn counts_the_cpu_time_of_exited_threads() {
        const BUSY_NS: u64 = 20_000_000;
        let own = ProcessProbe::current_process();
        let before = own.cpu_ns().unwrap();

        let work = || while ProcessProbe::current_thread().cpu_ns().unwrap() < BUSY_NS {};
        std::thread::spawn(work).join().unwrap();
        assert!(own.cpu_ns().unwrap() >= before + BUSY_NS);
    }

    #[test]
    fn measures_own_cpu_and_memory() {
        let own = ProcessProbe::current_process();
        let before = own.cpu_ns().unwrap();
        let mut sum = 0u64;
        while own.cpu_ns().unwrap() < before + 1_000_000 {
            sum = std::hint::black_box(sum.wrapping_add(1));
        }
        assert!(own.resident_bytes().unwrap() > 100_000);
        assert!(ProcessProbe::from_pid(u32::MAX).is_err());
    }

    #[test]
    fn reads_pid_from_a_file() {
        let path = std::env::temp_dir().join(format!("nacre-pid-{}", std::process::id()));
        let name = format!("@{}", path.display());
        assert!(ProcessProbe::parse(&name).is_err() && ProcessProbe::parse("x").is_err());
        fs::write(&path, format!("{}\n", std::process::id())).unwrap();
        assert!(ProcessProbe::parse(&name).unwrap().resident_bytes().unwrap() > 100_000);
        fs::remove_file(path).unwrap();
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "the thread is what is looked at")]
    fn tolerates_threads_exiting_during_a_read() {
        let own = ProcessProbe::current_process();
        for _ in 0..2_000 {
            let short = std::thread::spawn(|| {});
            own.run_queue_wait_ns().expect("an exiting thread is skipped");
            short.join().unwrap();
        }
    }
}
