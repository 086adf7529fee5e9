//! Reports an SDK that still uses a token after the time at which it should have logged in again.

use super::parse_again;
use nacre_auth::Authenticator;
use nacre_auth::token::Claims;
use nacre_proto::payload::PayloadView;
use nacre_shards::auth::api_token;
use nacre_shards::home::requests::config_batch_listen::required_permissions;
use nacre_shards::key::ConnKey;
use nacre_shards::problems::{Client, Kind, Report, sdk};
use nacre_shards::shard::Shard;
use nacre_shards::time::Now;

/// The longest notice. A token does not record its lifetime, so without this limit, raising the
/// lifetime would make all earlier tokens look overdue. An idle Java client sends its token at
/// least every five minutes.
const NOTICE_S_MAX: u64 = 15 * 60;

/// Call it for each authenticated request of an SDK.
#[inline]
pub(crate) fn check_token_renewal(
    shard: &Shard,
    authenticator: &Authenticator,
    request: (ConnKey, &[u8]),
    claims: &Claims,
    now: Now,
) {
    let policy = authenticator.policy();
    // A cached token may be issued with only a tenth of its lifetime.
    let lifetime_s = if policy.token_cache { policy.token_ttl_s / 10 } else { policy.token_ttl_s };
    let remaining_s = claims.expires_s.saturating_sub(now.unix_ms / 1_000);

    if remaining_s <= NOTICE_S_MAX.min(lifetime_s / 20) {
        record(shard, request, claims, now);
    }
}

#[cold]
fn record(shard: &Shard, (conn, payload): (ConnKey, &[u8]), claims: &Claims, now: Now) {
    let version = shard.sdk(conn);
    let has_fixed_expiry = claims.is_oidc() || claims.user.name.starts_with(api_token::USER_PREFIX);
    if has_fixed_expiry || !sdk::renews_early(version) {
        return;
    }

    let Some(client) = shard.client(conn) else { return };
    let request = PayloadView::decode(payload).ok().and_then(|view| parse_again(&view));
    let report = Report {
        kind: Kind::OverdueToken,
        client: Client { user: &claims.user.name, ..client },
        resource: request.iter().flat_map(required_permissions).next().map(|(_, it)| it),
        detail: "",
    };
    shard.problems().record_with_sdk(&report, version, now.unix_ms);
}
