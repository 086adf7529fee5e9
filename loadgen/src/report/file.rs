//! The result file of a run: a standard HdrHistogram log (V2), with all other data as JSON in one
//! comment line. Values are nanoseconds. Each entry is one interval, tagged with its series' name.

use super::{Report, format_ns, format_table, merge_histograms};
use crate::series::TimeSlice;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::interval_log::{
    IntervalLogHistogram, IntervalLogIterator, IntervalLogWriterBuilder, LogEntry, Tag,
};
use hdrhistogram::serialization::{Deserializer, V2DeflateSerializer};
use nacre_client::clock;
use serde_json::{Map, Value, json};
use std::path::{Path, PathBuf};
use std::{fs, io};

const COMMENT_PREFIX: &str = "#nacre-loadgen ";

/// Converts the log's fourth column (the interval's maximum) to its customary unit, milliseconds.
const NS_PER_MS: f64 = 1e6;

pub const EXTENSION: &str = "hlog";

const DEPTH_MAX: usize = 3;

const FILE_BYTES_MAX: u64 = 256 << 20;

impl Report {
    pub fn write(&self, dir: &Path, name: &str) -> io::Result<PathBuf> {
        fs::create_dir_all(dir)?;
        let path = dir.join(format!("{name}.{EXTENSION}"));
        fs::write(&path, self.encode_log()?)?;
        Ok(path)
    }

    fn encode_log(&self) -> io::Result<Vec<u8>> {
        let document = json!({
            "target": self.target, "scenario": self.scenario, "workload": self.workload,
            "context": run_environment(), "figures": self.figures, "notes": self.notes,
            "faults": self.failures,
        });
        let mut bytes = format!("{COMMENT_PREFIX}{document}\n").into_bytes();
        let mut serializer = V2DeflateSerializer::new();
        let mut writer = IntervalLogWriterBuilder::new()
            .add_comment("[values in nanoseconds]")
            .with_start_time(clock::wall_clock())
            .with_max_value_divisor(NS_PER_MS)
            .begin_log_with(&mut bytes, &mut serializer)?;
        for (name, slices) in &self.histograms {
            for slice in slices {
                let histogram = slice.decode_histogram();
                writer
                    .write_histogram(&histogram, slice.start, slice.length, Tag::new(name))
                    .map_err(|error| io::Error::other(format!("{error:?}")))?;
            }
        }
        Ok(bytes)
    }
}

fn run_environment() -> Value {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default().trim().to_owned();
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let command: Vec<_> = std::env::args().collect();
    let since_epoch = clock::wall_clock().duration_since(std::time::UNIX_EPOCH);
    json!({
        "loadgen": env!("CARGO_PKG_VERSION"),
        "commit": env!("NACRE_COMMIT"),
        "host": read("/proc/sys/kernel/hostname"),
        "kernel": read("/proc/sys/kernel/osrelease"),
        "cores_usable": cores,
        "cpu": read("/proc/cpuinfo").lines()
            .find_map(|line| line.strip_prefix("model name")?.split_once(": "))
            .map(|(_, name)| name.to_owned()),
        "command": command.join(" "),
        "unix_seconds": since_epoch.map_or(0, |time| time.as_secs()),
    })
}

#[derive(Debug)]
pub struct Run {
    pub path: PathBuf,
    pub target: String,
    /// The scenario's name. Two runs are comparable if their scenarios and workloads are equal.
    pub scenario: String,
    pub workload: String,
    pub context: Map<String, Value>,
    pub figures: Map<String, Value>,
    pub notes: Vec<String>,
    pub failures: Vec<String>,
    /// Series by name, in the order of the file.
    pub series: Vec<(String, Vec<TimeSlice>)>,
}

impl Run {
    pub fn read(path: &Path) -> io::Result<Self> {
        let invalid = |reason: String| io::Error::other(format!("{}: {reason}", path.display()));
        let length = fs::metadata(path).map_err(|error| invalid(error.to_string()))?.len();
        if length > FILE_BYTES_MAX {
            return Err(invalid(format!("{length} bytes are too many")));
        }
        let bytes = fs::read(path).map_err(|error| invalid(error.to_string()))?;
        Self::parse(path, &bytes).map_err(invalid)
    }

