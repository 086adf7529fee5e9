//! The config listeners of all processes, and the changes that they must receive.
//!
//! Like the Java SDK, a process sends its MD5s, queries the configs that differ, and repeats that
//! until none differs. A notification starts the next round.

use super::contents;
use super::layout::Company;
use super::wire::{self, Outcome, Request};
use crate::report::Report;
use crate::scenario::clients::coprime_stride;
use crate::scenario::config::wire::{Key, ListenResponse, QueryResponse};
use crate::series::Series;
use md5::{Digest, Md5};
use nacre_client::envelope::Envelope;
use nacre_proto::client::response::Response;
use std::rc::Rc;
use std::time::Duration;

/// The error code with which Nacos requests a retry while it writes a config to its cache.
const QUERY_CONFLICT: i32 = 400;

struct Content {
    revision: u32,
    text: String,
    md5: String,
}

#[derive(Clone, Default)]
struct ExpectedConfig {
    revision: u32,
    published_ns: u64,
    /// The last content that was generated to verify a response.
    cached: Option<Rc<Content>>,
}

#[derive(Clone, Default)]
struct Listener {
    content: Option<Rc<Content>>,
    /// Whether the next listen request can omit this config.
    is_synced: bool,
}

struct ConfigClient {
    listeners: Vec<Listener>,
    /// The listeners that must query their config. The query of the last one is in flight.
    changed: Vec<usize>,
}

pub(super) struct ConfigClients<'a> {
    company: &'a Company,
    clients: Vec<ConfigClient>,
    expected: Vec<ExpectedConfig>,
    /// The configs that have listeners. Only they are changed.
    listened: Vec<usize>,
    /// The config whose change has no response yet.
    publishing: Option<usize>,
    published: u64,
    publish: Series,
    known: Series,
}

impl<'a> ConfigClients<'a> {
    pub(super) fn new(company: &'a Company) -> Self {
        let clients = (0..company.processes.len()).map(|process| ConfigClient {
            listeners: vec![Listener::default(); company.application_of(process).listened.len()],
            changed: Vec::new(),
        });

        Self {
            company,
            clients: clients.collect(),
            expected: vec![ExpectedConfig::default(); company.configs.len()],
            listened: company.applications.iter().flat_map(|it| it.listened.clone()).collect(),
            publishing: None,
            published: 0,
            publish: Series::default(),
            known: Series::default(),
        }
    }

    /// Returns the process's next query or listen request, which the caller must send.
    pub(super) fn next_request(&mut self, process: usize) -> Option<Request> {
        let configs = &self.company.configs[self.company.application_of(process).listened.clone()];
        let client = &mut self.clients[process];
        if let Some(&at) = client.changed.last() {
            return Some(Request::query(&configs[at]));
        }

        let mut contexts = Vec::new();
        for (config, listener) in configs.iter().zip(&mut client.listeners) {
            if !std::mem::replace(&mut listener.is_synced, true) {
                contexts.push((config, listener.content.as_ref().map_or("", |it| &it.md5)));
            }
        }
        (!contexts.is_empty()).then(|| Request::listen(contexts.into_iter()))
    }

    pub(super) fn on_response(
        &mut self,
        process: usize,
        outcome: Outcome<'_>,
        now_ns: u64,
    ) -> Result<(), String> {
        if let Some(at) = self.clients[process].changed.pop() {
            return self.on_query_response(process, at, &outcome?, now_ns);
        }

        let response = outcome?;
        wire::expect_success(&response, "ConfigChangeBatchListenResponse")?;

        let body: ListenResponse = serde_json::from_slice(response.body).unwrap_or_default();
        for key in body.changed_configs {
            let at = self.find_listener(process, &key)?;
            self.clients[process].changed.push(at);
        }
        Ok(())
    }

