//! The protect threshold, at which unhealthy instances are reported as healthy.
//!
//! A linked service has instances of several origins: its own, and those of each source. Each
//! origin's threshold is compared with the healthy share of its instances, and affects only those.

use super::{Filter, ListedHost, ServiceMetadata, View, origin_of};
use crate::naming::linked::SOURCES_MAX;

const ORIGINS: usize = SOURCES_MAX + 1;

/// The origins whose threshold is reached in one client's list.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Protection([bool; ORIGINS]);

impl Protection {
    /// Whether any threshold is reached.
    pub fn is_active(self) -> bool {
        self.0.contains(&true)
    }

    /// Whether the instances of the source with this index, or for `None` the service's own, are
    /// all reported as healthy.
    pub fn covers(self, source: Option<usize>) -> bool {
        self.0[origin_of(source)]
    }

    /// Whether the instance is unhealthy, but reported as healthy.
    pub(super) fn hides_failure_of(self, listed: &ListedHost) -> bool {
        !listed.host.healthy() && self.0[usize::from(listed.origin)]
    }
}

impl View {
    /// Which unhealthy instances a client with this filter receives as healthy.
    pub fn protection(&self, filter: &Filter) -> Protection {
        self.protection_of(&self.select_hosts(filter, true))
    }

    /// The first threshold that is reached in `protection`, or else the service's own.
    pub fn protect_threshold(&self, protection: Protection) -> f32 {
        let origin = protection.0.iter().position(|is_reached| *is_reached).unwrap_or(0);
        self.metadata_of(origin).map_or(0.0, |metadata| metadata.protect_threshold.max(0.0))
    }

    fn has_metadata(&self) -> bool {
        self.metadata.is_some() || self.source_metadata.is_some()
    }

    fn metadata_of(&self, origin: usize) -> Option<ServiceMetadata> {
        match origin.checked_sub(1) {
            None => self.metadata,
            Some(source) => self.source_metadata.as_ref()?[source],
        }
    }

    /// Only an origin with metadata and at least one selected instance can be protected.
    pub(super) fn protection_of(&self, selected: &[&ListedHost]) -> Protection {
        if !self.has_metadata() {
            return Protection::default();
        }

        let (mut healthy, mut total) = ([0_u32; ORIGINS], [0_u32; ORIGINS]);
        for listed in selected {
            healthy[usize::from(listed.origin)] += u32::from(listed.host.healthy());
            total[usize::from(listed.origin)] += 1;
        }

        Protection(std::array::from_fn(|origin| match self.metadata_of(origin) {
            Some(_) if total[origin] == 0 => false,
            Some(ServiceMetadata { protect_threshold }) if protect_threshold > 0.0 => {
                healthy[origin] as f32 / total[origin] as f32 <= protect_threshold
            }
            // The default, 0, only prevents a list without any healthy instance. It must not
            // bring back the dead instances that a fallback has replaced.
            Some(_) => healthy == [0; ORIGINS],
            None => false,
        }))
    }
}
