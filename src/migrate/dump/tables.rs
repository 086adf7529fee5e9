//! Turns the rows of Nacos' tables into configs and namespaces.

use super::DumpError;
use super::garbling::Garbling;
use crate::configs::{Config, Name};
use crate::file::ConfigFile;
use crate::side::{Namespace, PUBLIC};
use nacre_shards::config::md5::Md5;
use std::collections::{BTreeMap, BTreeSet};

/// Nacos 3 keeps a copy of each config of the default namespace under that namespace's other name.
const COPY_AUTHOR: &str = "nacos_namespace_migrate";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Table {
    Configs,
    Tags,
    Namespaces,
}

impl Table {
    const ALL: [Self; 3] = [Self::Configs, Self::Tags, Self::Namespaces];

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|table| table.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Configs => "config_info",
            Self::Tags => "config_tags_relation",
            Self::Namespaces => "tenant_info",
        }
    }

    /// The columns in Nacos' schema, for a dump that names none.
    fn standard_columns(self, count: usize) -> Vec<String> {
        let names = match self {
            Self::Configs => {
                "id data_id group_id content md5 gmt_create gmt_modified src_user src_ip app_name \
                 tenant_id c_desc c_use effect type c_schema"
            }
            Self::Tags => "id tag_name tag_type data_id group_id tenant_id nid",
            Self::Namespaces => {
                "id kp tenant_id tenant_name tenant_desc create_source gmt_create gmt_modified"
            }
        };

        let mut names = Vec::from_iter(names.split(' ').map(str::to_owned));
        if self == Self::Configs && count > names.len() {
            names.push("encrypted_data_key".to_owned());
        }
        names
    }
}

#[derive(Clone, Copy)]
pub enum OnDuplicate {
    Conflict,
    Replace,
    Ignore,
}

pub struct Row {
    /// `None` for a value that is no literal text.
    pub cells: Vec<Option<String>>,
    pub line: usize,
    pub on_duplicate: OnDuplicate,
}

/// The cells of a row by column.
struct Fields(BTreeMap<String, Option<String>>);

impl Fields {
    /// An absent column is empty.
    fn take(&mut self, column: &str) -> Result<String, String> {
        let cell = self.0.remove(column).unwrap_or(Some(String::new()));
        cell.ok_or_else(|| format!("{column} is an expression, or is not UTF-8"))
    }

    fn take_or(&mut self, column: &str, default: &str) -> Result<String, String> {
        self.take(column).map(|text| if text.is_empty() { default.to_owned() } else { text })
    }

    fn take_name(&mut self) -> Result<Name, String> {
        let namespace = self.take_or("tenant_id", PUBLIC)?;
        Ok(Name { namespace, group: self.take("group_id")?, data_id: self.take("data_id")? })
    }

    fn take_config(&mut self) -> Result<Config, String> {
        Ok(Config {
            content: self.take("content")?,
            kind: self.take_or("type", "text")?,
            app_name: self.take("app_name")?,
            description: self.take("c_desc")?,
            usage: self.take("c_use")?,
            effect: self.take("effect")?,
            schema: self.take("c_schema")?,
            encrypted_data_key: self.take("encrypted_data_key")?,
            ..Config::default()
        })
    }
}

#[derive(Default)]
pub struct Tables {
    /// From `CREATE TABLE`.
    pub columns: BTreeMap<Table, Vec<String>>,
    /// The number of contents that match their column `md5`.
    pub verified: usize,
    file: ConfigFile,
    garbling: Garbling,
    copies: BTreeMap<Name, Config>,
    conflicts: BTreeMap<Name, usize>,
    tags: BTreeMap<Name, BTreeSet<String>>,
    /// The names and the MD5s of the contents that differ from their column `md5`.
    mismatches: BTreeSet<(Name, [u8; 16])>,
    filled: BTreeSet<Table>,
    skipped: BTreeSet<String>,
}

impl Tables {
    /// `columns` is empty if the statement names none.
    pub fn add(&mut self, table: Table, columns: &[String], row: Row) -> Result<(), DumpError> {
        let Row { cells, line, on_duplicate } = row;
        let columns = match self.columns.get(&table) {
            _ if !columns.is_empty() => columns.to_vec(),
            Some(defined) => defined.clone(),
            None => table.standard_columns(cells.len()),
        };
        if columns.len() != cells.len() {
            return Err(DumpError::Columns(line));
        }

        let mut fields = Fields(columns.into_iter().zip(cells).collect());
        let added = match table {
            Table::Configs => self.add_config(&mut fields, line, on_duplicate),
            Table::Tags => self.add_tag(&mut fields),
            Table::Namespaces => self.add_namespace(&mut fields),
        };
        if let Err(reason) = added {
            self.fail(line, &reason);
        }
        self.filled.insert(table);
        Ok(())
    }

