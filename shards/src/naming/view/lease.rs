//! A reference to a view that shows whether the view is still the service's latest.

use super::View;
use std::sync::{Arc, Weak};

/// Valid until the owner core drops its token. It keeps no instance list alive.
#[derive(Debug, Clone)]
pub struct ViewLease {
    view: Weak<View>,
    /// Never upgraded, so that readers cannot extend each other's leases.
    token: Weak<()>,
}

impl ViewLease {
    pub fn new(view: &Arc<View>, token: &Arc<()>) -> Self {
        Self { view: Arc::downgrade(view), token: Arc::downgrade(token) }
    }

    /// Returns the view, unless its service has changed or was removed.
    pub fn current_view(&self) -> Option<Arc<View>> {
        self.view.upgrade().filter(|_| self.token.strong_count() > 0)
    }
}

impl PartialEq for ViewLease {
    fn eq(&self, other: &Self) -> bool {
        self.token.ptr_eq(&other.token)
    }
}
