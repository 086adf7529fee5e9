//! Follows the objects of one kind: a list, then a watch that goes on where the last one ended.
//!
//! What is known stays while the API server does not answer. When the state that a watch would go
//! on from is too old (410), everything is listed again, and the new list replaces the old one at
//! once.

use super::access::Access;
use super::api::{Api, Fault, Lines, refused};
use super::counts::Counts;
use super::limits::{
    EVENT_BYTES_MAX, OBJECTS_MAX, PAGE_OBJECTS, WATCH_MS_MIN, WATCH_SECONDS, pause_ms,
};
use super::news::News;
use super::objects::Kind;
use super::turn::Turn;
use crate::clock::Epoch;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::io::{BufRead, Read};
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::Duration;

/// What one thread follows.
pub struct Watch {
    /// Its number among all.
    pub number: usize,
    pub kind: Kind,
    pub access: Access,
    /// The path of the list, with a question mark and what selects.
    pub path: String,
    pub epoch: Epoch,
    pub turn: Arc<Turn>,
    pub news: SyncSender<News>,
    pub counts: Arc<Counts>,
}

#[derive(Deserialize)]
struct Page<'a> {
    #[serde(default)]
    metadata: ListMetadata,
    #[serde(borrow, default)]
    items: Option<Vec<&'a RawValue>>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct ListMetadata {
    resource_version: String,
    #[serde(rename = "continue")]
    rest: Option<String>,
}

#[derive(Deserialize)]
struct Event<'a> {
    #[serde(rename = "type")]
    what: &'a str,
    #[serde(borrow)]
    object: &'a RawValue,
}

/// Only the version of an object, such as a bookmark.
#[derive(Deserialize)]
struct Versioned {
    metadata: ListMetadata,
}

/// Nobody takes news any more: the node stops.
struct Over;

enum End {
    Over,
    Fault(Fault),
}

impl From<Fault> for End {
    fn from(fault: Fault) -> Self {
        End::Fault(fault)
    }
}

impl From<Over> for End {
    fn from(_: Over) -> Self {
        End::Over
    }
}

impl Watch {
    /// Runs until the node stops.
    pub fn run(self) {
        loop {
            let term = self.turn.wait();
            if self.follow(term).is_err() {
                return;
            }
        }
    }

    /// Follows until another node is the active one.
    fn follow(&self, term: u64) -> Result<(), Over> {
        let (mut version, mut failures, mut lists) = (None::<String>, 0, 0);
        let mut short_watches = 0;
        while self.turn.now() == term {
            let (started_ms, is_watch) = (self.epoch.elapsed_ms(), version.is_some());
            let ended = match &mut version {
                None => self.list(term).map(|at| version = Some(at)),
                Some(at) => self.watch(term, at).map(|()| lists = 0),
            };
            let fault = match ended {
                Ok(()) => {
                    if std::mem::take(&mut failures) > 0 {
                        self.tell(News::Answers { term, number: self.number })?;
                    }
                    let is_short = is_watch && self.epoch.elapsed_ms() < started_ms + WATCH_MS_MIN;
                    short_watches = if is_short { short_watches + 1 } else { 0 };
                    if is_short {
                        self.back_off(term, pause_ms(short_watches));
                    }
                    continue;
                }
                Err(End::Over) => return Err(Over),
                Err(End::Fault(fault)) => fault,
            };
            if fault.needs_list() && version.take().is_some() {
                tracing::debug!("{} is listed again: {fault}", self.path);
                // A list is no proof that a watch can go on from it.
                lists += 1;
                let pause_ms = if lists > 1 { pause_ms(lists) } else { 0 };
                self.back_off(term, pause_ms);
                continue;
            }
            // What is known stays known: a connection that is lost costs no new list.
            failures += 1;
            self.counts.failures.inc();
            self.tell(News::Silent { term, number: self.number, why: fault.to_string() })?;
            self.back_off(term, pause_ms(failures).max(fault.retry_after_ms));
        }
        Ok(())
    }

    /// Waits with up to 25 % of jitter, so that watches do not reconnect in step.
    fn back_off(&self, term: u64, delay_ms: u64) {
        let jitter_ms = rand::random_range(0..=delay_ms / 4);
        self.turn.rest(term, Duration::from_millis(delay_ms + jitter_ms));
    }

    fn tell(&self, news: News) -> Result<(), Over> {
        self.news.send(news).map_err(|_| Over)
    }

