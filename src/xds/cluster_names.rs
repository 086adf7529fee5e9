//! The cluster names that a reconnecting proxy already uses.
//!
//! A cluster name contains the lowest port that the service had when it was first watched, so it
//! may differ after a restart and on another node. The proxy's configuration may refer to the old
//! name, so its stream keeps that name.

use super::names::ResourceNames;
use super::service_state::ServiceState;
use nacre_shards::key::ServiceKey;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

#[derive(Default)]
pub struct ClusterNames(RefCell<HashMap<ServiceKey, Vec<Rc<str>>, ahash::RandomState>>);

impl ClusterNames {
    /// Records a cluster name that the proxy received on an earlier stream.
    pub fn remember(&self, names: &ResourceNames, name: &str) {
        if let Some(key) = names.service_of_cluster(name) {
            self.0.borrow_mut().entry(key).or_default().push(name.into());
        }
    }

    pub fn name_for_service(&self, key: &ServiceKey, state: &ServiceState) -> Rc<str> {
        let mut adopted = self.0.borrow_mut();
        match adopted.get(key) {
            Some(names) if !names.contains(&state.cluster_name) => {
                return Rc::clone(names.iter().min().unwrap_or(&state.cluster_name));
            }
            // The proxy uses the name that all streams share, so its override can be dropped.
            Some(_) => _ = adopted.remove(key),
            None => {}
        }
        Rc::clone(&state.cluster_name)
    }
}
