//! Finds the configs that have changed on one server.
//!
//! The 1.x listener request reports known configs whose MD5 has changed. New configs are found by
//! listing a namespace when its count changes. The results are only hints: every decision re-reads
//! the config.

use crate::configs::{ListScope, Name};
use crate::http::{HttpError, Method};
use crate::parallel;
use crate::side::{PUBLIC, Server};
use nacre_proto::long_poll::{FIELD_SEPARATOR, RECORD_SEPARATOR};
use nacre_shards::config::md5::Md5;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Maximum configs per listener request, as in the SDKs.
const LISTEN_BATCH_MAX: usize = 3_000;

/// Maximum configs per namespace. Each takes about 200 bytes of memory.
const CONFIGS_MAX: u64 = 1_000_000;

pub struct ConfigScanner<'a> {
    side: &'a Server,
    cache: BTreeMap<String, HashMap<Name, Md5>>,
    /// Namespaces that are polled by listing, because listen requests fail (always on Nacos 3.2).
    polled: BTreeSet<String>,
}

impl<'a> ConfigScanner<'a> {
    pub fn new(side: &'a Server) -> Self {
        Self { side, cache: BTreeMap::new(), polled: BTreeSet::new() }
    }

    pub fn config_count(&self) -> usize {
        self.cache.values().map(HashMap::len).sum()
    }

    pub fn cached_md5(&self, name: &Name) -> Option<Md5> {
        self.cache.get(&name.namespace)?.get(name).copied()
    }

    pub fn update_md5(&mut self, name: &Name, md5: Option<Md5>) {
        let Some(cache) = self.cache.get_mut(&name.namespace) else { return };
        match md5 {
            Some(md5) => cache.insert(name.clone(), md5),
            None => cache.remove(name),
        };
    }

    /// Lists a namespace if `is_due` or if its config count changed. Returns the changed configs.
    ///
    /// # Errors
    /// Fails if a request fails or the namespace has more than [`CONFIGS_MAX`] configs.
    pub fn rescan(&mut self, namespace: &str, is_due: bool) -> Result<Vec<Name>, HttpError> {
        let count = self.side.config_page(namespace, 1, 1)?.1;
        if count > CONFIGS_MAX {
            return Err(HttpError::permanent(format!("more than {CONFIGS_MAX} configs")));
        }
        let is_same = self.cache.get(namespace).is_some_and(|cache| cache.len() as u64 == count);
        let is_polled = self.polled.remove(namespace);
        if is_same && !is_due && !is_polled {
            return Ok(Vec::new());
        }
        let mut listed = HashMap::new();
        self.side.for_each_config_page(namespace, ListScope::Visible, &mut |rows, _| {
            listed.extend(rows.into_iter().map(|row| (row.name, row.md5)));
            Ok::<(), HttpError>(())
        })?;
        let before = self.cache.remove(namespace).unwrap_or_default();
        let names = listed.keys().chain(before.keys());
        let changed = names.filter(|name| listed.get(name) != before.get(name)).cloned().collect();
        self.cache.insert(namespace.to_owned(), listed);
        Ok(changed)
    }

    /// Sends listener requests, and returns the configs whose MD5 differs from the cached one.
    pub fn poll_changed(&mut self, jobs: usize) -> Vec<Name> {
        let listened = self.cache.iter().filter(|(id, _)| !self.polled.contains(*id));
        let cached: Vec<Vec<_>> = listened.map(|(_, cache)| cache.iter().collect()).collect();
        let batches: Vec<_> =
            cached.iter().flat_map(|cached| cached.chunks(LISTEN_BATCH_MAX)).collect();
        let side = self.side;
        let mut changed = Vec::new();
        for (batch, names) in
            batches.iter().zip(parallel::map(&batches, jobs, |it| query_listener(side, it)))
        {
            match names {
                Ok(names) => changed.extend(names),
                // Fall back to listing the namespace, which reports the error if it persists.
                Err(_) => self.polled.extend([batch[0].0.namespace.clone()]),
            }
        }
        changed
    }
}

/// Sends a config listener request that returns immediately with the changed configs.
fn query_listener(side: &Server, cached: &[(&Name, &Md5)]) -> Result<Vec<Name>, HttpError> {
    let mut request = String::new();
    for (Name { namespace, group, data_id }, md5) in cached {
        request.push_str(&format!(
            "{data_id}{FIELD_SEPARATOR}{group}{FIELD_SEPARATOR}{}",
            md5.to_hex()
        ));
        let (_, tenant) = side.namespace_param(namespace);
        if !tenant.is_empty() {
            request.push(FIELD_SEPARATOR);
            request.push_str(tenant);
        }
        request.push(RECORD_SEPARATOR);
    }
    let headers = [("Long-Pulling-Timeout", "30000"), ("Long-Pulling-Timeout-No-Hangup", "true")];
    let pairs = [("Listening-Configs", request.as_str())];
    let response = side.http.call_raw(Method::Post, "/v1/cs/configs/listener", &pairs, &headers)?;
    let response = nacre_transport::http1::form::decode(response.trim_ascii());
    let response =
        response.map_err(|_| HttpError::no_response("invalid response to a listening request"))?;
    Ok(response.split(RECORD_SEPARATOR).filter_map(parse_changed_name).collect())
}

fn parse_changed_name(line: &str) -> Option<Name> {
    let mut words = line.split(FIELD_SEPARATOR);
    let (data_id, group) = (words.next()?, words.next()?);
    let namespace = words.next().filter(|tenant| !tenant.is_empty()).unwrap_or(PUBLIC);
    Some(Name {
        namespace: namespace.to_owned(),
        group: group.to_owned(),
        data_id: data_id.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listener_response_is_parsed_into_config_names() {
        let name = |namespace: &str| Name {
            namespace: namespace.to_owned(),
            group: "G".to_owned(),
            data_id: "a".to_owned(),
        };
        let read: Vec<_> = "a\u{2}G\u{1}a\u{2}G\u{2}dev\u{1}".split(RECORD_SEPARATOR).collect();
        let read: Vec<_> = read.into_iter().filter_map(parse_changed_name).collect();
        assert_eq!(read, [name(PUBLIC), name("dev")]);
    }
}
