//! Compares old benchmark runs with new ones, and tests whether the differences exceed the noise.
//!
//! Runs with the same scenario and workload are repetitions. A figure's ratio compares the
//! geometric means of the old and new runs. Its spread is a Student's t confidence interval on the
//! logarithms, at 99 % because a table makes many comparisons. If a side has only one run, time
//! intervals serve as repetitions, and a larger minimum spread applies.

use super::file::Run;
use super::{QUANTILES, format_ns, merge_histograms};
use crate::series::TimeSlice;
use std::io;

/// A quantile is compared only if at least this many samples lie above it.
const TAIL_VALUES_MIN: f64 = 10.0;

/// Minimum relative noise assumed, for histogram precision, clock resolution and scheduling.
const SPREAD_MIN: f64 = 0.01;

/// Minimum relative noise if there is only one old or one new run. It is the run-to-run variation
/// observed when the server and the load generator share two cores.
const SPREAD_MIN_SINGLE_RUN: f64 = 0.15;

/// Two-sided 99 % quantiles of Student's distribution, by degrees of freedom from 1.
const STUDENT_T: [f64; 30] = [
    63.66, 9.925, 5.841, 4.604, 4.032, 3.707, 3.499, 3.355, 3.250, 3.169, 3.106, 3.055, 3.012,
    2.977, 2.947, 2.921, 2.898, 2.878, 2.861, 2.845, 2.831, 2.819, 2.807, 2.797, 2.787, 2.779,
    2.771, 2.763, 2.756, 2.750,
];

/// The t quantile for more than 30 degrees of freedom, where it hardly changes.
const STUDENT_T_LARGE: f64 = 2.704;

/// Name suffixes of the figures that are compared, and whether higher is better.
const COMPARED_FIGURES: [(&str, bool); 4] = [
    ("_per_s", true),
    ("_bytes_per_client", false),
    ("_us_per_request", false),
    ("_us_per_keepalive", false),
];

#[derive(Debug)]
pub struct Comparison {
    pub text: String,
    /// The number of figures that regressed by more than the threshold.
    pub regressions: usize,
    /// Number of figures present in both the old and the new runs.
    compared: usize,
}

#[derive(Debug)]
struct FigureDiff {
    label: String,
    old: f64,
    new: f64,
    /// The slowdown factor: 1.1 means that the new runs are 10 % worse than the old ones.
    ratio: f64,
    /// The confidence interval of the ratio is `ratio / spread` to `ratio * spread`.
    spread: f64,
}

impl FigureDiff {
    /// Compares old and new samples. Returns `None` if either is empty or has a non-positive value.
    fn new(
        label: String,
        old: &[f64],
        new: &[f64],
        single: bool,
        higher_is_better: bool,
    ) -> Option<Self> {
        let (old_mean, old_var) = log_mean_and_variance(old)?;
        let (new_mean, new_var) = log_mean_and_variance(new)?;
        let (old_n, new_n) = (old.len() as f64, new.len() as f64);
        let degrees = old.len() + new.len() - 2;
        let mut spread: f64 = 0.0;
        if degrees > 0 {
            let pooled = ((old_n - 1.0) * old_var + (new_n - 1.0) * new_var) / degrees as f64;
            let error = (pooled * (1.0 / old_n + 1.0 / new_n)).sqrt();
            spread = error * STUDENT_T.get(degrees - 1).copied().unwrap_or(STUDENT_T_LARGE);
        }
        let spread_min: f64 = if single { SPREAD_MIN_SINGLE_RUN } else { SPREAD_MIN };
        let change = new_mean - old_mean;
        Some(Self {
            label,
            old: old_mean.exp(),
            new: new_mean.exp(),
            ratio: if higher_is_better { (-change).exp() } else { change.exp() },
            spread: spread.max(spread_min.ln_1p()).exp(),
        })
    }

    /// Whether the confidence interval includes a ratio of 1, which means no change.
    fn is_within_noise(&self) -> bool {
        (1.0 / self.spread..=self.spread).contains(&self.ratio)
    }

    fn format_row(&self, human: fn(f64) -> String, is_worse: bool) -> String {
        let verdict = match (self.is_within_noise(), is_worse, self.ratio > 1.0) {
            (true, ..) => "no difference seen",
            (_, true, _) => "WORSE",
            (.., true) => "worse, within what is allowed",
            _ => "better",
        };
        let (low, high) = (self.ratio / self.spread, self.ratio * self.spread);
        format!(
            "  {:36} {:>10} -> {:>10}  x {:.3} ({low:.3} to {high:.3})  {verdict}\n",
            self.label,
            human(self.old),
            human(self.new),
            self.ratio
        )
    }
}

