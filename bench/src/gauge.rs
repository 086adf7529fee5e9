//! Measures a function: CPU time of this thread and allocations per call, compared with a budget.
//!
//! CPU time is less sensitive to a busy machine than wall-clock time. Prints the median, minimum
//! and maximum of the repeats. To count instructions with valgrind, set `NACRE_BENCH_TIMES`.

use crate::alloc::allocations;
use std::fs;

const REPEATS: usize = 9;

/// Minimum CPU time per repetition, because the kernel may count CPU time in ticks of 4 ms.
const REPEAT_NS: u64 = 200_000_000;

/// Environment variable that sets a fixed number of calls, run once and untimed. The difference
/// between two such runs under `valgrind --tool=callgrind` is the cost of the extra calls.
const TIMES_ENV_VAR: &str = "NACRE_BENCH_TIMES";

pub fn cpu_ns() -> u64 {
    let stat = fs::read_to_string("/proc/thread-self/schedstat").expect("Linux");
    let ran = stat.split(' ').next().expect("three numbers");
    ran.parse().expect("a number")
}

pub struct BenchRunner {
    filters: Vec<String>,
    over_budget: usize,
}

impl BenchRunner {
    /// Reads the benchmark name filters from the command line, as in `cargo bench -- hpack`.
    pub fn from_arguments() -> Self {
        let words = std::env::args().skip(1);
        let gauge =
            Self { filters: words.filter(|word| !word.starts_with('-')).collect(), over_budget: 0 };
        println!("{:34} {:>9} {:>19} {:>8} {:>7}", "", "ns", "least-most", "allocs", "budget");
        gauge
    }

    /// Benchmarks `run`, calling it with an increasing index in batches of `times` calls. Prints
    /// nanoseconds and allocations per call, and whether the budget was met.
    pub fn measure(
        &mut self,
        name: &str,
        budget_ns: u64,
        times: usize,
        mut run: impl FnMut(usize),
    ) {
        if !self.filters.is_empty() && !self.filters.iter().any(|word| name.contains(word)) {
            return;
        }
        if let Some(fixed) = std::env::var(TIMES_ENV_VAR).ok().and_then(|times| times.parse().ok())
        {
            (0..fixed).for_each(&mut run);
            return println!("{name:34} run {fixed} times");
        }
        let mut each = Vec::with_capacity(REPEATS);
        let (mut counted, mut done) = (Vec::new(), 0);
        for repeat in 0..=REPEATS {
            let (before, started, from) = (allocations(), cpu_ns(), done);
            while cpu_ns() - started < REPEAT_NS {
                (done..done + times).for_each(&mut run);
                done += times;
            }
            // The first repeat only warms up tables and caches.
            if repeat > 0 {
                let count = (done - from) as f64;
                each.push((cpu_ns() - started) as f64 / count);
                counted.push((allocations() - before) as f64 / count);
            }
        }
        each.sort_by(f64::total_cmp);
        let (min, median, max) = (each[0], each[REPEATS / 2], each[REPEATS - 1]);
        let spread = format!("{min:.1}-{max:.1}");
        // Reading the clock also allocates, but too little to affect the result.
        let allocs = counted.iter().sum::<f64>() / REPEATS as f64;
        let is_over = median > budget_ns as f64;
        self.over_budget += usize::from(is_over);
        let verdict = if is_over { "OVER" } else { "ok" };
        println!("{name:34} {median:9.1} {spread:>19} {allocs:8.2} {budget_ns:7} {verdict}");
    }

    pub fn print_summary(&self) {
        match self.over_budget {
            0 => println!("all within their budgets"),
            over => println!("{over} over budget"),
        }
    }
}
