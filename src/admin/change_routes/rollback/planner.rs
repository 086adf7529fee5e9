//! Decides what a rollback does with one config. Previews and submissions both use this.

use crate::config::history::query_state;
use nacre_api::http_api::Api;
use nacre_api::http_api::config::HandlerError;
use nacre_api::http_api::config::reader::ReadAccess;
use nacre_api::http_api::input::Input;
use nacre_messages::requests::RollbackParams;
use nacre_messages::rollback::{KeptGrayRelease, RollbackItem};
use nacre_node::hooks::encryption;
use nacre_node::reactor::shard_client::unexpected_reply;
use nacre_proto::code::Code;
use nacre_shards::auth::resource::for_config;
use nacre_shards::auth::{Action, ResourceKind};
use nacre_shards::config::change::{Change, EventKind};
use nacre_shards::config::entry::{Entry, Variant};
use nacre_shards::config::md5::to_hex_or_empty;
use nacre_shards::config::sharing::dubbo::{MAPPING_GROUP, is_published_name};
use nacre_shards::durable::history::since::{
    Lookback, PastConfig, PastQuery, PastState, editable_details,
};
use nacre_shards::durable::query::{HistoryRow, StateQuery, StateReply};
use nacre_shards::key::ConfigKey;
use nacre_shards::message::result::{CallError, ErrorKind};
use std::collections::BTreeSet;
use std::sync::Arc;

const DAY_MS: u64 = 86_400_000;

/// Why a config is left alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SkipReason {
    /// Its history does not reach that far.
    History,
    OtherEditor,
    /// The caller may read it, but not write it.
    Forbidden,
    Rollout,
    /// It was written after the preview.
    Modified,
    /// One of its two versions exceeds the size of a change.
    TooLarge,
}

impl SkipReason {
    const fn name(self) -> &'static str {
        match self {
            Self::History => "history",
            Self::OtherEditor => "other-editor",
            Self::Forbidden => "forbidden",
            Self::Rollout => "rollout",
            Self::Modified => "modified",
            Self::TooLarge => "too-large",
        }
    }
}

#[derive(Debug)]
pub(super) enum Decision {
    /// The config belongs to the AI registry.
    Hidden,
    /// There is nothing to undo.
    Unchanged,
    Skip(SkipReason),
    /// Publish the version that this row stores.
    Restore(Box<HistoryRow>),
    Delete,
}

#[derive(Debug)]
pub(super) struct PlannedConfig {
    pub key: ConfigKey,
    /// The state on which the decision is based.
    pub entry: Option<Arc<Entry>>,
    pub editors: BTreeSet<Box<str>>,
    pub decision: Decision,
}

impl PlannedConfig {
    pub fn current(&self) -> Option<&Variant> {
        self.entry.as_ref()?.formal.as_ref()
    }

    pub fn base_md5(&self) -> String {
        to_hex_or_empty(self.current().map(|current| current.md5))
    }
}

/// One caller's rollback of one namespace.
pub(super) struct Planner<'a> {
    pub api: &'a Api,
    pub input: &'a Input<'a>,
    pub namespace: &'a str,
    pub reader: ReadAccess,
    pub lookback: Lookback,
    /// The only user whose edits are undone.
    pub editor: Option<&'a str>,
    /// The configs of the rollouts that have started since. They have no history of that yet.
    pub later_rollouts: BTreeSet<ConfigKey>,
}

impl<'a> Planner<'a> {
    /// Validates the parameters, and waits until this node has every acknowledged write.
    pub async fn open(
        api: &'a Api,
        input: &'a Input<'a>,
        request: &'a RollbackParams,
    ) -> Result<Self, HandlerError> {
        let namespace = request.namespace.id();
        let reader = ReadAccess::new(api, input);
        reader.require_configs(input, namespace)?;
        check_supported(api, namespace)?;

        let lookback = parse_lookback(api, request.since)?;
        let editor = request.user.as_deref();
        if let Some(barrier) = &api.read_barrier {
            barrier.wait().await.map_err(CallError::from)?;
        }

        let is_later_rollout = |change: &&Change| {
            let mut starts = change.events.iter().filter(|it| it.kind == EventKind::Started);
            change.state.in_rollout()
                && starts.any(|start| start.at_ms > lookback.since_ms)
                && editor.is_none_or(|editor| editor == change.author)
        };
        let changes = api.tables.changes();
        let rollouts =
            changes.in_namespace(namespace).map(|it| &it.change).filter(is_later_rollout);
        let names = rollouts.flat_map(Change::configs);
        let later_rollouts = names.filter_map(|name| ConfigKey::new(name).ok()).collect();
        Ok(Self { api, input, namespace, reader, lookback, editor, later_rollouts })
    }

