//! The binary encoding of an instance in commands and records. Decoding never panics, and gives
//! the same host as registering the instance.

use super::text::Text;
use super::{
    CheckOptIn, FIELD_BYTES_MAX, Host, IdForm, write_custom_json_fields, write_metadata_json,
};
use crate::codec::{DecodeError, Reader, Writer};
use nacre_proto::open_api::parse_json_object;
use nacre_proto::text::Pairs;

const HAS_IP: u8 = 1;
const HEALTHY: u8 = 2;
const ENABLED: u8 = 4;
const FAILS_CHECK: u8 = 8;
const HIDDEN_BY_CHECK: u8 = 16;

impl IdForm {
    const fn to_u8(self) -> u8 {
        match self {
            IdForm::Text => 0,
            IdForm::Null => 1,
            IdForm::Empty => 2,
            IdForm::Cluster => 3,
        }
    }

    const fn from_u8(number: u8) -> Result<Self, DecodeError> {
        match number {
            0 => Ok(IdForm::Text),
            1 => Ok(IdForm::Null),
            2 => Ok(IdForm::Empty),
            3 => Ok(IdForm::Cluster),
            _ => Err("unknown instance id format"),
        }
    }
}

impl Host {
    /// Writes all fields except `ephemeral`.
    pub fn encode(&self, writer: &mut Writer) {
        let flag = |on: bool, bit: u8| if on { bit } else { 0 };
        writer.u8(flag(self.has_ip, HAS_IP)
            | flag(self.healthy, HEALTHY)
            | flag(self.enabled, ENABLED)
            | flag(self.opt_in == CheckOptIn::Failing, FAILS_CHECK)
            | flag(self.opt_in == CheckOptIn::Hidden, HIDDEN_BY_CHECK));
        writer.text(self.ip());
        writer.u64(u64::from(self.port as u32));
        let start = usize::from(self.ip_bytes);
        writer.text(&self.text.own()[start..start + usize::from(self.cluster_bytes)]);
        writer.u8(self.id.to_u8());
        writer.text(self.stored_id());
        writer.raw(&self.weight_bits.to_le_bytes());
        writer.text(&self.metadata());
    }

    pub fn into_ephemeral(mut self) -> Self {
        self.ephemeral = true;
        self.is_common = self.weight() == 1.0
            && self.healthy
            && self.enabled
            && self.cluster_bytes == 0
            && self.has_ip;
        self
    }

