//! Encodes configs, history and other data as checkpoint records. Every value begins with a version
//! byte; the parts of a key are length-prefixed.

use crate::codec::{DecodeError, Reader, Writer};
use crate::config::details::Details;
use crate::config::entry::{Gray, Variant, VariantParams};
use crate::config::gray::Rule;
use crate::config::md5::Md5;
use crate::durable::command::{read_config_name, write_config_name};
use crate::durable::history::{ContentLocation, Operation, Row, RowSize};
use crate::durable::{Record, Table};
use crate::key::ConfigName;
use bytes::Bytes;

/// The format version, stored as the first byte of every record value.
const VERSION: u8 = 1;

/// Version byte of a history row with separately stored content; [`VERSION`] rows inline it.
const HISTORY_VERSION: u8 = 2;

/// Version byte of a history row that ends with a comment; otherwise like [`HISTORY_VERSION`].
const COMMENTED_HISTORY_VERSION: u8 = 3;

/// The key of the revision in [`Table::Global`]. That table also contains the switches.
pub const REVISION_KEY: &[u8] = b"revision";

/// Starts a record value by writing the version byte. `bytes` is a capacity hint.
pub fn value_writer(bytes: usize) -> Writer {
    let mut writer = Writer::with_capacity(bytes + 1);
    writer.u8(VERSION);
    writer
}

pub fn open_value(bytes: &[u8]) -> Result<Reader<'_>, DecodeError> {
    let mut reader = Reader::new(bytes);
    match reader.u8()? {
        VERSION => Ok(reader),
        _ => Err("unsupported record version"),
    }
}

pub fn put(table: Table, key: Bytes, value: Writer) -> Record {
    Record { table, key, value: Some(value.finish().into()) }
}

pub fn delete_record(table: Table, key: Bytes) -> Record {
    Record { table, key, value: None }
}

pub fn config_key(name: ConfigName<'_>) -> Bytes {
    let bytes = name.data_id.len() + name.group.len() + name.namespace.len() + 9;
    let mut writer = Writer::with_capacity(bytes);
    write_config_name(name, &mut writer);
    writer.finish().into()
}

/// Key of a gray variant: the config's key, then the variant's name.
pub fn gray_key(name: ConfigName<'_>, gray: &str) -> Bytes {
    let mut writer = Writer::with_capacity(64 + gray.len());
    write_config_name(name, &mut writer);
    writer.text(gray);
    writer.finish().into()
}

pub fn read_config_key(key: &[u8]) -> Result<ConfigName<'_>, DecodeError> {
    let mut reader = Reader::new(key);
    let name = read_config_name(&mut reader)?;
    reader.finish()?;
    Ok(name)
}

pub fn read_gray_key(key: &[u8]) -> Result<(ConfigName<'_>, &str), DecodeError> {
    let mut reader = Reader::new(key);
    let name = read_config_name(&mut reader)?;
    let gray = reader.text()?;
    reader.finish()?;
    Ok((name, gray))
}

fn write_variant_header(draft: &VariantParams<'_>, writer: &mut Writer) {
    writer.u64(draft.id);
    writer.u64(draft.created_ms);
    writer.u64(draft.modified_ms);
    writer.raw(&draft.md5.0);
    draft.details.write(writer);
}

fn write_variant(draft: &VariantParams<'_>, writer: &mut Writer) {
    write_variant_header(draft, writer);
    writer.text(draft.content);
}

fn read_variant_header<'a>(reader: &mut Reader<'a>) -> Result<VariantParams<'a>, DecodeError> {
    Ok(VariantParams {
        id: reader.u64()?,
        created_ms: reader.u64()?,
        modified_ms: reader.u64()?,
        md5: Md5(reader.array()?),
        details: Details::read(reader)?,
        content: "",
    })
}

fn read_variant<'a>(reader: &mut Reader<'a>) -> Result<VariantParams<'a>, DecodeError> {
    let header = read_variant_header(reader)?;
    Ok(VariantParams { content: reader.text()?, ..header })
}

pub fn config_record(name: ConfigName<'_>, draft: &VariantParams<'_>) -> Record {
    let mut writer = value_writer(draft.content.len() + draft.details.schema.len() + 128);
    write_variant(draft, &mut writer);
    put(Table::Config, config_key(name), writer)
}

pub fn read_config(value: &[u8]) -> Result<Variant, DecodeError> {
    let mut reader = open_value(value)?;
    let draft = read_variant(&mut reader)?;
    reader.finish()?;
    Ok(Variant::new(&draft, None))
}

pub fn gray(name: ConfigName<'_>, gray: &str, rule: Rule<'_>, draft: &VariantParams<'_>) -> Record {
    let mut writer = value_writer(draft.content.len() + draft.details.schema.len() + 192);
    rule.write(&mut writer);
    write_variant(draft, &mut writer);
    put(Table::Gray, gray_key(name, gray), writer)
}

