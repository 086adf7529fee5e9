//! Operations on config changes for the HTTP and typed APIs: permissions, validation and proposal.
//!
//! States and policies are checked when a command is applied. Each command carries the digest of
//! the items that were authorized here, so that a concurrent edit cannot add unauthorized items.

use crate::denial::denial_to_error;
use bytes::Bytes;
use nacre_auth::Authenticator;
use nacre_auth::ext_authz::Protocol;
use nacre_auth::token::Claims;
use nacre_node::hooks::{PluginSettings, encryption};
use nacre_node::reactor::read_barrier::ReadBarrier;
use nacre_node::reactor::shard_client::ShardClient;
use nacre_node::telemetry::counter::Counter;
use nacre_node::telemetry::metrics;
use nacre_node::{audit, jobs};
use nacre_proto::code::Code;
use nacre_runtime::executor::for_each;
use nacre_runtime::heap;
use nacre_shards::auth::{Action, Denial, Resource, ResourceKind};
use nacre_shards::config::change::limits::{COMMENT_UNITS_MAX, ITEMS_MAX, closed_bytes_max};
use nacre_shards::config::change::plan::Plan;
use nacre_shards::config::change::table::StoredChange;
use nacre_shards::config::change::{Actor, Change, ChangeAction, ChangeItem, Digest, EventKind};
use nacre_shards::config::details::Details;
use nacre_shards::config::rules::ConfigSettings;
use nacre_shards::config::table::Tables;
use nacre_shards::durable::answer::CommandReply;
use nacre_shards::durable::changes::contents;
use nacre_shards::durable::changes::request::{ChangeOperation, ChangeRef, ChangeRequest};
use nacre_shards::key::ConfigName;
use nacre_shards::message::call::Call;
use nacre_shards::message::config::ConfigBatchRequest;
use nacre_shards::message::result::{CallError, CallResult, ErrorKind};
use nacre_shards::naming::check::{self, Params, is_longer_than};
use nacre_shards::validate;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

pub struct ChangeDraft {
    pub replaces: Option<ChangeRef>,
    pub comment: String,
    pub plan: Option<Plan>,
    pub batch: ConfigBatchRequest,
}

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
    pub origin: (IpAddr, Protocol),
    pub namespace: &'a str,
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

/// Whether `change` is open and the config of `item` was modified after the item was drafted.
pub fn is_item_stale(tables: &Tables, change: &Change, item: &ChangeItem) -> bool {
    let current = || Some(tables.get(change.config_name(item))?.formal.as_ref()?.md5);
    change.state.is_open() && current() != item.base
}

/// The content that a stored batch publishes for a config, decrypted if the server can do so.
pub fn published_content<'b>(
    batch: &'b [u8],
    name: ConfigName<'_>,
) -> Result<Option<(String, Details<'b>)>, CallError> {
    let Some(publish) = contents::publish_commands(batch).find(|it| it.name == name) else {
        return Ok(None);
    };
    let _reservation = encryption::reserve_decoding_memory(publish.content.len())?;
    let mut details = publish.details;
    let key = details.encrypted_data_key;
    let content = encryption::decrypt(name.data_id, key, publish.content.into());
    if content != publish.content {
        details.encrypted_data_key = "";
    }
    Ok(Some((content.into_owned(), details)))
}

/// Proposes a command on config changes, policies or tokens. Returns the resulting revision.
pub async fn propose(
    shard_client: &ShardClient,
    metrics: &metrics::CoreMetricsHandle,
    command: Bytes,
) -> Result<u64, CallError> {
    let rejection = match shard_client.call(Call::Propose(command)).await {
        CallResult::Proposed(Ok(CommandReply::Done { revision })) => return Ok(revision),
        CallResult::Proposed(Ok(CommandReply::Rejected(rejection))) => rejection,
        CallResult::Proposed(Err(error)) => return Err(error.into()),
        CallResult::Rejected(error) => return Err(error),
        _ => return Err(CallError::new(ErrorKind::Failed, Code::ServerError, "unexpected reply")),
    };
    let reason = match rejection.code {
        Code::AccessDenied | Code::ApprovalRequired => ErrorKind::Forbidden,
        Code::ResourceNotFound => ErrorKind::NotFound,
        Code::ResourceConflict => ErrorKind::Conflict,
        Code::OverThreshold => return Err(over_limit_error(metrics, rejection.text.into_owned())),
        _ => ErrorKind::Invalid,
    };
    Err(CallError::new(reason, rejection.code, rejection.text))
}

