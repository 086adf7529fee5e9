//! The results of a run: a human-readable table, and a file with all figures and full histograms.

pub mod compare;
pub mod curve;
pub mod file;
mod merge;

use crate::series::{Series, TimeSlice, new_latency_histogram};
use hdrhistogram::Histogram;
use serde_json::{Map, Value, json};
use std::time::Duration;

pub const QUANTILES: [(&str, f64); 5] =
    [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999), ("max", 1.0)];

/// The results of one run against one target. A "figure" is a named numeric measurement.
#[derive(Debug)]
pub struct Report {
    target: String,
    scenario: String,
    workload: String,
    lines: Vec<TableRow>,
    figures: Map<String, Value>,
    histograms: Vec<(&'static str, Vec<TimeSlice>)>,
    notes: Vec<String>,
    failures: Vec<String>,
}

#[derive(Debug, Clone)]
struct TableRow {
    label: String,
    text: String,
    source: RowSource,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum RowSource {
    Text,
    Count(String),
    Figure(String),
    Series(&'static str),
}

impl Report {
    /// An empty report. Runs of the same scenario and workload are comparable.
    pub fn new(target: &str, scenario: &str, workload: String) -> Self {
        Self {
            target: target.to_owned(),
            scenario: scenario.to_owned(),
            workload,
            lines: Vec::new(),
            figures: Map::new(),
            histograms: Vec::new(),
            notes: Vec::new(),
            failures: Vec::new(),
        }
    }

    pub fn title(&self) -> String {
        format!("{} {}: {}", self.target, self.scenario, self.workload)
    }

    pub fn add_figure(&mut self, name: &str, value: f64, label: &str, text: String) {
        self.figures.insert(name.to_owned(), json!(value));
        self.add_row(label, text, RowSource::Figure(name.to_owned()));
    }

    pub fn add_count(&mut self, name: &str, value: u64, label: &str) {
        self.add_hidden_figure(name, value as f64);
        self.add_row(label, value.to_string(), RowSource::Count(name.to_owned()));
    }

    /// Adds a measurement to the results file but not to the printed table.
    pub fn add_hidden_figure(&mut self, name: &str, value: f64) {
        self.figures.insert(name.to_owned(), json!(value));
    }

    /// Adds a row to the printed table but not to the results file.
    pub fn add_text_row(&mut self, label: &str, text: String) {
        self.add_row(label, text, RowSource::Text);
    }

    fn add_row(&mut self, label: &str, text: String, source: RowSource) {
        self.lines.push(TableRow { label: label.to_owned(), text, source });
    }

    /// Adds latencies over time and a line with their percentiles, unless the series is empty.
    pub fn add_series(&mut self, name: &'static str, label: &str, add_series: &Series) {
        self.add_slices(name, label, add_series.total_histogram(), add_series.slices());
    }

    /// Adds a histogram of nanoseconds as a series with a single interval of length `time`.
    pub fn add_histogram(
        &mut self,
        name: &'static str,
        label: &str,
        histogram: &Histogram<u64>,
        time: Duration,
    ) {
        self.add_slices(
            name,
            label,
            histogram,
            vec![TimeSlice::new(Duration::ZERO, time, histogram)],
        );
    }

    fn add_slices(
        &mut self,
        name: &'static str,
        label: &str,
        total: &Histogram<u64>,
        slices: Vec<TimeSlice>,
    ) {
        if total.is_empty() {
            return;
        }
        let points = QUANTILES.map(|(name, quantile)| (name, total.value_at_quantile(quantile)));
        for (point, ns) in &points {
            self.figures.insert(format!("{name}_ns_{}", point.replace('.', "_")), json!(ns));
        }
        let text = points.map(|(name, ns)| format!("{name} {}", format_ns(ns))).join("  ");
        self.add_row(label, text, RowSource::Series(name));
        self.histograms.push((name, slices));
    }

    pub fn add_note(&mut self, message: String) {
        self.notes.push(message);
    }

    pub fn fail(&mut self, message: String) {
        self.failures.push(message);
    }

    pub fn is_success(&self) -> bool {
        self.failures.is_empty()
    }

    pub fn value(&self, name: &str) -> Option<f64> {
        self.figures.get(name)?.as_f64()
    }

    pub fn target(&self) -> &str {
        &self.target
    }

    /// The names of all figures, including percentiles.
    pub fn figure_names(&self) -> impl Iterator<Item = &str> {
        self.figures.iter().filter(|(_, value)| value.is_number()).map(|(name, _)| name.as_str())
    }

    pub fn render(&self) -> String {
        let mut text = format!("{}\n", self.title());
        let lines = self.lines.iter().map(|line| (line.label.clone(), line.text.clone()));
        text += &format_table(&lines.collect::<Vec<_>>());
        for note in &self.notes {
            text += &format!("  NOTE: {note}\n");
        }
        for failure in &self.failures {
            text += &format!("  FAULT: {failure}\n");
        }
        text
    }
}

fn format_table(lines: &[(String, String)]) -> String {
    let width = lines.iter().map(|(label, _)| label.chars().count()).max().unwrap_or(0);
    lines.iter().map(|(label, value)| format!("  {label:width$}  {value}\n")).collect()
}

pub(crate) fn merge_histograms(slices: &[TimeSlice]) -> Histogram<u64> {
    let mut total = new_latency_histogram();
    for slice in slices {
        total.add(slice.decode_histogram()).expect("one set of bounds");
    }
    total
}

pub fn format_ns(ns: u64) -> String {
    match ns {
        0..1_000 => format!("{ns} ns"),
        1_000..1_000_000 => format!("{:.1} µs", ns as f64 / 1e3),
        1_000_000..1_000_000_000 => format!("{:.2} ms", ns as f64 / 1e6),
        _ => format!("{:.2} s", ns as f64 / 1e9),
    }
}

pub fn format_bytes(bytes: f64) -> String {
    if bytes.abs() < 10_240.0 {
        format!("{bytes:.0} B")
    } else if bytes.abs() < 10_485_760.0 {
        format!("{:.1} KiB", bytes / 1024.0)
    } else {
        format!("{:.1} MiB", bytes / 1_048_576.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reported_failure_fails_the_run_but_a_note_does_not() {
        let mut report = Report::new("nacre", "test", "one thing".into());
        report.add_figure("x", 1.5, "an x", "1.5".into());
        report.add_note("look here".into());
        assert!(report.is_success());
        report.fail("lost 1".into());
        assert!(!report.is_success() && report.render().contains("FAULT: lost 1"));
        assert!(report.render().starts_with("nacre test: one thing\n  an x  1.5\n  NOTE: look"));
        assert_eq!(report.value("x"), Some(1.5));
    }
}
