use super::{TransactionResult, evaluate, legacy_grays};
use crate::entry::ConfigRows;
use crate::legacy_schema::TableSchemas;
use crate::rows::{
    ConfigRow, NAMESPACE_COPY_AUTHOR, TenantMapping, encode_baseline, encode_ext_info, encode_rule,
    null_if_empty, stored_author,
};
use crate::session::{Session, SqlError, Value};
use crate::statements as sql;
use nacre_shards::config::attributes::ConfigAttributes;
use nacre_shards::config::details::Details;
use nacre_shards::config::entry::{Gray, Variant};
use nacre_shards::config::gray::Rule;
use nacre_shards::config::md5::Md5;
use nacre_shards::durable::answer::CommandReply;
use nacre_shards::durable::command::Command;
use nacre_shards::durable::history::Operation;
use nacre_shards::durable::query::HistoryRow;
use nacre_shards::durable::stored::{QuotaUsage, ScratchState, StoredRow};
use nacre_shards::key::{ConfigKey, ConfigName};

pub fn execute_config_command(
    session: &mut dyn Session,
    scratch: &mut ScratchState,
    tenants: TenantMapping,
    command: &Command<'_>,
) -> Result<TransactionResult, SqlError> {
    let (name, gray, quotas) = match command {
        Command::Publish(publish) => {
            (publish.name, publish.gray.map(|gray| gray.name), publish.limits.quotas)
        }
        Command::Remove(remove) => (remove.name, None, None),
        _ => return Err(SqlError::Rejected("not a config command".to_owned())),
    };
    let key = ConfigKey::new(name).map_err(|error| SqlError::Rejected(error.to_string()))?;
    let mut existing = ConfigRows::read(session, tenants, &key, true)?;
    let mut stored = vec![existing.to_stored_row()];
    let mut usage = QuotaUsage::default();
    if quotas.is_some() {
        stored.extend(super::read_capacities(session, tenants)?);
        usage = quota_usage(session, tenants, name.namespace)?;
    }
    let mut evaluation = evaluate(scratch, command, stored, usage)?;
    let is_accepted = !matches!(evaluation.reply, CommandReply::Rejected(_));
    let mut writer = ConfigWriter { session, tenants, name, history: Vec::new(), tables: None };
    if is_accepted && !existing.leftovers.is_empty() {
        writer.delete_orphaned_rows(&existing)?;
        existing = ConfigRows::read(writer.session, tenants, &key, true)?;
    }
    if let Command::Remove(remove) = command
        && is_accepted
        && evaluation.rows.is_empty()
        && !remove.gray.is_empty()
    {
        // As in Nacos, stopping a gray release also deletes a row that only the legacy tables have.
        writer.delete_legacy_gray(remove.gray)?;
    }
    let mut done = TransactionResult::new(evaluation.reply, Vec::new());
    let Some(StoredRow::Config { formal, grays, .. }) = evaluation.rows.first() else {
        // Return the current rows, so that a client whose CAS failed can read them immediately.
        return Ok(TransactionResult { entries: vec![existing], ..done });
    };
    if !command.keeps_history() {
        // Other servers detect changes by history rows, so write the rows and omit only their
        // contents.
        evaluation.history.iter_mut().for_each(|row| row.content = None);
    }
    writer.write_history(&evaluation.history, &existing)?;
    match command {
        Command::Publish(_) if gray.is_none() => {
            formal.iter().try_for_each(|formal| writer.upsert_config(formal, &existing))?;
        }
        Command::Remove(_) if formal.is_none() => {
            existing.formal_rows.iter().try_for_each(|row| writer.delete_config(row.mark.id))?;
        }
        _ => {}
    }
    for gray in grays.iter().filter(|stored| gray == Some(&*stored.name)) {
        writer.upsert_gray(gray, &existing)?;
    }
    let is_removed = |row: &&ConfigRow<Gray>| !grays.iter().any(|gray| gray.name == row.value.name);
    for row in existing.grays.iter().filter(is_removed) {
        writer.delete_gray(row.mark.id, &row.value.name)?;
    }
    done.history = writer.history;
    // Read the rows back, so that readers see the IDs and times that the database assigned.
    Ok(TransactionResult {
        entries: vec![ConfigRows::read(session, tenants, &key, false)?],
        ..done
    })
}

