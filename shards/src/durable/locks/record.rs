//! The storage records of lock holders and waiters.

use super::claim::{Claim, LockApi, LockKey, LockSession, LockType};
use crate::codec::{DecodeError, Reader, Writer};
use crate::durable::record::{open_value, value_writer};
use bytes::Bytes;

impl Claim {
    pub(super) fn record_key(&self, key: &LockKey) -> Bytes {
        let mut writer = Writer::with_capacity(key.name.len() + 16);
        writer.u8(key.lock_type as u8);
        writer.text(&key.name);
        writer.u64(if self.is_holder() { 0 } else { self.number });
        writer.finish().into()
    }

    pub(super) fn record_value(&self) -> Writer {
        let mut writer = value_writer(self.owner.len() + self.address.len() + 72);
        writer.text(&self.owner);
        writer.text(&self.address);
        writer.u8(self.api as u8);
        self.session.write(&mut writer);
        writer.u64(self.number);
        writer.u64(self.hold_count.into());
        writer.u64(self.lease_ms.into());
        writer.u64(self.timeout_ms.into());
        writer.u64(self.version);
        writer.u8(self.is_offered.into());
        writer.u64(self.since_ms);
        writer.u64(self.renewed_ms);
        writer
    }

    pub(super) fn read_record(key: &[u8], value: &[u8]) -> Result<(LockKey, Self), DecodeError> {
        let mut reader = Reader::new(key);
        let lock_type = LockType::read(&mut reader)?;
        let lock = LockKey { name: reader.text()?.into(), lock_type };
        let mut reader = open_value(value)?;
        let claim = Self {
            owner: reader.text()?.into(),
            address: reader.text()?.into(),
            api: LockApi::read(&mut reader)?,
            session: LockSession::read(&mut reader)?,
            number: reader.u64()?,
            hold_count: reader.u32()?,
            lease_ms: reader.u32()?,
            timeout_ms: reader.u32()?,
            version: reader.u64()?,
            is_offered: reader.u8()? != 0,
            since_ms: reader.u64()?,
            renewed_ms: reader.u64()?,
        };
        reader.finish()?;
        if claim.record_key(&lock) != key {
            return Err("the key of a lock record does not match its value");
        }
        Ok((lock, claim))
    }
}
