//! Manages users, roles, permissions and API tokens, and logs users in to the console.

mod accounts;
pub mod api_tokens;
pub mod enforcement_routes;
mod permission_preview;
pub mod routes;
mod single_sign_on;
mod user_import;
