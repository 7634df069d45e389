//! The options of the commands. Their doc comments are the text of `--help`.

mod api;
mod bucket;
mod cluster;
mod connection;
mod demo;
mod documents;
mod export;
mod import;
mod incidents;
mod mute;
mod pin;
mod query;
mod receivers;
mod scope;
mod settings;
mod tenants;
mod time_range;
mod trace_reference;

use std::time::Duration;

use clew_api::params::{ParamError, parse_integer};

pub use self::api::*;
pub use self::bucket::*;
pub use self::cluster::*;
pub(crate) use self::connection::*;
pub use self::connection::{SignInArgs, SignOutArgs};
pub use self::demo::*;
pub use self::documents::*;
pub use self::export::*;
pub use self::import::*;
pub use self::incidents::*;
pub use self::mute::*;
pub use self::pin::*;
pub use self::query::*;
pub use self::receivers::*;
pub(crate) use self::scope::*;
pub use self::settings::*;
pub use self::tenants::*;
pub(crate) use self::time_range::*;

fn duration(text: &str) -> Result<Duration, String> {
    match clew_model::time::parse_duration(text).map_err(|error| error.to_string())? {
        Duration::ZERO => Err("use more than 0s".to_owned()),
        duration => Ok(duration),
    }
}

/// The parser of `--limit` and similar options.
fn limit(text: &str) -> Result<u64, ParamError> {
    parse_integer("limit", text, 1..)
}
