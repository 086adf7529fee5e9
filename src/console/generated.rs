//! Part of the build script: keeps the console's tables of routes and checks equal to the server's
//! types. They are committed files, because editors and the linter need them without a build.

use nacre_messages::health::{Check, Severity};
use nacre_messages::requests::{self, typescript};
use std::collections::BTreeSet;
use std::error::Error;
use std::{env, fs};

const UPDATE_COMMAND: &str = "NACRE_BLESS=1 cargo check --workspace";

/// Fails if a file is stale, or rewrites it if `NACRE_BLESS` is set. Cargo need not watch that
/// variable, because it always repeats a build script that has failed.
pub fn check_or_update() -> Result<(), Box<dyn Error>> {
    let table = typescript::interface("OwnRoutes", &requests::all());
    let routes = format!("import type * as messages from \"./messages\";\n\n{table}");
    check_file("src/lib/ownRoutes.ts", "src/messages/requests", &routes)?;

    let checks = [
        name_list("CHECK_NAMES", |_| true),
        name_list("WARNING_NAMES", |check| check.severity() == Severity::Warning),
    ];
    check_file("src/lib/checks.ts", "src/types/check.rs", &checks.join("\n"))
}

fn name_list(constant: &str, is_selected: fn(&&Check) -> bool) -> String {
    let names: BTreeSet<_> = Check::ALL.iter().filter(is_selected).map(|it| it.name()).collect();
    let lines: Vec<_> = names.iter().map(|name| format!("  \"{name}\",\n")).collect();
    format!("export const {constant} = [\n{}] as const;\n", lines.concat())
}

fn check_file(file: &str, source: &str, body: &str) -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={file}");
    let text = format!("// Generated from {source} by `{UPDATE_COMMAND}`. Do not edit.\n\n{body}");

    if fs::read_to_string(file).is_ok_and(|committed| committed == text) {
        return Ok(());
    }
    if env::var_os("NACRE_BLESS").is_none() {
        return Err(format!("src/console/{file} is stale; run `{UPDATE_COMMAND}`").into());
    }
    Ok(fs::write(file, text)?)
}