    fn add_config(
        &mut self,
        fields: &mut Fields,
        line: usize,
        on_duplicate: OnDuplicate,
    ) -> Result<(), String> {
        let name = fields.take_name()?;
        let config = fields.take_config().map_err(|reason| format!("config {name}: {reason}"))?;
        let checksum = fields.take("md5").ok().and_then(|it| Md5::parse(&it));
        let is_intact = checksum.map(|it| it == config.md5());
        self.verified += usize::from(is_intact == Some(true));
        checksum.inspect(|checksum| self.garbling.add(&name, &config.content, *checksum));

        if config.content.trim().is_empty() {
            self.file.skipped.push(format!("config {name}: the content is empty"));
            return Ok(());
        }
        if is_intact == Some(false) {
            self.mismatches.insert((name.clone(), config.md5().0));
        }
        if fields.take("src_user").is_ok_and(|it| it == COPY_AUTHOR) {
            self.copies.insert(name, config);
            return Ok(());
        }

        match (self.file.configs.get(&name), on_duplicate) {
            (None, _) | (_, OnDuplicate::Replace) => {
                self.file.configs.insert(name, config);
            }
            (Some(earlier), OnDuplicate::Conflict) if earlier.content != config.content => {
                self.conflicts.insert(name, line);
            }
            _ => {}
        }
        Ok(())
    }

    fn add_tag(&mut self, fields: &mut Fields) -> Result<(), String> {
        self.tags.entry(fields.take_name()?).or_default().insert(fields.take("tag_name")?);
        Ok(())
    }

    fn add_namespace(&mut self, fields: &mut Fields) -> Result<(), String> {
        let id = fields.take_or("tenant_id", PUBLIC)?;
        let name = fields.take("tenant_name")?;
        let description = fields.take("tenant_desc")?;
        self.file.namespaces.insert(id.clone(), Namespace { id, name, description, configs: 0 });
        Ok(())
    }

    pub fn fail(&mut self, line: usize, reason: &str) {
        self.file.failures.push(format!("line {line}: {reason}"));
    }

    /// Before the first row, such a statement only prepares the table.
    pub fn skip_modification(&mut self, table: Table, verb: &str, line: usize) {
        if self.filled.contains(&table) {
            let verb = verb.to_ascii_uppercase();
            self.fail(line, &format!("{verb} of {} is not executed; check its rows", table.name()));
        }
    }

    pub fn skip_table(&mut self, name: &str) {
        self.skipped.insert(name.to_owned());
    }

    pub fn into_file(mut self) -> Result<ConfigFile, DumpError> {
        if self.filled.is_empty() && self.file.failures.is_empty() {
            return Err(DumpError::NoConfigs);
        }

        if let Some(name) = self.garbling.example() {
            return Err(DumpError::Garbled(name.to_string()));
        }

        for (name, copy) in std::mem::take(&mut self.copies) {
            self.file.configs.entry(name).or_insert(copy);
        }
        for (name, line) in std::mem::take(&mut self.conflicts) {
            self.file.configs.remove(&name);
            self.fail(
                line,
                &format!("config {name} occurs with different contents; remove one row"),
            );
        }
        for (name, config) in &mut self.file.configs {
            config.tags = Vec::from_iter(self.tags.remove(name).unwrap_or_default()).join(",");
            if self.mismatches.contains(&(name.clone(), config.md5().0)) {
                self.file.mismatches.insert(name.clone());
            }
        }

        let mut by_reason: BTreeMap<_, Vec<&str>> = BTreeMap::new();
        for table in &self.skipped {
            by_reason.entry(skip_reason(table)).or_default().push(table);
        }
        let lines = by_reason
            .iter()
            .map(|(reason, tables)| format!("rows of {}: {reason}", tables.join(", ")));
        self.file.skipped.splice(..0, lines);
        self.file.has_stored_forms = true;
        Ok(self.file)
    }
}

fn skip_reason(table: &str) -> &'static str {
    match table {
        "users" | "roles" | "permissions" => {
            "a dump's passwords are often public; create users with `nacre user add`"
        }
        "config_info_beta" | "config_info_tag" | "config_info_gray" => {
            "publish these gray releases again"
        }
        "his_config_info" => "only the current versions are imported",
        _ => "neither configs nor namespaces",
    }
}
