//! Turns the services of a namespace into rows. A service whose instances are as they were in the
//! previous document keeps its rows, so a change costs little more than reading the instances.

use super::document::{Document, Rows, Source};
use super::entry::{self, Format, Instance};
use super::instance;
use super::pace::{TURN_BUDGET, wait_for_budget};
use bytes::Bytes;
use nacre_shards::auth::Action;
use nacre_shards::auth::identities::UserPermissions;
use nacre_shards::auth::resource::for_service;
use nacre_shards::key::ServiceKey;
use nacre_shards::message::result::CallError;
use nacre_shards::naming::host::Host;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, Hash, Hasher};
use std::rc::Rc;
use std::sync::LazyLock;

/// The cost of listing an instance and each byte of its metadata, in [`wait_for_budget`] units.
const INSTANCE_WORK: usize = 4 << 10;
const METADATA_WORK: usize = 32;

/// Its key is random, so that a client cannot choose instances that look unchanged.
static SOURCE_HASHER: LazyLock<ahash::RandomState> = LazyLock::new(ahash::RandomState::new);

pub struct Collector {
    /// `None` if the user may read everything.
    pub granted: Option<UserPermissions>,
    lists_checks: bool,
    previous: Rc<Document>,
    rows: Rows,
    /// The current service. Its instances may continue on the next page.
    service: Option<(ServiceKey, Vec<Host>)>,
    /// Work units spent on this listing since the last call of [`wait_for_budget`].
    work: usize,
}

impl Collector {
    pub fn new(
        granted: Option<UserPermissions>,
        lists_checks: bool,
        previous: Rc<Document>,
    ) -> Self {
        Self { granted, lists_checks, previous, rows: Rows::default(), service: None, work: 0 }
    }

    pub async fn add_instances(
        &mut self,
        service: ServiceKey,
        hosts: Vec<Host>,
    ) -> Result<(), CallError> {
        if let Some((_, earlier)) = self.service.as_mut().filter(|(last, _)| *last == service) {
            earlier.extend(hosts);
            return Ok(());
        }

        self.finish_service().await?;
        let may_read =
            |it: &UserPermissions| it.authorize(Action::Read, &for_service(&service)).is_ok();
        // Omit services that cannot be queried: one rejected query makes Traefik drop them all.
        if self.granted.as_ref().is_none_or(may_read) && instance::has_valid_name(&service) {
            self.service = Some((service, hosts));
        }
        Ok(())
    }

    pub async fn into_document(mut self) -> Result<Document, CallError> {
        self.finish_service().await?;
        self.rows.into_document().await
    }

    async fn finish_service(&mut self) -> Result<(), CallError> {
        let Some((service, hosts)) = self.service.take() else { return Ok(()) };
        let source = self.hash(&service, &hosts).await;

        let mut is_unchanged = false;
        for row in self.previous.rows_from(source) {
            self.rows.add_reusable(row.clone(), source);
            is_unchanged = true;
        }
        if !is_unchanged {
            self.encode(&service, &hosts, source).await?;
        }
        self.rows.check_size_and_reserve()
    }

    async fn hash(&mut self, service: &ServiceKey, hosts: &[Host]) -> Source {
        let mut hasher = SOURCE_HASHER.build_hasher();
        service.hash(&mut hasher);
        for host in hosts {
            self.spend(host.text_len()).await;
            (host, host.healthy(), host.enabled()).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// Adds a row for each instance's check, or one for the service and its tags.
    async fn encode(
        &mut self,
        service: &ServiceKey,
        hosts: &[Host],
        source: Source,
    ) -> Result<(), CallError> {
        let (mut tags, mut row) = (None, Vec::new());
        for host in hosts {
            self.spend(INSTANCE_WORK + METADATA_WORK * host.metadata().len()).await;
            let Some(instance) = Instance::from_host(host)? else { continue };
            if self.lists_checks {
                instance.encode(service, Format::Check, &mut row);
                self.rows.add_reusable(Bytes::copy_from_slice(&row), source);
                self.rows.check_size_and_reserve()?;
            } else {
                tags.get_or_insert_with(BTreeSet::new).extend(instance.tags());
            }
        }

        let Some(tags) = tags else { return Ok(()) };
        entry::write_json(&mut row, &instance::consul_name(service));
        row.push(b':');
        entry::write_json(&mut row, &tags);
        self.rows.add_reusable(row.into(), source);
        Ok(())
    }

    async fn spend(&mut self, work: usize) {
        self.work += work;
        if self.work >= TURN_BUDGET {
            wait_for_budget(std::mem::take(&mut self.work)).await;
        }
    }
}