    /// Decodes the output of [`Host::encode`], as a persistent instance.
    pub fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let flags = reader.u8()?;
        let ip = reader.text()?;
        let port = reader.u32()? as i32;
        let cluster = reader.text()?;
        if ip.len() > FIELD_BYTES_MAX || cluster.len() > FIELD_BYTES_MAX {
            return Err("an ip or a cluster longer than 65,535 bytes");
        }
        let id = IdForm::from_u8(reader.u8()?)?;
        let id_text = reader.text()?;
        let weight_bits = u64::from_le_bytes(reader.array()?);
        let metadata = match reader.text()? {
            "" => Pairs::default(),
            json => parse_json_object(json).ok_or("metadata is not a JSON object of strings")?,
        };
        let mut text = Vec::with_capacity(ip.len() + cluster.len() + id_text.len() + 64);
        for part in [ip, cluster, id_text] {
            text.extend_from_slice(part.as_bytes());
        }
        let plain = text.iter().all(|byte| *byte >= 0x20 && !matches!(byte, b'"' | b'\\'));
        let before_metadata = text.len();
        write_metadata_json(&mut text, &metadata);
        let metadata_bytes = text.len() - before_metadata;
        write_custom_json_fields(&mut text, &metadata);
        let text = String::from_utf8(text).map_err(|_| "invalid UTF-8")?;
        let opt_in = match CheckOptIn::from_metadata(&metadata) {
            CheckOptIn::Yes if flags & HIDDEN_BY_CHECK != 0 => CheckOptIn::Hidden,
            CheckOptIn::Yes if flags & FAILS_CHECK != 0 => CheckOptIn::Failing,
            opt_in => opt_in,
        };
        let to_u32 = |bytes: usize| u32::try_from(bytes).map_err(|_| "a string exceeds 4 GiB");
        Ok(Self {
            port,
            ip_bytes: ip.len() as u16,
            cluster_bytes: cluster.len() as u16,
            id_bytes: to_u32(id_text.len())?,
            metadata_bytes: to_u32(metadata_bytes)?,
            weight_bits,
            text: Text::Whole(text.into()),
            healthy: flags & HEALTHY != 0,
            enabled: flags & ENABLED != 0,
            has_ip: flags & HAS_IP != 0,
            is_json_safe: plain,
            is_common: false,
            ephemeral: false,
            opt_in,
            id,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::{Core, ServiceKey};
    use crate::naming::host::IdGenerator;
    use crate::time::Now;
    use nacre_proto::naming::Instance;
    use proptest::prelude::*;

    fn host(instance: &Instance<'_>) -> Host {
        let (key, now) = (ServiceKey::from_valid("n", "g", "s"), Now { tick_ms: 0, unix_ms: 0 });
        Host::new(instance, &key, &mut IdGenerator::new(Core(0)), now).into_persistent()
    }

    fn encode_host(host: &Host) -> Vec<u8> {
        let mut writer = Writer::default();
        host.encode(&mut writer);
        writer.finish()
    }

    #[test]
    fn the_first_byte_has_the_status_of_a_requested_check() {
        let metadata = [("preserved.health.check", "tcp")].into_iter().collect();
        let instance = Instance { ip: Some("10.0.0.1".into()), metadata, ..Instance::default() };

        for (opt_in, healthy, flags) in [
            (CheckOptIn::Yes, true, 7),
            (CheckOptIn::Failing, false, 13),
            (CheckOptIn::Hidden, false, 21),
        ] {
            let bytes = encode_host(&Host { opt_in, healthy, ..host(&instance) });
            assert_eq!(bytes[0], flags);
            assert_eq!(Host::decode(&mut Reader::new(&bytes)).unwrap().opt_in, opt_in);
        }
    }

    #[test]
    fn hosts_round_trip_through_the_binary_encoding() {
        let pairs = |pairs: &[(&'static str, &'static str)]| pairs.iter().copied().collect();
        let plain = Instance { ip: Some("10.0.0.1".into()), port: 80, ..Instance::default() };
        let table = [
            plain.clone(),
            Instance { ip: None, port: -1, ..plain.clone() },
            Instance { cluster_name: Some("".into()), weight: 0.01, ..plain.clone() },
            Instance { cluster_name: Some("c_1".into()), enabled: false, ..plain.clone() },
            Instance { instance_id: Some("own \"id\"".into()), healthy: false, ..plain.clone() },
            Instance {
                metadata: pairs(&[
                    ("a", "é\"\u{1}"),
                    ("customInstanceId", "gone"),
                    ("preserved.heart.beat.interval", "7000"),
                    ("preserved.instance.id.generator", "snowflake"),
                ]),
                ..plain
            },
        ];
        for instance in table {
            let host = host(&instance);
            let bytes = encode_host(&host);
            let mut reader = Reader::new(&bytes);
            assert_eq!(Host::decode(&mut reader), Ok(host.clone()), "{instance:?}");
            assert_eq!(reader.finish(), Ok(()));
            for end in 0..bytes.len() {
                assert!(Host::decode(&mut Reader::new(&bytes[..end])).is_err());
            }
        }
    }

    proptest! {
        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(
            bytes in proptest::collection::vec(any::<u8>(), 0..200),
        ) {
            let _ = Host::decode(&mut Reader::new(&bytes));
        }

        #[test]
        fn decoding_a_corrupted_host_does_not_panic(at in any::<usize>(), byte: u8) {
            let metadata = [("a", "b")].into_iter().collect();
            let ip = Some("10.0.0.1".into());
            let instance = Instance { ip, port: 80, metadata, ..Instance::default() };
            let mut bytes = encode_host(&host(&instance));
            let at = at % bytes.len();
            bytes[at] = byte;
            if let Ok(host) = Host::decode(&mut Reader::new(&bytes)) {
                let mut out = Vec::new();
                host.write_json(&super::super::EscapedName::new(&ServiceKey::from_valid("n", "g", "s")), &mut out);
            }
        }
    }
}