    fn parse(path: &Path, bytes: &[u8]) -> Result<Self, String> {
        let text = std::str::from_utf8(bytes).map_err(|error| error.to_string())?;
        let document = text.lines().find_map(|line| line.strip_prefix(COMMENT_PREFIX));
        let document = document.ok_or("not a result of nacre-loadgen")?;
        let mut document: Map<String, Value> =
            serde_json::from_str(document).map_err(|error| error.to_string())?;
        let mut take = |name: &str| document.remove(name).unwrap_or_default();
        let string = |value: Value| value.as_str().unwrap_or_default().to_owned();
        let strings = |value: Value| match value {
            Value::Array(values) => values.into_iter().map(string).collect(),
            _ => Vec::new(),
        };
        let object = |value: Value| match value {
            Value::Object(object) => object,
            _ => Map::new(),
        };
        Ok(Self {
            path: path.to_owned(),
            target: string(take("target")),
            scenario: string(take("scenario")),
            workload: string(take("workload")),
            context: object(take("context")),
            figures: object(take("figures")),
            notes: strings(take("notes")),
            failures: strings(take("faults")),
            series: parse_series(bytes)?,
        })
    }

    pub fn read_all(paths: &[PathBuf]) -> io::Result<Vec<Self>> {
        let mut files = Vec::new();
        for path in paths {
            if path.is_dir() {
                collect_result_files(path, DEPTH_MAX, &mut files)?;
            } else {
                files.push(path.clone());
            }
        }
        files.iter().map(|file| Self::read(file)).collect()
    }

    pub fn title(&self) -> String {
        format!("{} {}: {}", self.target, self.scenario, self.workload)
    }

    pub fn to_text(&self) -> String {
        let mut lines = Vec::new();
        for (name, value) in &self.figures {
            let value = value.as_f64().unwrap_or(0.0);
            let text = match name.contains("_ns_") {
                true => format_ns(value as u64),
                false => format!("{value:.3}"),
            };
            lines.push((name.clone(), text));
        }
        for (name, slices) in &self.series {
            let count = merge_histograms(slices).len();
            lines.push((format!("{name} values"), format!("{count} in {}", slices.len())));
        }
        for name in ["host", "kernel", "cpu", "cores_usable", "loadgen", "commit", "command"] {
            let value = self.context.get(name).cloned().unwrap_or_default();
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            lines.push((name.to_owned(), text));
        }
        let mut text = format!("{}\n{}", self.title(), format_table(&lines));
        for note in &self.notes {
            text += &format!("  NOTE: {note}\n");
        }
        for failure in &self.failures {
            text += &format!("  FAULT: {failure}\n");
        }
        text
    }
}

fn collect_result_files(dir: &Path, depth: usize, files: &mut Vec<PathBuf>) -> io::Result<()> {
    let entries = fs::read_dir(dir)?.map(|entry| Ok(entry?.path()));
    let mut paths = entries.collect::<io::Result<Vec<PathBuf>>>()?;
    paths.sort();
    for path in paths {
        if path.extension().is_some_and(|extension| extension == EXTENSION) {
            files.push(path);
        } else if depth > 0 && path.is_dir() {
            collect_result_files(&path, depth - 1, files)?;
        }
    }
    Ok(())
}

fn parse_series(bytes: &[u8]) -> Result<Vec<(String, Vec<TimeSlice>)>, String> {
    let mut all: Vec<(String, Vec<TimeSlice>)> = Vec::new();
    for entry in IntervalLogIterator::new(bytes) {
        let LogEntry::Interval(entry) = entry.map_err(|error| format!("{error:?}"))? else {
            continue;
        };
        let tag = entry.tag().map_or("", |tag| tag.as_str());
        let slice = parse_slice(&entry)?;
        match all.iter_mut().find(|(name, _)| name == tag) {
            Some((_, slices)) => slices.push(slice),
            None => all.push((tag.to_owned(), vec![slice])),
        }
    }
    Ok(all)
}

