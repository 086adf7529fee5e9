//! Builds the web console and embeds its files, compressed, so that a server is one binary.
//!
//! `NACRE_CONSOLE` selects what happens if Node.js or the npm registry is unavailable: `auto`
//! embeds a status page and warns, `required` fails. `off` always embeds the status page. The
//! default is `required` if `CI` is `true`, and otherwise `auto`.

mod bundle;
mod generated;

use bundle::{BuildError, Files};
use flate2::Compression;
use flate2::write::GzEncoder;
use std::fmt::Write as _;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs};

const STATUS_PAGE: &str = "status.html";

/// Marks a binary that was built without the console. The packaging scripts search for it.
const STATUS_PAGE_TAG: &str = "nacre-console-not-built";

fn main() -> ExitCode {
    println!("cargo::rustc-check-cfg=cfg(console_built)");
    println!("cargo::rerun-if-env-changed=NACRE_CONSOLE");
    println!("cargo::rerun-if-env-changed=CI");
    println!("cargo::rerun-if-changed={STATUS_PAGE}");
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("failed to build the web console: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<(), Box<dyn std::error::Error>> {
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?);
    generated::check_or_update()?;

    let default = if env::var("CI").is_ok_and(|ci| ci == "true") { "required" } else { "auto" };
    let files = match env::var("NACRE_CONSOLE").as_deref().unwrap_or(default) {
        "off" => None,
        "required" => Some(bundle::build(&out)?),
        "auto" => match bundle::build(&out) {
            Err(BuildError::Unavailable(reason)) => {
                let summary = reason.lines().next().unwrap_or_default();
                println!(
                    "cargo::warning=building without the web console: {summary}. Fix that, then \
                     build with NACRE_CONSOLE=required."
                );
                None
            }
            result => Some(result?),
        },
        other => {
            let expected = "expected auto, required or off";
            return Err(format!("invalid NACRE_CONSOLE '{other}': {expected}").into());
        }
    };
    if let Some(files) = files {
        println!("cargo::rustc-cfg=console_built");
        embed_files(&files, &bundle::hash_files(&files), &out)?;
    } else {
        let files = Files::from([("index.html".to_owned(), fs::read(STATUS_PAGE)?)]);
        embed_files(&files, STATUS_PAGE_TAG, &out)?;
    }
    Ok(())
}

/// Writes the console's gzipped files to `out`, with a Rust table of them for `lib.rs`.
fn embed_files(files: &Files, tag: &str, out: &Path) -> io::Result<()> {
    let mut table = format!(
        "/// The ETag of `index.html`.\npub const TAG: &str = {:?};\n\
         /// Name, media type, and gzip-compressed content.\n\
         pub const PAGES: &[(&str, &str, &[u8])] = &[\n",
        format!("\"{tag}\"")
    );
    for (number, (name, content)) in files.iter().enumerate() {
        let path = out.join(format!("{number}.gz"));
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        encoder.write_all(content)?;
        fs::write(&path, encoder.finish()?)?;
        let media_type = media_type(name)?;
        writeln!(table, "({name:?}, {media_type:?}, include_bytes!({path:?})),")
            .map_err(io::Error::other)?;
    }
    table.push_str("];\n");
    fs::write(out.join("pages.rs"), table)
}

fn media_type(name: &str) -> io::Result<&'static str> {
    match name.rsplit('.').next() {
        Some("html") => Ok("text/html;charset=UTF-8"),
        Some("css") => Ok("text/css;charset=UTF-8"),
        Some("js") => Ok("text/javascript;charset=UTF-8"),
        Some("svg") => Ok("image/svg+xml"),
        _ => Err(io::Error::other(format!("{name} has no known media type"))),
    }
}