pub fn quota_usage(
    session: &mut dyn Session,
    tenants: TenantMapping,
    namespace: &str,
) -> Result<QuotaUsage, SqlError> {
    let mut rows = session.read(sql::CONFIG_COUNTS, &[namespace.into()])?;
    let Some(row) = rows.first_mut() else { return Ok(QuotaUsage::default()) };
    let [all, own, empty] =
        [row.next_number(), row.next_number(), row.next_number()].map(|n| n as usize);
    // If the default namespace is stored under both `''` and `public`, most configs have two rows.
    let total = if tenants.both { all - empty.min(all) } else { all };
    Ok(QuotaUsage { total, in_namespace: own })
}

struct ConfigWriter<'a> {
    session: &'a mut dyn Session,
    tenants: TenantMapping,
    name: ConfigName<'a>,
    history: Vec<u64>,
    tables: Option<TableSchemas>,
}

impl<'a> ConfigWriter<'a> {
    /// Returns the session and the current schema, which is read once per transaction. Only gray
    /// releases need it, because their legacy tables may be dropped at any time.
    fn session_and_schema(&mut self) -> Result<(&mut dyn Session, &TableSchemas), SqlError> {
        let tables = self.tables.take().map_or_else(|| TableSchemas::read(self.session), Ok)?;
        Ok((self.session, self.tables.insert(tables)))
    }

    /// Each `tenant_id` that stores this namespace, with `src_ip` and `src_user` for its row.
    fn tenants_and_authors(&self, variant: &Variant) -> Vec<(&'a str, [Value; 2])> {
        let [one, other] = self.tenants.tenant_ids(self.name.namespace);
        let Details { source_ip, source_user, .. } = variant.details();
        let mut all = vec![(one, [source_ip.into(), stored_author(source_user).into()])];
        if other != one {
            all.push((
                other,
                [encode_baseline(variant.md5).as_str().into(), NAMESPACE_COPY_AUTHOR.into()],
            ));
        }
        all
    }

    fn upsert_config(&mut self, formal: &Variant, existing: &ConfigRows) -> Result<(), SqlError> {
        let ConfigAttributes {
            config_type,
            encrypted_data_key,
            app_name,
            tags,
            description,
            usage,
            effect,
            schema,
        } = formal.details().attributes();

        let content_values: [Value; 3] =
            [app_name.into(), (&*formal.content()).into(), formal.md5.to_hex().as_str().into()];
        let rest = [
            null_if_empty(description),
            null_if_empty(usage),
            null_if_empty(effect),
            null_if_empty(config_type),
            null_if_empty(schema),
            encrypted_data_key.into(),
        ];
        for (tenant, author_values) in self.tenants_and_authors(formal) {
            let old: Vec<_> =
                existing.formal_rows.iter().filter(|row| row.origin.tenant == tenant).collect();
            if old.is_empty() {
                let name = [self.name.data_id.into(), self.name.group.into(), tenant.into()];
                let values = [&name[..], &content_values, &author_values, &rest].concat();
                let id = self.session.write(sql::ADD_CONFIG, &values)?;
                self.replace_tags(id, ("", tags), tenant)?;
            }
            for row in old {
                let values =
                    [&content_values[..], &author_values, &rest, &[row.mark.id.into()]].concat();
                self.session.write_if_unchanged(sql::SET_CONFIG, &values)?;
                self.replace_tags(row.mark.id, (row.value.details().tags, tags), tenant)?;
            }
        }
        Ok(())
    }

