//! The types that `build.rs` generates, in modules that mirror the protobuf packages. The public
//! modules of this crate re-export them.

pub mod external {
    pub mod authorization {
        include!(concat!(env!("OUT_DIR"), "/external.authorization.rs"));
    }

    pub mod common {
        include!(concat!(env!("OUT_DIR"), "/external.common.rs"));
    }

    pub mod descriptor {
        include!(concat!(env!("OUT_DIR"), "/external.descriptor.rs"));
    }

    pub mod discovery {
        include!(concat!(env!("OUT_DIR"), "/external.discovery.rs"));
    }

    pub mod envoy {
        include!(concat!(env!("OUT_DIR"), "/external.envoy.rs"));
    }

    pub mod istio {
        include!(concat!(env!("OUT_DIR"), "/external.istio.rs"));
    }

    pub mod key_management {
        include!(concat!(env!("OUT_DIR"), "/external.key_management.rs"));
    }
}

pub mod google {
    pub mod rpc {
        include!(concat!(env!("OUT_DIR"), "/google.rpc.rs"));
    }
}

pub mod grpc {
    pub mod health {
        pub mod v1 {
            include!(concat!(env!("OUT_DIR"), "/grpc.health.v1.rs"));
        }
    }

    pub mod reflection {
        pub mod v1 {
            include!(concat!(env!("OUT_DIR"), "/grpc.reflection.v1.rs"));
        }
    }
}

pub mod nacre {
    pub mod config {
        pub mod v1 {
            include!(concat!(env!("OUT_DIR"), "/nacre.config.v1.rs"));
        }
    }

    pub mod events {
        pub mod v1 {
            include!(concat!(env!("OUT_DIR"), "/nacre.events.v1.rs"));
        }
    }

    pub mod lock {
        pub mod v1 {
            include!(concat!(env!("OUT_DIR"), "/nacre.lock.v1.rs"));
        }
    }

    pub mod naming {
        pub mod v1 {
            include!(concat!(env!("OUT_DIR"), "/nacre.naming.v1.rs"));
        }
    }

    pub mod site {
        pub mod v1 {
            include!(concat!(env!("OUT_DIR"), "/nacre.site.v1.rs"));
        }
    }
}
