//! Listeners and routes. Only API listeners for proxyless gRPC clients are served, and they open no
//! port. Proxies define their own listeners, but may fetch their routes from nacre.

use super::resource::{Resource, UnnamedResource};
use nacre_proto::standard::Message;
use nacre_proto::xds::Any;
use nacre_proto::xds::envoy::{
    ApiListener, CONNECTION_MANAGER, ConfigSource, Empty, HttpConnectionManager, HttpFilter,
    Listener, ROUTER, Rds, Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost,
};
use std::rc::Rc;

/// A listener that uses the route configuration of the same name.
pub fn rds_listener(name: &Rc<str>) -> Rc<Resource> {
    let manager = HttpConnectionManager {
        stat_prefix: "nacre".to_owned(),
        rds: Some(Rds {
            config_source: ConfigSource::ads(),
            route_config_name: (**name).to_owned(),
        }),
        http_filters: vec![HttpFilter {
            name: "router".to_owned(),
            typed_config: Some(Any::pack(ROUTER, &Empty {})),
        }],
    };
    let manager = Any::pack(CONNECTION_MANAGER, &manager);
    let api_listener = Some(ApiListener { api_listener: Some(manager) });
    let listener = Listener { name: String::new(), api_listener };
    UnnamedResource::new(listener.encode_to_vec()).with_name(name)
}

pub fn route_all_to_cluster(cluster: &str) -> RouteConfiguration {
    let route = Route {
        r#match: Some(RouteMatch { prefix: Some(String::new()), ..RouteMatch::default() }),
        route: Some(RouteAction {
            cluster: Some(cluster.to_owned()),
            timeout: Some(Empty {}),
            ..RouteAction::default()
        }),
        ..Route::default()
    };
    let host =
        VirtualHost { name: "all".to_owned(), domains: vec!["*".to_owned()], routes: vec![route] };
    RouteConfiguration { name: String::new(), virtual_hosts: vec![host] }
}
