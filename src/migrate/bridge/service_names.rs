//! Lists the services whose instances the bridge compares.

use crate::http::HttpError;
use crate::services::ServiceName;
use crate::side::Server;
use std::collections::BTreeSet;

const SERVICES_MAX: usize = 50_000;

#[derive(Debug, Clone, Default)]
pub struct ServiceNames {
    pub names: BTreeSet<ServiceName>,
    pub failures: Vec<String>,
    /// The server has listed its namespaces at least once.
    pub is_listed: bool,
}

impl ServiceNames {
    /// Lists the services again. A namespace whose listing fails keeps its previous service names.
    pub fn relisted(&self, side: &Server, extra_namespaces: &[String]) -> Self {
        let failure =
            |what: &str, error: &HttpError| format!("{what} on {}: {error}", side.http.base_url());
        let listed = side.list_namespaces().and_then(|all| Ok((all, side.service_namespaces()?)));
        let (created, mut ids) = match listed {
            Ok(listed) => listed,
            Err(error) => {
                return Self { failures: vec![failure("namespaces", &error)], ..self.clone() };
            }
        };
        ids.extend(created.into_iter().map(|it| it.id).chain(extra_namespaces.iter().cloned()));
        let mut fresh = Self { is_listed: true, ..Self::default() };
        for id in ids {
            let listed = side.list_services(&id).and_then(|names| {
                let fits = fresh.names.len() + names.len() <= SERVICES_MAX;
                let too_many =
                    || HttpError::permanent(format!("more than {SERVICES_MAX} services"));
                fits.then_some(names).ok_or_else(too_many)
            });
            match listed {
                Ok(names) => fresh.names.extend(names),
                Err(error) => {
                    fresh.names.extend(self.names.iter().filter(|it| it.namespace == id).cloned());
                    fresh.failures.push(failure(&format!("services of namespace {id}"), &error));
                }
            }
        }
        fresh
    }
}
