//! The replicated state of API tokens. It stays in the Raft log even with an external database.

use crate::auth::api_token::{ApiToken, ApiTokens, TOKENS_MAX};
use crate::codec::fields::{read_extended, write_extended};
use crate::codec::{DecodeError, Reader, Writer};
use crate::durable::answer::CommandReply;
use crate::durable::command::{Command, opcode};
use crate::durable::kind::{self, ApplyContext, ResourceKind};
use crate::durable::{Table, record};
use bytes::Bytes;
use nacre_proto::code::Code;

pub fn encode_create(name: &str, token: &ApiToken) -> Bytes {
    let mut writer = Writer::default();
    write_extended(token, &mut writer);
    Command::CreateToken { name, token: &writer.finish() }.encode()
}

pub fn decode_token(token: &[u8]) -> Result<ApiToken, DecodeError> {
    read_extended(Reader::new(token))
}

#[derive(Debug, Default)]
pub(super) struct ApiTokenState {
    tokens: ApiTokens,
    is_dirty: bool,
}

impl ApiTokenState {
    fn create(&mut self, name: &str, token: &[u8]) -> Result<(), (Code, String)> {
        if self.tokens.contains_key(name) {
            return Err((Code::ResourceConflict, format!("API token {name} already exists")));
        }
        if self.tokens.len() >= TOKENS_MAX {
            return Err((Code::OverThreshold, format!("the limit is {TOKENS_MAX} API tokens")));
        }
        let token = decode_token(token).map_err(|reason| (Code::ServerError, reason.to_owned()))?;
        self.tokens.insert(name.to_owned(), token);
        Ok(())
    }
}

impl ResourceKind for ApiTokenState {
    const TABLES: &[Table] = &[Table::ApiToken];
    const OPCODES: &[u8] = &[opcode::CREATE_TOKEN, opcode::REVOKE_TOKEN];
    const IN_DATABASE: bool = false;

    fn apply(&mut self, command: &Command<'_>, cx: &mut ApplyContext) -> CommandReply {
        let key = |name: &str| Bytes::copy_from_slice(name.as_bytes());
        cx.records.push(match *command {
            Command::CreateToken { name, token } => {
                if let Err((code, text)) = self.create(name, token) {
                    return CommandReply::rejected(code, text);
                }
                let mut value = record::value_writer(token.len());
                value.raw(token);
                record::put(Table::ApiToken, key(name), value)
            }
            Command::RevokeToken { name } => {
                if self.tokens.remove(name).is_none() {
                    let text = format!("API token {name} does not exist");
                    return CommandReply::rejected(Code::ResourceNotFound, text);
                }
                record::delete_record(Table::ApiToken, key(name))
            }
            _ => return kind::unhandled_reply(),
        });
        self.is_dirty = true;
        cx.revision += 1;
        cx.done_reply()
    }

    fn load(
        &mut self,
        _: Table,
        key: &[u8],
        value: &[u8],
        _: &mut ApplyContext,
    ) -> Result<(), DecodeError> {
        let name = std::str::from_utf8(key).map_err(|_| "a name that is not UTF-8")?;
        self.tokens.insert(name.to_owned(), decode_token(record::open_value(value)?.rest())?);
        self.is_dirty = true;
        Ok(())
    }

    fn clear(&mut self) {
        self.is_dirty |= !std::mem::take(&mut self.tokens).is_empty();
    }

    fn swap_tables(&mut self, cx: &mut ApplyContext) {
        if std::mem::take(&mut self.is_dirty) {
            cx.tables.identities().set_api_tokens(self.tokens.clone());
        }
    }

    #[cfg(any(test, feature = "sim"))]
    fn examples() -> Vec<Bytes> {
        let (role, created_by) = ("deploy".to_owned(), "admin".to_owned());
        let token = ApiToken {
            role,
            hash: [7; 32],
            created_by,
            created_ms: 1,
            expires_ms: 2,
            creator_id: String::new(),
        };
        let revoke = Command::RevokeToken { name: "old" }.encode();
        vec![encode_create("ci", &token), encode_create("old", &token), revoke]
    }

    #[cfg(any(test, feature = "sim"))]
    fn dump(&self, tables: &crate::config::table::Tables) -> String {
        format!("{:?}", tables.identities().load().api_tokens())
    }
}
