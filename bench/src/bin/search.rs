//! Measures listing one page out of a million configs or 100,000 services, and the memory and
//! update cost of the sorted name index.
//!
//! `cargo run --profile dist -p nacre-bench --bin search`. Measures the CPU time of this thread for
//! pages of 100; HTTP, JSON and the pauses between steps are not included. Budgets: exact or prefix
//! p99 ≤ 5 ms, the worst pattern ≤ 300 ms with no step over 2 ms, 34 bytes a config; a page of
//! services ≤ 1 ms.

use ahash::RandomState;
use nacre_bench::alloc::{CountingAllocator, live_bytes};
use nacre_shards::config::details::Details;
use nacre_shards::config::entry::{Entry, Variant, VariantParams};
use nacre_shards::config::md5::Md5;
use nacre_shards::config::names::NameIndex;
use nacre_shards::config::search::{Filter, FullScan, NameScan, Pattern, RangeSearch};
use nacre_shards::config::table::{Tables, TablesWriter};
use nacre_shards::key::{ConfigKey, ConfigName, ServiceKey};
use nacre_shards::message::call::{CaseSensitivity, Page};
use nacre_shards::owner::directory::Directory;
use nacre_shards::settings::Settings;
use std::hint::black_box;
use std::sync::Arc;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const CONFIGS: usize = 1_000_000;
const GROUPS: usize = 100;
const SERVICES: usize = 100_000;
const PAGE_SIZE: usize = 100;
/// These three limits must match the server's constants.
const STEP_NAMES: usize = 8_192;
const STEP_GROUPS: usize = 64;
const ROWS_ORDERED_MAX: usize = 4_096;

fn key(at: usize) -> ConfigKey {
    let data_id = format!("app-{:05}.service-{at:07}.properties", at % 20_000);
    let group = format!("GROUP_{:02}", at % GROUPS);
    ConfigKey::new(ConfigName { data_id: &data_id, group: &group, namespace: "public" })
        .expect("a valid name")
}

fn config_entry(at: usize, md5: Md5) -> Arc<Entry> {
    let details = Details { config_type: "properties", ..Details::default() };
    let (id, content) = (at as u64 + 1, "some.key=and.its.value");
    let draft = VariantParams { content, md5, id, created_ms: 1, modified_ms: 1, details };
    Arc::new(Entry { key: key(at), formal: Some(Variant::new(&draft, None)), grays: [].into() })
}

fn cpu_us() -> f64 {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux");
    let ran = stat.split(' ').next().expect("three numbers");
    ran.parse::<f64>().expect("a number") / 1_000.0
}

/// Prints the CPU time per call of `work` in microseconds: mean, p50, p99 and maximum. If the
/// kernel counts in ticks of 4 ms, only the mean is meaningful for short calls.
fn measure_cpu_time(name: &str, rounds: usize, mut work: impl FnMut(usize)) {
    let mut took: Vec<f64> = (0..rounds)
        .map(|round| {
            let before = cpu_us();
            work(round);
            cpu_us() - before
        })
        .collect();
    let mean = took.iter().sum::<f64>() / rounds as f64;
    took.sort_by(f64::total_cmp);
    let at = |share: usize| took[(rounds * share / 100).min(rounds - 1)];
    let (half, most, longest) = (at(50), at(99), took[rounds - 1]);
    println!("{name:<40} mean {mean:>7.0} p50 {half:>7.0} p99 {most:>7.0} max {longest:>7.0} µs");
}

/// Looks up one page as the server does. Returns the total matches and the number of rows loaded.
fn find_page(tables: &Tables, filter: &Filter, from: usize) -> (usize, usize) {
    let mut ranges = RangeSearch::new(filter, tables).expect("names alone decide");
    while !ranges.search_groups(STEP_GROUPS) {}
    let total = ranges.match_count();
    let keys = match total > ROWS_ORDERED_MAX {
        true => ranges.page(from, PAGE_SIZE),
        false => ranges.page(0, total),
    };
    let mut found: Vec<_> = keys.iter().filter_map(|key| tables.get(key.name())).collect();
    found.sort_by_key(|entry| entry.formal.as_ref().map(|formal| formal.id));
    (total, black_box(found).len())
}

fn filter(data_id: &str, group: &str) -> Filter {
    Filter {
        namespace: "public".to_owned(),
        data_id: Pattern::wildcard(data_id),
        group: Pattern::wildcard(group),
        ..Filter::default()
    }
}

fn measure_name_index(what: &str, key: impl Fn(usize) -> ConfigKey) {
    let bytes = live_bytes();
    let all = (0..CONFIGS).map(|at| (key(at), true)).collect();
    let (mut names, before) = (NameIndex::default(), cpu_us());
    // The measured time includes freeing the keys.
    names.apply_changes(all);
    let took_ms = (cpu_us() - before) / 1_000.0;
    println!("{what}: {} bytes each; merged in {took_ms:.0} ms", (live_bytes() - bytes) / CONFIGS);
}

