//! Commands: proposed to Raft, stored in its log, and applied once.
//!
//! A command's first two bytes are its version and opcode. A node halts on an unknown committed
//! command, so a new opcode needs a new [cluster version](super::version).

use crate::codec::{DecodeError, Reader, Writer};
pub use crate::config::capacity::{CapacityLimits, Scope};
use crate::config::details::Details;
use crate::config::gray::Rule;
use crate::config::md5::Md5;
use crate::config::rules::Limits;
use crate::config::sharing::record::{self, EditRequest};
use crate::config::sharing::sites::SiteEdit;
use crate::durable::batch::Batch;
use crate::durable::changes::request::ChangeCommand;
use crate::durable::history::HistoryTrim;
use crate::durable::identity::change::IdentityChange;
use crate::durable::locks::change::LockChange;
use crate::durable::naming;
use crate::durable::replay::encoding::decode_trim;
use crate::key::ConfigName;
use bytes::Bytes;

/// The format version, which is the first byte of every command.
const VERSION: u8 = 1;

/// The second byte of a command. Released values must never change.
pub(super) mod opcode {
    pub const PUBLISH: u8 = 1;
    pub const REMOVE: u8 = 2;
    pub const CREATE_NAMESPACE: u8 = 3;
    pub const UPDATE_NAMESPACE: u8 = 4;
    pub const DELETE_NAMESPACE: u8 = 5;
    pub const SWEEP_HISTORY: u8 = 6;
    pub const SET_CAPACITY: u8 = 7;
    /// Encoded as the fields of [`PUBLISH`], followed by the comment.
    pub const PUBLISH_WITH_COMMENT: u8 = 8;
    pub const BATCH: u8 = 9;
    /// Encoded like [`PUBLISH_WITH_COMMENT`]; the author is the authenticated user.
    pub const PUBLISH_VERIFIED: u8 = 10;
    pub const TRIM_HISTORY: u8 = 11;
    pub const IDENTITY: u8 = 16;
    pub const NAMING: u8 = 17;
    pub const SET_SWITCH: u8 = 32;
    pub const RAISE_VERSION: u8 = 33;
    pub const CHECK_STATE: u8 = 34;
    pub const LOCK: u8 = 48;
    pub const CHANGE: u8 = 64;
    pub const CREATE_TOKEN: u8 = 65;
    pub const REVOKE_TOKEN: u8 = 66;
    pub const SET_ENFORCEMENT: u8 = 67;
    pub const SHARING: u8 = 80;
    pub const SITE: u8 = 81;
    pub const SET_NETWORKS: u8 = 82;
}

pub(super) const INVALID_CONFIG_NAME: DecodeError =
    "a config's name over 65,535 bytes, or with a NUL";

/// Buffer capacity reserved for a command's fields other than its content.
const OVERHEAD_BYTES: usize = 256;

