//! Pages of service names. Large ones are cached until a name of their group changes, so that their
//! readers share one encoding.

use super::Directory;
use crate::auth::private::HiddenItems;
use crate::budget::list_cache::ListCache;
use crate::config::sharing::Sharing;
use crate::key::ServiceKey;
use crate::limits::{NAME_PAGE_IDLE_MS, NAME_PAGE_ITEMS_MIN, NAME_PAGES_MAX};
use crate::message::call::Page;
use crate::naming::name_page::NamePage;
use crate::naming::names::ServiceNames;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

#[derive(Debug, Clone, Copy)]
pub struct PageQuery<'a> {
    pub namespace: &'a str,
    pub group: &'a str,
    pub page: Page,
    pub hidden: Option<&'a HiddenItems>,
    pub sharing: &'a Arc<Sharing>,
}

impl PageQuery<'_> {
    fn linked_names(&self) -> BTreeSet<ServiceKey> {
        let mut linked = self.sharing.linked_services(self.namespace, &|_| true);
        linked.retain(|key| key.group() == self.group);
        linked
    }
}

/// The cached pages, least recently read first.
#[derive(Debug, Default)]
pub(super) struct PageCache(Vec<CachedPage>);

#[derive(Debug)]
struct CachedPage {
    namespace: Box<str>,
    group: Box<str>,
    page: Page,
    names: Arc<NamePage>,
    /// The linked names in the list, and the latest state that is known to have exactly these.
    linked: BTreeSet<ServiceKey>,
    sharing: Weak<Sharing>,
    read_ms: u64,
}

impl PageCache {
    fn get(&mut self, now_ms: u64, query: PageQuery<'_>) -> Option<Arc<NamePage>> {
        let is_match = |it: &CachedPage| {
            it.page == query.page && *it.namespace == *query.namespace && *it.group == *query.group
        };
        let cached = self.0.remove(self.0.iter().position(is_match)?);
        let sharing = Arc::downgrade(query.sharing);
        if !cached.sharing.ptr_eq(&sharing) && cached.linked != query.linked_names() {
            return None;
        }

        let names = Arc::clone(&cached.names);
        self.0.push(CachedPage { sharing, read_ms: now_ms, ..cached });
        Some(names)
    }

    fn insert(&mut self, page: CachedPage) {
        if self.0.len() >= NAME_PAGES_MAX {
            self.0.remove(0);
        }
        self.0.push(page);
    }

    /// Drops the pages of the group that `service` has joined or left.
    pub fn invalidate(&mut self, service: &ServiceKey) {
        self.0.retain(|it| *it.namespace != *service.namespace() || *it.group != *service.group());
    }

    pub fn expire(&mut self, now_ms: u64) {
        self.0.retain(|it| now_ms < it.read_ms + NAME_PAGE_IDLE_MS);
    }
}

impl Directory {
    /// Returns a page of a group's names, with its linked services and without the hidden ones.
    pub fn name_page(
        &mut self,
        now_ms: u64,
        query: PageQuery<'_>,
        list_cache: &Arc<ListCache>,
    ) -> Arc<NamePage> {
        if query.hidden.is_some_and(|it| it.may_hide_in_group(query.group)) {
            return Arc::new(self.merge_page(query, &query.linked_names()));
        }
        if let Some(names) = self.pages.get(now_ms, query) {
            return names;
        }

        let linked = query.linked_names();
        let (start, items) = query.page.offset_and_count();
        let mut names = match self.group_names(query.namespace, query.group) {
            Some(own) if linked.is_empty() => own.page(start, items),
            _ => self.merge_page(PageQuery { hidden: None, ..query }, &linked),
        };
        if names.name_count() < NAME_PAGE_ITEMS_MIN && linked.is_empty() {
            return Arc::new(names);
        }

        names.keep_json_in(list_cache);
        let names = Arc::new(names);
        self.pages.insert(CachedPage {
            namespace: query.namespace.into(),
            group: query.group.into(),
            page: query.page,
            names: Arc::clone(&names),
            linked,
            sharing: Arc::downgrade(query.sharing),
            read_ms: now_ms,
        });
        names
    }

