//! Shows progress: on a terminal as a bar with rate and remaining time, otherwise as plain lines.

use std::io::{self, IsTerminal, Write};

const REDRAW_INTERVAL_NS: u64 = 200_000_000;

/// Interval between progress lines when standard error is not a terminal.
const LOG_INTERVAL_NS: u64 = 5_000_000_000;

const BAR_COLUMNS: u64 = 30;

#[derive(Debug)]
pub struct ProgressBar {
    label: &'static str,
    total: u64,
    start: (u64, u64),
    last_shown: (u64, u64),
    is_terminal: bool,
    drawn: bool,
}

impl ProgressBar {
    pub fn new(label: &'static str, done: u64, total: u64, now_ns: u64) -> Self {
        let terminal = io::stderr().is_terminal();
        let (start, last_shown) = ((now_ns, done), (now_ns, done));
        Self { label, total, start, last_shown, is_terminal: terminal, drawn: false }
    }

    pub fn update(&mut self, done: u64, now_ns: u64) {
        let every_ns = if self.is_terminal { REDRAW_INTERVAL_NS } else { LOG_INTERVAL_NS };
        if now_ns.saturating_sub(self.last_shown.0) < every_ns {
            return;
        }
        let line = self.status_line(done, now_ns);
        self.last_shown = (now_ns, done);
        self.drawn = true;
        let mut out = io::stderr().lock();
        // A failed write to standard error must not end the run.
        let _ = if self.is_terminal {
            write!(out, "\r\x1b[K{} {line}", self.render_bar(done)).and_then(|()| out.flush())
        } else {
            writeln!(out, "{line}")
        };
    }

    fn render_bar(&self, done: u64) -> String {
        let full = done.min(self.total) * BAR_COLUMNS / self.total.max(1);
        (0..BAR_COLUMNS).map(|at| if at < full { '#' } else { '.' }).collect()
    }

    fn status_line(&self, done: u64, now_ns: u64) -> String {
        let rate = |(then_ns, then): (u64, u64)| {
            let seconds = now_ns.saturating_sub(then_ns).max(1) as f64 / 1e9;
            done.saturating_sub(then) as f64 / seconds
        };
        let percent = done.min(self.total) * 100 / self.total.max(1);
        let mut line = format!(
            "{percent:3} %  {done} of {} {}, {:.0}/s",
            self.total,
            self.label,
            rate(self.last_shown)
        );
        let mean = rate(self.start);
        if mean > 0.0 && done < self.total {
            line += &format!(", {:.0} s left", (self.total - done) as f64 / mean);
        }
        line
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        if self.is_terminal && self.drawn {
            let _ = write!(io::stderr(), "\r\x1b[K");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_shows_recent_rate_and_estimates_time_left_from_mean_rate() {
        let mut progress = ProgressBar::new("clients", 0, 1_000, 0);
        progress.last_shown = (1_000_000_000, 100);
        let line = progress.status_line(500, 2_000_000_000);
        assert_eq!(line, " 50 %  500 of 1000 clients, 400/s, 2 s left");
        assert_eq!(progress.render_bar(500), format!("{}{}", "#".repeat(15), ".".repeat(15)));
        assert_eq!(
            progress.status_line(1_000, 3_000_000_000),
            "100 %  1000 of 1000 clients, 450/s"
        );
    }
}
