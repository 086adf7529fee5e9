//! Sends administration requests to a cluster over HTTP. The responses of all nodes are merged into
//! one that has the form of a single node's.

mod visible_clients;

use nacre_admin::commands::client::read_response;
use nacre_admin::commands::lists::table::{ListRow, Listing};
use nacre_admin::commands::trace::text::Trace;
use nacre_admin::commands::wire::{
    CommandError, CommandResult, ListRequest, ROWS_MAX, Request, Sink, decode,
};
use nacre_messages::health::ClusterHealth;
use nacre_messages::lists::{Gaps, ListEnd, ListedClient, ListedConfig, ListedService, RowOrigin};
use nacre_messages::requests::RunCommand;
use nacre_messages::status::NodeStatus;
use nacre_messages::traces::TraceOrigin;
use nacre_remote::client::Client;
use nacre_remote::request::Encoded;
use nacre_remote::{EXIT_DENIED, Error};
use nacre_types::ResourceName;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Read;
use std::time::Duration;

/// The time limits of a backup, and of other requests except event streams.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(6 * 3_600);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// The most names whose clients are counted in one request.
const COUNTED_MAX: usize = 500;

pub fn command_error(error: Error) -> CommandError {
    CommandError { exit: error.exit_code(), text: error.to_string() }
}

/// A node by its member address, which is empty for a standalone node, and its response.
pub type NodeResult = (String, CommandResult);

/// Converts the parts and the end of a response to its type.
type ReadResponse<T> = fn(&[Value], &Value) -> Result<T, CommandError>;

pub struct Cluster<'a>(pub &'a Client);

impl Cluster<'_> {
    /// Sends a request to the node that is reached.
    pub fn send(&self, request: &Request, sink: &mut dyn Sink) -> CommandResult {
        self.send_to("", request, sink)
    }

    pub fn health(&self) -> Result<ClusterHealth, CommandError> {
        nacre_remote::fetch_health(self.0, true).map_err(command_error)
    }

    /// Sends a request without parts to every node.
    pub fn send_to_all(&self, request: &Request) -> Result<Vec<NodeResult>, CommandError> {
        let send = |node: String| match self.send_to(&node, request, &mut Vec::new()) {
            // A denial comes from the node that was reached, and says nothing about the member.
            Err(error) if error.exit == EXIT_DENIED => Err(error),
            result => Ok((node, result)),
        };
        self.nodes()?.into_iter().map(send).collect()
    }

    /// Sends a request to a member or, if `node` is empty, to the node that is reached.
    fn send_to(&self, node: &str, request: &Request, sink: &mut dyn Sink) -> CommandResult {
        let timeout = match request {
            Request::Events(_) => None,
            Request::Backup => Some(BACKUP_TIMEOUT),
            _ => Some(RESPONSE_TIMEOUT),
        };
        let body = json!(request).to_string();

        let command = Encoded::with_encoded_body(&RunCommand { node: Some(node.to_owned()) }, body);
        let response = self.0.call(|http| command.stream_from(http, timeout));
        let mut response = response.map_err(command_error)?;
        let done = read_response(&mut response, sink)?;
        // Reaching the end of the body keeps the connection, and so a balancer's node.
        let _ = response.read(&mut [0]);
        Ok(done)
    }

    fn collect<T>(
        &self,
        node: &str,
        request: &Request,
        read: ReadResponse<T>,
    ) -> Result<T, CommandError> {
        let mut parts = Vec::new();
        let done = self.send_to(node, request, &mut parts)?;
        read(&parts, &done)
    }

    /// The members' addresses, sorted, so that a cursor means the same through every node.
    fn nodes(&self) -> Result<Vec<String>, CommandError> {
        let status: NodeStatus = self.collect("", &Request::Status, |_, done| decode(done))?;
        let mut nodes: Vec<_> = status.members.into_iter().map(|it| it.address).collect();

        nodes.sort();
        nodes.extend(nodes.is_empty().then(String::new));
        Ok(nodes)
    }

    /// Lists the clients of one node after the other.
    pub fn list_clients(
        &self,
        listing: &ListRequest,
    ) -> Result<Listing<ListedClient>, CommandError> {
        let nodes = match self.nodes() {
            Err(error) if error.exit == EXIT_DENIED && error.text.ends_with(": on-call") => {
                return visible_clients::list(self.0, listing);
            }
            nodes => nodes?,
        };

        let (first, mut from) = split_cursor(listing)?;
        let limit = listing.limit.clamp(1, ROWS_MAX);
        let mut missing = Missing::default();
        let mut rows = Vec::new();
        let mut next = None;

        for node in nodes.into_iter().filter(|node| *node >= first) {
            if rows.len() >= limit {
                next = Some(format!("{node}/0.0"));
                break;
            }

            let request =
                ListRequest { limit: limit - rows.len(), from: from.take(), ..listing.clone() };
            let response = self.collect(&node, &Request::Clients(request), Listing::decode);
            let Some(page) = missing.check(&node, response) else { continue };
            missing.cores.extend(page.end.gaps.silent_cores);

            for row in page.rows {
                let origin = Some(RowOrigin { node: member_address(&node) });
                rows.push(ListedClient { origin, ..row });
            }
            if let Some(cursor) = page.end.next {
                next = Some(format!("{node}/{cursor}"));
                break;
            }
        }
        Ok(Listing { rows, end: ListEnd { next, gaps: missing.into_gaps() } })
    }

    /// Lists the services or configs of one node, with the subscribers or listeners of all nodes.
    pub fn list_with_counts<R: CountedRow>(
        &self,
        listing: &ListRequest,
    ) -> Result<Listing<R>, CommandError> {
        let (first, from) = split_cursor(listing)?;
        let request = R::list_request(ListRequest { from: from.clone(), ..listing.clone() });
        let nodes = self.nodes()?;
        let mut missing = Missing::default();

        let mut candidates = nodes.iter().filter(|node| from.is_none() || **node == first);
        let found = candidates.find_map(|node| {
            let response = self.collect(node, &request, Listing::<R>::decode);
            Some((node, missing.check(node, response)?))
        });
        let Some((source, Listing { mut rows, end })) = found else {
            return Err(missing.into_error());
        };
        missing.cores = end.gaps.silent_cores;

        let mut batches: Vec<_> = rows.chunks_mut(COUNTED_MAX).collect();
        if batches.is_empty() {
            // Without rows, one empty request still finds the nodes that are missing.
            batches.push(&mut []);
        }
        for batch in batches {
            let request = R::count_request(batch);
            for node in nodes.iter().filter(|node| *node != source) {
                let response = self.collect(node, &request, |_, done| decode::<Vec<u64>>(done));
                let counts = missing.check(node, response).unwrap_or_default();
                for (row, count) in batch.iter_mut().zip(counts) {
                    row.add_clients(count);
                }
            }
        }

        let next = end.next.map(|cursor| format!("{source}/{cursor}"));
        Ok(Listing { rows, end: ListEnd { next, gaps: missing.into_gaps() } })
    }

    /// Merges the traces of all nodes. Fails only if none responds.
    pub fn trace(&self, request: &Request) -> Result<Trace, CommandError> {
        let mut missing = Missing::default();
        let mut traces = Vec::new();

        for node in self.nodes()? {
            let response = self.collect(&node, request, Trace::decode);
            let Some(mut trace) = missing.check(&node, response) else { continue };
            missing.cores.extend(&trace.summary.gaps.silent_cores);

            let node_revision = trace.summary.subject.revision();
            for client in &mut trace.clients {
                client.origin = Some(TraceOrigin { node: member_address(&node), node_revision });
            }
            traces.push(trace);
        }

        let Some(mut total) = traces.into_iter().reduce(merge_traces) else {
            return Err(missing.into_error());
        };
        total.summary.gaps = missing.into_gaps();
        Ok(total)
    }
}