fn log_mean_and_variance(samples: &[f64]) -> Option<(f64, f64)> {
    if samples.is_empty() || samples.iter().any(|value| *value <= 0.0) {
        return None;
    }
    let count = samples.len() as f64;
    let mean = samples.iter().map(|value| value.ln()).sum::<f64>() / count;
    let squares = samples.iter().map(|value| (value.ln() - mean).powi(2)).sum::<f64>();
    Some((mean, squares / (count - 1.0).max(1.0)))
}

/// Compares all workloads that both sides have run. `fail_over` is the greatest accepted ratio.
/// Returns an error when the sides have no workload in common.
pub fn compare_runs(old: &[Run], new: &[Run], fail_over: f64) -> io::Result<Comparison> {
    let mut result = Comparison { text: String::new(), regressions: 0, compared: 0 };
    let mut seen: Vec<(&str, &str)> = Vec::new();
    for run in new {
        let key = (run.scenario.as_str(), run.workload.as_str());
        if !seen.contains(&key) {
            seen.push(key);
            let select = |runs| Vec::from_iter(matching_runs(runs, key));
            let sides = (select(old), select(new));
            if !sides.0.is_empty() {
                compare_workload(&sides.0, &sides.1, fail_over, &mut result);
            }
        }
    }
    if result.text.is_empty() {
        return Err(io::Error::other("the two sides have no scenario and workload in common"));
    }
    if result.compared == 0 {
        let text = result.text;
        return Err(io::Error::other(format!("the two sides have no figure in common:\n{text}")));
    }
    Ok(result)
}

fn matching_runs<'a>(runs: &'a [Run], key: (&str, &str)) -> impl Iterator<Item = &'a Run> {
    runs.iter().filter(move |run| (run.scenario.as_str(), run.workload.as_str()) == key)
}

fn compare_workload(old: &[&Run], new: &[&Run], fail_over: f64, result: &mut Comparison) {
    let (scenario, workload) = (&new[0].scenario, &new[0].workload);
    let counts = (old.len(), new.len());
    result.text += &format!("{scenario}: {workload} ({} old, {} new)\n", counts.0, counts.1);
    let mut add_line = |line: Option<FigureDiff>, human: fn(f64) -> String| {
        let Some(line) = line else { return };
        let is_worse = !line.is_within_noise() && line.ratio > fail_over;
        result.compared += 1;
        result.regressions += usize::from(is_worse);
        result.text += &line.format_row(human, is_worse);
    };
    let single = old.len() < 2 || new.len() < 2;
    for (name, _) in &new[0].series {
        let (old, new) =
            (SeriesSamples::new(old, name, single), SeriesSamples::new(new, name, single));
        for (label, quantile) in QUANTILES.iter().take(QUANTILES.len() - 1) {
            let label = format!("{name} {label}");
            let samples = (old.quantile(*quantile), new.quantile(*quantile));
            add_line(FigureDiff::new(label, &samples.0, &samples.1, single, false), |ns| {
                format_ns(ns as u64)
            });
        }
    }
    for name in new[0].figures.keys() {
        let Some((_, higher_is_better)) =
            COMPARED_FIGURES.iter().find(|(end, _)| name.ends_with(end))
        else {
            continue;
        };
        let values = |runs: &[&Run]| -> Vec<f64> {
            runs.iter().filter_map(|run| run.figures.get(name)?.as_f64()).collect()
        };
        let line =
            FigureDiff::new(name.clone(), &values(old), &values(new), single, *higher_is_better);
        add_line(line, |value| format!("{value:.1}"));
    }
    for run in old.iter().chain(new) {
        for failure in &run.failures {
            result.text += &format!("  FAULT in {}: {failure}\n", run.path.display());
        }
    }
}

/// The old or new samples of one series: a histogram per run, or per interval for a single run.
struct SeriesSamples(Vec<hdrhistogram::Histogram<u64>>);

impl SeriesSamples {
    fn new(runs: &[&Run], name: &str, single: bool) -> Self {
        let slices_of = |run: &&Run| -> Vec<TimeSlice> {
            let series = run.series.iter().find(|(it, _)| it == name);
            series.map(|(_, slices)| slices.clone()).unwrap_or_default()
        };
        let runs: Vec<Vec<TimeSlice>> = runs.iter().map(slices_of).collect();
        if single {
            return Self(runs.concat().iter().map(TimeSlice::decode_histogram).collect());
        }
        Self(runs.iter().map(|slices| merge_histograms(slices)).collect())
    }

