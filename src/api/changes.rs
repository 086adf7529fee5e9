//! Operations on config changes for the HTTP and typed APIs: permissions, validation and proposal.
//!
//! States and policies are checked when a command is applied. Each command carries the digest of
//! the items that were authorized here, so that a concurrent edit cannot add unauthorized items.

mod checks;
mod drafts;
pub(crate) mod plan;

pub use drafts::ChangeDraft;

use crate::denial::{denial_to_error, explain_denial, missing_permission};
use nacre_auth::Authenticator;
use nacre_auth::ext_authz::Protocol;
use nacre_auth::token::Claims;
use nacre_node::audit;
use nacre_node::hooks::{PluginSettings, encryption};
use nacre_node::reactor::proposal::{over_limit_error, propose};
use nacre_node::reactor::read_barrier::ReadBarrier;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::metrics;
use nacre_proto::code::Code;
use nacre_runtime::executor::for_each;
use nacre_shards::auth::resource::for_all;
use nacre_shards::auth::{Action, Denial, Resource, ResourceKind};
use nacre_shards::config::change::limits::{COMMENT_UNITS_MAX, ITEMS_MAX, closed_bytes_max};
use nacre_shards::config::change::observation::SignalKind;
use nacre_shards::config::change::plan::Plan;
use nacre_shards::config::change::policy::Review;
use nacre_shards::config::change::table::StoredChange;
use nacre_shards::config::change::{Actor, Change, ChangeAction, ChangeItem, Digest, EventKind};
use nacre_shards::config::details::Details;
use nacre_shards::config::entry::Entry;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::changes::contents;
use nacre_shards::durable::changes::request::{ChangeOperation, ChangeRef, ChangeRequest};
use nacre_shards::key::ConfigName;
use nacre_shards::message::call::Call;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::naming::check::{self, Params, is_longer_than};
use nacre_shards::validate;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

/// One caller's access to the changes of one namespace.
pub struct ChangeSession<'a> {
    pub tables: &'a Tables,
    pub shard_client: &'a ShardClient,
    pub authenticator: &'a Authenticator,
    pub read_barrier: Option<&'a ReadBarrier>,
    pub plugins: &'a PluginSettings,
    pub settings: &'a ConfigSettings,
    pub metrics: &'a metrics::CoreMetricsHandle,
    pub claims: Option<Rc<Claims>>,
    pub client_ip: IpAddr,
    pub protocol: Protocol,
    pub namespace: &'a str,
    /// The result of [`nacre_node::reactor::proposal::cluster_number`].
    pub cluster: u64,
}

fn config_resource(ConfigName { data_id, group, namespace }: ConfigName<'_>) -> Resource<'_> {
    Resource::Item { namespace, group, kind: ResourceKind::Config, name: data_id }
}

pub fn parse_digest(text: &str) -> Result<Digest, CallError> {
    let digest = hex::decode(text.trim()).ok().and_then(|bytes| bytes.try_into().ok());
    digest.ok_or_else(|| CallError::invalid("invalid digest: expected 64 hexadecimal digits"))
}

pub fn parse_action(text: &str) -> Result<ChangeAction, CallError> {
    ChangeAction::from_name(text.trim()).ok_or_else(|| {
        let names: Vec<_> = ChangeAction::ALL.iter().map(|action| action.name()).collect();
        CallError::invalid(format!("invalid action: expected one of {}", names.join(", ")))
    })
}

/// The permission in the namespace without which an action is denied early. Approvers may take some
/// with read permission.
pub fn namespace_permission(action: ChangeAction) -> Action {
    use ChangeAction::*;
    if matches!(action, Approve | Reject | Comment | Pause | Rollback) {
        Action::Read
    } else {
        Action::Write
    }
}

/// Whether `change` is open and the config of `item` was modified after the item was drafted.
pub fn is_item_stale(tables: &Tables, change: &Change, item: &ChangeItem) -> bool {
    change.state.is_open() && has_base_changed(tables, change, item)
}

fn has_base_changed(tables: &Tables, change: &Change, item: &ChangeItem) -> bool {
    let entry = tables.get(change.config_name(item));
    entry.and_then(|entry| Some(entry.formal.as_ref()?.md5)) != item.base
}

/// The content that a stored batch publishes for a config, decrypted if the server can do so.
pub fn published_content<'b>(
    batch: &'b [u8],
    name: ConfigName<'_>,
) -> Result<Option<(String, Details<'b>)>, CallError> {
    let Some(publish) = contents::publish_commands(batch).find(|it| it.name == name) else {
        return Ok(None);
    };
    decrypt(name, publish.content, publish.details).map(Some)
}