    /// Reads everything, and returns the version to go on from.
    fn list(&self, term: u64) -> Result<String, End> {
        let api = Api::new(&self.access)?;
        let (mut objects, mut rest) = (Vec::new(), String::new());
        loop {
            let from = if rest.is_empty() { rest } else { format!("&continue={}", encoded(&rest)) };
            let body = api.get(&format!("{}limit={PAGE_OBJECTS}{from}", self.path))?;
            let text = std::str::from_utf8(&body).map_err(|error| self.strange(&error))?;
            let page: Page<'_> =
                serde_json::from_str(text).map_err(|error| self.strange(&error))?;
            for item in page.items.into_iter().flatten() {
                objects.push(self.kind.read(item.get()).map_err(|error| self.strange(&error))?);
            }
            if objects.len() > OBJECTS_MAX {
                let text = format!("{} has more than {OBJECTS_MAX} objects", self.path);
                return Err(Fault::lost(text).into());
            }
            rest = page.metadata.rest.unwrap_or_default();
            if rest.is_empty() {
                self.counts.lists.inc();
                self.tell(News::Listed { term, number: self.number, objects })?;
                return Ok(page.metadata.resource_version);
            }
        }
    }

    /// Takes events until the server ends the watch. `version` is that of the last one.
    fn watch(&self, term: u64, version: &mut String) -> Result<(), End> {
        let path = format!(
            "{}watch=true&allowWatchBookmarks=true&timeoutSeconds={WATCH_SECONDS}&resourceVersion={}",
            self.path,
            encoded(version)
        );
        let mut lines = Api::new(&self.access)?.watch(&path)?;
        let mut line = Vec::new();
        while self.turn.now() == term && self.read_line(&mut lines, &mut line)? {
            let event: Event<'_> =
                serde_json::from_slice(&line).map_err(|error| self.strange(&error))?;
            let json = event.object.get();
            if event.what == "ERROR" {
                return Err(self.error(json).into());
            }
            let of: Versioned = serde_json::from_str(json).map_err(|error| self.strange(&error))?;
            if event.what != "BOOKMARK" {
                let object = self.kind.read(json).map_err(|error| self.strange(&error))?;
                self.counts.events.inc();
                self.tell(match event.what {
                    "DELETED" => News::Gone { term, object },
                    _ => News::Changed { term, object },
                })?;
            }
            *version = of.metadata.resource_version;
        }
        Ok(())
    }

    /// Reads the next line. False at the end.
    fn read_line(&self, lines: &mut Lines, line: &mut Vec<u8>) -> Result<bool, Fault> {
        line.clear();
        let read = lines.take(EVENT_BYTES_MAX).read_until(b'\n', line);
        read.map_err(|error| Fault::lost(format!("{}: {error}", self.access.server)))?;
        match line.last() {
            None => Ok(false),
            Some(b'\n') => Ok(true),
            // Cut off: the next watch brings it again.
            Some(_) if (line.len() as u64) < EVENT_BYTES_MAX => Ok(false),
            Some(_) => Err(Fault::lost(format!("an event over {EVENT_BYTES_MAX} bytes"))),
        }
    }

    fn error(&self, status: &str) -> Fault {
        #[derive(Deserialize)]
        struct Status {
            #[serde(default)]
            code: u16,
        }
        let code = serde_json::from_str(status).map_or(0, |of: Status| of.code);
        refused(code, status.as_bytes())
    }

    fn strange(&self, error: &dyn std::fmt::Display) -> Fault {
        Fault::lost(format!("{}{} is not understood: {error}", self.access.server, self.path))
    }
}

/// The address of all objects of a kind, ready for further parameters.
pub fn path(kind: Kind, namespace: Option<&str>, labels: &str, fields: &str) -> String {
    let mut path = format!("{}?", kind.path(namespace));
    for (name, selector) in [("labelSelector", labels), ("fieldSelector", fields)] {
        if !selector.is_empty() {
            path += &format!("{name}={}&", encoded(selector));
        }
    }
    path
}

/// A value of a query.
pub fn encoded(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => {
                out.push(char::from(byte));
            }
            _ => out.push_str(&format!("%{byte:02X}")),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_are_parts_of_the_address() {
        let of = |namespace, selector| path(Kind::Slice, namespace, selector, "");
        assert_eq!(of(None, ""), "/apis/discovery.k8s.io/v1/endpointslices?");
        assert_eq!(
            of(Some("a"), "x in (b,c)"),
            "/apis/discovery.k8s.io/v1/namespaces/a/endpointslices?labelSelector=x%20in%20%28b%2Cc%29&"
        );
    }
}
