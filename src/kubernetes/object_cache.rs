//! The cached objects of a Kubernetes cluster.

use super::objects::{
    ConfigMapOrSecret, DynamicConfig, EndpointSlice, Kind, Object, Service, ServiceDiscovery,
};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// Cached Kubernetes objects, by kind and `namespace/name` key.
#[derive(Debug, Default)]
pub struct ObjectCache {
    objects: BTreeMap<(Kind, String), Object>,
    /// The EndpointSlices of each Service. They may arrive before the Service itself.
    slices_by_service: BTreeMap<String, BTreeSet<String>>,
}

impl ObjectCache {
    fn get(&self, kind: Kind, key: &str) -> Option<&Object> {
        self.objects.get(&(kind, key.to_owned()))
    }

    pub fn service(&self, key: &str) -> Option<&Service> {
        match self.get(Kind::Service, key)? {
            Object::Service(service) => Some(service),
            _ => None,
        }
    }

    pub fn slices(&self, service: &str) -> impl Iterator<Item = &EndpointSlice> {
        let keys = self.slices_by_service.get(service).into_iter().flatten();
        keys.filter_map(|key| match self.get(Kind::EndpointSlice, key)? {
            Object::EndpointSlice(slice) => Some(slice),
            _ => None,
        })
    }

    pub fn dynamic_config(&self, key: &str) -> Option<&DynamicConfig> {
        match self.get(Kind::DynamicConfig, key)? {
            Object::DynamicConfig(configuration) => Some(configuration),
            _ => None,
        }
    }

    pub fn key_value_object(&self, kind: Kind, key: &str) -> Option<&ConfigMapOrSecret> {
        match self.get(kind, key)? {
            Object::ConfigMap(data) | Object::Secret(data) => Some(data),
            _ => None,
        }
    }

    pub fn service_discoveries(&self) -> impl Iterator<Item = &ServiceDiscovery> {
        self.list(Kind::ServiceDiscovery, None).filter_map(|object| match object {
            Object::ServiceDiscovery(discovery) => Some(discovery),
            _ => None,
        })
    }

