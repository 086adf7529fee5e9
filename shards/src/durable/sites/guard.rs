//! Validates edits of sites and mirrors, and keeps every other writer out of a mirror. The checks
//! run when a command is applied, so no API can evade them.

use crate::config::sharing::record::{EditRequest, decode};
use crate::config::sharing::sites::{MIRROR_SOURCE, MIRRORS_MAX, Mirror, SITES_MAX, SiteEdit};
use crate::durable::command::Command;
use crate::durable::kind;
use crate::durable::naming::NamingChange;
use crate::durable::sharing::guard::{CheckResult, SharingValidator, check_limit, reject};
use crate::key::PUBLIC;
use nacre_proto::code::Code;

fn check_revision(what: &str, name: &str, stored: Option<u64>, expected: u64) -> CheckResult {
    match stored.unwrap_or(0) == expected {
        true => Ok(()),
        false => reject(Code::ResourceConflict, format!("{what} {name} has changed: try again")),
    }
}

impl SharingValidator<'_> {
    pub(in crate::durable) fn check_sites(&self, command: &Command<'_>) -> CheckResult {
        match command {
            Command::Site { edit } => {
                self.check_site_edit(&decode(edit).map_err(|_| kind::unhandled_reply())?)
            }
            Command::Batch(batch) if batch.source == MIRROR_SOURCE => {
                self.check_mirror_exists(batch.namespace)
            }
            _ if self.rules.sites.mirrors.is_empty() => Ok(()),
            _ => self.check_no_write_to_mirror(command),
        }
    }

    fn check_no_write_to_mirror(&self, command: &Command<'_>) -> CheckResult {
        let namespace = match command {
            Command::Publish(publish) => publish.name.namespace,
            Command::Remove(remove) => remove.name.namespace,
            Command::Batch(batch) => batch.namespace,
            Command::Change(change) => change.namespace(),
            Command::Naming(
                NamingChange::Register { service, .. }
                | NamingChange::Create { service, .. }
                | NamingChange::Update { service, .. }
                | NamingChange::SetCluster { service, .. }
                | NamingChange::Edit { service, .. },
            ) => service.namespace,
            Command::Sharing { request } => {
                let request: EditRequest = decode(request).map_err(|_| kind::unhandled_reply())?;
                let remedy = "it has no exports or links of its own: change its consumers instead";
                return self.check_not_a_mirror(request.edit.target_record().1, remedy);
            }
            Command::DeleteNamespace { id } => {
                return self.check_not_a_mirror(id, "delete the mirror instead");
            }
            _ => return Ok(()),
        };

        let mirror = self.rules.mirror(namespace);
        mirror.map_or(Ok(()), |mirror| reject(Code::AccessDenied, mirror.read_only_message()))
    }

    fn check_not_a_mirror(&self, namespace: &str, remedy: &str) -> CheckResult {
        let Some(mirror) = self.rules.mirror(namespace) else { return Ok(()) };
        let text = format!("namespace {namespace} is a {}; {remedy}", mirror.description());
        reject(Code::IllegalNamespace, text)
    }

    fn check_mirror_exists(&self, namespace: &str) -> CheckResult {
        match self.rules.mirror(namespace) {
            Some(_) => Ok(()),
            None => reject(Code::ResourceNotFound, format!("mirror {namespace} does not exist")),
        }
    }

    fn check_site_exists(&self, name: &str) -> CheckResult {
        match self.rules.sites.sites.contains_key(name) {
            true => Ok(()),
            false => reject(Code::ResourceNotFound, format!("site {name} does not exist")),
        }
    }

    fn check_site_edit(&self, edit: &SiteEdit) -> CheckResult {
        let all = &self.rules.sites;
        match edit {
            SiteEdit::PutSite { site } => {
                site.validate().or_else(|text| reject(Code::ParameterValidateError, text))?;

                let stored = all.sites.get(&site.name).map(|it| it.revision);
                check_revision("site", &site.name, stored, site.revision)?;
                check_limit(all.sites.len() + usize::from(stored.is_none()), SITES_MAX, "sites")
            }
            SiteEdit::DeleteSite { name } => {
                self.check_site_exists(name)?;

                let Some(mirror) = all.mirrors.values().find(|it| it.site == *name) else {
                    return Ok(());
                };
                let text = format!("mirror {} uses site {name}: delete it first", mirror.namespace);
                reject(Code::ResourceConflict, text)
            }
            SiteEdit::PutMirror { mirror } => self.check_mirror(mirror),
            SiteEdit::DeleteMirror { namespace, .. } => self.check_mirror_exists(namespace),
        }
    }

    fn check_mirror(&self, mirror: &Mirror) -> CheckResult {
        mirror.validate().or_else(|text| reject(Code::ParameterValidateError, text))?;
        self.check_site_exists(&mirror.site)?;

        let (namespace, stored) = (&mirror.namespace, self.rules.mirror(&mirror.namespace));
        check_revision("mirror", namespace, stored.map(|it| it.revision), mirror.revision)?;
        match stored {
            None => self.check_new_mirror(namespace)?,
            Some(it) if it.description() == mirror.description() => {}
            Some(it) => {
                let text = format!("namespace {namespace} is already a {}", it.description());
                reject(Code::ResourceConflict, text)?;
            }
        }

        for export in mirror.exports() {
            export.validate().or_else(|text| reject(Code::ParameterValidateError, text))?;
            if export.roles().next().is_some() {
                let text = "a mirror cannot be exported to another site".to_owned();
                reject(Code::ParameterValidateError, text)?;
            }
            self.check_export(&export)?;
        }
        Ok(())
    }

    fn check_new_mirror(&self, namespace: &str) -> CheckResult {
        let is_used = namespace == PUBLIC
            || self.namespaces.get(namespace).is_some()
            || self.config_counts.get(namespace) > 0
            || self.changes.namespaces.contains_key(namespace);
        if is_used {
            let text = format!("namespace {namespace} exists: a mirror needs a new namespace");
            return reject(Code::NamespaceAlreadyExist, text);
        }

        check_limit(self.rules.sites.mirrors.len() + 1, MIRRORS_MAX, "mirrors")
    }
}
