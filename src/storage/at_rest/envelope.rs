//! The encrypted data key, and the metadata that the KMS needs to decrypt it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The name of the envelope file, which is stored next to the files that its key encrypts.
pub const FILE: &str = "data.key";

/// The envelope's format version. Files with another version are rejected.
const FORMAT: u32 = 1;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Base64Bytes(pub Vec<u8>);

impl Serialize for Base64Bytes {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64Bytes {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        STANDARD.decode(text).map(Self).map_err(serde::de::Error::custom)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyEnvelope {
    pub format: u32,
    /// The Unix socket of the KMS plugin.
    pub kms: PathBuf,
    pub key_id: String,
    pub ciphertext: Base64Bytes,
    /// Metadata that must be passed back to the KMS for decryption.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, Base64Bytes>,
}

impl KeyEnvelope {
    pub fn new(
        kms: PathBuf,
        key_id: String,
        ciphertext: Vec<u8>,
        annotations: BTreeMap<String, Vec<u8>>,
    ) -> Self {
        let annotations = annotations.into_iter().map(|(key, value)| (key, Base64Bytes(value)));
        let (ciphertext, annotations) = (Base64Bytes(ciphertext), annotations.collect());
        Self { format: FORMAT, kms, key_id, ciphertext, annotations }
    }

    /// Reads a directory's envelope, if any. Fails if it is unreadable or has a newer format.
    pub fn read(dir: &Path) -> io::Result<Option<Self>> {
        let path = dir.join(FILE);
        let invalid = |reason: String| io::Error::other(format!("{}: {reason}", path.display()));
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(invalid(error.to_string())),
        };
        let envelope: Self =
            serde_json::from_str(&text).map_err(|reason| invalid(reason.to_string()))?;
        if envelope.format != FORMAT {
            let format = envelope.format;
            return Err(invalid(format!("unsupported format {format}: expected {FORMAT}")));
        }
        Ok(Some(envelope))
    }

    pub fn write(&self, dir: &Path) -> io::Result<()> {
        let text = format!("{:#}\n", serde_json::to_value(self)?);
        nacre_runtime::file::write_atomic(&dir.join(FILE), text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_envelope_in_current_format_is_read_and_a_newer_format_is_rejected() {
        let dir = std::env::temp_dir().join(format!("nacre-envelope-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        assert_eq!(KeyEnvelope::read(&dir).unwrap(), None);
        let text = r#"{
            "format": 1,
            "kms": "/run/kms.sock",
            "key_id": "k1",
            "ciphertext": "AAEC",
            "annotations": {"a.example.org": "Aw=="}
        }"#;
        fs::write(dir.join(FILE), text).unwrap();
        let annotations = [("a.example.org".to_owned(), vec![3])].into();
        let expected =
            KeyEnvelope::new("/run/kms.sock".into(), "k1".into(), vec![0, 1, 2], annotations);
        assert_eq!(KeyEnvelope::read(&dir).unwrap().as_ref(), Some(&expected));
        expected.write(&dir).unwrap();
        assert_eq!(KeyEnvelope::read(&dir).unwrap(), Some(expected));
        fs::write(dir.join(FILE), text.replace("\"format\": 1", "\"format\": 2")).unwrap();
        let error = KeyEnvelope::read(&dir).unwrap_err().to_string();
        assert!(error.contains("unsupported format 2"), "{error}");
        fs::write(dir.join(FILE), "{}").unwrap();
        assert!(KeyEnvelope::read(&dir).is_err());
        fs::remove_dir_all(&dir).unwrap();
    }
}