    fn replace_tags(
        &mut self,
        id: u64,
        (old, tags): (&str, &str),
        tenant: &str,
    ) -> Result<(), SqlError> {
        if old == tags {
            return Ok(());
        }
        if !old.is_empty() {
            self.session.write(sql::DROP_TAGS, &[id.into()])?;
        }
        let mut written: Vec<&str> = Vec::new();
        for tag in tags.split(',').filter(|tag| !tag.is_empty()) {
            if !written.contains(&tag) {
                written.push(tag);
                let ConfigName { data_id, group, .. } = self.name;
                let values = [id.into(), tag.into(), data_id.into(), group.into(), tenant.into()];
                self.session.write(sql::ADD_TAG, &values)?;
            }
        }
        Ok(())
    }

    fn delete_config(&mut self, id: u64) -> Result<(), SqlError> {
        self.session.write_if_unchanged(sql::DROP_CONFIG, &[id.into()])?;
        self.session.write(sql::DROP_TAGS, &[id.into()]).map(drop)
    }

    /// Archives and deletes the rows that remain after another server deleted the config.
    fn delete_orphaned_rows(&mut self, existing: &ConfigRows) -> Result<(), SqlError> {
        for (slot, old, gray) in
            existing.variants().filter(|(it, ..)| existing.leftovers.contains(it))
        {
            self.save_history(&slot.tenant, old, gray, Operation::Delete, "")?;
            match gray {
                None => self.delete_config(slot.id)?,
                Some(gray) => self.delete_gray(slot.id, &gray.name)?,
            }
        }
        Ok(())
    }

    fn delete_gray(&mut self, id: u64, gray: &str) -> Result<(), SqlError> {
        self.delete_legacy_gray(gray)?;
        let (session, tables) = self.session_and_schema()?;
        if tables.exists("config_info_gray", "") {
            session.write_if_unchanged(sql::DROP_GRAY, &[id.into()])?;
        }
        Ok(())
    }

    fn delete_legacy_gray(&mut self, gray: &str) -> Result<(), SqlError> {
        let (name, tenants) = (self.name, self.tenants.tenant_ids(self.name.namespace));
        let (session, tables) = self.session_and_schema()?;
        tenants.into_iter().try_for_each(|namespace| {
            legacy_grays::remove(session, tables, ConfigName { namespace, ..name }, gray)
        })
    }

    fn upsert_gray(&mut self, gray: &Gray, existing: &ConfigRows) -> Result<(), SqlError> {
        let variant = &gray.variant;
        let details = variant.details();
        for (tenant, author_values) in self.tenants_and_authors(variant) {
            let name = ConfigName { namespace: tenant, ..self.name };
            let (session, tables) = self.session_and_schema()?;
            legacy_grays::upsert(session, tables, name, gray, &author_values)?;
            let [ip, user] = author_values;
            let gray_values: [Value; 7] = [
                encode_rule(gray.rule()).as_str().into(),
                details.app_name.into(),
                (&*variant.content()).into(),
                variant.md5.to_hex().as_str().into(),
                ip,
                user,
                details.encrypted_data_key.into(),
            ];
            let is_target =
                |row: &&ConfigRow<Gray>| row.origin.tenant == tenant && row.value.name == gray.name;
            let old: Vec<_> = existing.grays.iter().filter(is_target).collect();
            if old.is_empty() {
                let name =
                    [self.name.data_id, self.name.group, tenant, &gray.name].map(Value::from);
                self.session.write(sql::ADD_GRAY, &[&name[..], &gray_values].concat())?;
            }
            for row in old {
                let values = [&gray_values[..], &[row.mark.id.into()]].concat();
                self.session.write_if_unchanged(sql::SET_GRAY, &values)?;
            }
        }
        Ok(())
    }

