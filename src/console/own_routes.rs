//! Part of the build script: keeps the console's table of nacre's own routes equal to the request
//! types. It is a committed file, because editors and the linter need it without a build.

use nacre_messages::requests::{self, typescript};
use std::error::Error;
use std::{env, fs};

const FILE: &str = "src/lib/ownRoutes.ts";

const UPDATE_COMMAND: &str = "NACRE_BLESS=1 cargo check --workspace";

/// Fails if the file is stale, or rewrites it if `NACRE_BLESS` is set. Cargo need not watch that
/// variable, because it always repeats a build script that has failed.
pub fn check_or_update() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={FILE}");
    let table = typescript::interface("OwnRoutes", &requests::all());
    let text = format!(
        "// Generated from src/messages/requests by `{UPDATE_COMMAND}`. Do not edit.\n\n\
         import type * as messages from \"./messages\";\n\n{table}"
    );

    if fs::read_to_string(FILE).is_ok_and(|committed| committed == text) {
        return Ok(());
    }
    if env::var_os("NACRE_BLESS").is_none() {
        return Err(format!("src/console/{FILE} is stale; run `{UPDATE_COMMAND}`").into());
    }
    Ok(fs::write(FILE, text)?)
}
