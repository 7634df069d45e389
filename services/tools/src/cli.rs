//! The options of the commands. Their doc comments are the text of `--help`.

mod api;
mod bucket;
mod cluster;
mod export;
mod import;
mod query;
mod settings;
mod tenants;

use std::time::Duration;

pub use self::api::*;
pub use self::bucket::*;
pub use self::cluster::*;
pub use self::export::*;
pub use self::import::*;
pub use self::query::*;
pub use self::settings::*;
pub use self::tenants::*;

/// The environment variable that holds a token for commands.
const TOKEN_VARIABLE: &str = "CLEW_TOKEN";

/// The environment variable that names a client certificate for commands.
const CERTIFICATE_VARIABLE: &str = "CLEW_CLIENT_CERT";

fn duration(text: &str) -> Result<Duration, String> {
    match clew_model::time::parse_duration(text).map_err(|error| error.to_string())? {
        Duration::ZERO => Err("use more than 0s".to_owned()),
        duration => Ok(duration),
    }
}
