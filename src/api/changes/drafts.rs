//! Validates and saves the draft of a change.

use super::ChangeSession;
use bytes::Bytes;
use nacre_node::jobs;
use nacre_node::reactor::proposal::{over_limit_error, propose, to_result};
use nacre_proto::code::Code;
use nacre_runtime::heap;
use nacre_shards::auth::Action;
use nacre_shards::config::change::check::CheckState;
use nacre_shards::config::change::plan::Plan;
use nacre_shards::config::change::table::StoredChange;
use nacre_shards::config::change::{Change, ChangeAction, Digest};
use nacre_shards::durable::admission;
use nacre_shards::durable::changes::contents;
use nacre_shards::durable::changes::request::{ChangeOperation, ChangeRef, ChangeRequest};
use nacre_shards::message::config::ConfigBatchRequest;
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::validate;
use std::sync::Arc;

pub struct ChangeDraft {
    pub replaces: Option<ChangeRef>,
    pub comment: String,
    pub plan: Option<Plan>,
    /// Whether each stage of the plan needs a check.
    pub needs_check: bool,
    pub batch: ConfigBatchRequest,
}

async fn digest(batch: &Bytes, plan: Option<Plan>) -> Result<Digest, CallError> {
    let is_small = batch.len() <= heap::UNCHECKED_BYTES;
    let batch = batch.clone();
    let hash = move || contents::change_digest(&batch, &plan);
    Ok(if is_small { hash() } else { jobs::run("review", hash).await? })
}

impl ChangeSession<'_> {
    /// Saves a draft, or returns the caller's identical open change, which keeps its approvals.
    pub async fn save_draft(&self, draft: ChangeDraft) -> Result<Arc<StoredChange>, CallError> {
        let replaces = draft.replaces;
        let (change, batch) = self.prepare_draft(draft).await?;
        if let (Some(same), None) = (self.find_identical(&change), replaces) {
            return self.add_comment(same, &change.comment).await;
        }

        let Change { digest, plan, comment, extras, .. } = change.clone();
        let save = ChangeOperation::Save { replaces, digest, plan };
        let request = ChangeRequest { extras, ..self.request(save, &comment)? };
        let revision = propose(self.shard_client, self.metrics, request.encode(&batch)).await?;
        match replaces {
            Some(ChangeRef { id, .. }) => self.find(id, None).await,
            None => self.find_by_creation_revision(revision),
        }
    }

    /// Keeps the comment of a repeated proposal as an event, unless the change already has it.
    async fn add_comment(
        &self,
        stored: Arc<StoredChange>,
        comment: &str,
    ) -> Result<Arc<StoredChange>, CallError> {
        let change = &stored.change;
        let is_known =
            change.comment == comment || change.events.iter().any(|it| it.text == comment);
        if is_known || comment.trim().is_empty() {
            return Ok(stored);
        }

        let target = ChangeRef { id: change.id, digest: change.digest };
        let stage = change.progress.stage;
        let operation = ChangeOperation::Act { target, action: ChangeAction::Comment, stage };
        self.submit(operation, comment, &[]).await?;
        self.find(change.id, None).await
    }

    /// Checks a draft as [`Self::save_draft`] would, and returns the change, with the ID 0.
    pub async fn check_draft(&self, draft: ChangeDraft) -> Result<Change, CallError> {
        let (change, batch) = self.prepare_draft(draft).await?;
        let Change { digest, plan, comment, .. } = change.clone();
        let save = ChangeOperation::Save { replaces: None, digest, plan };

        let command = self.request(save, &comment)?.encode(&batch);
        match admission::dry_run(self.tables, &command, Default::default()) {
            Ok(()) => Ok(change),
            Err(Err(error)) => Err(error.into()),
            Err(Ok(reply)) => to_result(self.metrics, reply).map(|_| change),
        }
    }

    /// Authorizes and validates a draft. Returns it as a change, with its encoded batch.
    async fn prepare_draft(&self, draft: ChangeDraft) -> Result<(Change, Bytes), CallError> {
        let ChangeDraft { replaces, comment, plan, needs_check, batch } = draft;
        self.authorize(Action::Write, batch.items.iter().map(|it| it.name()).collect()).await?;
        self.check_identified()?;
        let mut editors = vec![self.user().to_owned()];
        if let Some(ChangeRef { id, digest }) = replaces {
            let old = self.find(id, Some(digest)).await?;
            self.authorize_stored(Action::Write, &old.change).await?;
            editors.extend(old.change.editors.iter().filter(|it| *it != self.user()).cloned());
        }

        let source = batch.source.clone();
        let encoded = self.encode_batch(batch).await?;
        let mut change = Change {
            namespace: self.namespace.to_owned(),
            author: self.user().to_owned(),
            items: contents::items(&encoded).map(contents::summarize_item).collect(),
            editors,
            comment,
            source,
            ..Change::default()
        };
        change.extras.overrides = self.find_overrides(&change);

        if let Some(plan) = plan {
            change.plan = self.resolve_plan(&change, plan).await?;
        }
        self.check_publishable(&change)?;

        change.digest = digest(&encoded, change.plan.clone()).await?;
        if needs_check && change.plan.is_some() {
            change.extras.check = Some(CheckState::default());
            change.digest = contents::digest_with_check(&change.digest);
        }
        Ok((change, encoded))
    }

    /// The positions of the items that create a config in place of a linked or mirrored one.
    pub fn find_overrides(&self, change: &Change) -> Vec<u32> {
        let overrides = (0..).zip(&change.items).filter(|(_, item)| {
            let served = self.tables.config_for_default_client(change.config_name(item));
            item.base.is_none() && item.md5.is_some() && served.is_some()
        });
        overrides.map(|(index, _)| index).collect()
    }

    async fn encode_batch(&self, mut batch: ConfigBatchRequest) -> Result<Bytes, CallError> {
        self.plugins.prepare_batch(self.tables, &mut batch).await?;

        let client_ip = &self.client_ip.to_string();
        let now = self.authenticator.now();
        let caller = validate::config::Caller { client_ip, user: self.user(), now };
        let encoded = validate::batch::build_command(&batch, self.tables, self.settings, caller);
        let encoded = encoded.and_then(|it| validate::batch::check_size(&it).map(|()| it));
        encoded.map_err(|error| match error.reason {
            ErrorKind::TooLarge => over_limit_error(self.metrics, error.text.into_owned()),
            _ => error,
        })
    }

    /// Rejects a draft below a policy's minimum plan, unless the caller may bypass it.
    fn check_publishable(&self, change: &Change) -> Result<(), CallError> {
        let changes = self.tables.changes();
        let review = changes.review(change);
        match review.check_minimum_plan() {
            Err(error) if review.check_action(ChangeAction::Bypass, &self.actor()).is_err() => {
                Err(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, error.to_string()))
            }
            _ => Ok(()),
        }
    }

    fn find_identical(&self, draft: &Change) -> Option<Arc<StoredChange>> {
        let is_identical = |other: &Change| {
            other.state.is_open() && other.digest == draft.digest && other.author == draft.author
        };
        let changes = self.tables.changes();
        changes.in_namespace(self.namespace).rev().find(|it| is_identical(&it.change)).cloned()
    }
}
