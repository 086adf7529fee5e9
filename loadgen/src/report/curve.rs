//! Draws latency curves as SVG: by percentile on a log scale, and over time.

use super::file::Run;
use super::{format_ns, merge_histograms};
use crate::series::TimeSlice;
use hdrhistogram::Histogram;
use std::fmt::Write;

/// Size of a panel and its margins in pixels.
const WIDTH: f64 = 760.0;
const PANEL: f64 = 300.0;
const MARGIN: f64 = 80.0;
const PANEL_GAP: f64 = 70.0;
const LEGEND_LINE_HEIGHT: f64 = 18.0;

const LEGEND_COLUMNS: usize = 115;

/// The percentile axis ends at five nines: 99.999 %.
const NINES_MAX: f64 = 5.0;

/// Number of points on a percentile curve, evenly spaced along the axis.
const CURVE_POINTS: usize = 200;

/// Maximum number of curves; more would be indistinguishable.
const CURVES_MAX: usize = 12;

/// Line colours that most colour-blind people can distinguish (Okabe and Ito). Further curves
/// repeat them with dashes.
const COLOURS: [&str; 6] = ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9"];

struct Curve<'a> {
    name: String,
    total: Histogram<u64>,
    /// The time intervals of the first run only, because overlaid repeats would be unreadable.
    slices: &'a [TimeSlice],
    colour: &'static str,
    dashes: &'static str,
}

/// A logarithmic axis of nanoseconds that spans whole decades.
struct LogAxis {
    low: f64,
    high: f64,
}

impl LogAxis {
    fn from_values(values: impl Iterator<Item = u64>) -> Self {
        let (mut min, mut max) = (f64::MAX, f64::MIN);
        for value in values {
            let log = (value.max(1) as f64).log10();
            (min, max) = (min.min(log), max.max(log));
        }
        let (low, high) = if min > max { (3.0, 9.0) } else { (min.floor(), max.ceil()) };
        Self { low, high: high.max(low + 1.0) }
    }

    fn y_offset(&self, ns: u64) -> f64 {
        let log = (ns.max(1) as f64).log10();
        PANEL * (1.0 - (log - self.low) / (self.high - self.low))
    }
}

/// Draws up to `CURVES_MAX` latency series, and notes in the image how many were omitted.
pub fn render_svg(runs: &[Run]) -> String {
    let mut curves: Vec<Curve<'_>> = Vec::new();
    for run in runs {
        for (name, slices) in &run.series {
            let (name, total) = (format!("{name}: {}", run.title()), merge_histograms(slices));
            if let Some(curve) = curves.iter_mut().find(|curve| curve.name == name) {
                curve.total.add(total).expect("one set of bounds");
                continue;
            }
            let at = curves.len();
            let dashes = ["", "6 3", "2 3"][at / COLOURS.len() % 3];
            let colour = COLOURS[at % COLOURS.len()];
            curves.push(Curve { name, total, slices, colour, dashes });
        }
    }
    let left_out = curves.len().saturating_sub(CURVES_MAX);
    curves.truncate(CURVES_MAX);
    let lines = curves.len() + usize::from(left_out > 0);
    let height = 2.0 * (PANEL + PANEL_GAP) + MARGIN + LEGEND_LINE_HEIGHT * lines as f64;
    let width = WIDTH + 2.0 * MARGIN;
    let mut out = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" \
         font-family=\"sans-serif\" font-size=\"12\">\n\
         <rect width=\"{width}\" height=\"{height}\" fill=\"white\"/>\n"
    );
    draw_percentiles(&curves, MARGIN, &mut out);
    draw_over_time(&curves, MARGIN + PANEL + PANEL_GAP, &mut out);
    let mut y = 2.0 * (PANEL + PANEL_GAP) + MARGIN - 20.0;
    for curve in &curves {
        let (colour, dashes, name) =
            (curve.colour, curve.dashes, escape_xml(&truncate_name(&curve.name)));
        let _ = writeln!(
            out,
            "<line x1=\"{MARGIN}\" x2=\"{}\" y1=\"{y}\" y2=\"{y}\" stroke=\"{colour}\" \
             stroke-width=\"2\" stroke-dasharray=\"{dashes}\"/>",
            MARGIN + 30.0
        );
        draw_text(MARGIN + 38.0, y + 4.0, "start", &name, &mut out);
        y += LEGEND_LINE_HEIGHT;
    }
    if left_out > 0 {
        draw_text(MARGIN, y + 4.0, "start", &format!("{left_out} more series not drawn"), &mut out);
    }
    out + "</svg>\n"
}