    /// Whether the caller may read every config of the group, or else of the namespace.
    pub fn may_read_all(&self, group: Option<&str>) -> bool {
        let namespace = self.namespace;
        self.reader.is_granted_all(ResourceKind::Config, namespace)
            || group
                .is_some_and(|it| self.reader.may_read(ResourceKind::Config, [namespace, it, ""]))
    }

    /// Plans a config that the caller may read.
    pub async fn plan(&self, key: &ConfigKey) -> Result<PlannedConfig, CallError> {
        let editor = self.editor.map(Box::from);
        let query = PastQuery { key: key.clone(), lookback: self.lookback, editor };
        let reply = query_state(self.api, StateQuery::Past(Box::new(query))).await?;
        let StateReply::Past(past) = reply else { return Err(unexpected_reply()) };

        let PastConfig { state, entry, editors } = *past;
        let mut config =
            PlannedConfig { key: key.clone(), entry, editors, decision: Decision::Hidden };
        let is_user_config = config.entry.as_ref().is_none_or(|entry| entry.class().is_user())
            && !matches!(&state, PastState::Stored(row) if !row.class().is_user());
        if is_user_config {
            let wanted = self.compare(&config, state).await?;
            config.decision = self.restrict(&config, wanted);
        }
        Ok(config)
    }

    /// Returns the write that leads from the current state to the earlier one.
    async fn compare(
        &self,
        config: &PlannedConfig,
        past: PastState,
    ) -> Result<Decision, CallError> {
        Ok(match (past, config.current()) {
            (PastState::Unknown, _) => Decision::Skip(SkipReason::History),
            (PastState::Current, _) | (PastState::Absent, None) => Decision::Unchanged,
            (PastState::Absent, Some(_)) => Decision::Delete,
            (PastState::Stored(row), Some(current)) if self.is_same(&row, current).await? => {
                Decision::Unchanged
            }
            (PastState::Stored(row), _) => Decision::Restore(row),
        })
    }

    async fn is_same(&self, row: &HistoryRow, current: &Variant) -> Result<bool, CallError> {
        let (data_id, stored) = (row.key.name().data_id, row.details.unpack());
        if editable_details(stored) != editable_details(current.details()) {
            return Ok(false);
        }
        if stored.encrypted_data_key == current.details().encrypted_data_key {
            return Ok(row.md5 == current.md5);
        }
        let data_keys = [stored.encrypted_data_key, current.details().encrypted_data_key];
        if !encryption::uses_encryption(data_id) || data_keys.contains(&"") {
            return Ok(false);
        }

        // Each edit of an encrypted config has a new data key, even one back to the same content.
        let Some(content) = self.load_content(row).await? else { return Ok(false) };
        let _reservation = encryption::reserve_decoding_memory(content.len())?;
        let earlier = encryption::decrypt(data_id, stored.encrypted_data_key, content.into());
        Ok(earlier == encryption::try_plaintext(data_id, current)?)
    }

    /// Withholds a write that this rollback must not make.
    fn restrict(&self, config: &PlannedConfig, wanted: Decision) -> Decision {
        let is_editor = self.editor.is_none_or(|editor| config.editors.contains(editor));
        let may_write = self.input.claims.as_ref().is_none_or(|claims| {
            let resource = for_config(&config.key);
            self.api.authenticator.check_permission(&claims.user, Action::Write, &resource).is_ok()
        });

        Decision::Skip(match wanted {
            _ if self.later_rollouts.contains(&config.key) => SkipReason::Rollout,
            Decision::Hidden | Decision::Unchanged | Decision::Skip(_) => return wanted,
            _ if !is_editor => return Decision::Unchanged,
            _ if config.editors.len() > 1 => SkipReason::OtherEditor,
            _ if !may_write => SkipReason::Forbidden,
            _ if self.rollout_id(config).is_some() => SkipReason::Rollout,
            _ => return wanted,
        })
    }

