//! Long poll bodies (`http-api.md` 2.3). Requests list cached configs; responses list changed ones.

pub const FIELD_SEPARATOR: char = '\u{2}';

/// Terminates every record, including the last.
pub const RECORD_SEPARATOR: char = '\u{1}';

/// Maximum number of records of a poll: Nacos' own limit.
pub const RECORDS_MAX: usize = 10_000;

/// One record of a long poll: a config and the MD5 of the client's copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListenRecord<'a> {
    pub data_id: &'a str,
    pub group: &'a str,
    /// The MD5 of the client's copy of the config; empty if it has no copy.
    pub md5: &'a str,
    /// The config's namespace; empty if the record has none.
    pub tenant: &'a str,
}

/// Parses the URL-decoded `Listening-Configs`. Like Nacos, ignores text after the last separator.
/// Returns `None` for no or too many records, or for one that has neither three nor four fields.
pub fn parse(text: &str) -> Option<Vec<ListenRecord<'_>>> {
    let (lines, _rest) = text.rsplit_once(RECORD_SEPARATOR)?;
    let mut records = Vec::new();
    for line in lines.split(RECORD_SEPARATOR) {
        let mut fields = line.split(FIELD_SEPARATOR);
        let [data_id, group, md5] = [fields.next()?, fields.next()?, fields.next()?];
        let tenant = fields.next().unwrap_or("");
        if fields.next().is_some() || records.len() == RECORDS_MAX {
            return None;
        }
        records.push(ListenRecord { data_id, group, md5, tenant });
    }
    Some(records)
}

/// Appends the URL-encoded key of a changed config to a poll response, omitting an empty `tenant`.
pub fn write_changed_config(out: &mut String, data_id: &str, group: &str, tenant: &str) {
    write_url_encoded(out, data_id);
    out.push_str("%02");
    write_url_encoded(out, group);
    if !tenant.is_empty() {
        out.push_str("%02");
        write_url_encoded(out, tenant);
    }
    out.push_str("%01");
}

/// Appends text encoded as by Java's `URLEncoder`.
pub fn write_url_encoded(out: &mut String, text: &str) {
    out.extend(form_urlencoded::byte_serialize(text.as_bytes()));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record<'a>(
        data_id: &'a str,
        group: &'a str,
        md5: &'a str,
        tenant: &'a str,
    ) -> ListenRecord<'a> {
        ListenRecord { data_id, group, md5, tenant }
    }

    #[test]
    fn parses_records_of_real_clients() {
        let one = record("j14.yaml", "DEFAULT_GROUP", "c32ab5951a0460cb3dd1724bdc4f00f2", "");
        let text = "j14.yaml\u{2}DEFAULT_GROUP\u{2}c32ab5951a0460cb3dd1724bdc4f00f2\u{1}";
        assert_eq!(parse(text), Some(vec![one]));
        // The Python SDK sends an empty tenant field.
        let python = "j14.yaml\u{2}DEFAULT_GROUP\u{2}c32ab5951a0460cb3dd1724bdc4f00f2\u{2}\u{1}";
        assert_eq!(parse(python), Some(vec![one]));
        let two = "a\u{2}g\u{2}\u{1}b\u{2}g\u{2}m\u{2}dev\u{1}cut\u{2}off";
        assert_eq!(parse(two), Some(vec![record("a", "g", "", ""), record("b", "g", "m", "dev")]));
    }

    #[test]
    fn malformed_bodies_are_rejected() {
        for odd in
            ["", "a", "a\u{2}g\u{2}m", "\u{1}", "a\u{2}g\u{1}", "a\u{2}g\u{2}m\u{2}t\u{2}\u{1}"]
        {
            assert_eq!(parse(odd), None, "{odd:?}");
        }
        let full = "a\u{2}g\u{2}\u{1}".repeat(RECORDS_MAX);
        assert_eq!(parse(&full).map(|probes| probes.len()), Some(RECORDS_MAX));
        assert_eq!(parse(&format!("{full}a\u{2}g\u{2}\u{1}")), None);
    }

    #[test]
    fn changes_are_encoded_as_java_does() {
        let mut out = String::new();
        write_changed_config(&mut out, "j14.yaml", "DEFAULT_GROUP", "");
        write_changed_config(&mut out, "org.a:b", "g", "dev-1");
        assert_eq!(out, "j14.yaml%02DEFAULT_GROUP%01org.a%3Ab%02g%02dev-1%01");
    }
}