/// What an item replaces. `linked` is the result of [`ChangeSession::overridden_config`].
pub fn replaced_content<'b>(
    stored: &'b StoredChange,
    name: ConfigName<'_>,
    linked: Option<&'b Entry>,
) -> Result<Option<(String, Details<'b>)>, CallError> {
    let Some(variant) = linked.and_then(|entry| entry.formal.as_ref()) else {
        return published_content(&stored.undo, name);
    };
    // An export shares no other attributes.
    let Details { config_type, encrypted_data_key, .. } = variant.details();
    let details = Details { config_type, encrypted_data_key, ..Details::default() };
    decrypt(name, &variant.content(), details).map(Some)
}

fn decrypt<'b>(
    name: ConfigName<'_>,
    stored: &str,
    mut details: Details<'b>,
) -> Result<(String, Details<'b>), CallError> {
    let _reservation = encryption::reserve_decoding_memory(stored.len())?;
    let content = encryption::decrypt(name.data_id, details.encrypted_data_key, stored.into());
    if content != stored {
        details.encrypted_data_key = "";
    }
    Ok((content.into_owned(), details))
}

/// Tells the running rollouts what a client has done with its instance at `ip`.
pub async fn record_signal(tables: &Tables, shards: &ShardClient, kind: SignalKind, ip: &str) {
    if tables.changes().has_rollouts() {
        shards.call(Call::RecordSignal { kind, ip: ip.to_owned() }).await;
    }
}