    fn rollout_id(&self, config: &PlannedConfig) -> Option<u64> {
        let changes = self.api.tables.changes();
        changes.has_rollouts().then(|| changes.rollout_id(config.key.name())).flatten()
    }

    /// Loads a row's content as it is stored; `None` if the row has been deleted meanwhile.
    pub async fn load_content(&self, row: &HistoryRow) -> Result<Option<String>, CallError> {
        let query = StateQuery::Row { key: row.key.clone(), number: row.number };
        match query_state(self.api, query).await? {
            StateReply::Row(row) => Ok(row.and_then(|row| row.content)),
            _ => Err(unexpected_reply()),
        }
    }

    /// The gray releases of a config that were published since, by the editor if there is one.
    pub fn later_gray_releases(&self, config: &PlannedConfig) -> Vec<KeptGrayRelease> {
        let name = config.key.name();
        let later = config.entry.iter().flat_map(|entry| entry.gray_releases()).filter(|gray| {
            gray.variant.modified_ms > self.lookback.since_ms
                && self.editor.is_none_or(|it| it == gray.variant.details().source_user)
        });
        Vec::from_iter(later.map(|gray| KeptGrayRelease {
            group_name: name.group.to_owned(),
            data_id: name.data_id.to_owned(),
            name: gray.name.to_string(),
        }))
    }

    /// Describes a config that is written or skipped.
    pub fn describe(&self, config: &PlannedConfig) -> RollbackItem {
        let (action, reason, row) = match &config.decision {
            Decision::Restore(row) if config.current().is_some() => ("update", None, Some(row)),
            Decision::Restore(row) => ("create", None, Some(row)),
            Decision::Delete => ("delete", None, None),
            Decision::Skip(reason) => ("skip", Some(*reason), None),
            Decision::Hidden | Decision::Unchanged => ("skip", None, None),
        };
        let other_editors = config.editors.iter().filter(|user| {
            reason == Some(SkipReason::OtherEditor) && self.editor != Some(&***user)
        });

        // An earlier version of a mapping lacks the applications that were added since.
        let name = config.key.name();
        let removes = action == "delete" || action == "update" && name.group == MAPPING_GROUP;
        RollbackItem {
            removes_dubbo_metadata: removes && is_published_name(name.group, name.data_id),
            group_name: name.group.to_owned(),
            data_id: name.data_id.to_owned(),
            action: action.to_owned(),
            base_md5: config.base_md5(),
            reason: reason.map_or("", SkipReason::name).to_owned(),
            other_editors: other_editors.map(|user| user.to_string()).collect(),
            rollout: self.rollout_id(config),
            history_id: row.map(|row| row.number.to_string()),
            has_gray_releases: config
                .entry
                .as_ref()
                .is_some_and(|it| !it.gray_releases().is_empty()),
            has_policy: self.api.tables.changes().policies_covering(name).next().is_some(),
        }
    }
}

fn check_supported(api: &Api, namespace: &str) -> Result<(), CallError> {
    if api.info.database.is_some() {
        let text = "a rollback to a time needs changes, which require the embedded store: roll \
                    back each config by its name instead";
        return Err(CallError::new(ErrorKind::Invalid, Code::ApiFunctionDisabled, text));
    }

    let rules = api.tables.sharing().rules();
    rules.mirror(namespace).map_or(Ok(()), |mirror| {
        Err(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, mirror.read_only_message()))
    })
}

fn parse_lookback(api: &Api, since_ms: u64) -> Result<Lookback, CallError> {
    let now_ms = api.authenticator.now().unix_ms;
    if since_ms > now_ms {
        return Err(CallError::invalid("invalid since: the time is in the server's future"));
    }

    let settings = &api.info.config;
    let limits = settings.limits().with_peers(api.tables.retention());
    Ok(Lookback {
        since_ms,
        expired_before_ms: now_ms.saturating_sub(DAY_MS * u64::from(settings.retention_days)),
        entries_max: limits.history_entries_max,
    })
}
