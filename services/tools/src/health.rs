//! The verdict on a cluster, for `clew cluster status` and `clew health --cluster`.

use clew_api::cluster::{ClusterHealth, HealthResponse};
use clew_net::rpc::Channel;
use clew_runtime::ServiceError;
use clew_status::{cluster, fetch_survey, verdict};
use reqwest::Method;

use crate::api_client::{ApiClient, NO_PARAMETERS};
use crate::cli::{ApiArgs, CallerArgs, HealthArgs};
use crate::probe;

/// What a command prints, and how it ends.
#[derive(Debug)]
pub struct CommandOutput {
    pub text: String,
    /// For standard error.
    pub error: Option<String>,
    pub exit_code: u8,
}

impl From<String> for CommandOutput {
    fn from(text: String) -> CommandOutput {
        CommandOutput { text, error: None, exit_code: 0 }
    }
}

/// 1 and 2 are taken: the command has failed, or its options are wrong.
const fn exit_code(health: ClusterHealth) -> u8 {
    match health {
        ClusterHealth::Healthy => 0,
        ClusterHealth::Degraded => 3,
        ClusterHealth::Down => 4,
    }
}

/// Runs `clew health`.
///
/// # Errors
/// The process does not answer or, without `--cluster`, is not ready.
pub async fn run(args: HealthArgs) -> Result<CommandOutput, String> {
    if !args.cluster {
        return probe::check_ready(&args).await.map(|()| "ready\n".to_owned().into());
    }
    let api =
        ApiArgs { server: args.server, caller: CallerArgs { tenant: None, login: args.login } };
    let client = ApiClient::new(&api)?;
    let request = client.request(Method::GET, "/status/health", NO_PARAMETERS);
    let HealthResponse { verdict, .. } = client.fetch(request).await?;
    let exit_code = exit_code(verdict.health);
    Ok(CommandOutput { text: verdict::text(&verdict), error: None, exit_code })
}

/// Runs `clew cluster status`. Scripts wait for a leader of the metastore with it, so without
/// `check`, it fails if there is none.
pub(crate) async fn cluster_status(
    channel: &Channel,
    as_json: bool,
    check: bool,
) -> Result<CommandOutput, ServiceError> {
    let survey = fetch_survey(channel).await?;
    let HealthResponse { verdict, cluster } = verdict::health_report(&survey);
    let text = match as_json {
        true => {
            let mut json = serde_json::json!(cluster);
            json["verdict"] = serde_json::json!(verdict);
            format!("{json:#}\n")
        }
        false => cluster::text(&survey),
    };
    let error = (!check && !survey.has_leader()).then(|| "the metastore has no leader".to_owned());
    let exit_code = if check { exit_code(verdict.health) } else { u8::from(error.is_some()) };
    Ok(CommandOutput { text, error, exit_code })
}
