//! Where configs come from: a running server, or a file that one has exported.

use super::configs::{Config, Listing, Name, PAGE_ROWS, Row};
use super::http::Fault;
use super::side::Side;
use nacre_api::http_api::archive::{self, ArchiveError};
use std::collections::BTreeMap;

/// Configs of a file, in one namespace.
#[derive(Debug, Default)]
pub struct Archive {
    pub namespace: String,
    configs: BTreeMap<Name, Config>,
    /// Entries that are no configs, with the reason.
    pub unrecognized: Vec<String>,
}

impl Archive {
    /// Reads an exported zip file.
    ///
    /// # Errors
    /// It is no zip file, too large, or its metadata cannot be read.
    pub fn read(bytes: &[u8], namespace: &str) -> Result<Self, ArchiveError> {
        let unpacked = archive::unpack(bytes, true)?;
        let named = |item: archive::Item| {
            let name =
                Name { namespace: namespace.to_owned(), group: item.group, data_id: item.data_id };
            let config = Config {
                content: item.content,
                kind: item.config_type,
                app_name: item.app_name,
                tags: item.tags,
                description: item.description,
                ..Config::default()
            };
            (name, config)
        };
        let unrecognized = unpacked.unrecognized.into_iter();
        Ok(Self {
            namespace: namespace.to_owned(),
            configs: unpacked.items.into_iter().map(named).collect(),
            unrecognized: unrecognized.map(|one| format!("{}: {}", one.name, one.why)).collect(),
        })
    }
}

/// Where configs come from.
pub enum Source {
    Server(Side),
    File(Archive),
}

impl Source {
    /// Calls `page` with the configs of a namespace, page after page, and how many there are.
    ///
    /// # Errors
    /// The server does not answer, or `page` has an error.
    pub fn each_config<E: From<Fault>>(
        &self,
        namespace: &str,
        page: &mut dyn FnMut(Vec<Row>, u64) -> Result<(), E>,
    ) -> Result<(), E> {
        let archive = match self {
            Self::Server(side) => return side.each_config(namespace, Listing::WithInternal, page),
            Self::File(archive) => archive,
        };
        let row = |(name, config): (&Name, &Config)| Row {
            name: name.clone(),
            id: String::new(),
            md5: config.md5(),
            kind: Some(config.kind.clone()),
        };
        let rows: Vec<Row> = archive.configs.iter().map(row).collect();
        for part in rows.chunks(PAGE_ROWS) {
            page(part.to_vec(), rows.len() as u64)?;
        }
        Ok(())
    }

    /// A config with everything that belongs to it; `None` if there is none any more.
    ///
    /// # Errors
    /// The server does not answer.
    pub fn config(&self, name: &Name) -> Result<Option<Config>, Fault> {
        match self {
            Self::Server(side) => side.config(name),
            Self::File(archive) => Ok(archive.configs.get(name).cloned()),
        }
    }

    /// The server, if it is one.
    pub fn server(&self) -> Option<&Side> {
        match self {
            Self::Server(side) => Some(side),
            Self::File(_) => None,
        }
    }
}