/// Draws the upper panel: latency by percentile, with equal width for 90 %, 99 %, 99.9 % and so on.
fn draw_percentiles(curves: &[Curve<'_>], top: f64, out: &mut String) {
    let totals = curves.iter().map(|curve| &curve.total);
    let extremes = totals.flat_map(|total| [total.value_at_quantile(0.0), total.max()]);
    let axis = LogAxis::from_values(extremes);
    draw_frame("latency by percentile", &axis, top, out);
    let x = |nines: f64| MARGIN + WIDTH * nines / NINES_MAX;
    for (nines, label) in
        [(0.0, "0 %"), (1.0, "90 %"), (2.0, "99 %"), (3.0, "99.9 %"), (4.0, "99.99 %")]
    {
        draw_tick(x(nines), label, top, out);
    }
    draw_tick(x(5.0), "99.999 %", top, out);
    for curve in curves {
        let total = &curve.total;
        let points = (0..=CURVE_POINTS).filter_map(|at| {
            let nines = NINES_MAX * at as f64 / CURVE_POINTS as f64;
            let beyond = 10f64.powf(-nines);
            // End the curve at the percentile above which there is less than one sample.
            (total.len() as f64 * beyond >= 1.0)
                .then(|| (x(nines), top + axis.y_offset(total.value_at_quantile(1.0 - beyond))))
        });
        draw_line(curve, "2", points, out);
    }
}

fn draw_over_time(curves: &[Curve<'_>], top: f64, out: &mut String) {
    let mut seconds: f64 = 0.0;
    let mut drawn = Vec::new();
    for curve in curves {
        let mut points = Vec::new();
        for slice in curve.slices {
            let middle = (slice.start + slice.length / 2).as_secs_f64();
            seconds = seconds.max((slice.start + slice.length).as_secs_f64());
            let histogram = slice.decode_histogram();
            let at = |quantile| histogram.value_at_quantile(quantile);
            points.push((middle, at(0.5), at(0.99)));
        }
        drawn.push(points);
    }
    let axis = LogAxis::from_values(drawn.iter().flatten().flat_map(|point| [point.1, point.2]));
    draw_frame("latency over time: p50 thin, p99 thick", &axis, top, out);
    let x = |at: f64| MARGIN + WIDTH * at / seconds.max(1e-9);
    for part in 0..=4 {
        let at = seconds * f64::from(part) / 4.0;
        draw_tick(x(at), &format!("{at:.1} s"), top, out);
    }
    for (curve, points) in curves.iter().zip(&drawn) {
        draw_line(curve, "1", points.iter().map(|p| (x(p.0), top + axis.y_offset(p.1))), out);
        draw_line(curve, "2.5", points.iter().map(|p| (x(p.0), top + axis.y_offset(p.2))), out);
    }
}

fn draw_frame(title: &str, axis: &LogAxis, top: f64, out: &mut String) {
    let _ = writeln!(
        out,
        "<rect x=\"{MARGIN}\" y=\"{top}\" width=\"{WIDTH}\" height=\"{PANEL}\" fill=\"none\" \
         stroke=\"#888\"/>"
    );
    draw_text(MARGIN, top - 10.0, "start", title, out);
    for decade in axis.low as i32..=axis.high as i32 {
        let ns = 10u64.saturating_pow(decade.unsigned_abs());
        let y = top + axis.y_offset(ns);
        let _ = writeln!(
            out,
            "<line x1=\"{MARGIN}\" x2=\"{}\" y1=\"{y:.1}\" y2=\"{y:.1}\" stroke=\"#ddd\"/>",
            MARGIN + WIDTH
        );
        draw_text(MARGIN - 6.0, y + 4.0, "end", &format_ns(ns), out);
    }
}

fn draw_tick(x: f64, label: &str, top: f64, out: &mut String) {
    let bottom = top + PANEL;
    let _ = writeln!(
        out,
        "<line x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"{top}\" y2=\"{bottom}\" stroke=\"#ddd\"/>"
    );
    draw_text(x, bottom + 16.0, "middle", label, out);
}

fn draw_text(x: f64, y: f64, anchor: &str, content: &str, out: &mut String) {
    let _ =
        writeln!(out, "<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\">{content}</text>");
}

fn draw_line(
    curve: &Curve<'_>,
    width: &str,
    points: impl Iterator<Item = (f64, f64)>,
    out: &mut String,
) {
    let points: String = points.map(|(x, y)| format!("{x:.1},{y:.1} ")).collect();
    let (colour, dashes) = (curve.colour, curve.dashes);
    let _ = writeln!(
        out,
        "<polyline fill=\"none\" stroke=\"{colour}\" stroke-width=\"{width}\" \
         stroke-dasharray=\"{dashes}\" points=\"{}\"/>",
        points.trim_end()
    );
}

fn truncate_name(name: &str) -> String {
    if name.chars().count() <= LEGEND_COLUMNS {
        return name.to_owned();
    }
    name.chars().take(LEGEND_COLUMNS - 1).chain(['…']).collect()
}

fn escape_xml(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Report;
    use crate::series::Series;
    use std::time::Duration;

    #[test]
    fn curves_are_monotonic_and_within_the_panels() {
        let mut series = Series::default();
        series.restart(0, Duration::from_secs(3));
        for at in 0..3_000u64 {
            series.record(at * 1_000_000, 10_000 + at * 1_000);
        }
        let mut report = Report::new("a<b", "test", "x & y".into());
        report.add_series("latency", "latency", &series);
        let dir = std::env::temp_dir().join(format!("nacre-curve-{}", std::process::id()));
        let path = report.write(&dir, "one").unwrap();
        let drawn = render_svg(&[Run::read(&path).unwrap()]);
        let repeats = render_svg(&[Run::read(&path).unwrap(), Run::read(&path).unwrap()]);
        assert_eq!(repeats.matches("<polyline").count(), 3, "repeats are one curve");
        std::fs::remove_dir_all(dir).unwrap();
        assert!(drawn.contains("latency: a&lt;b test: x &amp; y"), "{drawn}");
        let lines: Vec<Vec<(f64, f64)>> = drawn
            .lines()
            .filter_map(|line| line.split_once("points=\"")?.1.strip_suffix("\"/>"))
            .map(|points| {
                let pair = |point: &str| {
                    let (x, y) = point.split_once(',').unwrap();
                    (x.parse().unwrap(), y.parse().unwrap())
                };
                points.split(' ').map(pair).collect()
            })
            .collect();
        assert_eq!(lines.len(), 3, "one by percentile, two over time");
        assert!(lines[0].is_sorted_by(|a, b| a.0 < b.0 && a.1 >= b.1), "{:?}", lines[0]);
        assert_eq!((lines[1].len(), lines[2].len()), (3, 3));
        for (x, y) in lines.iter().flatten() {
            assert!((MARGIN..=MARGIN + WIDTH).contains(x), "{x}");
            assert!((MARGIN..=MARGIN + 2.0 * PANEL + PANEL_GAP).contains(y), "{y}");
        }
    }

    #[test]
    fn no_runs_give_a_valid_empty_svg() {
        let drawn = render_svg(&[]);
        assert!(drawn.starts_with("<svg") && drawn.ends_with("</svg>\n"));
    }
}
