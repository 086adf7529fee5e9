//! The macros with which a table defines its operations.

/// An operation with a boxed handler: an `async fn(&Api, &Input)`, or `|api, input| expression`,
/// where the expression may await. With the prefix `Request =>`, the handler has that
/// request type as its third argument.
#[macro_export]
macro_rules! handler {
    (|$api:pat_param, $input:pat_param| $body:expr) => {{
        use $crate::http_api::operation::{Handler, IntoOutcome, Operation};
        Operation::new(Handler::Boxed(&|api, input| {
            Box::pin(async move {
                let ($api, $input) = (api, input);
                IntoOutcome::into_outcome($body, input)
            })
        }))
    }};
    ($kind:ty => |$api:pat_param, $input:pat_param, $request:pat_param| $body:expr) => {{
        use $crate::http_api::operation::{Handler, Operation};
        use $crate::http_api::typed_request::{parse, respond};
        Operation::for_request::<$kind>(Handler::Boxed(&|api, input| {
            Box::pin(async move {
                let response = async {
                    let ($api, $input, $request) = (api, input, parse::<$kind>(api, input).await?);
                    Ok($body)
                };
                respond::<$kind>(response.await, input)
            })
        }))
    }};
    ($kind:ty => $function:path) => {
        $crate::handler!($kind => |api, input, request| $function(api, input, request).await)
    };
    ($function:path) => {
        $crate::handler!(|api, input| $function(api, input).await)
    };
}

/// Defines a naming operation, authorized for the service that the request names.
#[macro_export]
macro_rules! naming {
    ($($handler:tt)+) => { $crate::handler!($($handler)+).naming() };
}

/// Defines a config operation, authorized for the config that the request names.
#[macro_export]
macro_rules! config {
    ($($handler:tt)+) => { $crate::handler!($($handler)+).config() };
}

/// Defines an admin API operation that reads this node's local copy of the configs.
#[macro_export]
macro_rules! reader {
    ($($handler:tt)+) => { $crate::config!($($handler)+).exceeds_target().reads_configs() };
}
