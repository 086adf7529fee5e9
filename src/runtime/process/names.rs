//! Name service configuration for a static binary.

#[cfg(target_env = "gnu")]
use std::ffi::{c_char, c_int};

/// Restricts host and user lookups to the built-in services: files, and DNS for hosts.
///
/// Otherwise glibc loads the libraries named in `/etc/nsswitch.conf`. They belong to the host's
/// glibc, not the statically linked one, and may crash the process.
#[cfg(target_env = "gnu")]
pub fn use_built_in_name_resolution() {
    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
    }
    let databases = [(c"hosts", c"files dns"), (c"passwd", c"files"), (c"services", c"files")];
    for (database, services) in databases {
        // SAFETY: both arguments are NUL-terminated strings, and glibc copies what it keeps. This
        // runs before any name lookup.
        unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
    }
}

/// Does nothing, because musl has only built-in name lookups.
#[cfg(not(target_env = "gnu"))]
pub fn use_built_in_name_resolution() {}

#[cfg(test)]
mod tests {
    use std::net::ToSocketAddrs;

    #[test]
    fn built_in_lookup_resolves_localhost() {
        super::use_built_in_name_resolution();
        let found = ("localhost", 80).to_socket_addrs().expect("an address").next();
        assert!(found.is_some_and(|address| address.ip().is_loopback()));
    }
}