fn merge_traces(mut total: Trace, other: Trace) -> Trace {
    total.clients.extend(other.clients);
    total.gone.extend(other.gone);

    let summary = &mut total.summary;
    summary.subscribers += other.summary.subscribers;
    summary.long_polls += other.summary.long_polls;
    summary.events_overwritten += other.summary.events_overwritten;
    if !summary.exists && other.summary.exists {
        summary.exists = true;
        summary.subject = other.summary.subject;
    }
    total
}

/// A row that every node has, but with the number of only its own clients.
pub trait CountedRow: ListRow {
    fn list_request(listing: ListRequest) -> Request;

    /// The request for a node's number of clients of each row.
    fn count_request(rows: &[Self]) -> Request;

    fn add_clients(&mut self, count: u64);
}

impl CountedRow for ListedService {
    fn list_request(listing: ListRequest) -> Request {
        Request::Services(listing)
    }

    fn count_request(rows: &[Self]) -> Request {
        let name = |row: &Self| ResourceName::new(&row.namespace, &row.group, &row.service);
        Request::SubscriberCounts(rows.iter().map(name).collect())
    }

    fn add_clients(&mut self, count: u64) {
        self.subscribers += count;
    }
}

impl CountedRow for ListedConfig {
    fn list_request(listing: ListRequest) -> Request {
        Request::Configs(listing)
    }

    fn count_request(rows: &[Self]) -> Request {
        let name = |row: &Self| ResourceName::new(&row.namespace, &row.group, &row.data_id);
        Request::ListenerCounts(rows.iter().map(name).collect())
    }

    fn add_clients(&mut self, count: u64) {
        *self.listeners.get_or_insert(0) += count;
    }
}

/// The nodes and cores whose part of a response is missing.
#[derive(Default)]
struct Missing {
    nodes: BTreeMap<String, String>,
    cores: Vec<u16>,
    last_error: Option<CommandError>,
}

impl Missing {
    /// Returns a node's response, or records its error.
    fn check<T>(&mut self, node: &str, response: Result<T, CommandError>) -> Option<T> {
        match response {
            Ok(response) => Some(response),
            Err(error) => {
                self.nodes.insert(node.to_owned(), error.text.clone());
                self.last_error = Some(error);
                None
            }
        }
    }

    fn into_gaps(self) -> Gaps {
        Gaps { silent_cores: self.cores, silent_nodes: Some(self.nodes) }
    }

    fn into_error(self) -> CommandError {
        self.last_error.unwrap_or_else(|| CommandError::cannot_run("--from names no member"))
    }
}

/// Splits a cursor into its node and that node's cursor.
fn split_cursor(listing: &ListRequest) -> Result<(String, Option<String>), CommandError> {
    let Some(cursor) = &listing.from else { return Ok((String::new(), None)) };
    let invalid = "--from: invalid cursor; use the value that the previous page printed";
    let (node, cursor) = cursor.rsplit_once('/').ok_or(CommandError::cannot_run(invalid))?;
    Ok((node.to_owned(), Some(cursor.to_owned())))
}

/// Returns `None` for a standalone node.
fn member_address(node: &str) -> Option<String> {
    (!node.is_empty()).then(|| node.to_owned())
}
