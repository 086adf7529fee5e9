//! Generates the manual's table from the list of checks.

use super::{Check, Severity};
use std::path::Path;

const PAGE_PATH: &str = "docs/findings.md";

const PAGE_HEAD: &str = "\
# Findings of nacre status

<!-- Generated from src/types/check.rs; see CONTRIBUTING.md. Do not edit. -->

`nacre status` prints a line for each finding, with the node, the label, the check and a message:

    10.0.0.1:8848: ALERT members: unreachable members: 10.0.0.3:8848 (id 14573278234ba9cd)

An `ALERT` makes the command exit with 1, and `UNKNOWN` with 2.
A `WARNING` needs attention, but does not change the exit code, and neither does a `NOTE`.
`nacre_check_failing{check}` exports a node's own alerts and warnings.

| Check | Label | Meaning | Remedy |
|---|---|---|---|
";

fn table_row(check: &Check) -> String {
    let label = match check.severity() {
        Severity::Fault => "ALERT",
        Severity::Unknown => "UNKNOWN",
        Severity::Warning => "WARNING",
        Severity::Note => "NOTE",
    };
    format!("| `{}` | {label} | {} | {} |\n", check.name(), check.meaning(), check.remedy())
}

#[test]
fn manual_lists_every_check() {
    let page = PAGE_HEAD.to_owned() + &Check::ALL.iter().map(table_row).collect::<String>();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(PAGE_PATH);
    if std::env::var_os("NACRE_BLESS").is_some() {
        return std::fs::write(path, page).unwrap();
    }

    let stored = std::fs::read_to_string(path).unwrap();
    assert!(page == stored, "docs/findings.md is stale; see src/messages/README.md");
}
