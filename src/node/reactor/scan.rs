//! Pages through the rows of the cores. Each query type names its row type and its cursor.

use super::core_query::{CoreQuery, MissingCoreError};
use nacre_shards::config::md5::Md5;
use nacre_shards::key::{ConfigKey, ConnKey, Core, ServiceKey};
use nacre_shards::limits::INSPECTION_ROWS_MAX;
use nacre_shards::message::checked_call::InstanceAddr;
use nacre_shards::message::inspection::clients::{
    Address, AddressRow, ConnectionRow, Cursor, PublisherRow, ServiceFilter, SubscriberRow,
};
use nacre_shards::message::inspection::diagnosis::{DiagnosisQuery, DiagnosisReply, Watcher};
use nacre_shards::message::inspection::health::HealthSource;
use nacre_shards::message::inspection::rollout::{Listener, Publisher, RolloutQuery, RolloutReply};
use nacre_shards::message::inspection::{
    ClientRow, Inspection as Query, InspectionReply as Reply, InstanceFilter, RowFilter,
    ServiceRow, Topic, TopicTrace,
};
use nacre_shards::naming::host::Host;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;

pub trait PagedQuery {
    type Page;
    /// A position in one core's rows. The default is their start.
    type Cursor: Default;

    fn request(&self, from: Self::Cursor) -> Query;

    /// Returns the page and the cursor of the next one; `None` for a reply to another query.
    fn decode(reply: Reply) -> Option<(Self::Page, Option<Self::Cursor>)>;
}

pub struct Scan<'a, Q: PagedQuery> {
    core_query: &'a CoreQuery,
    query: Q,
    cores: Range<u16>,
    cursor: Q::Cursor,
}

impl CoreQuery {
    /// Scans all cores in turn.
    pub fn scan<Q: PagedQuery>(&self, query: Q) -> Scan<'_, Q> {
        Scan {
            core_query: self,
            query,
            cores: 0..self.core_map().cores,
            cursor: Q::Cursor::default(),
        }
    }

    pub fn scan_core<Q: PagedQuery>(&self, Core(core): Core, query: Q) -> Scan<'_, Q> {
        Scan { cores: core..core + 1, ..self.scan(query) }
    }
}

impl<Q: PagedQuery> Scan<'_, Q> {
    pub fn starting_at(self, cursor: Q::Cursor) -> Self {
        Self { cursor, ..self }
    }

    /// Reads one page, which may be empty. Returns `None` after the last page of the last core.
    ///
    /// # Errors
    /// A core did not respond in time.
    pub async fn next_page(&mut self) -> Result<Option<Q::Page>, MissingCoreError> {
        if self.cores.is_empty() {
            return Ok(None);
        }

        let core = Core(self.cores.start);
        let request = self.query.request(std::mem::take(&mut self.cursor));
        let reply = self.core_query.inspect(core, request).await;
        let (page, next) = reply.and_then(Q::decode).ok_or(MissingCoreError(core))?;

        match next {
            Some(cursor) => self.cursor = cursor,
            None => self.cores.start += 1,
        }
        Ok(Some(page))
    }
}

/// Declares each query with its fields, its page, its request, and the parts of its reply.
macro_rules! queries {
    ($(
        $name:ident { $($field:ident: $type:ty),* } -> $page:ty,
        |$from:ident: $cursor:ty| $request:expr,
        $reply:pat => $parts:expr;
    )*) => {$(
        #[derive(Debug, Clone)]
        pub struct $name { $(pub $field: $type),* }

        impl PagedQuery for $name {
            type Page = $page;
            type Cursor = $cursor;

            fn request(&self, $from: $cursor) -> Query {
                let Self { $($field),* } = self.clone();
                $request
            }

            fn decode(reply: Reply) -> Option<($page, Option<$cursor>)> {
                if let $reply = reply { Some($parts) } else { None }
            }
        }
    )*};
}

