//! Route rules that users publish as configs: a subset of Istio's `VirtualService`. Any unsupported
//! field makes the whole config invalid, because ignoring a condition would misroute requests.

use super::regex;
use nacre_proto::xds::envoy::{
    ClusterWeight, Empty, HeaderMatcher, RedirectAction, RegexMatcher, Route, RouteAction,
    RouteConfiguration, RouteMatch, StringMatcher, UInt32Value, VirtualHost, WeightedClusters,
};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_saphyr::Options;
use std::collections::BTreeMap;

/// Maximum size of a config that contains route rules. A larger config is invalid.
const RULES_BYTES_MAX: usize = 256 * 1024;

/// Limits on the number of YAML nodes and on their depth.
const NODES_MAX: usize = 16_384;
const DEPTH_MAX: usize = 16;

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct VirtualService {
    api_version: String,
    kind: String,
    #[serde(rename = "metadata")]
    _metadata: IgnoredAny,
    spec: Spec,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Spec {
    hosts: Vec<String>,
    http: Vec<Rule>,
    #[serde(default, rename = "gateways")]
    _gateways: Option<IgnoredAny>,
    #[serde(default, rename = "exportTo")]
    _export_to: Option<IgnoredAny>,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Rule {
    #[serde(default, rename = "name")]
    _name: Option<IgnoredAny>,
    /// The rule applies if any condition matches. An empty list matches every request.
    #[serde(default, rename = "match")]
    conditions: Vec<Condition>,
    #[serde(default)]
    route: Vec<WeightedDestination>,
    #[serde(default)]
    rewrite: Rewrite,
    #[serde(default)]
    redirect: Option<RedirectTo>,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Condition {
    #[serde(default, rename = "name")]
    _name: Option<IgnoredAny>,
    #[serde(default)]
    uri: Option<StringMatch>,
    #[serde(default)]
    headers: BTreeMap<String, StringMatch>,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
enum StringMatch {
    Exact(String),
    Prefix(String),
    Regex(String),
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct WeightedDestination {
    destination: Destination,
    #[serde(default)]
    weight: u32,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Destination {
    host: String,
    #[serde(default, rename = "port")]
    _port: Option<IgnoredAny>,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Rewrite {
    #[serde(default)]
    uri: String,
    #[serde(default)]
    authority: String,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct RedirectTo {
    #[serde(default)]
    uri: String,
    #[serde(default)]
    authority: String,
}

#[derive(Debug, PartialEq)]
pub struct RouteRules(Spec);

#[derive(Debug, thiserror::Error)]
pub enum RulesError {
    #[error("size is {0} bytes, the limit is {RULES_BYTES_MAX}")]
    TooLarge(usize),
    #[error(transparent)]
    Yaml(Box<serde_saphyr::Error>),
    #[error("kind is {0}, expected VirtualService")]
    Kind(String),
    #[error("apiVersion is {0}, expected networking.istio.io/v1alpha3")]
    ApiVersion(String),
    #[error("spec.hosts and spec.http must not be empty")]
    Empty,
    #[error("spec.http[{index}]: {reason}")]
    Rule { index: usize, reason: String },
}

pub fn parse(text: &str) -> Result<RouteRules, RulesError> {
    if text.len() > RULES_BYTES_MAX {
        return Err(RulesError::TooLarge(text.len()));
    }
    let document: VirtualService = serde_saphyr::from_str_with_options(text, yaml_options())
        .map_err(|error| RulesError::Yaml(error.into()))?;
    if document.kind != "VirtualService" {
        return Err(RulesError::Kind(document.kind));
    }
    if !document.api_version.starts_with("networking.istio.io/") {
        return Err(RulesError::ApiVersion(document.api_version));
    }
    let spec = document.spec;
    if spec.hosts.is_empty() || spec.http.is_empty() {
        return Err(RulesError::Empty);
    }
    for (index, rule) in spec.http.iter().enumerate() {
        rule.validate().map_err(|reason| RulesError::Rule { index, reason })?;
    }
    Ok(RouteRules(spec))
}

impl Rule {
    fn validate(&self) -> Result<(), String> {
        if self.route.is_empty() == self.redirect.is_none() {
            return Err("expected either route or redirect".to_owned());
        }
        // As in Istio, a single destination receives all traffic whatever its weight.
        let total: u64 = self.route.iter().map(|target| u64::from(target.weight)).sum();
        if self.route.len() > 1 && !(1..=u64::from(u32::MAX)).contains(&total) {
            return Err(format!("the weights add up to {total}, expected 1 to {}", u32::MAX));
        }
        for condition in &self.conditions {
            for text in condition.uri.iter().chain(condition.headers.values()) {
                if let StringMatch::Regex(pattern) = text {
                    let invalid = |error| format!("invalid regex {pattern:?}: {error}");
                    regex::validate(pattern).map_err(invalid)?;
                }
            }
            // Envoy rejects an empty header name or prefix.
            for (name, text) in &condition.headers {
                if name.is_empty()
                    || matches!(text, StringMatch::Prefix(prefix) if prefix.is_empty())
                {
                    return Err(format!("header {name:?}: the name or the prefix is empty"));
                }
            }
        }
        Ok(())
    }
}

fn yaml_options() -> Options {
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_total_scalar_bytes: RULES_BYTES_MAX,
            max_nodes: NODES_MAX,
            max_events: 2 * NODES_MAX,
            max_depth: DEPTH_MAX,
            flow_nesting_limit: DEPTH_MAX,
        },
        with_snippet: false,
    }
}

impl RouteRules {
    pub fn hosts(&self) -> &[String] {
        &self.0.hosts
    }

    pub fn destinations(&self) -> impl Iterator<Item = &str> {
        let targets = self.0.http.iter().flat_map(|rule| &rule.route);
        targets.map(|target| target.destination.host.as_str())
    }

    /// Builds an unnamed route configuration. `cluster` maps a destination to its cluster name.
    pub fn to_route_config(&self, cluster: impl Fn(&str) -> String) -> RouteConfiguration {
        let routes = self.0.http.iter().flat_map(|rule| {
            let conditions = match rule.conditions.is_empty() {
                true => &[Condition::default()][..],
                false => &rule.conditions,
            };
            let converted =
                conditions.iter().map(|condition| build_route(rule, condition, &cluster));
            converted.collect::<Vec<_>>()
        });
        let host = VirtualHost {
            name: "rules".to_owned(),
            domains: vec!["*".to_owned()],
            routes: routes.collect(),
        };
        RouteConfiguration { name: String::new(), virtual_hosts: vec![host] }
    }
}

fn build_route(rule: &Rule, condition: &Condition, cluster: &impl Fn(&str) -> String) -> Route {
    let matcher = Some(condition.to_route_match());
    if let Some(to) = &rule.redirect {
        let path = Some(to.uri.clone()).filter(|uri| !uri.is_empty());
        let redirect = RedirectAction { host_redirect: to.authority.clone(), path_redirect: path };
        return Route { r#match: matcher, redirect: Some(redirect), ..Route::default() };
    }
    let targets = rule.route.iter().filter(|target| target.weight > 0 || rule.route.len() == 1);
    let targets = targets.map(|target| ClusterWeight {
        name: cluster(&target.destination.host),
        weight: Some(UInt32Value { value: target.weight }),
    });
    let mut targets: Vec<_> = targets.collect();
    let single = if targets.len() == 1 { targets.pop().map(|it| it.name) } else { None };
    let action = RouteAction {
        cluster: single,
        weighted_clusters: Some(WeightedClusters { clusters: targets })
            .filter(|it| !it.clusters.is_empty()),
        prefix_rewrite: rule.rewrite.uri.clone(),
        host_rewrite_literal: Some(rule.rewrite.authority.clone()).filter(|it| !it.is_empty()),
        timeout: Some(Empty {}),
    };
    Route { r#match: matcher, route: Some(action), ..Route::default() }
}

impl Condition {
    fn to_route_match(&self) -> RouteMatch {
        let headers = self.headers.iter().map(|(name, text)| HeaderMatcher {
            name: name.to_ascii_lowercase(),
            string_match: Some(match text.to_exact_prefix_regex() {
                (Some(exact), ..) => StringMatcher { exact: Some(exact), ..Default::default() },
                (_, Some(prefix), _) => {
                    StringMatcher { prefix: Some(prefix), ..Default::default() }
                }
                (.., regex) => {
                    let safe_regex = regex.map(|regex| RegexMatcher { regex });
                    StringMatcher { safe_regex, ..Default::default() }
                }
            }),
        });
        let headers = headers.collect();
        let all = Some(String::new());
        match self.uri.as_ref().map(StringMatch::to_exact_prefix_regex) {
            None => RouteMatch { prefix: all, headers, ..RouteMatch::default() },
            Some((path, prefix, regex)) => {
                let safe_regex = regex.map(|regex| RegexMatcher { regex });
                RouteMatch { prefix, path, safe_regex, headers }
            }
        }
    }
}

impl StringMatch {
    fn to_exact_prefix_regex(&self) -> (Option<String>, Option<String>, Option<String>) {
        match self {
            StringMatch::Exact(text) => (Some(text.clone()), None, None),
            StringMatch::Prefix(text) => (None, Some(text.clone()), None),
            StringMatch::Regex(text) => (None, None, Some(text.clone())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "apiVersion: networking.istio.io/v1alpha3\nkind: VirtualService\n\
                        metadata: {name: orders}\nspec:\n  hosts: [orders]\n  http:\n";

    fn parse_routes(http: &str) -> Vec<Route> {
        let rules = parse(&format!("{HEAD}{http}")).expect("valid rules");
        let config = rules.to_route_config(|host| format!("to-{host}"));
        config.virtual_hosts.into_iter().flat_map(|host| host.routes).collect()
    }

    #[test]
    fn each_condition_becomes_a_route() {
        let built = parse_routes(
            "  - match:\n    - uri: {prefix: /v2}\n      headers: {Who: {exact: tester}}\n    \
             - uri: {exact: /new}\n    rewrite: {uri: /}\n    route:\n    \
             - destination: {host: next}\n  - route:\n    - destination: {host: orders}\n      \
             weight: 90\n    - destination: {host: next}\n      weight: 10\n",
        );
        assert_eq!(built.len(), 3);
        let [first, second, last] = &built[..] else { panic!("three") };
        let matcher = first.r#match.as_ref().expect("a condition");
        assert_eq!(
            (matcher.prefix.as_deref(), matcher.headers[0].name.as_str()),
            (Some("/v2"), "who")
        );
        let action = first.route.as_ref().expect("an action");
        assert_eq!((action.cluster.as_deref(), &*action.prefix_rewrite), (Some("to-next"), "/"));
        assert_eq!(second.r#match.as_ref().and_then(|it| it.path.as_deref()), Some("/new"));
        let targets = last.route.as_ref().and_then(|it| it.weighted_clusters.as_ref());
        let targets = targets.expect("two clusters").clusters.iter();
        let weights: Vec<_> =
            targets.map(|it| it.weight.as_ref().map_or(0, |it| it.value)).collect();
        assert_eq!(weights, [90, 10]);
    }

    #[test]
    fn destination_without_a_weight_gets_no_traffic() {
        let built = parse_routes(
            "  - route: [{destination: {host: a}}, {destination: {host: b}, weight: 1}]",
        );
        assert_eq!(built[0].route.as_ref().and_then(|it| it.cluster.as_deref()), Some("to-b"));
    }

    #[test]
    fn parse_errors_name_the_unsupported_field() {
        let route = "route: [{destination: {host: a}}]";
        for (http, reason) in [
            (format!("  - {route}\n    mirror: {{host: b}}\n"), "mirror"),
            (format!("  - {route}\n    match: [{{method: {{exact: GET}}}}]\n"), "method"),
            ("  - match: []\n".to_owned(), "either route or redirect"),
            (
                "  - route: [{destination: {host: a}}, {destination: {host: b}}]\n".to_owned(),
                "weights",
            ),
            (format!("  - {route}\n    match: [{{uri: {{regex: '*.js'}}}}]\n"), "invalid regex"),
            (
                format!("  - {route}\n    match: [{{headers: {{a: {{regex: '('}}}}}}]\n"),
                "invalid regex",
            ),
            ("  - route: [{destination: {host: a, subset: v1}}]\n".to_owned(), "subset"),
        ] {
            let error = parse(&format!("{HEAD}{http}")).expect_err(reason).to_string();
            assert!(error.contains(reason), "{error}");
        }
        let other = HEAD.replace("VirtualService", "Gateway") + "  - " + route;
        assert!(parse(&other).expect_err("another kind").to_string().contains("kind is Gateway"));
    }
}
