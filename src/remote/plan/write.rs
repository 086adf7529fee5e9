//! One publish or deletion of a plan, with what its checks need to know.

use crate::config::api::{Config, Key, Metadata};
use crate::config::content::{FormatCheck, md5_hex};
use nacre_messages::changes::{ItemAction, ItemRequest};
use nacre_proto::json::escaped_len;
use nacre_shards::budget::usage::Amount;
use nacre_shards::config::details::Details;
use nacre_shards::durable::footprint;
use nacre_shards::key::ConfigName;

/// Where a content comes from, which decides how it is validated.
#[derive(Clone, Copy)]
pub enum Origin {
    /// A person's file. It is refused if it is invalid. `None` stands for `--no-validate`.
    Person(Option<FormatCheck>),
    /// A server, its archive or its dump. Applications may rely on it, so it is only named.
    Server(FormatCheck),
    /// The server has built it from a config that it had parsed.
    Generated,
}

pub struct Write {
    pub(super) item: ItemRequest,
    pub(super) origin: Origin,
    pub(super) gray_names: Vec<String>,
    /// The change that is rolling out the config. The write would roll that back.
    pub rollout: Option<u64>,
    pub(super) replaces_client_encrypted: bool,
    /// The size of the replaced version, as in [`stored_bytes`].
    replaced_bytes: usize,
}

impl Write {
    /// `current` is the version that the item replaces, if the caller has read it.
    pub fn from_item(item: ItemRequest, current: Option<&Config>, origin: Origin) -> Self {
        let replaced = current.map(|it| new_item(&it.key, Some((&it.content, &it.metadata))));
        Self {
            item,
            origin,
            gray_names: current.map(|it| it.gray_names.clone()).unwrap_or_default(),
            rollout: current.and_then(|it| it.rollout),
            replaces_client_encrypted: current.is_some_and(Config::is_client_encrypted),
            replaced_bytes: replaced.as_ref().map_or(0, stored_bytes),
        }
    }

    /// Publishes `new` in place of `current`, or deletes that.
    pub fn new(
        key: &Key,
        current: Option<&Config>,
        new: Option<(&str, &Metadata)>,
        origin: Origin,
    ) -> Self {
        let base_md5 = current.map(|it| it.md5.clone()).unwrap_or_default();
        Self::from_item(ItemRequest { base_md5, ..new_item(key, new) }, current, origin)
    }

    /// Marks the content as the stored form of another config: its ciphertext with `data_key`, or
    /// plain text if that is empty. The server then does not encrypt it.
    pub fn into_stored_form(mut self, data_key: &str) -> Self {
        let has_key = !data_key.trim().is_empty();
        self.item.encrypted_data_key = has_key.then(|| data_key.to_owned());
        self.item.verbatim = (!has_key && self.key().is_encrypted()).then_some(true);
        self
    }

    /// Expects a config with this MD5, for a caller that has not read it through this crate.
    pub fn with_base(mut self, md5: String) -> Self {
        self.replaced_bytes = stored_bytes(&self.item);
        self.item.base_md5 = md5;
        self
    }

    pub fn key(&self) -> Key {
        Key { group: self.item.group_name.clone(), data_id: self.item.data_id.clone() }
    }

    pub(super) fn is_deletion(&self) -> bool {
        self.item.action == ItemAction::Delete
    }

    pub(super) fn is_creation(&self) -> bool {
        self.item.action == ItemAction::Publish && self.item.base_md5.is_empty()
    }

    /// Whether the config has the content and the attributes of this publish.
    pub(super) fn has_written(&self, config: &Config) -> bool {
        let ItemRequest { content, r#type, app_name, config_tags, desc, .. } = &self.item;
        let stored = new_item(&config.key, Some(("", &config.metadata)));

        (config.content == *content || config.md5 == md5_hex(content))
            && [r#type, app_name, config_tags, desc]
                == [&stored.r#type, &stored.app_name, &stored.config_tags, &stored.desc]
    }

    pub(super) fn set_comment(&mut self, comment: Option<String>) {
        self.item.comment = comment.filter(|_| self.item.action == ItemAction::Publish);
    }

    /// An upper bound of its size in a request, and in the server's command.
    pub(super) fn request_bytes(&self) -> usize {
        /// The names, the comment, the author and the limits.
        const OVERHEAD_BYTES: usize = 1_024;

        stored_bytes(&self.item)
            + self.item.comment.as_deref().map_or(0, escaped_len)
            + OVERHEAD_BYTES
    }

    /// What a publish adds to the usage of its namespace, which the quotas limit.
    pub(super) fn growth(&self, namespace: &str) -> Amount {
        let ItemRequest { group_name: group, data_id, .. } = &self.item;
        let content = |bytes| footprint::estimate_content(bytes, &Details::default());
        let new = content(stored_bytes(&self.item));

        match self.item.action {
            _ if self.is_creation() => {
                new + footprint::estimate_config_name(ConfigName { data_id, group, namespace })
            }
            ItemAction::Publish => new - content(self.replaced_bytes),
            _ => Amount::default(),
        }
    }
}

fn new_item(key: &Key, new: Option<(&str, &Metadata)>) -> ItemRequest {
    let Key { group: group_name, data_id } = key.clone();
    let name = ItemRequest { group_name, data_id, ..ItemRequest::default() };
    let Some((content, metadata)) = new else {
        return ItemRequest { action: ItemAction::Delete, ..name };
    };

    let Metadata { config_type, app, tags, description, usage, effect, schema } = metadata.clone();
    ItemRequest {
        content: content.to_owned(),
        r#type: Some(config_type),
        app_name: Some(app),
        config_tags: Some(tags),
        desc: Some(description),
        r#use: Some(usage),
        effect: Some(effect),
        schema: Some(schema),
        ..name
    }
}

/// The size of the content and the attributes.
fn stored_bytes(item: &ItemRequest) -> usize {
    let ItemRequest { r#type, app_name, config_tags, desc, r#use, effect, schema, .. } = item;
    let attributes = [r#type, app_name, config_tags, desc, r#use, effect, schema];
    escaped_len(&item.content)
        + attributes.into_iter().flatten().map(|it| escaped_len(it)).sum::<usize>()
}