queries! {
    Services { filter: RowFilter } -> Vec<ServiceRow>,
    |from: u32| Query::Services { from, filter },
    Reply::Services { rows, next } => (rows, next);

    Instances { filter: InstanceFilter } -> Vec<(ServiceKey, Vec<Host>)>,
    |from: (u32, u32)| Query::Instances { from, filter },
    Reply::Instances { rows, next } => (rows, next);

    Health { service: ServiceKey, addresses: Vec<InstanceAddr> } -> Vec<(usize, HealthSource)>,
    |from: u32| Query::Health { service, addresses, from },
    Reply::Health { found, next } => (found, next);

    Clients { filter: RowFilter } -> Vec<ClientRow>,
    |from: u32| Query::Clients { from, filter },
    Reply::Clients { rows, next } => (rows, next);

    Connections { id: Option<Box<str>> } -> Vec<ConnectionRow>,
    |from: u32| Query::Connections { id, from },
    Reply::Connections { rows, next } => (rows, next);

    HttpClients { address: Option<Address> } -> Vec<AddressRow>,
    |at: Cursor| Query::Addresses { address, at },
    Reply::Addresses { rows, next } => (rows, next);

    PublishedServices { conn: ConnKey } -> Vec<ServiceKey>,
    |from: u32| Query::Published { conn, from },
    Reply::Published { services, next } => (services, next);

    Publications { conn: ConnKey, services: Vec<ServiceKey> } -> Vec<PublisherRow>,
    |at: Cursor| Query::Publications { conn, services, at },
    Reply::Publishers { rows, next } => (rows, next);

    Publishers { service: ServiceKey } -> Vec<PublisherRow>,
    |at: Cursor| Query::Publishers { service, at },
    Reply::Publishers { rows, next } => (rows, next);

    Subscriptions { conn: ConnKey } -> Vec<SubscriberRow>,
    |from: Option<u32>| Query::Subscribed { conn, from },
    Reply::SubscriberRows { rows, next } => (rows, next.map(|at| Some(at.resume_slot())));

    Subscribers { filter: ServiceFilter } -> Vec<SubscriberRow>,
    |at: Cursor| Query::SubscriberRows { filter, at, rows: INSPECTION_ROWS_MAX },
    Reply::SubscriberRows { rows, next } => (rows, next);

    SubscriberCount { filter: ServiceFilter } -> u64,
    |at: Cursor| Query::CountSubscribers { filter, at },
    Reply::Count { count, next } => (count, next);

    ListenedConfigs { conn: ConnKey } -> Vec<(ConfigKey, Option<Md5>)>,
    |from: Option<u32>| Query::Listened { conn, from },
    Reply::Listened { rows, next } => (rows, next.map(Some));

    Traces { topic: Topic } -> Box<TopicTrace>,
    |from: u32| Query::SubscriberTrace { topic, from },
    Reply::SubscriberTrace(trace) => { let next = trace.next; (trace, next) };

    Watchers { topic: Topic, address: Option<Box<str>> } -> Vec<Watcher>,
    |from: u32| Query::Diagnosis(DiagnosisQuery::Watchers { topic, address, from }),
    Reply::Diagnosis(DiagnosisReply::Watchers { rows, next }) => (rows, next);

    ConnectedAddresses { among: Arc<BTreeSet<IpAddr>> } -> Vec<IpAddr>,
    |from: u32| Query::Diagnosis(DiagnosisQuery::Connected { among, from }),
    Reply::Diagnosis(DiagnosisReply::Connected { rows, next }) => (rows, next);

    Listeners { config: ConfigKey } -> Vec<Listener>,
    |from: u32| Query::Rollout(RolloutQuery::Listeners { config, from }),
    Reply::Rollout(RolloutReply::Listeners { rows, next }) => (rows, next);

    Providers { namespace: Option<String> } -> Vec<(ServiceKey, Vec<(Address, Publisher)>)>,
    |from: (u32, u32)| Query::Rollout(RolloutQuery::Instances { namespace, from }),
    Reply::Rollout(RolloutReply::Instances { rows, next }) => (rows, next);
}