    fn on_query_response(
        &mut self,
        process: usize,
        at: usize,
        response: &Envelope<'_>,
        now_ns: u64,
    ) -> Result<(), String> {
        if let Err(reason) = wire::expect_success(response, "ConfigQueryResponse") {
            let status: Response = serde_json::from_slice(response.body).unwrap_or_default();
            if status.error_code != QUERY_CONFLICT {
                return Err(reason);
            }
            self.clients[process].changed.push(at);
            return Ok(());
        }

        let config = self.company.application_of(process).listened.start + at;
        let content = self.verify_content(config, response.body).ok_or_else(|| {
            format!("the content of {} is not as published", self.company.configs[config].data_id)
        })?;

        let expected = &self.expected[config];
        let listener = &mut self.clients[process].listeners[at];
        let is_update =
            listener.content.as_ref().is_some_and(|old| old.revision < content.revision);
        if is_update && content.revision == expected.revision {
            self.known.record(now_ns, now_ns - expected.published_ns);
        }

        *listener = Listener { content: Some(content), is_synced: false };
        Ok(())
    }

    fn verify_content(&mut self, config: usize, body: &[u8]) -> Option<Rc<Content>> {
        let response: QueryResponse = serde_json::from_slice(body).ok()?;
        let revision = contents::parse_revision(&response.content)?;

        let cached = &mut self.expected[config].cached;
        cached.take_if(|content| content.revision != revision);
        let content = cached.get_or_insert_with(|| {
            let text = self.company.configs[config].content(revision);
            Rc::new(Content { revision, md5: hex::encode(Md5::digest(&text)), text })
        });

        (response.content == content.text && response.md5 == content.md5).then(|| content.clone())
    }

    pub(super) fn on_notification(&mut self, process: usize, body: &[u8]) -> Result<(), String> {
        let at = self.find_listener(process, &serde_json::from_slice(body).unwrap_or_default())?;
        self.clients[process].listeners[at].is_synced = false;
        Ok(())
    }

    fn find_listener(&self, process: usize, key: &Key) -> Result<usize, String> {
        let configs = &self.company.configs[self.company.application_of(process).listened.clone()];
        let at = configs.iter().position(|config| config.data_id == key.data_id);
        at.ok_or_else(|| {
            format!("a change of '{}' reached a process without a listener", key.data_id)
        })
    }

    pub(super) fn on_disconnect(&mut self, process: usize) {
        let client = &mut self.clients[process];
        client.changed.clear();
        client.listeners.iter_mut().for_each(|listener| listener.is_synced = false);
    }

    /// Replaces a disconnected process with one that has no contents.
    pub(super) fn replace_process(&mut self, process: usize) {
        self.clients[process].listeners.fill(Listener::default());
    }

    /// Changes are published one at a time.
    pub(super) fn can_change(&self) -> bool {
        self.publishing.is_none() && !self.listened.is_empty()
    }

    pub(super) fn begin_change(&mut self, number: u64, intended_ns: u64) {
        let count = self.listened.len() as u64;
        let config = self.listened[(number * coprime_stride(count) % count) as usize];

        self.expected[config].revision += 1;
        self.expected[config].published_ns = intended_ns;
        self.publishing = Some(config);
    }

    pub(super) fn next_publish(&self) -> Option<Request> {
        let config = self.publishing?;
        Some(Request::publish(&self.company.configs[config], self.expected[config].revision))
    }

    pub(super) fn on_published(&mut self, outcome: Outcome<'_>, now_ns: u64) -> Result<(), String> {
        let config = self.publishing.take().expect("a publish was in flight");
        wire::expect_success(&outcome?, "ConfigPublishResponse")?;

        self.published += 1;
        self.publish.record(now_ns, now_ns - self.expected[config].published_ns);
        Ok(())
    }

    pub(super) fn count_stale_listeners(&self) -> usize {
        let mut stale = 0;
        for (process, client) in self.clients.iter().enumerate() {
            let configs = &self.expected[self.company.application_of(process).listened.clone()];
            for (listener, expected) in client.listeners.iter().zip(configs) {
                let revision = listener.content.as_ref().map(|content| content.revision);
                stale += usize::from(revision != Some(expected.revision));
            }
        }
        stale
    }

    pub(super) fn start_measurement(&mut self, now_ns: u64, time: Duration) {
        self.published = 0;
        self.publish.restart(now_ns, time);
        self.known.restart(now_ns, time);
    }

    pub(super) fn report_results(&self, report: &mut Report) {
        report.add_count("published", self.published, "published");
        report.add_series("publish", "publish", &self.publish);
        report.add_series("known", "publish to content, each listener", &self.known);
    }
}
