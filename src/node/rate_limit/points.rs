//! Rate limit points (Nacos' control points): classes of client requests (`wire/plugins.md` 7.4).

use nacre_proto::request::Kind;

macro_rules! points {
    ($($point:ident),* $(,)?) => {
        /// A rate limit point: a class of requests that one rule applies to, named as in Nacos.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[repr(usize)]
        pub enum Point { $($point),* }

        impl Point {
            pub const ALL: &[Point] = &[$(Point::$point),*];

            /// Returns the point's name, which is also the name of its rule file.
            pub const fn name(self) -> &'static str {
                const NAMES: &[&str] = &[$(stringify!($point)),*];
                NAMES[self as usize]
            }

            pub fn from_name(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|point| point.name() == name)
            }
        }
    };
}

points! {
    ConfigPublish,
    ConfigQuery,
    ConfigRemove,
    ConfigListen,
    ConfigFuzzyWatch,
    NamingInstanceRegister,
    NamingInstanceDeregister,
    NamingInstanceUpdate,
    NamingInstanceQuery,
    NamingInstanceMetadataUpdate,
    NamingServiceRegister,
    NamingServiceDeregister,
    NamingServiceUpdate,
    NamingServiceQuery,
    NamingServiceListQuery,
    NamingServiceSubscribe,
    HttpHealthCheck,
    RemoteNamingInstanceRegisterDeregister,
    RemoteNamingInstanceBatchRegister,
    RemoteNamingServiceQuery,
    RemoteNamingServiceListQuery,
    RemoteNamingServiceSubscribeUnSubscribe,
    HealthCheck,
}

impl Point {
    pub fn for_request_kind(kind: Kind) -> Option<Self> {
        POINT_BY_KIND[kind.index()]
    }
}

/// The rate limit point of each request kind. An unknown point name is a compile error.
static POINT_BY_KIND: [Option<Point>; Kind::ALL.len()] = {
    let mut points = [None; Kind::ALL.len()];
    let mut at = 0;
    while at < points.len() {
        let name = Kind::ALL[at].rate_limit_point().as_bytes();
        let mut point = 0;
        while !name.is_empty() && !const_bytes_eq(name, Point::ALL[point].name().as_bytes()) {
            point += 1;
        }
        if !name.is_empty() {
            points[at] = Some(Point::ALL[point]);
        }
        at += 1;
    }
    points
};

/// Compares two byte slices, because `==` is not available in const context.
const fn const_bytes_eq(one: &[u8], other: &[u8]) -> bool {
    let mut at = 0;
    while at < one.len() && at < other.len() && one[at] == other[at] {
        at += 1;
    }
    at == one.len() && at == other.len()
}
