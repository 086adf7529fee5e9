use super::Reader;
use crate::settings::keys;
use nacre_control::timeline::writer::Limits;

pub(super) fn read(reader: &mut Reader<'_>) -> Option<Limits> {
    let retention_ms = reader.integer(&keys::TIMELINE_RETENTION) * 3_600_000;
    let bytes_max = reader.integer(&keys::TIMELINE_BYTES);
    reader.flag(&keys::TIMELINE).then_some(Limits { retention_ms, bytes_max })
}
