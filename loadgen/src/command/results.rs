//! Commands for stored results: print, draw, compare.

use super::print_stdout;
use clap::Args;
use nacre_loadgen::report::compare::compare_runs;
use nacre_loadgen::report::curve::render_svg;
use nacre_loadgen::report::file::Run;
use nacre_loadgen::report::{Report, format_bytes, format_ns};
use std::path::PathBuf;
use std::{fs, io};

/// The argument that separates the old result files from the new ones.
const VERSUS: &str = "vs";

#[derive(Args)]
pub(super) struct ReportArgs {
    /// Result files, or directories of them
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Draw the curves into this file
    #[arg(long)]
    svg: Option<PathBuf>,
    /// Draw only these series, such as change_each
    #[arg(long)]
    series: Vec<String>,
}

impl ReportArgs {
    pub(super) fn run(self) -> io::Result<bool> {
        let mut runs = Run::read_all(&self.files)?;
        for run in &mut runs {
            print_stdout(&run.to_text())?;
            if !self.series.is_empty() {
                run.series.retain(|(name, _)| self.series.contains(name));
            }
        }
        if let Some(path) = &self.svg {
            fs::write(path, render_svg(&runs))?;
            print_stdout(&format!("{}\n", path.display()))?;
        }
        Ok(true)
    }
}

#[derive(Args)]
pub(super) struct CompareArgs {
    /// OLD NEW, each a result file or a folder of them; or OLD... vs NEW...
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Exit with 1 when a figure is worse by more than this ratio and by more than its spread
    #[arg(long, default_value_t = 1.10)]
    fail_over: f64,
}

impl CompareArgs {
    pub(super) fn run(self) -> io::Result<bool> {
        let (old, new) = split_old_and_new(&self.files)?;
        let comparison = compare_runs(&Run::read_all(old)?, &Run::read_all(new)?, self.fail_over)?;
        print_stdout(&comparison.text)?;
        if comparison.regressions > 0 {
            let text = format!(
                "{} figures are worse by more than {}\n",
                comparison.regressions, self.fail_over
            );
            print_stdout(&text)?;
        }
        Ok(comparison.regressions == 0)
    }
}

/// Splits the paths into old and new at `vs`. Without `vs`, there must be exactly two paths.
fn split_old_and_new(files: &[PathBuf]) -> io::Result<(&[PathBuf], &[PathBuf])> {
    let halves = match files.iter().position(|file| file.as_os_str() == VERSUS) {
        Some(at) => (&files[..at], &files[at + 1..]),
        None if files.len() == 2 => files.split_at(1),
        None => (files, &[][..]),
    };
    if halves.0.is_empty() || halves.1.is_empty() {
        return Err(io::Error::other("write OLD NEW, or OLD... vs NEW..."));
    }
    Ok(halves)
}

/// Formats a Markdown table of the medians over all rounds, with one column per target.
pub(super) fn format_median_table(reports: &[Vec<Report>]) -> String {
    let mut names: Vec<&str> = Vec::new();
    for name in reports.iter().flatten().flat_map(Report::figure_names) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let targets =
        reports.iter().map(|rounds| rounds.first().map_or("-", Report::target).to_owned());
    let mut text = table_row("median", targets);
    text += &table_row("---", reports.iter().map(|_| "---:".to_owned()));
    for name in names {
        text += &table_row(name, reports.iter().map(|rounds| format_median(rounds, name)));
    }
    let failed =
        reports.iter().map(|rounds| rounds.iter().filter(|report| !report.is_success()).count());
    text + &table_row("runs with faults", failed.map(|count| count.to_string()))
}

fn table_row(name: &str, cells: impl Iterator<Item = String>) -> String {
    let cells: String = cells.map(|cell| format!(" {cell} |")).collect();
    format!("| {name} |{cells}\n")
}

fn format_median(reports: &[Report], name: &str) -> String {
    let mut values: Vec<f64> = reports.iter().filter_map(|report| report.value(name)).collect();
    values.sort_by(f64::total_cmp);
    match values.get(values.len() / 2) {
        None => "-".to_owned(),
        Some(value) if name.contains("_ns_") => format_ns(*value as u64),
        Some(value) if name.contains("bytes") => format_bytes(*value),
        Some(value) => format!("{value:.3}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compare_requires_two_paths_or_a_vs_separator() {
        let paths = |text: &str| -> Vec<PathBuf> { text.split(' ').map(PathBuf::from).collect() };
        let lengths = |text: &str| {
            split_old_and_new(&paths(text)).map(|(old, new)| (old.len(), new.len())).ok()
        };
        assert_eq!(lengths("a b"), Some((1, 1)));
        assert_eq!(lengths("a b vs c"), Some((2, 1)));
        assert_eq!(lengths("a"), None);
        assert_eq!(lengths("a b c"), None);
        assert_eq!(lengths("vs c"), None);
    }

    #[test]
    fn table_has_one_column_of_medians_per_target() {
        let report = |target: &str, value: f64| {
            let mut report = Report::new(target, "test", String::new());
            report.add_hidden_figure("x", value);
            report
        };
        let reports =
            [vec![report("a", 1.0), report("a", 9.0), report("a", 2.0)], vec![report("b", 5.0)]];
        let text = format_median_table(&reports);
        assert!(text.starts_with("| median | a | b |\n| --- | ---: | ---: |\n"), "{text}");
        assert!(text.contains("| x | 2.000 | 5.000 |"), "{text}");
        assert!(text.contains("| runs with faults | 0 | 0 |"), "{text}");
    }
}