    pub fn list<'a>(
        &'a self,
        kind: Kind,
        namespace: Option<&'a str>,
    ) -> impl Iterator<Item = &'a Object> {
        let start = namespace.map_or(String::new(), |name| format!("{name}/"));
        let from = self.objects.range((kind, start.clone())..);
        let is_within = move |(other_kind, key): &(Kind, String)| {
            *other_kind == kind && key.starts_with(&start)
        };
        from.take_while(move |(key, _)| is_within(key)).map(|(_, object)| object)
    }

    pub fn put(&mut self, object: Object, affected: &mut BTreeSet<String>) {
        let (kind, key) = (object.kind(), object.metadata().key());
        if self.get(kind, &key) == Some(&object) {
            return;
        }
        self.remove(kind, &key, affected);
        if let Object::EndpointSlice(slice) = &object
            && let Some(service) = slice.service_key()
        {
            self.slices_by_service.entry(service).or_default().insert(key.clone());
        }
        self.mark_affected(&object, affected);
        self.objects.insert((kind, key), object);
    }

    pub fn remove(&mut self, kind: Kind, key: &str, affected: &mut BTreeSet<String>) {
        let Some(object) = self.objects.remove(&(kind, key.to_owned())) else { return };
        if let Object::EndpointSlice(slice) = &object
            && let Some(service) = slice.service_key()
            && let Entry::Occupied(mut entry) = self.slices_by_service.entry(service)
        {
            entry.get_mut().remove(key);
            if entry.get().is_empty() {
                entry.remove();
            }
        }
        self.mark_affected(&object, affected);
    }

    /// Adds the Services or `DynamicConfiguration`s that depend on `object` to `affected`.
    fn mark_affected(&self, object: &Object, affected: &mut BTreeSet<String>) {
        let metadata = object.metadata();
        let all_of = |kind| {
            let all = self.list(kind, Some(&metadata.namespace));
            all.map(|object| object.metadata().key())
        };
        match object {
            Object::Service(_) => _ = affected.insert(metadata.key()),
            // A resource's scope limits which objects other resources in its namespace may sync.
            Object::DynamicConfig(_) => {
                affected.extend(all_of(Kind::DynamicConfig).chain([metadata.key()]));
            }
            Object::EndpointSlice(slice) => affected.extend(slice.service_key()),
            Object::ServiceDiscovery(_) => affected.extend(all_of(Kind::Service)),
            Object::ConfigMap(_) | Object::Secret(_) => {
                affected.extend(all_of(Kind::DynamicConfig))
            }
        }
    }

    /// Replaces all objects of a kind in `scope`: one namespace, or all if `None`.
    pub fn replace_scope(
        &mut self,
        (kind, scope): (Kind, Option<&str>),
        objects: Vec<Object>,
        affected: &mut BTreeSet<String>,
    ) {
        let listed: BTreeSet<_> = objects.iter().map(|object| object.metadata().key()).collect();
        let cached = self.list(kind, scope).map(|object| object.metadata().key());
        let removed: Vec<String> = cached.filter(|key| !listed.contains(key)).collect();
        objects.into_iter().for_each(|object| self.put(object, affected));
        removed.iter().for_each(|key| self.remove(kind, key, affected));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::SERVICE_NAME_LABEL;

    fn service_object(namespace: &str, name: &str) -> Object {
        let mut service = Service::default();
        (service.metadata.namespace, service.metadata.name) = (namespace.into(), name.into());
        Object::Service(service)
    }

    fn slice(name: &str, service: &str, address: &str) -> Object {
        let mut slice =
            EndpointSlice { address_type: address.to_owned(), ..EndpointSlice::default() };
        (slice.metadata.namespace, slice.metadata.name) = ("n".into(), name.into());
        slice.metadata.labels.insert(SERVICE_NAME_LABEL.to_owned(), service.to_owned());
        Object::EndpointSlice(slice)
    }

    fn collect_keys(change: impl FnOnce(&mut BTreeSet<String>)) -> Vec<String> {
        let mut affected = BTreeSet::new();
        change(&mut affected);
        affected.into_iter().collect()
    }

    #[test]
    fn endpoint_slice_change_marks_its_service_for_reconciliation() {
        let mut cache = ObjectCache::default();
        assert_eq!(collect_keys(|all| cache.put(slice("a-1", "a", "x"), all)), ["n/a"]);
        assert_eq!(collect_keys(|all| cache.put(slice("a-1", "a", "x"), all)), [""; 0]);
        assert_eq!(collect_keys(|all| cache.put(slice("a-1", "a", "y"), all)), ["n/a"]);
        assert_eq!(cache.slices("n/a").count(), 1);
        assert_eq!(collect_keys(|all| cache.put(slice("a-1", "b", "y"), all)), ["n/a", "n/b"]);
        assert_eq!((cache.slices("n/a").count(), cache.slices("n/b").count()), (0, 1));
        assert_eq!(collect_keys(|all| cache.remove(Kind::EndpointSlice, "n/a-1", all)), ["n/b"]);
        assert!(cache.slices_by_service.is_empty());
    }

    #[test]
    fn listing_replaces_only_the_cached_objects_in_the_listed_namespace() {
        let mut cache = ObjectCache::default();
        let services = |names: &[(&str, &str)]| {
            names.iter().map(|(n, name)| service_object(n, name)).collect()
        };
        let list = |cache: &mut ObjectCache, scope, names: &[_]| {
            collect_keys(|all| cache.replace_scope((Kind::Service, scope), services(names), all))
        };
        assert_eq!(list(&mut cache, None, &[("m", "a"), ("n", "a")]), ["m/a", "n/a"]);
        assert_eq!(list(&mut cache, None, &[("m", "a"), ("n", "a")]), [""; 0], "nothing is new");
        assert_eq!(list(&mut cache, Some("n"), &[("n", "b")]), ["n/a", "n/b"]);
        let left = cache.list(Kind::Service, None).map(|object| object.metadata().key());
        assert_eq!(left.collect::<Vec<_>>(), ["m/a", "n/b"]);
        assert_eq!(list(&mut cache, None, &[]), ["m/a", "n/b"]);
    }

    #[test]
    fn service_discovery_resource_change_marks_its_namespace_for_reconciliation() {
        let mut cache = ObjectCache::default();
        for (namespace, name) in [("m", "a"), ("n", "a"), ("n", "b"), ("n2", "a")] {
            cache.put(service_object(namespace, name), &mut BTreeSet::new());
        }
        let mut discovery = ServiceDiscovery::default();
        (discovery.metadata.namespace, discovery.metadata.name) = ("n".into(), "all".into());
        let discovery = Object::ServiceDiscovery(discovery);
        assert_eq!(collect_keys(|all| cache.put(discovery, all)), ["n/a", "n/b"]);
        assert_eq!(
            collect_keys(|all| cache.remove(Kind::ServiceDiscovery, "n/all", all)),
            ["n/a", "n/b"]
        );
    }
}