    pub(super) fn group_names(&self, namespace: &str, group: &str) -> Option<&ServiceNames> {
        self.namespaces.get(namespace)?.get(group)
    }

    fn merge_page(&self, query: PageQuery<'_>, linked: &BTreeSet<ServiceKey>) -> NamePage {
        let own = self.group_names(query.namespace, query.group);
        let mut visible: Vec<_> =
            own.into_iter().flat_map(ServiceNames::iter).chain(linked).collect();
        visible.retain(|name| query.hidden.is_none_or(|hidden| !hidden.has_service(name)));
        visible.sort();
        visible.dedup();

        let (start, items) = query.page.offset_and_count();
        let names = visible.iter().copied().skip(start).take(items).cloned();
        NamePage::from_names(visible.len(), names.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::naming::rules::NamingSettings;
    use ahash::RandomState;

    struct Fixture {
        directory: Directory,
        sharing: Arc<Sharing>,
        cache: Arc<ListCache>,
    }

    impl Fixture {
        fn new(memory_limit: u64) -> Self {
            let directory =
                Directory::new(1, RandomState::with_seed(7), &NamingSettings::default());
            let cache = Arc::new(ListCache::new(memory_limit));
            let mut fixture = Self { directory, sharing: Arc::default(), cache };
            (0..1_000).for_each(|number| fixture.set_listed("g", number, true));
            fixture
        }

        fn set_listed(&mut self, group: &str, number: u32, is_listed: bool) {
            let key = ServiceKey::from_valid("n", group, &format!("s{number:04}"));
            self.directory.update_service_name(key, is_listed, is_listed);
        }

        fn read(&mut self, page_no: i64, page_size: i64) -> Arc<NamePage> {
            let (page, sharing) = (Page { page_no, page_size }, &self.sharing);
            let query = PageQuery { namespace: "n", group: "g", page, hidden: None, sharing };
            self.directory.name_page(0, query, &self.cache)
        }
    }

    #[test]
    fn page_is_shared_until_a_name_of_its_group_changes() {
        let mut fixture = Fixture::new(1 << 30);
        let first = fixture.read(2, 300);
        fixture.set_listed("other", 0, true);
        fixture.set_listed("g", 5, true);
        fixture.sharing = Arc::default();
        assert!(Arc::ptr_eq(&first, &fixture.read(2, 300)));

        for (is_listed, count, start) in [(false, 999, 301), (true, 1_000, 300)] {
            fixture.set_listed("g", 300, is_listed);
            let page = fixture.read(2, 300);
            let names: Vec<String> = serde_json::from_slice(&page.json().unwrap()).unwrap();

            assert_eq!(names, Vec::from_iter((start..start + 300).map(|it| format!("s{it:04}"))));
            assert_eq!((page.count(), *page == *first), (count, is_listed));
        }
    }

    #[test]
    fn cached_pages_are_bounded_and_expire() {
        let mut fixture = Fixture::new(1 << 30);
        for page_size in 1_000..1_100 {
            let page = fixture.read(1, page_size);
            assert_eq!(page.json(), page.json());
        }
        let page_bytes = fixture.read(1, 1_099).json().unwrap().len();
        assert_eq!(fixture.cache.bytes(), (NAME_PAGES_MAX * page_bytes) as u64);

        fixture.directory.pages.expire(NAME_PAGE_IDLE_MS);
        assert_eq!(fixture.cache.bytes(), 0);

        let mut full = Fixture::new(0);
        let page = full.read(1, 1_000);
        assert_eq!(page.json(), page.json());
        assert_eq!((full.cache.bytes(), full.cache.rejection_count()), (0, 1));
    }
}
