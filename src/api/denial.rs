//! Converts an authentication or authorization failure to a `CallError`.

use nacre_proto::code::Code;
use nacre_shards::auth::Denial;
use nacre_shards::message::result::{CallError, ErrorKind};

pub fn denial_to_error(denial: Denial) -> CallError {
    let code = if denial.status() == 503 { Code::OverThreshold } else { Code::AccessDenied };
    CallError::new(ErrorKind::from_http_status(denial.status()), code, denial.text())
}
