//! Maps services to resource names and back: Nacos' names, and shorter forms.
//!
//! | Name | Resource |
//! |---|---|
//! | `outbound\|8080\|\|orders.DEFAULT-GROUP.public.nacos` | cluster and endpoints, as in Nacos |
//! | `orders.DEFAULT-GROUP.public_route_config` | routes, as in Nacos |
//! | `orders.DEFAULT-GROUP.public`, with `.nacos` or without | any |
//! | `orders` | any, of the default group and namespace |

use nacre_shards::key::{DEFAULT_GROUP, PUBLIC, ServiceKey};

/// How Nacos writes its default group in host names, which cannot contain underscores.
const DEFAULT_GROUP_LABEL: &str = "DEFAULT-GROUP";

const ROUTES_SUFFIX: &str = "_route_config";

/// The escaped form of a group that is literally named `DEFAULT-GROUP`.
const HYPHENATED_GROUP: &str = "DEFAULT%2DGROUP";

/// The escaped form of a dot in a group or namespace, because dots separate the parts of a name.
const DOT: &str = "%2E";

/// Pairs of text that looks like an escape and its escaped form. They must be applied in order.
const ESCAPED: [(&str, &str); 3] = [("%25", "%2525"), (DOT, "%252E"), ("%2D", "%252D")];

#[derive(Debug, Clone)]
pub struct ResourceNames {
    /// The domain suffix of all host names, with a leading dot.
    domain: Box<str>,
}

/// The xDS cluster that a route configuration targets, derived from the configuration's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteTarget {
    /// The service's xDS cluster for proxies. The cluster's name contains a port.
    Proxy,
    /// The service's xDS cluster whose name has no port.
    Plain,
}

impl ResourceNames {
    /// `suffix` is the setting `nacos.istio.domain.suffix`.
    pub fn new(suffix: &str) -> Self {
        Self { domain: format!(".{suffix}").into() }
    }

    /// Returns the host name of a service: `service.group.namespace.nacos`.
    pub fn host_name(&self, key: &ServiceKey) -> String {
        let group = match key.group() {
            DEFAULT_GROUP => DEFAULT_GROUP_LABEL.to_owned(),
            DEFAULT_GROUP_LABEL => HYPHENATED_GROUP.to_owned(),
            group => escape_name_part(group),
        };
        format!("{}.{group}.{}{}", key.service(), escape_name_part(key.namespace()), self.domain)
    }

    /// The xDS cluster name under which wildcard subscriptions receive a service.
    pub fn cluster_name(&self, key: &ServiceKey, port: u16) -> String {
        format!("outbound|{port}||{}", self.host_name(key))
    }

    pub fn parse_key(&self, name: &str) -> Option<ServiceKey> {
        let name = match name.strip_prefix("outbound|") {
            Some(rest) => {
                let (port, host) = rest.split_once("||")?;
                port.parse::<u16>().ok()?;
                host
            }
            None => name.strip_suffix(ROUTES_SUFFIX).unwrap_or_else(|| without_port(name)),
        };
        let name = name.strip_suffix(&*self.domain).unwrap_or(name);
        let mut parts = name.rsplitn(3, '.');
        let (last, group, service) = (parts.next(), parts.next(), parts.next());
        let (namespace, group, service) = match (last, group, service) {
            (Some(namespace), Some(group), Some(service)) => (namespace, group, service),
            // Fewer than two dots means a bare service name: group and namespace come as a pair.
            _ => (PUBLIC, DEFAULT_GROUP, name),
        };
        let group = match group {
            DEFAULT_GROUP_LABEL => DEFAULT_GROUP.to_owned(),
            HYPHENATED_GROUP => DEFAULT_GROUP_LABEL.to_owned(),
            group => unescape(group),
        };
        let namespace = &*unescape(namespace);
        let is_short = [namespace, &group, service].iter().all(|part| part.len() <= 2_048);
        let is_complete = [namespace, &group, service].iter().all(|part| !part.trim().is_empty());
        ServiceKey::new(namespace, &group, service).ok().filter(|_| is_short && is_complete)
    }

    pub fn service_of_cluster(&self, name: &str) -> Option<ServiceKey> {
        let (port, _) = name.strip_prefix("outbound|")?.split_once("||")?;
        let port = port.parse().ok().filter(|port| *port > 0)?;
        self.parse_key(name).filter(|key| self.cluster_name(key, port) == name)
    }

    pub fn route_target(&self, routes: &str) -> RouteTarget {
        if routes.ends_with(ROUTES_SUFFIX) { RouteTarget::Proxy } else { RouteTarget::Plain }
    }
}

fn escape_name_part(part: &str) -> String {
    let escape = |part: String, (text, escaped): &(&str, &str)| part.replace(text, escaped);
    ESCAPED.iter().fold(part.to_owned(), escape).replace('.', DOT)
}

fn unescape(part: &str) -> String {
    let unescape = |part: String, (text, escaped): &(&str, &str)| part.replace(escaped, text);
    ESCAPED.iter().rev().fold(part.replace(DOT, "."), unescape)
}

/// Strips the port from a gRPC target such as `xds:///orders:8080`. Dubbo's names, which have more
/// colons, stay unchanged.
fn without_port(name: &str) -> &str {
    let Some((host, port)) = name.rsplit_once(':') else { return name };
    let is_qualified = host.matches('.').count() >= 2;
    let last_part = host.rsplit('.').next().filter(|_| is_qualified).unwrap_or(host);
    if port.parse::<u16>().is_ok() && !last_part.contains(':') { host } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xds_resource_names_parse_back_to_their_service_key() {
        let names = ResourceNames::new("nacos");
        for (namespace, group, service) in [
            (PUBLIC, DEFAULT_GROUP, "orders"),
            ("test-1", "shop.eu_1", "com.example.Orders"),
            (PUBLIC, "g", "providers:com.example.Orders:1.0:"),
            (PUBLIC, "DEFAULT-GROUP", "orders"),
            ("a.b", "DEFAULT%2DGROUP", "orders:80"),
            (PUBLIC, "a%2E.%252E%25%", "orders"),
        ] {
            let key = ServiceKey::new(namespace, group, service).unwrap();
            assert_eq!(names.parse_key(&names.host_name(&key)), Some(key.clone()));
            assert_eq!(names.parse_key(&names.cluster_name(&key, 8080)), Some(key.clone()));
            let short = names.host_name(&key).replace(".nacos", "");
            assert_eq!(names.parse_key(&format!("{short}{ROUTES_SUFFIX}")), Some(key));
        }
    }

    #[test]
    fn resource_names_use_the_nacos_format() {
        let (names, key) = (
            ResourceNames::new("nacos"),
            ServiceKey::new(PUBLIC, DEFAULT_GROUP, "orders").unwrap(),
        );
        let cluster = "outbound|8080||orders.DEFAULT-GROUP.public.nacos";
        assert_eq!(names.cluster_name(&key, 8080), cluster);
        for name in ["orders", "orders:8080", "orders.DEFAULT-GROUP.public.nacos:8080"] {
            assert_eq!(names.parse_key(name), Some(key.clone()), "{name}");
        }
        assert_eq!(names.parse_key("providers:Orders:1").unwrap().service(), "providers:Orders:1");
    }

    #[test]
    fn invalid_names_resolve_to_no_service() {
        let names = ResourceNames::new("nacos");
        let long = "x".repeat(70_000);
        for name in ["", "..", "a..public", "outbound|x||a", "outbound|80|v1|a", &long] {
            assert_eq!(names.parse_key(name), None, "{name:.20}");
        }
    }
}
