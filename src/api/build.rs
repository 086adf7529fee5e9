//! Cargo's build script: packs the console's pages into one table of the binary, so that a server
//! is one file. Runs when a page has changed.

#[path = "console/join.rs"]
mod join;

use flate2::Compression;
use flate2::write::GzEncoder;
use std::fmt::Write as _;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

const PAGES: &str = "console/pages";

/// The script that needs all others, and the one in which browsers get them together.
const FIRST: &str = "main.js";
const JOINED: &str = "console.js";

fn main() {
    println!("cargo::rerun-if-changed={PAGES}");
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed=console/join.rs");
    let mut files = Vec::new();
    collect(Path::new(PAGES), &mut files);
    files.sort();
    let mut contents: Vec<(String, String)> =
        files.iter().map(|path| (name(path), read(path))).collect();
    let joined = join::join(FIRST, &contents);
    let map = format!("{JOINED}.map");
    let script = format!("{}//# sourceMappingURL={map}\n", joined.script);
    contents.extend([(JOINED.to_owned(), script), (map, joined.map)]);
    // Browsers keep files of a version for ever, so a change of any file is another version.
    let version = format!("{:016x}", hash(&contents));
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("Cargo sets it"));
    let mut table = format!(
        "/// In the addresses of all files but the first page.\nconst VERSION: &str = {version:?};\n\
         const TAG: &str = {:?};\n/// Name, type, and packed content.\n\
         const PAGES: &[(&str, &str, &[u8])] = &[\n",
        format!("\"{version}\"")
    );
    for (number, (name, content)) in contents.iter().enumerate() {
        let text = content.replace("{{ui}}", &format!("ui/{version}"));
        let mut packed = GzEncoder::new(Vec::new(), Compression::best());
        packed.write_all(text.as_bytes()).expect("to memory");
        let path = out.join(format!("{number}.gz"));
        fs::write(&path, packed.finish().expect("to memory")).expect("write a packed page");
        let kind = kind(name);
        writeln!(table, "({name:?}, {kind:?}, include_bytes!({path:?})),").expect("to memory");
    }
    table.push_str("];\n");
    fs::write(out.join("pages.rs"), table).expect("write the table");
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("the folder of the pages") {
        let path = entry.expect("its entries").path();
        match path.is_dir() {
            true => collect(&path, files),
            false => files.push(path),
        }
    }
}

fn name(path: &Path) -> String {
    let path = path.strip_prefix(PAGES).expect("below the pages");
    path.to_str().expect("names are UTF-8").to_owned()
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).expect("read a page")
}

fn kind(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html;charset=UTF-8",
        Some("css") => "text/css;charset=UTF-8",
        Some("js") => "text/javascript;charset=UTF-8",
        Some("svg") => "image/svg+xml",
        Some("map") => "application/json",
        _ => panic!("{name}: a page of no known type"),
    }
}

/// FNV-1a: the same on each machine.
fn hash(contents: &[(String, String)]) -> u64 {
    let bytes = contents.iter().flat_map(|(name, content)| name.bytes().chain(content.bytes()));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}
