//! The names under which services are resources: those of Nacos, and shorter ones.
//!
//! | Name | Resource |
//! |---|---|
//! | `outbound\|8080\|\|orders.DEFAULT-GROUP.public.nacos` | cluster and endpoints, as in Nacos |
//! | `orders.DEFAULT-GROUP.public_route_config` | routes, as in Nacos |
//! | `orders.DEFAULT-GROUP.public`, with `.nacos` or without | any |
//! | `orders` | any, of the default group and namespace |

use nacre_shards::key::{DEFAULT_GROUP, PUBLIC, ServiceKey};

/// How Nacos writes its default group in names of hosts, which have no underscore.
const DEFAULT_GROUP_SHOWN: &str = "DEFAULT-GROUP";

/// Ends the names of routes.
const ROUTES: &str = "_route_config";

/// A dot in the name of a group: dots separate the parts.
const DOT: &str = "%2E";

/// Makes and reads names.
#[derive(Debug, Clone)]
pub struct Names {
    /// The domain that all hosts are in, with a dot before it.
    domain: Box<str>,
}

/// What a name of routes leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The cluster that a proxy has of a service, whose name contains a port.
    OfProxy,
    /// The cluster without a port in its name.
    Plain,
}

impl Names {
    /// `suffix` is the setting `nacos.istio.domain.suffix`.
    pub fn new(suffix: &str) -> Self {
        Self { domain: format!(".{suffix}").into() }
    }

    /// `service.group.namespace.nacos`
    pub fn host(&self, key: &ServiceKey) -> String {
        let group = match key.group() {
            DEFAULT_GROUP => DEFAULT_GROUP_SHOWN.to_owned(),
            group => group.replace('.', DOT),
        };
        format!("{}.{group}.{}{}", key.service(), key.namespace(), self.domain)
    }

    /// The cluster of a service, as proxies that ask for all get it.
    pub fn cluster(&self, key: &ServiceKey, port: u16) -> String {
        format!("outbound|{port}||{}", self.host(key))
    }

    /// The service that a name means.
    pub fn service(&self, name: &str) -> Option<ServiceKey> {
        let name = match name.strip_prefix("outbound|") {
            Some(rest) => {
                let (port, host) = rest.split_once("||")?;
                port.parse::<u16>().ok()?;
                host
            }
            None => name.strip_suffix(ROUTES).unwrap_or(name),
        };
        let name = name.strip_suffix(&*self.domain).unwrap_or(name);
        let mut parts = name.rsplitn(3, '.');
        let (last, group, service) = (parts.next(), parts.next(), parts.next());
        let (namespace, group, service) = match (last, group, service) {
            (Some(namespace), Some(group), Some(service)) => (namespace, group, service),
            // A name with one dot is that of a service: group and namespace come together.
            _ => (PUBLIC, DEFAULT_GROUP, name),
        };
        let group = match group {
            DEFAULT_GROUP_SHOWN => DEFAULT_GROUP.to_owned(),
            group => group.replace(DOT, "."),
        };
        let is_short = [namespace, &group, service].iter().all(|part| part.len() <= 2_048);
        let is_whole = [namespace, &group, service].iter().all(|part| !part.trim().is_empty());
        ServiceKey::new(namespace, &group, service).ok().filter(|_| is_short && is_whole)
    }

    /// Which cluster routes of this name lead to.
    pub fn target(&self, routes: &str) -> Target {
        if routes.ends_with(ROUTES) { Target::OfProxy } else { Target::Plain }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_leads_back_to_its_service() {
        let names = Names::new("nacos");
        for (namespace, group, service) in [
            (PUBLIC, DEFAULT_GROUP, "orders"),
            ("test-1", "shop.eu_1", "com.example.Orders"),
            (PUBLIC, "g", "providers:com.example.Orders:1.0:"),
        ] {
            let key = ServiceKey::new(namespace, group, service).unwrap();
            assert_eq!(names.service(&names.host(&key)), Some(key.clone()));
            assert_eq!(names.service(&names.cluster(&key, 8080)), Some(key.clone()));
            let short = names.host(&key).replace(".nacos", "");
            assert_eq!(names.service(&format!("{short}{ROUTES}")), Some(key));
        }
    }

    #[test]
    fn names_are_those_of_nacos() {
        let (names, key) =
            (Names::new("nacos"), ServiceKey::new(PUBLIC, DEFAULT_GROUP, "orders").unwrap());
        let cluster = "outbound|8080||orders.DEFAULT-GROUP.public.nacos";
        assert_eq!(names.cluster(&key, 8080), cluster);
        assert_eq!(names.service("orders"), Some(key));
    }

    #[test]
    fn what_is_no_name_means_no_service() {
        let names = Names::new("nacos");
        let long = "x".repeat(70_000);
        for name in ["", "..", "a..public", "outbound|x||a", "outbound|80|v1|a", &long] {
            assert_eq!(names.service(name), None, "{name:.20}");
        }
    }
}
