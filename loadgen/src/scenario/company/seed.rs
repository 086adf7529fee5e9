//! Publishes the first revision of each config, unless the server already has that content.

use super::contents::Config;
use super::layout::Company;
use super::wire::{self, Request};
use crate::drive::{EventContext, Scenario};
use crate::progress::ProgressBar;
use crate::push;
use crate::scenario::Target;
use crate::scenario::config::wire::QueryResponse;
use crate::session::Event;
use std::io;
use std::time::Duration;

/// Each connection works on one config at a time.
const CONNECTIONS: usize = 32;

const TAG_QUERY: u32 = 1;
const TAG_PUBLISH: u32 = 2;

struct Seeder<'a> {
    configs: &'a [Config],
    /// The config that each connection works on.
    current: [usize; CONNECTIONS],
    started: usize,
    done: usize,
    progress_ns: u64,
    /// The client, tag and message of the calls to start.
    unsent: Vec<(u32, u32, Vec<u8>)>,
    error: Option<String>,
}

pub(super) fn publish_configs(
    company: &Company,
    target: &Target,
    timeout: Duration,
) -> io::Result<()> {
    let total = company.configs.len();
    let mut drive = target.new_event_loop("config", CONNECTIONS)?;
    let mut progress = ProgressBar::new("configs", 0, total as u64, drive.now_ns());
    let mut seeder = Seeder {
        configs: &company.configs,
        current: [0; CONNECTIONS],
        started: 0,
        done: 0,
        progress_ns: drive.now_ns(),
        unsent: Vec::new(),
        error: None,
    };

    drive.open_clients(CONNECTIONS.min(total), &mut seeder)?;
    while seeder.done < total && !drive.is_interrupted() {
        seeder.unsent.retain(|(client, tag, message)| !drive.call(*client, message, *tag, 0));
        drive.run_once(Duration::from_millis(100), &mut seeder)?;
        progress.update(seeder.done as u64, drive.now_ns());

        if let (1.., reasons) = drive.lost_connections() {
            seeder.error = Some(format!("connections lost: {reasons:?}"));
        } else if Duration::from_nanos(drive.now_ns() - seeder.progress_ns) > timeout {
            seeder.error = Some(format!("no response within {timeout:?}"));
        }
        if let Some(reason) = seeder.error {
            let done = seeder.done;
            return Err(io::Error::other(format!(
                "published only {done} of {total} configs: {reason}"
            )));
        }
    }
    drive.close_all_and_wait(timeout)
}

impl Seeder<'_> {
    fn query_next_config(&mut self, client: u32) {
        if let Some(config) = self.configs.get(self.started) {
            self.current[client as usize] = self.started;
            self.started += 1;
            self.queue(client, TAG_QUERY, &Request::query(config));
        }
    }

    /// The event loop adds the administrator's token.
    fn queue(&mut self, client: u32, tag: u32, request: &Request) {
        self.unsent.push((client, tag, request.encode("nacre-loadgen", None)));
    }

    fn on_response(&mut self, client: u32, tag: u32, message: &[u8]) -> Result<(), String> {
        let response = wire::decode(message)?;
        let config = &self.configs[self.current[client as usize]];

        if tag == TAG_PUBLISH {
            wire::expect_success(&response, "ConfigPublishResponse")?;
        } else {
            let stored: QueryResponse = serde_json::from_slice(response.body).unwrap_or_default();
            if stored.content != config.content(0) {
                self.queue(client, TAG_PUBLISH, &Request::publish(config, 0));
                return Ok(());
            }
        }

        self.done += 1;
        self.query_next_config(client);
        Ok(())
    }
}

impl Scenario for Seeder<'_> {
    fn on_event(&mut self, mut cx: EventContext<'_>, event: Event<'_>) {
        match event {
            Event::Ready => self.query_next_config(cx.client),
            Event::Response { tag, message, .. } => {
                self.progress_ns = cx.now_ns;
                if let Err(reason) = self.on_response(cx.client, tag, message) {
                    self.error = Some(reason);
                }
            }
            Event::Failed { error, .. } => self.error = Some(error.to_string()),
            Event::Push(push) => {
                push::acknowledge(&mut cx, &push);
            }
        }
    }
}
