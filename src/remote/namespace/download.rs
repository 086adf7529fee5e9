//! `nacre namespace download`: saves the archive that the consoles of Nacos and nacre import.

use crate::args::DownloadArgs;
use crate::client::Session;
use crate::config::api;
use crate::error::Error;
use crate::http::Method;
use crate::output::pluralize;
use serde_json::json;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

const PATH: &str = "/v3/console/cs/config/export2";

pub fn run(session: &Session, args: &DownloadArgs) -> Result<(), Error> {
    super::check_session_namespace(session)?;
    let count = api::list_configs(session, args.group.as_deref())?.len();
    if count == 0 {
        return Err(Error::NotFound(format!("namespace {} has no configs to download", args.id)));
    }

    let pairs =
        [("namespaceId", &*args.id), ("groupName", args.group.as_deref().unwrap_or_default())];
    let archive = session.client.call(|http| http.call_raw(Method::Get, PATH, &pairs, &[]))?;
    save(&args.file, &archive).map_err(|error| Error::for_file(&args.file, error))?;

    let file = args.file.to_string_lossy();
    let json = json!({ "id": args.id, "file": file, "configs": count });
    session.output.print(&json, || format!("download {} to {file}\n", pluralize(count, "config")))
}

/// Only the owner may read the file, because configs contain passwords.
fn save(path: &Path, archive: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    let written = file.write_all(archive).and_then(|()| file.sync_all());
    if written.is_err() {
        fs::remove_file(path)?;
    }
    written
}
