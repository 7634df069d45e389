//! The subcommand `incident`.

use std::path::PathBuf;

use clap::Args;
use clew_workload::scenario::demo::ShopIncident;

use crate::output::print;
use clew_loadtest::{LoadtestError, files};

#[derive(Debug, Args)]
pub(crate) struct IncidentArgs {
    /// The incident as JSON, as `diagnose/incidents.py` writes it
    incident: String,
    /// An existing directory for the OTLP requests
    directory: PathBuf,
}

/// Prints the number of spans, and when each fault affected a request, as JSON.
pub(crate) fn run(args: &IncidentArgs) -> Result<bool, LoadtestError> {
    let incident: ShopIncident = serde_json::from_str(&args.incident)
        .map_err(|error| LoadtestError::Usage(format!("invalid incident: {error}")))?;
    let traffic = incident.generate().map_err(LoadtestError::Usage)?;
    for (number, request) in traffic.requests.iter().enumerate() {
        files::write(&args.directory.join(format!("{number:06}.pb")), request)?;
    }
    print(
        &serde_json::json!({ "spans": traffic.spans, "affected": traffic.affected }).to_string(),
    )?;
    Ok(true)
}