fn parse_slice(entry: &IntervalLogHistogram<'_>) -> Result<TimeSlice, String> {
    let bytes = decode_base64(entry.encoded_histogram()).ok_or("a histogram is not Base64")?;
    let read: Histogram<u64> = Deserializer::new()
        .deserialize(&mut bytes.as_slice())
        .map_err(|error| format!("{error:?}"))?;
    // Copy into a histogram with our standard bounds, so that it can be merged with others.
    let mut histogram = crate::series::new_latency_histogram();
    match histogram.add(&read) {
        Ok(()) => Ok(TimeSlice::new(entry.start_timestamp(), entry.duration(), &histogram)),
        Err(error) => Err(format!("{error:?}")),
    }
}

fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let (mut bits, mut count) = (0u32, 0);
    let mut out = Vec::with_capacity(text.len() / 4 * 3);
    for byte in text.trim_end_matches('=').bytes() {
        let digit = match byte {
            b'A'..=b'Z' => byte - b'A',
            b'a'..=b'z' => byte - b'a' + 26,
            b'0'..=b'9' => byte - b'0' + 52,
            b'+' => 62,
            b'/' => 63,
            _ => return None,
        };
        bits = bits << 6 | u32::from(digit);
        count += 6;
        if count >= 8 {
            count -= 8;
            out.push((bits >> count) as u8);
        }
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::series::{Series, new_latency_histogram, record_latency};
    use std::time::Duration;

    #[test]
    fn result_file_round_trips() {
        let mut series = Series::default();
        series.restart(0, Duration::from_secs(4));
        for (now_s, ns) in [(0, 900), (1, 1_500), (2, 2_000_000), (3, u64::MAX)] {
            series.record(now_s * 1_000_000_000, ns);
        }
        let mut report = Report::new("nacre", "test", "x".into());
        report.add_series("latency", "latency", &series);
        report.add_figure("requests_per_s", 4.25, "requests/s", "4".into());
        report.fail("something".into());
        let run = Run::parse(Path::new("f"), &report.encode_log().unwrap()).unwrap();
        assert_eq!(run.title(), report.title());
        assert_eq!(run.failures, ["something"]);
        assert_eq!(run.figures["requests_per_s"], 4.25);
        let (name, slices) = &run.series[0];
        assert_eq!((name.as_str(), slices.len()), ("latency", 4));
        assert_eq!(slices[3].start, Duration::from_secs(3));
        assert_eq!(&merge_histograms(slices), series.total_histogram());
        let text = run.to_text();
        assert!(text.contains("FAULT: something") && text.contains("4.250"), "{text}");
    }

    #[test]
    fn invalid_result_files_are_rejected() {
        let mut report = Report::new("nacre", "test", "x".into());
        let mut histogram = new_latency_histogram();
        record_latency(&mut histogram, 5);
        report.add_histogram("a", "a", &histogram, Duration::from_secs(1));
        let good = String::from_utf8(report.encode_log().unwrap()).unwrap();
        let parse = |text: &str| Run::parse(Path::new("f"), text.as_bytes());
        assert!(parse(&good).is_ok());
        assert!(parse("").is_err());
        assert!(parse(&good.replace("#nacre-loadgen {", "#nacre-loadgen [")).is_err());
        let entry = good.lines().last().unwrap();
        let (head, histogram) = entry.rsplit_once(',').unwrap();
        for bad in ["", "!!!!", "HISTFAAA", &histogram[..histogram.len() / 2]] {
            assert!(parse(&good.replace(entry, &format!("{head},{bad}"))).is_err(), "{bad}");
        }
        assert!(Run::read(Path::new("/nonexistent")).is_err());
    }

    #[test]
    fn decodes_rfc_base64_vectors() {
        for (text, bytes) in
            [("", ""), ("Zg==", "f"), ("Zm8=", "fo"), ("Zm9v", "foo"), ("Zm9vYmFy", "foobar")]
        {
            assert_eq!(decode_base64(text).unwrap(), bytes.as_bytes());
        }
        assert_eq!(decode_base64("Zm 9"), None);
    }
}
