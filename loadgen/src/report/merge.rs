//! Merges the reports of a run's concurrent threads.

use super::{Report, RowSource, TableRow, format_bytes, merge_histograms};
use crate::series::TimeSlice;
use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MergeRule {
    /// Adds the values; for counts and rates.
    Sum,
    /// For a process-wide cost that each thread has divided by its own event count. Merging
    /// recomputes it as the cost divided by the event count of all threads.
    SharedCost,
    /// Averages the values; for a per-event cost that each thread measures for itself.
    Mean,
    /// Takes the maximum; for durations, the busiest thread's load, and process-wide values.
    Max,
}

impl MergeRule {
    fn for_figure(name: &str, is_count: bool) -> Self {
        if is_count || name.ends_with("_per_s") {
            Self::Sum
        } else if name.starts_with("server_cpu_us_per_") || name.ends_with("_bytes_per_client") {
            Self::SharedCost
        } else if name.starts_with("own_cpu_us_per_") || name.ends_with("_wire_bytes") {
            Self::Mean
        } else {
            Self::Max
        }
    }

    fn apply(self, values: &[f64]) -> f64 {
        match self {
            Self::Sum => values.iter().sum(),
            Self::SharedCost => values.iter().map(|value| value.recip()).sum::<f64>().recip(),
            Self::Mean => values.iter().sum::<f64>() / values.len() as f64,
            Self::Max => values.iter().copied().fold(f64::MIN, f64::max),
        }
    }
}

impl Report {
    /// Merges the threads' reports into one. Percentiles come from the merged histograms.
    pub fn merge(mut parts: Vec<Self>) -> Self {
        if parts.len() == 1 {
            return parts.remove(0);
        }
        let mut merged = Self::new(&parts[0].target, &parts[0].scenario, parts[0].workload.clone());
        for name in parts.iter().flat_map(Self::figure_names).filter(|name| !name.contains("_ns_"))
        {
            let values: Vec<f64> = parts.iter().filter_map(|part| part.value(name)).collect();
            merged.add_hidden_figure(name, merge_rule(&parts, name).apply(&values));
        }
        for line in parts.iter().flat_map(|part| &part.lines) {
            if merged.lines.iter().any(|existing| existing.source == line.source) {
                continue;
            }
            match &line.source {
                RowSource::Text => {}
                RowSource::Series(name) => {
                    let slices = merge_intervals(&parts, name);
                    merged.add_slices(name, &line.label, &merge_histograms(&slices), slices);
                }
                RowSource::Count(name) | RowSource::Figure(name) => {
                    let text =
                        format_figure(&parts, line, name, merged.value(name).unwrap_or_default());
                    merged.lines.push(TableRow { text, ..line.clone() });
                }
            }
        }
        for (index, part) in parts.iter().enumerate() {
            let labelled = |text: &String| format!("thread {index}: {text}");
            merged.notes.extend(part.notes.iter().map(labelled));
            merged.failures.extend(part.failures.iter().map(labelled));
        }
        merged
    }
}

fn merge_rule(parts: &[Report], name: &str) -> MergeRule {
    let mut lines = parts.iter().flat_map(|part| &part.lines);
    MergeRule::for_figure(
        name,
        lines.any(|line| matches!(&line.source, RowSource::Count(it) if it == name)),
    )
}

/// Formats a merged figure. If a thread's report has the same value, reuses that report's text.
fn format_figure(parts: &[Report], line: &TableRow, name: &str, value: f64) -> String {
    let same = parts.iter().filter(|part| part.value(name) == Some(value));
    match same.flat_map(|part| &part.lines).find(|other| other.source == line.source) {
        Some(other) => other.text.clone(),
        None if name.contains("bytes") => format_bytes(value),
        None if name.contains("_us_") => format!("{value:.3} µs"),
        None => format!("{value:.0}"),
    }
}

fn merge_intervals(parts: &[Report], name: &str) -> Vec<TimeSlice> {
    let mut by_start = BTreeMap::<_, Vec<TimeSlice>>::new();
    let series = parts.iter().flat_map(|part| &part.histograms).filter(|(it, _)| *it == name);
    for slice in series.flat_map(|(_, slices)| slices) {
        by_start.entry(slice.start).or_default().push(slice.clone());
    }
    by_start
        .values()
        .map(|it| TimeSlice::new(it[0].start, it[0].length, &merge_histograms(it)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::series::Series;

    /// The report of a thread that made `requests` requests while the server used 1,000 µs of CPU.
    fn thread_report(requests: u64, latency_ns: u64, busy: f64) -> Report {
        let mut report = Report::new("nacre", "test", "x".into());
        report.add_count("pushes", requests, "pushes");
        report.add_figure("requests_per_s", requests as f64, "requests/s", requests.to_string());
        report.add_hidden_figure("server_cpu_us_per_request", 1_000.0 / requests as f64);
        report.add_figure("own_cpu_share", busy, "generator CPU", format!("{busy} busy"));
        let mut series = Series::default();
        (0..requests).for_each(|_| series.record(0, latency_ns));
        report.add_series("latency", "latency", &series);
        report
    }

    #[test]
    fn merged_figures_cover_all_threads() {
        let mut slow = thread_report(5, 900, 0.75);
        slow.fail("lost 1".into());
        let merged = Report::merge(vec![thread_report(95, 100, 0.5), slow]);
        let get = |name| merged.value(name).unwrap();
        assert_eq!((get("pushes"), get("requests_per_s")), (100.0, 100.0));
        assert!((get("server_cpu_us_per_request") - 10.0).abs() < 1e-9);
        assert_eq!((get("latency_ns_p90"), get("latency_ns_p99")), (100.0, 900.0));
        let slices = &merged.histograms[0].1;
        assert_eq!((slices.len(), merge_histograms(slices).len()), (1, 100));
        let text = merged.render();
        assert!(text.contains("0.75 busy") && text.contains("FAULT: thread 1: lost 1"), "{text}");
    }
}
