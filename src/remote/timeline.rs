//! `nacre events --since`: prints the stored timeline.

pub(crate) mod period;
mod sentence;
mod text;

use crate::client::Client;
use crate::error::Error;
use crate::output::{Output, local_time, note};
use clap::{ArgGroup, Args};
use nacre_messages::requests::{EventFilter, ListEvents};
use nacre_messages::timeline::{ClockOffset, TimelineEvent, TimelinePage, TimelineRequest};
use nacre_messages::to_json;
use nacre_messages::verdict::Verdict;
use nacre_runtime::clock::wall_ms;
use nacre_runtime::escape::one_line;
use nacre_terminal::colour::Tone;
use nacre_terminal::table::format_rows;
use period::TimeSpec;
use std::collections::BTreeSet;

const PAGE_ROWS: usize = 500;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
#[command(group = ArgGroup::new("period").args(["since", "until"]).multiple(true))]
pub struct TimelineArgs {
    /// Print stored events from this time: 2h (ago), 03:00 or '2026-05-17 03:00' in local time, or
    /// with a zone such as Z or +08:00
    #[arg(long, value_name = "TIME", value_parser = TimeSpec::parse)]
    since: Option<TimeSpec>,
    /// Print stored events before this time
    #[arg(long, value_name = "TIME", value_parser = TimeSpec::parse)]
    until: Option<TimeSpec>,
    /// Only stored events of this service
    #[arg(long, value_name = "NAME", requires = "period")]
    service: Option<String>,
    /// Only stored events of this config
    #[arg(long, value_name = "DATA_ID", requires = "period")]
    data_id: Option<String>,
    /// Only stored events in this group
    #[arg(long, short, value_name = "GROUP", requires = "period")]
    group: Option<String>,
    /// Only stored events of this instance, client or node
    #[arg(long, value_name = "HOST[:PORT]", requires = "period")]
    address: Option<String>,
    /// Only stored events that this user has caused
    #[arg(long, value_name = "USER", requires = "period")]
    by: Option<String>,
}

impl TimelineArgs {
    /// Whether stored events are requested, instead of the stream of new ones.
    pub fn has_period(&self) -> bool {
        self.since.is_some() || self.until.is_some()
    }

    pub fn to_request(
        &self,
        namespaces: Vec<String>,
        kinds: Vec<String>,
    ) -> Result<TimelineRequest, Error> {
        let (since, until) = period::resolve(self.since, self.until, &local_time(wall_ms()))
            .map_err(Error::Input)?;
        let text = |option: &Option<String>| option.clone().unwrap_or_default();

        Ok(TimelineRequest {
            since,
            until,
            namespaces,
            group: text(&self.group),
            service: text(&self.service),
            config: text(&self.data_id),
            address: text(&self.address),
            user: text(&self.by),
            kinds,
            oldest_first: true,
            merge_requests: false,
            limit: Some(PAGE_ROWS),
            large_pages: true,
            cursor: String::new(),
        })
    }
}

/// Fetches one page over HTTP, with the permissions of the client's user.
pub fn fetch_page(client: &Client, request: &TimelineRequest) -> Result<TimelinePage, Error> {
    let text = |text: String| Some(text).filter(|text| !text.is_empty());
    let TimelineRequest { since, until, oldest_first, merge_requests, limit, .. } = *request;
    let filter = EventFilter {
        namespace_id: text(request.namespaces.join(",")),
        group_name: text(request.group.clone()),
        service_name: text(request.service.clone()),
        data_id: text(request.config.clone()),
        address: text(request.address.clone()),
        user: text(request.user.clone()),
        kind: text(request.kinds.join(",")),
    };

    let request = ListEvents {
        since: Some(since),
        until,
        filter,
        oldest_first,
        merge_requests,
        page_size: Some(limit.unwrap_or(PAGE_ROWS) as u64),
        large_pages: request.large_pages,
        cursor: text(request.cursor.clone()),
    };
    client.send(&request)
}

/// Prints all pages. Returns the exit code, which says unknown if a node's events are missing.
pub fn print_events(
    mut request: TimelineRequest,
    output: Output,
    fetch: &dyn Fn(&TimelineRequest) -> Result<TimelinePage, Error>,
) -> Result<u8, Error> {
    let is_today = local_time(request.since).date() == local_time(wall_ms()).date();
    let time_format = if is_today { "%T" } else { "%F %T" };
    let with_namespace = request.namespaces.len() != 1;
    let mut silent = BTreeSet::new();
    let mut count = 0;
    let mut unseen = request.namespaces.clone();

    let last_page = loop {
        let mut page = fetch(&request)?;
        page.rows.iter_mut().for_each(TimelineEvent::derive_sentence);
        for row in &page.rows {
            output.print(&to_json(row), || {
                let time = local_time(row.time).strftime(time_format);
                match nacre_terminal::is_terminal() {
                    true => format_rows(vec![vec![time.to_string(), to_cell(row, with_namespace)]]),
                    false => {
                        format!("{time}  {}\n", one_line(&text::describe(row, with_namespace)))
                    }
                }
            })?;
        }
        count += page.rows.len();
        unseen.retain(|id| page.rows.iter().all(|row| row.namespace_id != *id));
        silent.extend(page.silent.iter().cloned());

        let Some(next) = page.next.clone() else { break page };
        request.cursor = next;
    };

    if !output.json {
        note(&summarize(&request, count, last_page.recorded_since));
        for id in unseen {
            let advice = "if you expected some, `nacre namespace list` shows the IDs";
            note(&format!("no event in namespace {id}; {advice}"));
        }
    }
    for ClockOffset { node, offset_ms } in &last_page.clock_offsets {
        note(&format!(
            "warning: the clock of node {node} differs by {:+.1} s from that of the queried node, \
             so events may be out of order",
            *offset_ms as f64 / 1e3
        ));
    }
    for node in &silent {
        note(&format!("node {node} does not respond or has no timeline: its events are missing"));
    }
    Ok(if silent.is_empty() { Verdict::Yes } else { Verdict::Unknown }.exit_code())
}

/// Describes an event for a table. A terminal gets the console's sentence, if there is one.
pub(crate) fn to_cell(row: &TimelineEvent, with_namespace: bool) -> String {
    let text = match nacre_terminal::is_terminal() {
        true => sentence::describe(row, with_namespace)
            .unwrap_or_else(|| text::describe_inline(row, with_namespace)),
        false => text::describe(row, with_namespace),
    };
    let text = Vec::from_iter(text.split_whitespace()).join(" ");

    match row.kind.as_str() {
        "service-down" | "node-unreachable" | "quorum-lost" => Tone::Bad.mark(text),
        "instance-unhealthy" | "instance-disabled" | "node-overloaded" | "gap" => {
            Tone::Warning.mark(text)
        }
        "instance-removed" => Tone::Warning.mark_if(row.cause != "deregistered", text),
        _ => Tone::Warning.mark_if(row.cause == "crash", text),
    }
}

/// States the period with its time zone, because the server's log is in UTC.
fn summarize(request: &TimelineRequest, count: usize, recorded_since: u64) -> String {
    let events = crate::output::pluralize(count, "event");
    let start = local_time(request.since.max(recorded_since)).strftime("%F %T %:z");
    match request.since < recorded_since {
        true => format!("{events}; the timeline begins at {start}"),
        false => format!("{events} since {start}"),
    }
}
