//! Per-namespace and per-group quotas (`config.md` 12). Each command carries the default limits.

use crate::codec::{DecodeError, Reader, Writer};
pub use crate::config::capacity::{Capacities, Capacity};
use crate::config::rules::DefaultQuotas;
use crate::durable::answer::CommandReply;
use crate::durable::command::{CapacityDraft, CapacityLimits, Publish, Scope};
use crate::durable::kind::ApplyContext;
use crate::durable::{Table, record};
use bytes::Bytes;
use nacre_proto::code::Code;

/// The config counts before a new config is added.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConfigCounts {
    pub total: usize,
    pub in_namespace: usize,
}

/// Checks the quotas of a publish in Nacos' order: the cluster's config count, the content size,
/// the namespace's config count. `counts` is `None` if the config already exists.
pub(super) fn check_quotas(
    capacities: &Capacities,
    publish: &Publish<'_>,
    counts: Option<ConfigCounts>,
) -> Result<(), CommandReply> {
    let Some(quotas) = &publish.limits.quotas else { return Ok(()) };
    let DefaultQuotas { cluster, namespace: namespace_max, content_bytes } = *quotas;
    let name = publish.name;
    let location = || format!("[group={}, namespaceId={}].", name.group, name.namespace);
    let limit_exceeded = |code| {
        Err(CommandReply::rejected(code, format!("Configuration limit exceeded {}", location())))
    };
    if counts.is_some_and(|counts| counts.total >= cluster as usize) {
        return limit_exceeded(Code::ClusterQuotaReached);
    }
    let custom = capacities.get(Scope::Namespace, name.namespace);
    let custom = custom.map(|capacity| capacity.limits).unwrap_or_default();
    let or_default =
        |custom: u32, default: u32| if custom == 0 { default } else { custom } as usize;
    if publish.content.len() > or_default(custom.content_bytes, content_bytes) {
        let text = format!("Configuration content size limit exceeded {}", location());
        return Err(CommandReply::rejected(Code::ContentTooLarge, text));
    }
    if counts.is_some_and(|counts| counts.in_namespace >= or_default(custom.quota, namespace_max)) {
        return limit_exceeded(Code::TenantQuotaReached);
    }
    Ok(())
}

impl Capacities {
    pub(super) fn load(&mut self, key: &[u8], value: &[u8]) -> Result<(), DecodeError> {
        let mut reader = Reader::new(key);
        let scope = Scope::from_u8(reader.u8()?)?;
        let id = reader.text()?;
        reader.finish()?;
        let mut reader = record::open_value(value)?;
        let capacity = Capacity {
            limits: CapacityLimits::read(&mut reader)?,
            created_ms: reader.u64()?,
            modified_ms: reader.u64()?,
        };
        reader.finish()?;
        self.set(scope, id.into(), Some(capacity));
        Ok(())
    }

    pub(super) fn apply_limits(
        &mut self,
        draft: &CapacityDraft<'_>,
        cx: &mut ApplyContext,
    ) -> CommandReply {
        cx.revision += 1;
        let existing = self.get(draft.scope, draft.id);
        let created_ms = existing.map_or(draft.at_ms, |existing| existing.created_ms);
        let capacity = Capacity { limits: draft.sizes, created_ms, modified_ms: draft.at_ms };
        let mut writer = record::value_writer(40);
        capacity.limits.write(&mut writer);
        writer.u64(capacity.created_ms);
        writer.u64(capacity.modified_ms);
        cx.records.push(record::put(Table::Capacity, record_key(draft.scope, draft.id), writer));
        self.set(draft.scope, draft.id.into(), Some(capacity));
        cx.done_reply()
    }

    pub(super) fn remove_namespace(&mut self, id: &str, cx: &mut ApplyContext) {
        if self.get(Scope::Namespace, id).is_some() {
            let key = record_key(Scope::Namespace, id);
            cx.records.push(record::delete_record(Table::Capacity, key));
            self.set(Scope::Namespace, id.into(), None);
        }
    }
}

fn record_key(scope: Scope, id: &str) -> Bytes {
    let mut key = Writer::with_capacity(id.len() + 4);
    key.u8(scope as u8);
    key.text(id);
    key.finish().into()
}