pub fn read_gray(name: &str, value: &[u8]) -> Result<Gray, DecodeError> {
    let mut reader = open_value(value)?;
    let rule = Rule::read(&mut reader)?;
    let draft = read_variant(&mut reader)?;
    reader.finish()?;
    Ok(Gray::new(name, rule, &draft))
}

/// The key of a history row. It is big-endian, so that keys sort by row number.
pub fn history_key(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

pub fn read_history_key(key: &[u8]) -> Result<u64, DecodeError> {
    let key = key.try_into().map_err(|_| "a history key that is not a number")?;
    Ok(u64::from_be_bytes(key))
}

/// Encodes a history row. Returns its record, its content record unless the content is stored
/// elsewhere, and their total size.
pub fn history_records(number: u64, row: &Row<'_>) -> (Record, Option<Record>, RowSize) {
    let draft = &row.draft;
    let mut writer = Writer::with_capacity(draft.details.schema.len() + row.comment.len() + 256);
    writer.u8(if row.comment.is_empty() { HISTORY_VERSION } else { COMMENTED_HISTORY_VERSION });
    writer.u8(row.operation as u8);
    writer.u64(row.at_ms);
    write_config_name(row.name, &mut writer);
    writer.text(row.source_user);
    writer.text(row.source_ip);
    match &row.gray {
        None => writer.u8(0),
        Some((gray, rule)) => {
            writer.u8(1);
            writer.text(gray);
            rule.write(&mut writer);
        }
    }
    write_variant_header(draft, &mut writer);
    let key = history_key(number);
    let content_record = match row.operation {
        Operation::Insert => {
            writer.u8(0);
            None
        }
        Operation::Update | Operation::Delete => {
            writer.u8(1);
            writer.u64(draft.content.len() as u64);
            let mut content = value_writer(draft.content.len());
            content.raw(draft.content.as_bytes());
            Some(put(Table::HistoryRow, key.clone(), content))
        }
    };
    if !row.comment.is_empty() {
        writer.text(row.comment);
    }
    let content_bytes = content_record.as_ref().map(|_| draft.content.len());
    let row = put(Table::History, key, writer);
    let size = row_size(row.value.as_deref().unwrap_or_default(), content_bytes);
    (row, content_record, size)
}

fn row_size(row: &[u8], content_bytes: Option<usize>) -> RowSize {
    const KEY_BYTES: usize = size_of::<u64>();
    let content_size = content_bytes.map_or(0, |content| KEY_BYTES + 1 + content);
    RowSize::new(KEY_BYTES + row.len() + content_size, content_bytes.is_some())
}

/// Decodes the record of a history row. Returns the row, the location of its content, and its size.
/// The row's content is empty unless it is inline.
pub fn read_history(value: &[u8]) -> Result<(Row<'_>, ContentLocation, RowSize), DecodeError> {
    let mut reader = Reader::new(value);
    let version = reader.u8()?;
    if !matches!(version, VERSION | HISTORY_VERSION | COMMENTED_HISTORY_VERSION) {
        return Err("unsupported record version");
    }
    let mut row = Row {
        operation: Operation::from_u8(reader.u8()?)?,
        at_ms: reader.u64()?,
        name: read_config_name(&mut reader)?,
        source_user: reader.text()?,
        source_ip: reader.text()?,
        comment: "",
        gray: match reader.u8()? {
            0 => None,
            1 => Some((reader.text()?, Rule::read(&mut reader)?)),
            _ => return Err("an invalid flag for the gray variant of a history row"),
        },
        draft: read_variant_header(&mut reader)?,
    };
    let (location, content_bytes) = if version == VERSION {
        row.draft.content = reader.text()?;
        (ContentLocation::Inline, None)
    } else {
        match reader.u8()? {
            0 => (ContentLocation::After, None),
            1 => {
                let bytes = usize::try_from(reader.u64()?)
                    .map_err(|_| "a length exceeds the address space")?;
                (ContentLocation::Separate, Some(bytes))
            }
            _ => return Err("an invalid flag for the content of a history row"),
        }
    };
    if version == COMMENTED_HISTORY_VERSION {
        row.comment = reader.text()?;
    }
    reader.finish()?;
    Ok((row, location, row_size(value, content_bytes)))
}

pub fn read_content(value: &[u8]) -> Result<&str, DecodeError> {
    let reader = open_value(value)?;
    std::str::from_utf8(reader.rest()).map_err(|_| "invalid UTF-8")
}

pub fn revision_record(revision_record: u64) -> Record {
    let mut writer = value_writer(10);
    writer.u64(revision_record);
    put(Table::Global, Bytes::from_static(REVISION_KEY), writer)
}

pub fn read_revision(value: &[u8]) -> Result<u64, DecodeError> {
    let mut reader = open_value(value)?;
    let revision = reader.u64()?;
    reader.finish()?;
    Ok(revision)
}
