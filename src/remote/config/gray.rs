//! `nacre config gray`: lists and stops gray releases.

use super::api::{self, GrayNames, Key};
use crate::args::{ConfigName, GrayCommand};
use crate::client::{JOBS, Session};
use crate::error::Error;
use crate::http::Method;
use crate::listing::{Listing, Part};
use crate::output::time_cell;
use crate::parallel;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const PATH: &str = "/v3/console/cs/config/gray";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Release {
    #[serde(flatten)]
    key: Key,
    gray_name: String,
    /// A JSON object, as text.
    gray_rule: String,
    md5: String,
    modify_time: u64,
}

pub fn run(session: &mut Session, command: &GrayCommand) -> Result<(), Error> {
    match command {
        GrayCommand::List(filter) => {
            let fetch = &|session: &Session| {
                let mut all = api::list_gray_names(session, None, false)?;
                all.retain(|GrayNames { key, .. }| {
                    filter.group.as_ref().is_none_or(|group| *group == key.group)
                        && key.data_id.contains(filter.name.as_deref().unwrap_or_default())
                });
                read_releases(session, &all)
            };

            let header = &["GROUP", "DATA ID", "RELEASE", "CLIENTS", "MODIFIED (UTC)?", "MD5?"];
            let noun = &filter.describe("gray releases");
            Listing { noun, header, fetch }.print(session, filter.scope)
        }
        GrayCommand::Stop { name, release } => stop(session, name, release.as_deref()),
    }
}

fn read_releases(session: &Session, configs: &[GrayNames]) -> Result<Part, Error> {
    let names = configs.iter().flat_map(|it| it.gray_names.iter().map(|name| (&it.key, name)));
    let read = parallel::map(&Vec::from_iter(names), JOBS, |(key, name)| {
        let pairs = [&key.query_params(session)[..], &[("grayName", name.as_str())]].concat();
        session.client.get_optional::<Release>(PATH, &pairs)
    });
    let releases: Vec<_> =
        read.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>()?;

    let json = json!(releases);
    let rows = releases.into_iter().map(|it| {
        let rule: Value = serde_json::from_str(&it.gray_rule).unwrap_or_default();
        let clients = rule["expr"].as_str().unwrap_or(&it.gray_rule).to_owned();
        [it.key.group, it.key.data_id, it.gray_name, clients, time_cell(it.modify_time), it.md5]
    });
    Ok(Part::new(json, rows))
}

fn stop(session: &Session, name: &ConfigName, release: Option<&str>) -> Result<(), Error> {
    let key = Key::from(name);
    let found = api::list_gray_names(session, Some(&key), false)?;
    let names = Vec::from_iter(found.iter().flat_map(|it| &it.gray_names).map(String::as_str));

    let release = match (release, &names[..]) {
        (_, []) => return Err(Error::NotFound(format!("{key} has no gray release"))),
        (None, [only]) => *only,
        (Some(name), all) if all.contains(&name) => name,
        (_, all) => {
            let text = format!("name one of the gray releases of {key}: {}", all.join(", "));
            return Err(Error::Input(text));
        }
    };

    let pairs = [&key.query_params(session)[..], &[("grayName", release)]].concat();
    session.client.call(|http| http.json(Method::Delete, PATH, &pairs, &[]))?;

    let json = json!({ "group": key.group, "dataId": key.data_id, "grayName": release });
    session.output.print(&json, || format!("stop gray release {release} of {key}\n"))
}