/// One change of the replicated state. Borrows from the log or from a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "it lives on the stack, and is stored encoded")]
pub enum Command<'a> {
    Publish(Publish<'a>),
    Remove(Remove<'a>),
    Batch(Batch<'a>),
    CreateNamespace(NamespaceDraft<'a>),
    UpdateNamespace(NamespaceDraft<'a>),
    DeleteNamespace {
        id: &'a str,
    },
    /// Removes config history older than `before_ms`, a limited number of rows per command.
    SweepHistory {
        before_ms: u64,
    },
    /// Removes config history beyond its limits, a limited number of rows per command.
    TrimHistory(HistoryTrim),
    SetCapacity(CapacityDraft<'a>),
    Identity(IdentityChange<'a>),
    Naming(naming::NamingChange<'a>),
    /// Sets one of Nacos' naming switches (runtime options) on all nodes.
    SetSwitch {
        entry: &'a str,
        value: &'a str,
    },
    RaiseVersion {
        version: u16,
    },
    /// A consistency check: each member computes a digest of its state at this log entry.
    CheckState,
    Lock(LockChange<'a>),
    /// Edits a sharing export or link. `request` is an encoded [`EditRequest`].
    Sharing {
        request: &'a [u8],
    },
    /// Edits a site or a mirror. `edit` is an encoded [`SiteEdit`].
    Site {
        edit: &'a [u8],
    },
    Change(ChangeCommand<'a>),
    /// Creates an API token. `token` is an encoded [`crate::auth::api_token::ApiToken`].
    CreateToken {
        name: &'a str,
        token: &'a [u8],
    },
    RevokeToken {
        name: &'a str,
    },
    /// Sets the networks, separated by commas, that may register instances. Empty allows all.
    SetNetworks {
        namespace: &'a str,
        networks: &'a str,
    },
    /// Switches a namespace in the observe mode. `*` switches all, and replaces their rules.
    SetEnforcement {
        namespace: &'a str,
        is_enforced: bool,
        at_ms: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Publish<'a> {
    /// Unix milliseconds by the proposer's clock.
    pub at_ms: u64,
    pub limits: Limits,
    pub name: ConfigName<'a>,
    /// The gray variant to publish; `None` for the formal config.
    pub gray: Option<GrayDraft<'a>>,
    /// Compare-and-swap: the MD5 that the current content must have; empty for no condition.
    pub cas_md5: &'a str,
    pub md5: Md5,
    pub details: Details<'a>,
    pub content: &'a str,
    /// The author's comment, stored only in the history row of this publish; empty if none.
    pub comment: &'a str,
    /// Whether `details.source_user` was authenticated. Set only where approval policies apply.
    pub is_author_verified: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GrayDraft<'a> {
    pub name: &'a str,
    pub rule: Rule<'a>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Remove<'a> {
    pub at_ms: u64,
    pub limits: Limits,
    pub name: ConfigName<'a>,
    /// The name or tag of the gray (canary) release to remove; empty for the config itself.
    pub gray: &'a str,
    pub source_user: &'a str,
    pub source_ip: &'a str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamespaceDraft<'a> {
    pub at_ms: u64,
    pub id: &'a str,
    pub name: &'a str,
    pub description: &'a str,
}

/// New capacity limits for a namespace or group. 0 means the default from the settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CapacityDraft<'a> {
    pub at_ms: u64,
    pub scope: Scope,
    pub id: &'a str,
    pub sizes: CapacityLimits,
}

impl<'a> Command<'a> {
    pub(super) const fn opcode(&self) -> u8 {
        match self {
            Command::Publish(publish) if publish.is_author_verified => opcode::PUBLISH_VERIFIED,
            Command::Publish(publish) if publish.comment.is_empty() => opcode::PUBLISH,
            Command::Publish(_) => opcode::PUBLISH_WITH_COMMENT,
            Command::Remove(_) => opcode::REMOVE,
            Command::TrimHistory(_) => opcode::TRIM_HISTORY,
            Command::Batch(_) => opcode::BATCH,
            Command::CreateNamespace(_) => opcode::CREATE_NAMESPACE,
            Command::UpdateNamespace(_) => opcode::UPDATE_NAMESPACE,
            Command::DeleteNamespace { .. } => opcode::DELETE_NAMESPACE,
            Command::SweepHistory { .. } => opcode::SWEEP_HISTORY,
            Command::SetCapacity(_) => opcode::SET_CAPACITY,
            Command::Identity(_) => opcode::IDENTITY,
            Command::Naming(_) => opcode::NAMING,
            Command::SetSwitch { .. } => opcode::SET_SWITCH,
            Command::RaiseVersion { .. } => opcode::RAISE_VERSION,
            Command::CheckState => opcode::CHECK_STATE,
            Command::Lock(_) => opcode::LOCK,
            Command::Change(_) => opcode::CHANGE,
            Command::Sharing { .. } => opcode::SHARING,
            Command::Site { .. } => opcode::SITE,
            Command::CreateToken { .. } => opcode::CREATE_TOKEN,
            Command::RevokeToken { .. } => opcode::REVOKE_TOKEN,
            Command::SetNetworks { .. } => opcode::SET_NETWORKS,
            Command::SetEnforcement { .. } => opcode::SET_ENFORCEMENT,
        }
    }

    pub fn is_raise_version(bytes: &[u8]) -> bool {
        bytes.starts_with(&[VERSION, opcode::RAISE_VERSION])
    }

    pub fn is_change_request(bytes: &[u8]) -> bool {
        bytes.starts_with(&[VERSION, opcode::CHANGE])
    }

    pub fn is_check_state(bytes: &[u8]) -> bool {
        bytes == [VERSION, opcode::CHECK_STATE]
    }

    /// Encodes the command for the log. Copies the content once.
    pub fn encode(&self) -> Bytes {
        let content = match self {
            Command::Publish(Publish { content, details, comment, .. }) => {
                content.len() + details.schema.len() + comment.len()
            }
            _ => 0,
        };
        let mut writer = Writer::with_capacity(content + OVERHEAD_BYTES);
        writer.u8(VERSION);
        writer.u8(self.opcode());
        match self {
            Command::Publish(publish) => publish.write(&mut writer),
            Command::Remove(remove) => remove.write(&mut writer),
            Command::Batch(batch) => batch.write(&mut writer),
            Command::CreateNamespace(draft) | Command::UpdateNamespace(draft) => {
                draft.write(&mut writer);
            }
            Command::DeleteNamespace { id } => writer.text(id),
            Command::SweepHistory { before_ms } => writer.u64(*before_ms),
            Command::TrimHistory(trim) => trim.write(&mut writer),
            Command::SetCapacity(draft) => draft.write(&mut writer),
            Command::Identity(change) => change.write(&mut writer),
            Command::Naming(change) => change.write(&mut writer),
            Command::SetSwitch { entry, value } => {
                writer.text(entry);
                writer.text(value);
            }
            Command::RaiseVersion { version } => writer.u64((*version).into()),
            Command::CheckState => {}
            Command::Lock(change) => change.write(&mut writer),
            Command::Change(change) => change.write(&mut writer),
            Command::CreateToken { name, token } => {
                writer.text(name);
                writer.bytes(token);
            }
            Command::RevokeToken { name } => writer.text(name),
            Command::SetNetworks { namespace, networks } => {
                writer.text(namespace);
                writer.text(networks);
            }
            Command::SetEnforcement { namespace, is_enforced, at_ms } => {
                writer.text(namespace);
                writer.u8(u8::from(*is_enforced));
                writer.u64(*at_ms);
            }
            Command::Sharing { request } => writer.bytes(request),
            Command::Site { edit } => writer.bytes(edit),
        }
        writer.finish().into()
    }

    /// Decodes a command inside a batch. Rejects a nested batch, which bounds the recursion.
    pub(super) fn decode_unnested(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        match bytes {
            [_, opcode::BATCH, ..] => Err("a batch inside a batch"),
            _ => Self::decode(bytes),
        }
    }

    /// Returns the writes of a batch, or the command itself if it is not a batch.
    pub fn unbatch(self) -> Vec<Self> {
        match self {
            Command::Batch(batch) => batch.commands().collect(),
            single => vec![single],
        }
    }

    pub fn decode(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        if reader.u8()? != VERSION {
            return Err("unsupported command version");
        }
        let opcode = reader.u8()?;
        let reader = &mut reader;
        let command = match opcode {
            opcode::PUBLISH => Command::Publish(Publish::read(reader)?),
            opcode::PUBLISH_WITH_COMMENT | opcode::PUBLISH_VERIFIED => {
                let is_author_verified = opcode == opcode::PUBLISH_VERIFIED;
                let publish = Publish::read(reader)?;
                Command::Publish(Publish { comment: reader.text()?, is_author_verified, ..publish })
            }
            opcode::REMOVE => {
                let remove = Remove::read(reader)?;
                let texts = [remove.gray, remove.source_user, remove.source_ip];
                decode_trim(remove.at_ms, &remove.limits, remove.name, texts)
                    .map_or(Command::Remove(remove), Command::TrimHistory)
            }
            opcode::TRIM_HISTORY => Command::TrimHistory(HistoryTrim::read(reader)?),
            opcode::BATCH => Command::Batch(Batch::read(reader)?),
            opcode::CREATE_NAMESPACE => Command::CreateNamespace(NamespaceDraft::read(reader)?),
            opcode::UPDATE_NAMESPACE => Command::UpdateNamespace(NamespaceDraft::read(reader)?),
            opcode::DELETE_NAMESPACE => Command::DeleteNamespace { id: reader.text()? },
            opcode::SWEEP_HISTORY => Command::SweepHistory { before_ms: reader.u64()? },
            opcode::SET_CAPACITY => Command::SetCapacity(CapacityDraft::read(reader)?),
            opcode::IDENTITY => Command::Identity(IdentityChange::read(reader)?),
            opcode::NAMING => Command::Naming(naming::NamingChange::read(reader)?),
            opcode::SET_SWITCH => {
                Command::SetSwitch { entry: reader.text()?, value: reader.text()? }
            }
            opcode::RAISE_VERSION => Command::RaiseVersion {
                version: reader.u64()?.try_into().map_err(|_| "a number exceeds 16 bits")?,
            },
            opcode::CHECK_STATE => Command::CheckState,
            opcode::LOCK => Command::Lock(LockChange::read(reader)?),
            opcode::CHANGE => Command::Change(ChangeCommand::read(reader)?),
            opcode::CREATE_TOKEN => {
                Command::CreateToken { name: reader.text()?, token: reader.bytes()? }
            }
            opcode::REVOKE_TOKEN => Command::RevokeToken { name: reader.text()? },
            opcode::SET_NETWORKS => {
                Command::SetNetworks { namespace: reader.text()?, networks: reader.text()? }
            }
            opcode::SET_ENFORCEMENT => Command::SetEnforcement {
                namespace: reader.text()?,
                is_enforced: reader.u8()? != 0,
                at_ms: reader.u64()?,
            },
            opcode::SHARING => {
                let request = reader.bytes()?;
                record::decode::<EditRequest>(request).map(|_| Command::Sharing { request })?
            }
            opcode::SITE => {
                let edit = reader.bytes()?;
                record::decode::<SiteEdit>(edit).map(|_| Command::Site { edit })?
            }
            _ => return Err("unknown command type"),
        };
        reader.finish()?;
        Ok(command)
    }
}

pub(crate) fn write_config_name(name: ConfigName<'_>, writer: &mut Writer) {
    writer.text(name.data_id);
    writer.text(name.group);
    writer.text(name.namespace);
}

pub(crate) fn read_config_name<'a>(reader: &mut Reader<'a>) -> Result<ConfigName<'a>, DecodeError> {
    let name =
        ConfigName { data_id: reader.text()?, group: reader.text()?, namespace: reader.text()? };
    if name.is_valid() { Ok(name) } else { Err(INVALID_CONFIG_NAME) }
}

impl<'a> Publish<'a> {
    /// An unconditional publish of the formal config, without details or a comment.
    pub fn new(at_ms: u64, limits: Limits, name: ConfigName<'a>, content: &'a str) -> Self {
        Self {
            at_ms,
            limits,
            name,
            gray: None,
            cas_md5: "",
            md5: Md5::digest(content),
            details: Details::default(),
            content,
            comment: "",
            is_author_verified: false,
        }
    }

    fn write(&self, writer: &mut Writer) {
        writer.u64(self.at_ms);
        self.limits.write(writer);
        write_config_name(self.name, writer);
        match &self.gray {
            None => writer.u8(0),
            Some(gray) => {
                writer.u8(1);
                writer.text(gray.name);
                gray.rule.write(writer);
            }
        }
        writer.text(self.cas_md5);
        writer.raw(&self.md5.0);
        self.details.write(writer);
        writer.text(self.content);
        if !self.comment.is_empty() || self.is_author_verified {
            writer.text(self.comment);
        }
    }

    fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        Ok(Self {
            at_ms: reader.u64()?,
            limits: Limits::read(reader)?,
            name: read_config_name(reader)?,
            gray: match reader.u8()? {
                0 => None,
                1 => Some(GrayDraft { name: reader.text()?, rule: Rule::read(reader)? }),
                _ => return Err("an invalid flag for a gray variant"),
            },
            cas_md5: reader.text()?,
            md5: Md5(reader.array()?),
            details: Details::read(reader)?,
            content: reader.text()?,
            comment: "",
            is_author_verified: false,
        })
    }
}

impl HistoryTrim {
    fn write(&self, writer: &mut Writer) {
        writer.u64(self.bytes_max);
        writer.u64(self.rows_max);
        writer.u64(self.truncated_until_ms);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            bytes_max: reader.u64()?,
            rows_max: reader.u64()?,
            truncated_until_ms: reader.u64()?,
        })
    }
}

impl<'a> Remove<'a> {
    fn write(&self, writer: &mut Writer) {
        writer.u64(self.at_ms);
        self.limits.write(writer);
        write_config_name(self.name, writer);
        writer.text(self.gray);
        writer.text(self.source_user);
        writer.text(self.source_ip);
    }

    fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        Ok(Self {
            at_ms: reader.u64()?,
            limits: Limits::read(reader)?,
            name: read_config_name(reader)?,
            gray: reader.text()?,
            source_user: reader.text()?,
            source_ip: reader.text()?,
        })
    }
}

impl<'a> NamespaceDraft<'a> {
    fn write(&self, writer: &mut Writer) {
        writer.u64(self.at_ms);
        writer.text(self.id);
        writer.text(self.name);
        writer.text(self.description);
    }

    fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        Ok(Self {
            at_ms: reader.u64()?,
            id: reader.text()?,
            name: reader.text()?,
            description: reader.text()?,
        })
    }
}

impl<'a> CapacityDraft<'a> {
    fn write(&self, writer: &mut Writer) {
        writer.u64(self.at_ms);
        writer.u8(self.scope as u8);
        writer.text(self.id);
        self.sizes.write(writer);
    }

    fn read(reader: &mut Reader<'a>) -> Result<Self, DecodeError> {
        let at_ms = reader.u64()?;
        let scope = Scope::from_u8(reader.u8()?)?;
        Ok(Self { at_ms, scope, id: reader.text()?, sizes: CapacityLimits::read(reader)? })
    }
}

impl Scope {
    pub(crate) fn from_u8(number: u8) -> Result<Self, DecodeError> {
        match number {
            1 => Ok(Scope::Namespace),
            2 => Ok(Scope::Group),
            _ => Err("a quota that is not for a namespace or group"),
        }
    }
}

impl CapacityLimits {
    pub(crate) fn write(&self, writer: &mut Writer) {
        for size in [self.quota, self.content_bytes, self.aggregate_count, self.aggregate_bytes] {
            writer.u64(u64::from(size));
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            quota: reader.u32()?,
            content_bytes: reader.u32()?,
            aggregate_count: reader.u32()?,
            aggregate_bytes: reader.u32()?,
        })
    }
}

#[cfg(test)]
mod tests;
