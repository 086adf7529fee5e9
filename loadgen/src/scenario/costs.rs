//! CPU and memory use of server and load generator, and whether the generator was the bottleneck.

use crate::drive::EventLoop;
use crate::probe::ProcessProbe;
use crate::report::{Report, format_bytes};
use crate::series::Series;
use std::io;

/// Above this CPU utilization, including run-queue wait, the generator is the bottleneck.
const GENERATOR_CPU_MAX: f64 = 0.9;

/// A run-queue wait above this fraction of elapsed time is reported as CPU contention.
const RUN_QUEUE_SHARE_MAX: f64 = 0.05;

/// CPU time and memory that the server and one of the generator's threads have used so far.
pub(super) struct CostSnapshot {
    /// False when the server's process is not measured, or has ended.
    has_server: bool,
    server_cpu_ns: u64,
    server_starved_ns: u64,
    server_resident: u64,
    own_cpu_ns: u64,
    own_starved_ns: u64,
    own_resident: u64,
    /// The bytes that the clients of the thread's event loop have received.
    received_bytes: u64,
    pub(super) at_ns: u64,
}

impl CostSnapshot {
    /// Takes a snapshot now. The server's values are zero if it is not measured.
    pub(super) fn capture(server: Option<&ProcessProbe>, drive: &EventLoop) -> io::Result<Self> {
        let received_bytes = drive.traffic_bytes().received_bytes;
        Ok(Self { received_bytes, ..Self::capture_at(server, drive.now_ns())? })
    }

    /// Takes a snapshot at `at_ns`. A server that has exited counts as zero usage; the run then
    /// fails because of its lost connections, not here.
    pub(super) fn capture_at(server: Option<&ProcessProbe>, at_ns: u64) -> io::Result<Self> {
        let all = |probe: &ProcessProbe| {
            Ok::<_, io::Error>((
                probe.cpu_ns()?,
                probe.run_queue_wait_ns()?,
                probe.resident_bytes()?,
            ))
        };
        let server = server.and_then(|probe| all(probe).ok());
        let own = all(&ProcessProbe::current_thread())?;
        let (server_cpu_ns, server_starved_ns, server_resident) = server.unwrap_or_default();
        Ok(Self {
            has_server: server.is_some(),
            server_cpu_ns,
            server_starved_ns,
            server_resident,
            own_cpu_ns: own.0,
            own_starved_ns: own.1,
            own_resident: own.2,
            received_bytes: 0,
            at_ns,
        })
    }

    /// The increase of `metric_ns` since `before`, as a fraction of the elapsed time.
    fn time_share(&self, before: &Self, metric_ns: fn(&Self) -> u64) -> f64 {
        let ns = metric_ns(self).saturating_sub(metric_ns(before)) as f64;
        ns / (self.at_ns - before.at_ns).max(1) as f64
    }

    pub(super) fn report_requests(
        &self,
        before: &Self,
        done: u64,
        latency: &Series,
        report: &mut Report,
    ) {
        let measured_ns = self.at_ns - before.at_ns;
        let rate = done as f64 * 1e9 / measured_ns.max(1) as f64;
        report.add_figure("requests_per_s", rate, "requests/s", format!("{rate:.0}"));
        self.report_server_usage(before, Some(("request", done)), report);
        self.report_generator_cpu(before, report);
        report.add_series("latency", "latency", latency);
    }

    /// Reports the server's CPU time since `before`, in total and, if events are counted, per
    /// event. Does nothing if the server's process is not measured.
    pub(super) fn report_server_usage(
        &self,
        before: &Self,
        done: Option<(&str, u64)>,
        report: &mut Report,
    ) {
        if !before.has_server {
            return;
        }
        if !self.has_server {
            report.add_note("the server's process has ended: no figures for it".to_owned());
            return;
        }
        let share = self.time_share(before, |costs| costs.server_cpu_ns);
        let starved = self.time_share(before, |costs| costs.server_starved_ns);
        let text = format!("{:.2} % of a core{}", share * 100.0, describe_cpu_wait(starved));
        report.add_figure("server_cpu_share", share, "server CPU", text);
        report.add_hidden_figure("server_starved_share", starved);
        if let Some((item, done)) = done {
            let cpu_ns = self.server_cpu_ns.saturating_sub(before.server_cpu_ns) as f64;
            let us_per_item = cpu_ns / 1e3 / done.max(1) as f64;
            let name = format!("server_cpu_us_per_{item}");
            report.add_figure(
                &name,
                us_per_item,
                &format!("server CPU/{item}"),
                format!("{us_per_item:.3} µs"),
            );
        }
        let resident = self.server_resident as f64;
        let text = format_bytes(resident);
        report.add_figure("server_resident_bytes", resident, "server resident", text);
    }