    /// Writes history rows with the replaced content. The default namespace has two `tenant_id`
    /// values and each server reads only one, so the other gets a copy. Replaced config rows whose
    /// content differs from the history row are archived too.
    fn write_history(
        &mut self,
        rows: &[HistoryRow],
        existing: &ConfigRows,
    ) -> Result<(), SqlError> {
        let [tenant, other] = self.tenants.tenant_ids(self.name.namespace);
        for row in rows {
            let gray = row.gray.as_ref().map(|gray| {
                let (kind, expression) = (gray.kind, &*gray.expression);
                (&*gray.name, Rule { kind, expression, priority: gray.priority })
            });
            let revision = HistoryEntry {
                id: row.id,
                tenant,
                content: row.content.as_deref().unwrap_or_default(),
                md5: row.md5,
                details: row.details.unpack(),
                source: [&row.source_ip, stored_author(&row.source_user)],
                comment: &row.comment,
                operation: row.operation,
                gray,
            };
            self.add_history(&revision)?;
            let (name, mut copy_id) = (gray.map(|(name, _)| name), Some(row.id));
            for (slot, old, gray) in
                existing.variants().filter(|(it, ..)| it.gray.as_deref() == name)
            {
                if slot.tenant != tenant {
                    copy_id = (old.md5 == row.md5).then_some(slot.id);
                }
                if old.md5 != row.md5 {
                    self.save_history(&slot.tenant, old, gray, row.operation, &row.source_ip)?;
                }
            }
            if let Some(id) = copy_id.filter(|_| other != tenant) {
                let by = [&*row.source_ip, NAMESPACE_COPY_AUTHOR];
                self.add_history(&HistoryEntry {
                    id,
                    tenant: other,
                    source: by,
                    comment: "",
                    ..revision
                })?;
            }
        }
        Ok(())
    }

    /// Copies a config row into the history table, with [`NAMESPACE_COPY_AUTHOR`] as the author.
    fn save_history(
        &mut self,
        tenant: &str,
        old: &Variant,
        gray: Option<&Gray>,
        operation: Operation,
        source_ip: &str,
    ) -> Result<(), SqlError> {
        self.add_history(&HistoryEntry {
            id: old.id,
            tenant,
            content: &old.content(),
            md5: old.md5,
            details: old.details(),
            source: [source_ip, NAMESPACE_COPY_AUTHOR],
            comment: "",
            operation,
            gray: gray.map(|gray| (&*gray.name, gray.rule())),
        })
    }

    fn add_history(&mut self, revision: &HistoryEntry<'_>) -> Result<(), SqlError> {
        let HistoryEntry {
            id,
            tenant,
            content,
            md5,
            details,
            source: by,
            comment,
            operation,
            gray,
        } = *revision;
        // Nacos before 2.5 keeps no history of gray releases, and would mistake the row for a
        // change of the formal config.
        if gray.is_some() && !self.session_and_schema()?.1.exists("his_config_info", "publish_type")
        {
            return Ok(());
        }
        let values = [
            id.into(),
            self.name.data_id.into(),
            self.name.group.into(),
            tenant.into(),
            details.app_name.into(),
            content.into(),
            md5.to_hex().as_str().into(),
            by[0].into(),
            by[1].into(),
            operation.letter().into(),
            if gray.is_some() { "gray" } else { "formal" }.into(),
            gray.map_or("", |(name, _)| name).into(),
            encode_ext_info(&details, gray, comment).as_str().into(),
            details.encrypted_data_key.into(),
        ];
        self.history.push(self.session.write(sql::ADD_HISTORY, &values)?);
        Ok(())
    }
}

struct HistoryEntry<'a> {
    id: u64,
    tenant: &'a str,
    content: &'a str,
    md5: Md5,
    details: Details<'a>,
    /// The values of the `src_ip` and `src_user` columns.
    source: [&'a str; 2],
    comment: &'a str,
    operation: Operation,
    gray: Option<(&'a str, Rule<'a>)>,
}