    /// Returns the quantile of each repetition with enough samples, or else of all of them merged.
    fn quantile(&self, quantile: f64) -> Vec<f64> {
        let values = TAIL_VALUES_MIN / (1.0 - quantile);
        let enough = |histogram: &&hdrhistogram::Histogram<u64>| histogram.len() as f64 >= values;
        let value_of =
            |histogram: &hdrhistogram::Histogram<u64>| histogram.value_at_quantile(quantile) as f64;
        let repeats: Vec<f64> = self.0.iter().filter(enough).map(value_of).collect();
        if !repeats.is_empty() {
            return repeats;
        }
        let mut all = crate::series::new_latency_histogram();
        self.0.iter().for_each(|part| all.add(part).expect("one set of bounds"));
        Some(&all).filter(enough).map(value_of).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Report;
    use crate::series::Series;
    use std::sync::atomic::{AtomicU64, Ordering};

    /// Builds a 10 s run with latencies of about `ns`, in which every `every`th request stalls.
    fn synthetic_run(seed: u64, ns: u64, every: u64) -> Run {
        let mut series = Series::default();
        let mut random = seed;
        for at in 0..20_000u64 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let scatter = (random >> 33) % (ns / 5);
            let stall = if at % every == 0 { 20 * ns } else { 0 };
            series.record(at * 500_000, ns + scatter + stall);
        }
        let mut report = Report::new("t", "unary", "w".into());
        report.add_series("latency", "latency", &series);
        report.add_figure("requests_per_s", 1e9 / ns as f64, "r", String::new());
        // Tests create identical runs in parallel, so each file gets its own directory.
        static NEXT_DIR: AtomicU64 = AtomicU64::new(0);
        let number = NEXT_DIR.fetch_add(1, Ordering::Relaxed);
        let name = format!("nacre-compare-{}-{number}", std::process::id());
        let dir = std::env::temp_dir().join(name);
        let run = Run::read(&report.write(&dir, "run").unwrap()).unwrap();
        std::fs::remove_dir_all(dir).unwrap();
        run
    }

    fn runs(seeds: std::ops::Range<u64>, ns: u64, every: u64) -> Vec<Run> {
        seeds.map(|seed| synthetic_run(seed, ns, every)).collect()
    }

    #[test]
    fn only_slowdowns_over_the_threshold_are_regressions() {
        let old = runs(1..4, 100_000, u64::MAX);
        let same = compare_runs(&old, &runs(4..7, 100_000, u64::MAX), 1.1).unwrap();
        assert_eq!(same.regressions, 0, "{}", same.text);
        assert!(same.text.contains("no difference seen"), "{}", same.text);
        let slow = compare_runs(&old, &runs(4..7, 130_000, u64::MAX), 1.1).unwrap();
        assert!(slow.regressions >= 4, "{}", slow.text);
        let fast = compare_runs(&old, &runs(4..7, 70_000, u64::MAX), 1.1).unwrap();
        assert!(fast.regressions == 0 && fast.text.contains("better"), "{}", fast.text);
        let allowed = compare_runs(&old, &runs(4..7, 130_000, u64::MAX), 1.5).unwrap();
        assert!(allowed.regressions == 0 && allowed.text.contains("within"), "{}", allowed.text);
    }

    #[test]
    fn stalls_affect_only_tail_percentiles() {
        let verdict =
            compare_runs(&runs(1..4, 100_000, u64::MAX), &runs(4..7, 100_000, 60), 1.1).unwrap();
        assert_eq!(verdict.regressions, 2, "{}", verdict.text);
        for line in verdict.text.lines().filter(|line| line.contains("latency p")) {
            assert_eq!(line.contains("WORSE"), line.contains("p99"), "{line}");
        }
    }

    #[test]
    fn comparing_single_runs_tolerates_more_noise() {
        let old = runs(1..2, 100_000, u64::MAX);
        let verdict = compare_runs(&old, &runs(2..3, 112_000, u64::MAX), 1.1).unwrap();
        assert_eq!(verdict.regressions, 0, "{}", verdict.text);
        let verdict = compare_runs(&old, &runs(2..3, 150_000, u64::MAX), 1.1).unwrap();
        assert!(verdict.regressions >= 3, "{}", verdict.text);
    }

    #[test]
    fn comparing_runs_without_a_common_metric_fails() {
        let mut empty = synthetic_run(1, 1_000, u64::MAX);
        empty.series.clear();
        empty.figures.clear();
        let error = compare_runs(&[synthetic_run(1, 1_000, u64::MAX)], &[empty], 1.1)
            .expect_err("an error");
        assert!(error.to_string().contains("no figure in common"), "{error}");
    }

    #[test]
    fn comparison_without_common_workload_fails() {
        let mut other = synthetic_run(1, 1_000, u64::MAX);
        other.workload = "else".into();
        assert!(compare_runs(&[synthetic_run(1, 1_000, u64::MAX)], &[other], 1.1).is_err());
    }
}
