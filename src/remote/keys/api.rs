//! Requests to the routes of keys.

use crate::args::keys::SecretArgs;
use crate::client::{Session, parse_response};
use crate::error::Error;
use crate::http::{Method, Pair};
use crate::key_text::file_name;
use nacre_messages::keys::{KeyFile, KeySource};
use nacre_messages::to_json;
use serde::Serialize;
use serde::de::DeserializeOwned;

const PATH: &str = "/v3/console/nacre/keys";

fn secrets_pair(secrets: SecretArgs) -> Pair<'static> {
    ("showSecrets", if secrets.show_secrets { "true" } else { "false" })
}

pub fn get<T: DeserializeOwned>(
    session: &Session,
    route: &str,
    pairs: &[Pair<'_>],
    secrets: SecretArgs,
) -> Result<T, Error> {
    session.client.get(&format!("{PATH}/{route}"), &[pairs, &[secrets_pair(secrets)]].concat())
}

pub fn post<T: DeserializeOwned>(
    session: &Session,
    route: &str,
    body: &impl Serialize,
    secrets: SecretArgs,
) -> Result<T, Error> {
    let path = format!("{PATH}/{route}");
    let pairs = [secrets_pair(secrets)];
    let body = to_json(body).to_string();

    let response =
        session.client.call(|http| http.send_json(Method::Post, &path, &pairs, &body))?;
    parse_response(&path, response)
}

pub fn source(namespace: &str, group: &str, data_id: &str) -> KeySource {
    KeySource {
        namespace_id: namespace.to_owned(),
        group_name: group.to_owned(),
        data_id: data_id.to_owned(),
        ..KeySource::default()
    }
}

/// Names a config in the version that was read, so that a request fails if it has changed.
pub fn same_version(file: &KeyFile) -> KeySource {
    let name = source(&file.namespace_id, &file.group_name, &file.data_id);
    KeySource { md5: Some(file.md5.clone()), ..name }
}

pub fn require_existing(file: &KeyFile) -> Result<(), Error> {
    match file.exists {
        true => Ok(()),
        false => Err(Error::NotFound(format!("config {} does not exist", file_name(file)))),
    }
}

pub fn require_keys(file: &KeyFile) -> Result<(), Error> {
    let Some(problem) = &file.problem else { return Ok(()) };
    Err(Error::Input(format!("{} is handled as text: {}", file_name(file), problem.text)))
}
