//! The content of a skill or agent spec version, and its conversion to and from files and JSON.

use super::archive::{self, File, Files, entry_error};
use super::{BundleType, Manifest, layout};
use crate::metrics::count_limit_reached;
use crate::naming::{md5_hex, sha256_hex};
use crate::record::Version;
use crate::{Error, Result};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use nacre_proto::charset;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use zip::CompressionMethod;

/// Maximum files per version. Each file becomes a config.
const FILES_MAX: usize = 500;

/// Maximum size of the main file, which must be parsed.
const MAIN_BYTES_MAX: usize = 1024 * 1024;

const DESCRIPTION_CHARS_MAX: usize = 2_048;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Bundle {
    pub name: String,
    pub description: String,
    pub files: BTreeMap<String, EncodedFile>,
}

/// A file encoded as text, so that it can be stored as a config.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EncodedFile {
    pub content: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub base64: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub executable: bool,
}

impl EncodedFile {
    fn new(File { bytes, executable }: File) -> Self {
        // Blank configs are invalid and PostgreSQL cannot store NUL, so such text needs Base64.
        let is_visible = |character: char| !character.is_whitespace() && !character.is_control();
        let is_text =
            |text: &str| text.is_empty() || (text.contains(is_visible) && !text.contains('\0'));
        let bytes = match String::from_utf8(bytes) {
            Ok(content) if is_text(&content) => return Self { content, base64: false, executable },
            Ok(content) => content.into_bytes(),
            Err(error) => error.into_bytes(),
        };
        Self { content: BASE64_STANDARD.encode(bytes), base64: true, executable }
    }

    pub fn decode(self, path: &str) -> Result<File> {
        let bytes = if self.base64 {
            let decoded = BASE64_STANDARD.decode(self.content);
            decoded.map_err(|error| entry_error(path, format!("is not valid Base64: {error}")))?
        } else {
            self.content.into_bytes()
        };
        Ok(File { bytes, executable: self.executable })
    }

    pub fn to_resource(&self, path: &str) -> Value {
        let (directory, name) = layout::split_path(path);
        let mut metadata = Map::new();
        if self.base64 {
            metadata.insert("encoding".into(), "base64".into());
        }
        if self.executable {
            metadata.insert("executable".into(), true.into());
        }
        json!({"name": name, "type": directory, "content": self.content, "metadata": metadata})
    }
}

impl Bundle {
    pub fn decode(self) -> Result<Files> {
        let decode = |(path, file): (String, EncodedFile)| {
            let file = file.decode(&path)?;
            Ok((path, file))
        };
        self.files.into_iter().map(decode).collect()
    }

    /// The text of the main file, without a byte-order mark.
    pub fn main_text(&self, main_file: &str) -> Result<String> {
        let file = self.files.get(main_file).cloned().unwrap_or_default();
        decode_text(main_file, &file.decode(main_file)?.bytes)
    }

    /// Returns all files except the main file, keyed by their ID in a card's `resource` map.
    pub fn resources(&self, main_file: &str) -> BTreeMap<String, (&str, &EncodedFile)> {
        let mut resources = BTreeMap::new();
        for (path, file) in self.files.iter().filter(|(path, _)| *path != main_file) {
            let mut id = layout::resource_id(path);
            // Nacos' resource IDs can collide (`a/b` and `a_b`), so append a hash of the path.
            if resources.contains_key(&id) {
                id = format!("{id}_{}", md5_hex(path.as_bytes()));
            }
            resources.insert(id, (path.as_str(), file));
        }
        resources
    }

    pub fn to_card<T: BundleType>(&self, namespace: &str, tags: &str) -> Result<Value> {
        let resources = self.resources(T::MAIN_FILE).into_iter();
        let resources: Map<_, _> =
            resources.map(|(id, (path, file))| (id, file.to_resource(path))).collect();
        let mut card = json!({
            "namespaceId": namespace,
            "name": self.name,
            "description": self.description,
            "bizTags": tags,
        });
        card[T::MAIN_MEMBER] = self.main_text(T::MAIN_FILE)?.into();
        card["resource"] = resources.into();
        Ok(card)
    }
}