/// Measures pages of 100 services, filtered by text that few, many or all names contain.
fn measure_service_search() {
    let joined = |at: usize| format!("com.example.team-{:03}.Service{at:06}-prod", at % 500);
    let texts = ["e012345-", "team-42", "9", "com.", "-prod", "nobody"];
    measure_services("services", joined, &texts);
    // The search text's offset differs between adjacent names, so a shared prefix cannot help.
    let apart = |at: usize| {
        let hex = Md5::digest(&at.to_string()).hex_bytes();
        let (before, behind) = hex.split_at(8 + at % 9);
        let text = |hex| String::from_utf8_lossy(hex).into_owned();
        format!("{}.Service.{}", text(before), text(&behind[..12]))
    };
    measure_services("services unlike each other", apart, &[".Service.", "9", "nobody"]);
}

fn measure_services(what: &str, name: impl Fn(usize) -> String, texts: &[&str]) {
    let hasher = RandomState::with_seed(1);
    let mut directory = Directory::new(1, hasher, &Settings::default().naming);
    for at in 0..SERVICES {
        directory.update_service_name(
            ServiceKey::new("public", "DEFAULT_GROUP", &name(at)).expect("a valid name"),
            true,
            true,
        );
    }
    let bytes = live_bytes();
    for text in texts {
        let (mut turn, mut count) = (0, 0);
        measure_cpu_time(&format!("{what} with {text}, a page anywhere"), 500, |_| {
            let page = Page { page_no: 1 + turn % 9, page_size: PAGE_SIZE as i64 };
            (count, _) =
                black_box(directory.search("public", text, "", CaseSensitivity::Sensitive, page));
            turn += 1;
        });
        println!("{count:>46} services");
    }
    println!("joined names: {} bytes a service", (live_bytes() - bytes) / SERVICES);
}

fn main() {
    measure_service_search();
    let tables = Tables::default();
    let mut writer = TablesWriter::default();
    let md5 = Md5::digest("some.key=and.its.value");
    (0..CONFIGS).for_each(|at| writer.insert(config_entry(at, md5)));
    let before = cpu_us();
    writer.flush_to(&tables);
    println!("{CONFIGS} configs shown for the first time: {:.0} ms", (cpu_us() - before) / 1_000.0);
    measure_name_index("names that begin alike", key);
    measure_name_index("names without any order", |at| {
        let data_id = format!("{}.json", Md5::digest(&at.to_string()).to_hex());
        ConfigKey::new(ConfigName { data_id: &data_id, group: "GROUP", namespace: "public" })
            .expect("a valid name")
    });
    let exact = |turn: usize| key(turn * 7_919 % CONFIGS).name().data_id.to_owned();
    measure_cpu_time("exact name, exact group", 2_000, |turn| {
        let key = key(turn * 7_919 % CONFIGS);
        assert_eq!(find_page(&tables, &filter(key.name().data_id, key.name().group), 0), (1, 1));
    });
    measure_cpu_time("exact name, any of 100 groups", 2_000, |turn| {
        assert_eq!(find_page(&tables, &filter(&exact(turn), ""), 0), (1, 1));
    });
    measure_cpu_time("prefix of 50", 2_000, |turn| {
        let prefix = format!("app-{:05}.*", turn * 7 % 20_000);
        assert_eq!(find_page(&tables, &filter(&prefix, ""), 0).0, 50);
    });
    measure_cpu_time("prefix of all, a page anywhere", 2_000, |turn| {
        let from = turn * 7_919 % (CONFIGS - PAGE_SIZE);
        assert_eq!(find_page(&tables, &filter("app-*", ""), from), (CONFIGS, PAGE_SIZE));
    });
    measure_cpu_time("everything, a page anywhere", 2_000, |turn| {
        let from = turn * 7_919 % (CONFIGS - PAGE_SIZE);
        assert_eq!(find_page(&tables, &filter("", ""), from), (CONFIGS, PAGE_SIZE));
    });
    measure_cpu_time("a whole group of 10,000", 2_000, |turn| {
        let group = format!("GROUP_{:02}", turn % GROUPS);
        assert_eq!(find_page(&tables, &filter("", &group), 900), (CONFIGS / GROUPS, PAGE_SIZE));
    });
    for (data_id, group) in
        [("*9*9*properties", "*GROUP*"), ("*nothing-like-it*", ""), ("*", "*_7")]
    {
        let filter = filter(data_id, group);
        let longest_us = std::cell::Cell::new(0.0);
        measure_cpu_time(&format!("{data_id} in {group}, every name looked at"), 20, |_| {
            let page = 0..PAGE_SIZE;
            let scan = NameScan::new(&filter, &tables, ROWS_ORDERED_MAX, page);
            let mut scan = scan.expect("names alone decide");
            loop {
                let before = cpu_us();
                let done = scan.scan_names(STEP_NAMES);
                longest_us.set(f64::max(longest_us.get(), cpu_us() - before));
                if done {
                    break;
                }
            }
            black_box((scan.total_matches(), scan.into_result()));
        });
        println!("{:<46} {:>13.0} µs", "its longest step", longest_us.get());
    }
    measure_cpu_time("a content, beside the core", 5, |_| {
        let filter = Filter { content: Pattern::containing("of-none"), ..filter("", "") };
        let walk = FullScan::run(&tables, PAGE_SIZE, |entry| filter.matches(entry));
        assert_eq!(walk.total(), 0);
    });
    measure_cpu_time("one more name, shown", 500, |turn| {
        writer.insert(config_entry(CONFIGS + turn, md5));
        writer.flush_to(&tables);
    });
}
