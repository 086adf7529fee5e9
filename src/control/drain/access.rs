//! What the caller of a drain may write.

use super::stored::label;
use crate::caller::Caller;
use crate::context::Context;
use crate::lookups::load_namespaces;
use nacre_proto::code::Code;
use nacre_shards::auth::Action;
use nacre_shards::auth::denial::describe_missing;
use nacre_shards::auth::resource::for_service;
use nacre_shards::key::{PUBLIC, ServiceKey};
use nacre_shards::message::result::{CallError, ErrorKind};
use nacre_shards::naming::maintenance::Scope;
use std::collections::BTreeSet;

/// Bounds the size of a stored rule. Valid namespace IDs are shorter.
const NAMESPACE_BYTES_MAX: usize = 256;

/// The services at an address, by the caller's permission.
pub(super) struct Access<'a> {
    pub caller: &'a dyn Caller,
    pub allowed: Vec<ServiceKey>,
    denied: Vec<ServiceKey>,
}

impl<'a> Access<'a> {
    pub fn new(caller: &'a dyn Caller) -> Self {
        Self { caller, allowed: Vec::new(), denied: Vec::new() }
    }

    /// Checks the permission that an edit of the service needs, and records the result.
    pub async fn authorize(&mut self, key: &ServiceKey) -> Result<bool, CallError> {
        let may_write = self.caller.may_write(key).await?;
        let list = if may_write { &mut self.allowed } else { &mut self.denied };
        list.push(key.clone());
        Ok(may_write)
    }

    /// The denied services that the caller may read.
    pub fn denied_labels(&self) -> Vec<String> {
        self.denied
            .iter()
            .filter(|key| self.caller.may_read(&for_service(key)))
            .map(label)
            .collect()
    }

    pub fn denied_error(&self) -> Option<CallError> {
        let key =
            self.denied.iter().find(|key| self.caller.may_see_clients_of(&for_service(key)))?;
        let missing = describe_missing(Action::Write, &for_service(key));
        let text = format!("no permission to write {}. {missing}", label(key));
        Some(CallError::new(ErrorKind::Forbidden, Code::AccessDenied, text))
    }

    /// The namespaces, within `namespace`, in which the caller may write every service. They
    /// include those that were never created, if the host `ip` has instances or rules there.
    pub async fn writable_scopes(
        &self,
        cx: &Context,
        namespace: Option<&str>,
        ip: &str,
    ) -> Result<Vec<Scope>, CallError> {
        // A policy service may allow a namespace, and deny one of its services.
        let is_writable = |scope: &Scope| {
            self.caller.may_write_all(scope.namespace())
                && !self.denied.iter().any(|key| scope.covers(key))
        };
        if namespace.is_none() && is_writable(&Scope::All) {
            return Ok(vec![Scope::All]);
        }

        if namespace.is_some_and(|it| it.len() > NAMESPACE_BYTES_MAX) {
            return Err(CallError::invalid("'namespaceId' is too long"));
        }

        let mut names = BTreeSet::from([namespace.unwrap_or(PUBLIC).to_owned()]);
        if namespace.is_none() {
            names.extend(load_namespaces(cx).await?.into_iter().map(|(id, ..)| id.into_string()));
            names.extend(self.allowed.iter().map(|key| key.namespace().to_owned()));

            let table = cx.tables.services().maintenance();
            let with_rules = table.rules(ip).iter().filter_map(|rule| rule.scope.namespace());
            names.extend(with_rules.map(str::to_owned));
        }

        let scopes = names.into_iter().map(|namespace| Scope::Namespace { namespace });
        Ok(scopes.filter(is_writable).collect())
    }
}