fn decode_text(path: &str, bytes: &[u8]) -> Result<String> {
    let text =
        charset::decode(bytes).map_err(|error| Error::invalid(format!("{path}: {error}")))?;
    Ok(text.into_owned())
}

pub fn read_manifest<T: BundleType>(files: &Files) -> Result<Manifest> {
    let bytes = files.get(T::MAIN_FILE).map_or(&[][..], |file| &file.bytes);
    if bytes.len() > MAIN_BYTES_MAX {
        count_limit_reached("content_bytes");
        let problem = format!("is larger than {MAIN_BYTES_MAX} bytes");
        return Err(entry_error(T::MAIN_FILE, problem).into());
    }
    T::parse_manifest(&decode_text(T::MAIN_FILE, bytes)?, files)
}

/// Version details kept in the resource's record, so indexes and 304 responses need no content.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct VersionSummary {
    pub description: String,
    pub files: Vec<String>,
    /// SHA-256 of the zip archive of all files that the registry API serves.
    pub digest: String,
    /// SHA-256 of the main file.
    pub main_digest: String,
}

impl VersionSummary {
    pub fn from_version(version: &Version) -> Result<Self> {
        Self::deserialize(&version.extra).map_err(|error| {
            Error::internal(format!(
                "the record of version {} is invalid: {error}",
                version.version
            ))
        })
    }

    pub fn store_in(&self, version: &mut Version) {
        if let Value::Object(members) = json!(self) {
            version.extra.extend(members);
        }
    }
}

/// The archive that the registry API serves. It is not compressed, so that its digest does not
/// depend on the version of the compressor.
pub fn pack_registry_archive(files: &Files) -> Result<Vec<u8>> {
    pack("", files, CompressionMethod::Stored)
}

pub fn pack(prefix: &str, files: &Files, method: CompressionMethod) -> Result<Vec<u8>> {
    archive::pack(prefix, files, method)
        .map_err(|error| Error::internal(format!("failed to write the archive: {error}")))
}

#[derive(Debug)]
pub struct PreparedBundle {
    pub bundle: Bundle,
    pub summary: VersionSummary,
    pub versions: Vec<String>,
    pub tags: Vec<String>,
}

impl PreparedBundle {
    /// Checks the limits and encodes the files. CPU-heavy: call it through `work::run_job`.
    pub fn new<T: BundleType>(
        manifest: Manifest,
        files: Files,
        config_bytes_max: usize,
    ) -> Result<Self> {
        let Manifest { name, description, versions, tags } = manifest;
        let name = name
            .ok_or_else(|| Error::invalid(format!("{} has no {}", T::MAIN_FILE, T::NAME_SOURCE)))?;
        T::check_name(&name)?;
        if description.chars().count() > DESCRIPTION_CHARS_MAX {
            let message =
                format!("the description has more than {DESCRIPTION_CHARS_MAX} characters");
            return Err(Error::invalid(message));
        }
        if files.len() > FILES_MAX {
            count_limit_reached("files");
            let message = format!("{name} has {} files; the limit is {FILES_MAX}", files.len());
            return Err(Error::invalid(message));
        }
        let summary = VersionSummary {
            description: description.clone(),
            files: files.keys().cloned().collect(),
            digest: sha256_hex(&pack_registry_archive(&files)?),
            main_digest: sha256_hex(files.get(T::MAIN_FILE).map_or(&[], |file| &file.bytes)),
        };
        let files = files.into_iter().map(|(path, file)| (path, EncodedFile::new(file))).collect();
        let bundle = Bundle { name, description, files };
        for path in bundle.files.keys() {
            let bytes = T::stored_config_size(path, &bundle);
            if bytes > config_bytes_max {
                count_limit_reached("content_bytes");
                let problem =
                    format!("needs {bytes} bytes as a config; the limit is {config_bytes_max}");
                return Err(entry_error(path, problem).into());
            }
        }
        Ok(Self { bundle, summary, versions, tags })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bundle_and_summary_round_trip_through_json() {
        let fixture: Value = serde_json::from_str(include_str!("../testdata/bundle.json")).unwrap();
        let bundle = Bundle::deserialize(&fixture["content"]).unwrap();
        let summary = VersionSummary::deserialize(&fixture["extra"]).unwrap();
        assert_eq!(json!({"content": bundle, "extra": summary}), fixture);
    }
}