    /// Reports the rate at which this thread's clients have received bytes since `before`.
    pub(super) fn report_traffic(&self, before: &Self, report: &mut Report) {
        let bytes = (self.received_bytes - before.received_bytes) as f64;
        let rate = bytes * 1e9 / (self.at_ns - before.at_ns).max(1) as f64;
        report.add_count("received_bytes_per_second", rate as u64, "bytes received/s");
    }

    pub(super) fn report_memory_after_close(&self, report: &mut Report) {
        if self.has_server {
            let resident = self.server_resident as f64;
            report.add_figure(
                "server_bytes_after",
                resident,
                "resident after they closed",
                format_bytes(resident),
            );
        }
    }

    pub(super) fn report_memory(&self, before: &Self, clients: usize, report: &mut Report) {
        if clients == 0 {
            return;
        }
        let per_client = |after: u64, before: u64| (after as f64 - before as f64) / clients as f64;
        if self.has_server && before.has_server {
            let bytes = per_client(self.server_resident, before.server_resident);
            let text = format_bytes(bytes);
            report.add_figure("server_bytes_per_client", bytes, "server memory/client", text);
        }
        let bytes = per_client(self.own_resident, before.own_resident);
        report.add_figure(
            "own_bytes_per_client",
            bytes,
            "generator memory/client",
            format_bytes(bytes),
        );
    }

    /// Reports the growth of the server's memory since `before`, when it had no instances.
    pub(super) fn report_instance_memory(
        &self,
        before: &Self,
        instances: usize,
        report: &mut Report,
    ) {
        if !self.has_server || !before.has_server {
            return;
        }

        let baseline = before.server_resident as f64;
        let label = "resident without instances";
        report.add_figure("server_baseline_bytes", baseline, label, format_bytes(baseline));

        let bytes = (self.server_resident as f64 - baseline) / instances as f64;
        let label = "server memory/instance";
        report.add_figure("server_bytes_per_instance", bytes, label, format_bytes(bytes));
    }

    pub(super) fn report_cpu_per_item(
        &self,
        before: &Self,
        item: &str,
        done: u64,
        report: &mut Report,
    ) {
        let each = |after: u64, before: u64| {
            after.saturating_sub(before) as f64 / 1e3 / done.max(1) as f64
        };
        let own = each(self.own_cpu_ns, before.own_cpu_ns);
        let mut text = format!("generator {own:.1} µs");
        report.add_hidden_figure(&format!("own_cpu_us_per_{item}"), own);
        if self.has_server && before.has_server {
            let server = each(self.server_cpu_ns, before.server_cpu_ns);
            text = format!("server {server:.1} µs, {text}");
            report.add_hidden_figure(&format!("server_cpu_us_per_{item}"), server);
        }
        report.add_text_row(&format!("CPU/{item}"), text);
    }

    pub(super) fn warn_if_bottleneck(&self, before: &Self, what: &str, report: &mut Report) {
        let own = self.time_share(before, |costs| costs.own_cpu_ns);
        let starved = self.time_share(before, |costs| costs.own_starved_ns);
        if own + starved > GENERATOR_CPU_MAX {
            let percent = own * 100.0;
            let starved = describe_cpu_wait(starved);
            report.add_note(format!(
                "THE GENERATOR WAS THE BOTTLENECK of {what}: {percent:.0} % of a core{starved}"
            ));
        }
    }

    pub(super) fn report_generator_cpu(&self, before: &Self, report: &mut Report) {
        let own = self.time_share(before, |costs| costs.own_cpu_ns);
        let starved = self.time_share(before, |costs| costs.own_starved_ns);
        let mut text = format!("{:.0} % of a core{}", own * 100.0, describe_cpu_wait(starved));
        if own + starved > GENERATOR_CPU_MAX {
            text += ": THE GENERATOR IS THE BOTTLENECK; rate and latency are not the server's";
        }
        report.add_figure("own_cpu_share", own, "generator CPU", text);
        report.add_hidden_figure("own_starved_share", starved);
    }
}

/// Formats the share of time spent waiting for a CPU, or returns an empty string if it is small.
fn describe_cpu_wait(share: f64) -> String {
    if share <= RUN_QUEUE_SHARE_MAX {
        return String::new();
    }
    format!(", waited for it {:.0} % of the time", share * 100.0)
}