fn over_limit_error(metrics: &metrics::CoreMetricsHandle, text: String) -> CallError {
    metrics.inc(Counter::LimitChanges);
    CallError::new(ErrorKind::TooLarge, Code::ParameterValidateError, text)
}

impl ChangeSession<'_> {
    /// Checks that the caller may perform `action` on at least a part of the namespace.
    pub async fn authorize_namespace(self, action: Action) -> Result<Self, CallError> {
        let all = config_resource(ConfigName { data_id: "", group: "", namespace: self.namespace });
        let identities = self.tables.identities().load_full();
        let granted = self.claims.as_ref().map(|claims| identities.permissions_of(&claims.user));
        let is_granted =
            granted.is_none_or(|granted| granted.may_access_namespace(action, self.namespace));
        self.audit(&all, if is_granted { Ok(()) } else { Err(Denial::Forbidden) })?;
        let claims = self.claims.as_deref();
        self.audit(
            &all,
            self.authenticator.check_policy(claims, (action, &all), self.origin).await,
        )?;
        check::validate_params(&Params { namespace: Some(self.namespace), ..Params::default() }, 0)
            .map_err(|error| CallError::invalid(error.to_string()))?;
        validate::read::check_ready(self.tables).map(|()| self)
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
        Actor {
            user: self.user().to_owned(),
            roles: roles.collect(),
            ip: self.origin.0.to_string(),
            token_creator: identities.api_token(self.user()).map(|it| it.created_by.clone()),
        }
    }

    fn audit(&self, resource: &Resource<'_>, result: Result<(), Denial>) -> Result<(), CallError> {
        audit::current().inspect(|it| it.set_authorization(self.user(), resource, result.err()));
        result.map_err(denial_to_error)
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
            self.audit(resource, self.check_permission(action, resource))?;
            let (claims, check) = (self.claims.as_deref(), (action, resource));
            self.audit(
                resource,
                self.authenticator.check_policy(claims, check, self.origin).await,
            )?;
        }
        Ok(())
    }

    fn required_permission(&self, action: ChangeAction, change: &Change) -> Action {
        let is_review = action == ChangeAction::Approve
            && self.tables.changes().review(change).has_approver_roles();
        if is_review { Action::Read } else { Action::Write }
    }

    /// The names of the actions that the caller may take now, including `edit`.
    pub fn permitted_actions(&self, change: &Change) -> Vec<&'static str> {
        let (changes, actor) = (self.tables.changes(), self.actor());
        let (review, may_write) =
            (changes.review(change), self.is_permitted(Action::Write, change));
        let is_stale = change.items.iter().any(|item| is_item_stale(self.tables, change, item));
        let is_offered = |action: &&ChangeAction| {
            review.check_action(**action, &actor).is_ok()
                && match action {
                    ChangeAction::Approve => {
                        !is_stale && (may_write || review.has_approver_roles())
                    }
                    ChangeAction::Publish => !is_stale && may_write,
                    ChangeAction::Bypass => !is_stale && may_write && !review.policies.is_empty(),
                    ChangeAction::Revert => may_write && changes.reverted_by(change).is_none(),
                    ChangeAction::Delete => self.is_administrator(),
                    _ => may_write,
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
        self.authorize(Action::Read, stored.change.configs().collect()).await?;
        Ok(stored)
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

    /// Checks the number of items, and the plan's (stage count, service count), before parsing.
    pub fn check_limits(
        &self,
        items: usize,
        plan: Option<(usize, usize)>,
    ) -> Result<(), CallError> {
        if let Some((stages, services)) = plan {
            Plan::check_stage_and_service_counts(stages, services).map_err(CallError::invalid)?;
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

    pub async fn save_draft(&self, draft: ChangeDraft) -> Result<Arc<StoredChange>, CallError> {
        let ChangeDraft { replaces, comment, plan, mut batch } = draft;
        self.authorize(Action::Write, batch.items.iter().map(|it| it.name()).collect()).await?;
        if let Some(ChangeRef { id, digest }) = replaces {
            let old = self.find(id, Some(digest)).await?;
            self.authorize(Action::Write, old.change.configs().collect()).await?;
        }
        plan.iter().try_for_each(Plan::validate).map_err(CallError::invalid)?;
        self.plugins.prepare_batch(self.tables, &mut batch).await?;
        let (client_ip, now) = (&self.origin.0.to_string(), self.authenticator.now());
        let caller = validate::config::Caller { client_ip, user: self.user(), now };
        let encoded = validate::batch::build_command(&batch, self.tables, self.settings, caller);
        let encoded = encoded.map_err(|error| match error.reason {
            ErrorKind::TooLarge => over_limit_error(self.metrics, error.text.into_owned()),
            _ => error,
        })?;
        drop(batch);
        let inputs = (encoded.clone(), plan.clone());
        let hash = move || contents::change_digest(&inputs.0, &inputs.1);
        let is_small = encoded.len() <= heap::UNCHECKED_BYTES;
        let digest = if is_small { hash() } else { jobs::run("review", hash).await? };
        // An identical request, e.g. from a rerun CI job, reuses the open change and its approvals.
        let is_same = |StoredChange { change, .. }: &StoredChange| {
            change.digest == digest && change.state.is_open() && change.author == self.user()
        };
        let same =
            self.tables.changes().in_namespace(self.namespace).find(|it| is_same(it)).cloned();
        if let (Some(same), None) = (same, replaces) {
            return Ok(same);
        }
        let operation = ChangeOperation::Save { replaces, digest, plan };
        let revision = self.submit(operation, &comment, &encoded).await?;
        match replaces {
            Some(ChangeRef { id, .. }) => self.find(id, None).await,
            None => self.find_by_creation_revision(revision),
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
        self.authorize(self.required_permission(action, change), change.configs().collect())
            .await?;
        if action == ChangeAction::Delete && !self.is_administrator() {
            self.audit(&Resource::Named("console/changes"), Err(Denial::Forbidden))?;
        }
        if action == ChangeAction::Approve {
            self.authorize(Action::Read, change.configs().collect()).await?;
            digest.ok_or_else(|| CallError::invalid("an approval needs the reviewed digest"))?;
        }
        let (target, stage) =
            (ChangeRef { id, digest: change.digest }, stage.unwrap_or(change.progress.stage));
        let operation = ChangeOperation::Act { target, action, stage };
        let revision = self.submit(operation, comment, &[]).await?;
        match action {
            ChangeAction::Revert => self.find_by_creation_revision(revision).map(Some),
            _ => Ok(self.tables.changes().get(self.namespace, id).cloned()),
        }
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
        if is_longer_than(comment, COMMENT_UNITS_MAX) {
            let text = format!("the comment exceeds {COMMENT_UNITS_MAX} characters");
            return Err(CallError::invalid(text));
        }
        let request = ChangeRequest {
            namespace: self.namespace.to_owned(),
            at_ms: self.authenticator.now().unix_ms,
            closed_bytes_max: closed_bytes_max(self.tables.budget(), self.namespace),
            actor: self.actor(),
            comment: comment.trim().to_owned(),
            operation,
        };
        propose(self.shard_client, self.metrics, request.encode(batch)).await
    }
}
