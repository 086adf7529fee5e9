//! `config watch` and `service watch`: long polls that survive restarts and failover.

use crate::args::{ConfigName, ServiceName};
use crate::client::Session;
use crate::config::api::Key;
use crate::error::Error;
use crate::http::Method;
use crate::output::{format_time, note, terminate_lines};
use crate::service;
use nacre_messages::requests::WatchService;
use nacre_runtime::clock::wall_ms;
use serde::Deserialize;
use serde_json::json;
use std::thread::sleep;
use std::time::Duration;

pub const POLL_TIMEOUT: Duration = Duration::from_secs(30);

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after a poll that brought no change, in case the server responds immediately.
const IDLE_INTERVAL: Duration = Duration::from_millis(100);

#[derive(PartialEq, Deserialize)]
struct ConfigVersion {
    content: String,
    md5: String,
}

pub fn watch_config(session: &Session, name: &ConfigName, count: Option<u64>) -> Result<(), Error> {
    let key = Key::from(name);
    let next = |previous: Option<&Option<ConfigVersion>>| {
        if let Some(previous) = previous {
            let (md5, namespace) = (previous.as_ref().map_or("", |it| &it.md5), &session.namespace);
            let probe = format!("{}\u{2}{}\u{2}{md5}\u{2}{namespace}\u{1}", key.data_id, key.group);
            let pairs = [("Listening-Configs", &*probe)];
            let headers = [("Long-Pulling-Timeout", &*POLL_TIMEOUT.as_millis().to_string())];
            let path = "/v1/cs/configs/listener";
            session.client.call(|http| http.call_raw(Method::Post, path, &pairs, &headers))?;
        }
        // The client API returns the same variant (maybe gray) that the long poll compares.
        session
            .client
            .get_optional::<ConfigVersion>("/v3/client/cs/config", &key.query_params(session))
    };
    print_changes(count, next, |version| {
        let (md5, content) = version.as_ref().map(|it| (&it.md5, &it.content)).unzip();
        let now_ms = wall_ms();
        session.output.print(&json!({ "time": now_ms, "md5": md5, "content": content }), || {
            let state = md5.map_or("does not exist", |md5| md5);
            format!(
                "--- {} {key} {state}\n{}",
                format_time(now_ms) + " UTC",
                terminate_lines(content.map_or("", |it| it))
            )
        })
    })
}

pub fn service(session: &Session, name: &ServiceName, count: Option<u64>) -> Result<(), Error> {
    let mut revision = 0;
    let next = |previous: Option<&Vec<service::Instance>>| {
        if previous.is_some() {
            // Reset the revision, so that the poll after an error returns immediately.
            let since = Some(std::mem::take(&mut revision));
            let request = WatchService { service: session.service_params(name), since };
            revision = session.client.send(&request)?.since;
        }
        match service::fetch_instances(session, name) {
            Err(Error::NotFound(_)) => Ok(Vec::new()),
            result => result.inspect_err(|_| revision = 0),
        }
    };
    print_changes(count, next, |instances| {
        let now_ms = wall_ms();
        session.output.print(&json!({ "time": now_ms, "instances": instances }), || {
            format!("--- {} UTC\n{}", format_time(now_ms), service::format_instances(instances))
        })
    })
}

/// Prints each state that differs from the one before. `next` waits for a change of the previous
/// state. An unavailable server is an error only for the first state.
fn print_changes<T: PartialEq>(
    count: Option<u64>,
    mut next: impl FnMut(Option<&T>) -> Result<T, Error>,
    print: impl Fn(&T) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut state = next(None)?;
    print(&state)?;
    let (mut printed, mut is_failing) = (1, false);
    while count.is_none_or(|count| printed < count) {
        match next(Some(&state)) {
            Err(Error::Unavailable(reason)) => {
                if !std::mem::replace(&mut is_failing, true) {
                    note(&format!("retrying: {}", reason.replace("\n ", "")));
                }
                sleep(RETRY_INTERVAL);
                continue;
            }
            Err(error) => return Err(error),
            Ok(same) if same == state => sleep(IDLE_INTERVAL),
            Ok(changed) => {
                state = changed;
                print(&state)?;
                printed += 1;
            }
        }
        is_failing = false;
    }
    Ok(())
}
