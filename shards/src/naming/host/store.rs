//! Stores the metadata that the instances of a service repeat once, and accounts for their memory.
//!
//! The first two consecutive instances with similar metadata create a *base*. They and later
//! instances then store only a [`Patch`] of it. A base is freed with its last instance.

use super::Host;
use super::text::{Patch, PatchedText, Text};
use std::sync::Arc;

/// Shorter metadata is not shared, because a patch has a fixed cost of about 100 bytes.
const SHARED_BYTES_MIN: usize = 256;

/// Maximum bases of a service. Further instances use the closest one, or keep their own metadata.
const BASES_MAX: usize = 8;

/// A patch is *small* up to the metadata's size divided by this. No better base is sought for it.
const SMALL_PATCH_DIVISOR: usize = 16;

/// Memory of an instance besides its strings: its records in the publication and in the view, the
/// allocator's rounding, and its part of the compressed list.
const INSTANCE_BYTES: usize = 224;

/// The shared metadata and the total size of one service's ephemeral instances.
#[derive(Debug, Default)]
pub struct HostStore {
    bases: Vec<Base>,
    totals: HostTotals,
}

#[derive(Debug)]
struct Base {
    metadata: Arc<str>,
    users: usize,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HostTotals {
    pub instances: usize,
    /// What the instances count against the memory budget.
    pub held_bytes: usize,
    /// The size of their strings if nothing were shared.
    pub text_bytes: usize,
}

impl HostTotals {
    /// The totals of instances as they are stored now, without their bases.
    pub fn from_hosts(hosts: &[Host]) -> Self {
        Self {
            instances: hosts.len(),
            held_bytes: hosts.iter().map(Host::held_bytes).sum(),
            text_bytes: hosts.iter().map(Host::text_len).sum(),
        }
    }
}

impl HostStore {
    pub fn totals(&self) -> HostTotals {
        self.totals
    }

    /// Adds instances, and shares their metadata. `previous` is the last one that was added before.
    pub fn add<'a>(&mut self, hosts: &'a mut [Host], mut previous: Option<&'a mut Host>) {
        for host in hosts {
            host.unshare();
            if host.metadata_bytes as usize >= SHARED_BYTES_MIN {
                self.share(host, previous);
            }

            self.totals.instances += 1;
            self.totals.held_bytes += host.held_bytes();
            self.totals.text_bytes += host.text_len();
            previous = Some(host);
        }
    }

    /// Removes instances that were added.
    pub fn remove(&mut self, hosts: &[Host]) {
        for host in hosts {
            self.totals.instances -= 1;
            self.totals.held_bytes -= host.held_bytes();
            self.totals.text_bytes -= host.text_len();
            self.release_base(host);
        }
    }

    /// The `held_bytes` that these instances would add if they used only the existing bases.
    pub fn held_bytes_if_added(&self, hosts: &[Host]) -> usize {
        let held_bytes = |host: &Host| match self.closest_base(&host.metadata()) {
            Some((_, patch)) => host.held_bytes_with(Some(&patch)),
            None => host.held_bytes_with(None),
        };
        hosts.iter().map(held_bytes).sum()
    }

    fn share(&mut self, host: &mut Host, previous: Option<&mut Host>) {
        let metadata = host.metadata();
        let mut closest = self.closest_base(&metadata);
        let size = closest.as_ref().map_or(metadata.len(), |(_, patch)| patch.size());

        // A new version of an application gets its own base once two of its instances agree.
        if size > metadata.len() / SMALL_PATCH_DIVISOR
            && self.bases.len() < BASES_MAX
            && let Some(previous) = previous
            && let Some(patch) = previous.patch_to(&metadata, size / 2)
        {
            self.add_base(previous);
            closest = Some((self.bases.len() - 1, patch));
        }

        if let Some((index, patch)) = closest {
            self.bases[index].users += 1;
            host.set_patch(&self.bases[index].metadata, patch);
        }
    }

    /// Returns the index of the base with the smallest patch, if that saves at least half.
    fn closest_base(&self, metadata: &str) -> Option<(usize, Patch)> {
        if metadata.len() < SHARED_BYTES_MIN {
            return None;
        }

        let (mut closest, mut size_max) = (None, metadata.len() / 2);
        for (index, base) in self.bases.iter().enumerate().rev() {
            let Some(patch) = Patch::new(metadata, &base.metadata, size_max) else { continue };
            size_max = patch.size();
            closest = Some((index, patch));
            if size_max <= metadata.len() / SMALL_PATCH_DIVISOR {
                break;
            }
        }
        closest
    }

    /// Makes the metadata of a stored instance a base, with that instance as its first user.
    fn add_base(&mut self, host: &mut Host) {
        let metadata = Arc::<str>::from(host.metadata());
        self.totals.held_bytes -= host.held_bytes();
        self.release_base(host);

        host.set_patch(&metadata, Patch::identity(&metadata));
        self.totals.held_bytes += host.held_bytes() + metadata.len();
        self.bases.reserve_exact(1);
        self.bases.push(Base { metadata, users: 1 });
    }

    fn release_base(&mut self, host: &Host) {
        let Text::Patched(patched) = &host.text else { return };
        let index = self.bases.iter().position(|it| Arc::ptr_eq(&it.metadata, &patched.base));
        let index = index.expect("a stored instance uses a base of its service");

        self.bases[index].users -= 1;
        if self.bases[index].users == 0 {
            self.totals.held_bytes -= self.bases.remove(index).metadata.len();
        }
    }
}

impl Host {
    fn held_bytes(&self) -> usize {
        match &self.text {
            Text::Whole(_) => self.held_bytes_with(None),
            Text::Patched(patched) => self.held_bytes_with(Some(&patched.patch)),
        }
    }

    /// Strings that are not shared count twice, because they hardly shrink in the compressed list.
    /// All small patches count the same, so that a restarted provider can replace its instance in a
    /// full node.
    fn held_bytes_with(&self, patch: Option<&Patch>) -> usize {
        let metadata_bytes = self.metadata_bytes as usize;
        let small_bytes = metadata_bytes / SMALL_PATCH_DIVISOR;
        let stored_bytes = patch.map_or(metadata_bytes, |patch| patch.size().max(small_bytes));
        INSTANCE_BYTES + 2 * (self.text_len() - metadata_bytes + stored_bytes)
    }

    /// The patch from this instance's metadata to `metadata`, if the former is worth sharing.
    fn patch_to(&self, metadata: &str, size_max: usize) -> Option<Patch> {
        let is_long = self.metadata_bytes as usize >= SHARED_BYTES_MIN;
        is_long.then(|| Patch::new(metadata, &self.metadata(), size_max))?
    }

    /// Stores the metadata as `patch`, which must have been computed from it and `base`.
    fn set_patch(&mut self, base: &Arc<str>, patch: Patch) {
        let (start, end) = (self.address_and_id(), self.custom_json_fields());
        let mut own = String::with_capacity(start.len() + patch.literal_bytes() + end.len());
        own.push_str(start);
        patch.write_literals(&self.metadata(), &mut own);
        own.push_str(end);

        let patched = PatchedText { own: own.into(), base: Arc::clone(base), patch };
        self.text = Text::Patched(Arc::new(patched));
    }

    /// Detaches a copy of a stored instance from its base, which may no longer be accounted for.
    fn unshare(&mut self) {
        if matches!(self.text, Text::Patched(_)) {
            let text = [self.address_and_id(), &self.metadata(), self.custom_json_fields()];
            self.text = Text::Whole(text.concat().into());
        }
    }
}

#[cfg(test)]
mod tests;