impl ChangeSession<'_> {
    /// Checks that the caller may perform `action` on at least a part of the namespace.
    pub async fn authorize_namespace(self, action: Action) -> Result<Self, CallError> {
        let all = config_resource(ConfigName { data_id: "", group: "", namespace: self.namespace });
        let identities = self.tables.identities().load_full();
        let granted = self.claims.as_ref().map(|claims| identities.permissions_of(&claims.user));
        let is_granted =
            granted.is_none_or(|granted| granted.may_access_namespace(action, self.namespace));
        self.audit(action, &all, if is_granted { Ok(()) } else { Err(Denial::Forbidden) })?;
        let claims = self.claims.as_deref();
        self.audit(
            action,
            &all,
            self.authenticator
                .check_policy(claims, (action, &all), (self.client_ip, self.protocol))
                .await,
        )?;
        check::validate_params(&Params { namespace: Some(self.namespace), ..Params::default() }, 0)
            .map_err(|error| CallError::invalid(error.to_string()))?;
        validate::read::check_ready(self.tables).map(|()| self)
    }

    /// Like [`Self::authorize_namespace`] for reading, but a denial is no failed request.
    pub async fn may_read_namespace(&self) -> bool {
        let all = config_resource(ConfigName { data_id: "", group: "", namespace: self.namespace });
        let identities = self.tables.identities().load_full();
        let claims = self.claims.as_deref();
        let is_granted = claims.is_none_or(|claims| {
            identities
                .permissions_of(&claims.user)
                .may_access_namespace(Action::Read, self.namespace)
        });
        is_granted
            && self
                .authenticator
                .check_policy(claims, (Action::Read, &all), (self.client_ip, self.protocol))
                .await
                .is_ok()
    }

    pub fn user(&self) -> &str {
        self.claims.as_ref().map_or("", |claims| &claims.user.name)
    }

    /// The calling user, with only those roles that the namespace's approval policies mention.
    fn actor(&self) -> Actor {
        let (identities, changes) = (self.tables.identities().load(), self.tables.changes());
        let policies = changes.policies(self.namespace);
        let named =
            || policies.iter().flat_map(|it| it.approver_roles.iter().chain(&it.bypass_roles));
        let roles = self.claims.iter().flat_map(|claims| identities.roles_of(&claims.user));
        let roles = roles.filter(|role| named().any(|named| named == role)).map(str::to_owned);

        let token = identities.api_token(self.user());
        let own_id = self.claims.as_ref().and_then(|claims| claims.user.provider_id.as_deref());
        let provider_id = token.map(|token| &*token.creator_id).or(own_id);
        Actor {
            user: self.user().to_owned(),
            roles: roles.collect(),
            ip: self.client_ip.to_string(),
            token_creator: token.map(|token| token.created_by.clone()),
            provider_id: provider_id.unwrap_or_default().to_owned(),
        }
    }

    /// Under a policy, an editor or approver from an identity provider must have an ID. A console
    /// session from before the upgrade has only a name.
    fn check_identified(&self) -> Result<(), CallError> {
        let lacks_id =
            self.claims.as_ref().is_some_and(|it| it.is_oidc() && it.user.provider_id.is_none());
        if !lacks_id || self.tables.changes().policies(self.namespace).is_empty() {
            return Ok(());
        }
        let text = "the token does not have the provider's issuer and subject: log in again";
        Err(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text))
    }

    fn audit(
        &self,
        action: Action,
        resource: &Resource<'_>,
        result: Result<(), Denial>,
    ) -> Result<(), CallError> {
        audit::current().inspect(|it| it.set_authorization(self.user(), resource, result.err()));
        result.map_err(|denial| explain_denial(denial, action, resource))
    }

    fn check_permission(&self, action: Action, resource: &Resource<'_>) -> Result<(), Denial> {
        let Some(claims) = &self.claims else { return Ok(()) };
        self.authenticator.check_permission(&claims.user, action, resource)
    }

    fn is_permitted(&self, action: Action, change: &Change) -> bool {
        change.configs().all(|name| self.check_permission(action, &config_resource(name)).is_ok())
    }

    fn is_administrator(&self) -> bool {
        self.claims.as_ref().is_none_or(|it| self.authenticator.is_administrator(&it.user))
    }

    async fn authorize(&self, action: Action, names: Vec<ConfigName<'_>>) -> Result<(), CallError> {
        for resource in &names.into_iter().map(config_resource).collect::<Vec<_>>() {
            self.audit(action, resource, self.check_permission(action, resource))?;
            let (claims, check) = (self.claims.as_deref(), (action, resource));
            self.audit(
                action,
                resource,
                self.authenticator
                    .check_policy(claims, check, (self.client_ip, self.protocol))
                    .await,
            )?;
        }
        Ok(())
    }

    /// Authorizes the items of a stored change. A denial names no config that is unreadable.
    async fn authorize_stored(&self, action: Action, change: &Change) -> Result<(), CallError> {
        let result = self.authorize(action, change.configs().collect()).await;
        if self.is_permitted(action, change) || self.is_permitted(Action::Read, change) {
            return result;
        }
        Err(missing_permission(action, &for_all(ResourceKind::Config, self.namespace)))
    }

    fn required_permission(
        &self,
        action: ChangeAction,
        review: &Review<'_>,
        actor: &Actor,
    ) -> Action {
        let is_review = match action {
            ChangeAction::Approve => review.has_approver_roles(),
            _ => review.names_approver(actor),
        };
        if is_review { namespace_permission(action) } else { Action::Write }
    }

    /// The names of the actions that the caller may take now, including `edit`.
    pub fn permitted_actions(&self, change: &Change) -> Vec<&'static str> {
        use ChangeAction::*;
        let changes = self.tables.changes();
        let review = changes.review(change);
        let actor = self.actor();
        let may_write = self.is_permitted(Action::Write, change);
        let has_bases = || !change.items.iter().any(|it| has_base_changed(self.tables, change, it));

        let is_offered = |action: &&ChangeAction| {
            review.check_action(**action, &actor).is_ok()
                && (may_write
                    || self.required_permission(**action, &review, &actor) == Action::Read)
                && match action {
                    Approve | Publish | Retry => has_bases(),
                    Bypass => has_bases() && !review.policies.is_empty(),
                    Reject => !change.editors.contains(&actor.user),
                    Revert => changes.reverted_by(change).is_none(),
                    Delete => self.is_administrator(),
                    _ => true,
                }
        };
        let edit = (may_write && review.check_edit(&actor).is_ok()).then_some("edit");
        ChangeAction::ALL.iter().filter(is_offered).map(|it| it.name()).chain(edit).collect()
    }

    /// The changes that the caller may read, newest first.
    pub async fn list(&self, open_only: bool) -> Vec<Arc<StoredChange>> {
        let (changes, mut readable) = (Arc::clone(&self.tables.changes()), Vec::new());
        for_each(changes.in_namespace(self.namespace).rev(), |stored| {
            let change = &stored.change;
            if (change.state.is_open() || !open_only) && self.is_permitted(Action::Read, change) {
                readable.push(stored.clone());
            }
        })
        .await;
        readable
    }

    pub async fn get(&self, id: u64) -> Result<Arc<StoredChange>, CallError> {
        let stored = self.find(id, None).await?;
        self.authorize_stored(Action::Read, &stored.change).await?;
        Ok(stored)
    }

    /// The linked config that clients receive until the item `name` of `change` creates their own.
    /// The caller must be allowed to read the change.
    pub async fn overridden_config(
        &self,
        change: &Change,
        name: ConfigName<'_>,
    ) -> Result<Option<Arc<Entry>>, CallError> {
        let creates =
            change.items.iter().any(|it| it.base.is_none() && change.config_name(it) == name);
        let served = self.tables.config_for_default_client(name);
        let Some(linked) = served.filter(|it| creates && it.key.name() != name) else {
            return Ok(None);
        };

        let source = &config_resource(linked.key.name());
        let claims = self.claims.as_deref();
        let checked = self.authenticator.check_policy(
            claims,
            (Action::Read, source),
            (self.client_ip, self.protocol),
        );
        checked.await.map_err(denial_to_error)?;
        Ok(Some(linked))
    }

    async fn find(&self, id: u64, digest: Option<Digest>) -> Result<Arc<StoredChange>, CallError> {
        let lookup = || match self.tables.changes().get(self.namespace, id) {
            Some(it) if digest.is_none_or(|digest| digest == it.change.digest) => Ok(it.clone()),
            Some(_) => {
                let text = format!("change {id} has another digest: review it again");
                Err(CallError::new(ErrorKind::Conflict, Code::ResourceConflict, text))
            }
            None => {
                let text = format!("change {id} does not exist in namespace {}", self.namespace);
                Err(CallError::new(ErrorKind::NotFound, Code::ResourceNotFound, text))
            }
        };
        // The caller may have seen the change on a node that is ahead of this one.
        if let (Err(_), Some(barrier)) = (lookup(), self.read_barrier) {
            barrier.wait().await?;
        }
        lookup()
    }

    /// Checks the numbers of items, stages, services and conditions, before they are parsed.
    pub fn check_limits(
        &self,
        items: usize,
        plan: Option<(usize, usize, usize)>,
    ) -> Result<(), CallError> {
        if let Some((stages, services, conditions)) = plan {
            Plan::check_counts(stages, services, conditions).map_err(CallError::invalid)?;
        }
        match items {
            0 => Err(CallError::invalid("the change has no items")),
            1..=ITEMS_MAX => Ok(()),
            _ => Err(over_limit_error(
                self.metrics,
                format!("the limit is {ITEMS_MAX} items per change"),
            )),
        }
    }

    /// Returns the change after `action`: a new change for a revert, `None` for a deletion.
    pub async fn apply_action(
        &self,
        id: u64,
        action: ChangeAction,
        (digest, stage): (Option<Digest>, Option<u32>),
        comment: &str,
    ) -> Result<Option<Arc<StoredChange>>, CallError> {
        let stored = self.find(id, digest).await?;
        let change = &stored.change;
        let permission =
            self.required_permission(action, &self.tables.changes().review(change), &self.actor());
        self.authorize_stored(permission, change).await?;
        if action == ChangeAction::Delete && !self.is_administrator() {
            self.audit(Action::Write, &Resource::Named("console/changes"), Err(Denial::Forbidden))?;
        }
        if action == ChangeAction::Approve {
            self.authorize_stored(Action::Read, change).await?;
            digest.ok_or_else(|| CallError::invalid("an approval needs the reviewed digest"))?;
        }
        if matches!(action, ChangeAction::Approve | ChangeAction::Revert) {
            self.check_identified()?;
        }

        let (target, stage) =
            (ChangeRef { id, digest: change.digest }, stage.unwrap_or(change.progress.stage));
        let operation = ChangeOperation::Act { target, action, stage };
        let revision = self.submit(operation, comment, &[]).await?;
        match action {
            ChangeAction::Revert => self.find_by_creation_revision(revision).map(Some),
            ChangeAction::Retry => self.publish_if_approved(target).await.map(Some),
            _ => Ok(self.tables.changes().get(self.namespace, id).cloned()),
        }
    }

    async fn publish_if_approved(&self, target: ChangeRef) -> Result<Arc<StoredChange>, CallError> {
        let stored = self.find(target.id, Some(target.digest)).await?;
        if self.tables.changes().review(&stored.change).approvals_missing() > 0 {
            return Ok(stored);
        }

        let publish = ChangeOperation::Act { target, action: ChangeAction::Publish, stage: 0 };
        self.submit(publish, "", &[]).await?;
        self.find(target.id, None).await
    }

    fn find_by_creation_revision(&self, revision: u64) -> Result<Arc<StoredChange>, CallError> {
        let changes = self.tables.changes();
        let mut transitions = changes.events_at_revision(revision);
        let created = transitions.find(|(_, event)| event.kind == EventKind::Created);
        let lagging = || CallError::busy("the change was created, but this node does not have it");
        created.map(|(stored, _)| stored.clone()).ok_or_else(lagging)
    }

    pub async fn submit(
        &self,
        operation: ChangeOperation,
        comment: &str,
        batch: &[u8],
    ) -> Result<u64, CallError> {
        propose(self.shard_client, self.metrics, self.request(operation, comment)?.encode(batch))
            .await
    }

    fn request(
        &self,
        operation: ChangeOperation,
        comment: &str,
    ) -> Result<ChangeRequest, CallError> {
        if is_longer_than(comment, COMMENT_UNITS_MAX) {
            let text = format!("the comment exceeds {COMMENT_UNITS_MAX} characters");
            return Err(CallError::invalid(text));
        }
        Ok(ChangeRequest {
            namespace: self.namespace.to_owned(),
            at_ms: self.authenticator.now().unix_ms,
            closed_bytes_max: closed_bytes_max(self.tables, self.namespace),
            actor: self.actor(),
            comment: comment.trim().to_owned(),
            operation,
            cluster: self.cluster,
            finding: None,
            extras: Default::default(),
        })
    }
}
