//! The audit log of what operators change through the port of the nodes.

use std::fmt::Debug;

use clew_catalog::{CatalogCommand, CatalogState};
use clew_net::http_server::ConnectionId;
use clew_net::tls::ClientNames;
use tonic::{Request, Status};

use crate::leader::is_forwarded;

/// The longest change that is logged, in characters. One may list many objects.
const CHANGE_CHARS_MAX: usize = 2_000;

/// A change whose outcome is still to come.
pub(crate) struct AuditedCall {
    /// The names in the certificate of the caller.
    who: Option<String>,
    peer: Option<String>,
    from: Option<String>,
    to: String,
}

impl AuditedCall {
    /// `None` if another member has forwarded the call. That one knows the caller, and logs it.
    pub(crate) fn new<T>(call: &Request<T>, from: Option<String>, to: &str) -> Option<AuditedCall> {
        (!is_forwarded(call.metadata())).then(|| AuditedCall {
            who: call.extensions().get::<ClientNames>().map(|names| names.0.join(", ")),
            peer: call.extensions().get::<ConnectionId>().map(|id| id.0.to_string()),
            from,
            to: format!("{to:.CHANGE_CHARS_MAX$}"),
        })
    }

    /// `None` for the routine commands of nodes, and for those of the API, which has audited them.
    pub(crate) fn of_command<T>(
        call: &Request<T>,
        command: &CatalogCommand,
        state: &CatalogState,
    ) -> Option<AuditedCall> {
        use CatalogCommand::*;
        let from = match command {
            SetTenant(set) => Some(format!("{:?}", state.settings(&set.tenant))),
            SetTenantLimits(set) => {
                Some(format!("{:?}", state.topology().tenant_limits(&set.tenant)))
            }
            SetTenantAlias(set) if set.replaces => {
                state.topology().tenant_alias.map(|of| of.to_string())
            }
            SetNodeState(set) => {
                state.topology().node(&set.node).map(|of| format!("{:?}", of.state))
            }
            AddGeneration(_) => {
                state.generations().last().map(|of| format!("{} shards", of.map.shards().len()))
            }
            AcceptGap(_) | ForgetGaps(_) | ForgetNode(_) | LiftQuarantine(_) | OpenShardLog(_)
            | QuarantineBlock(_) | ResumeRetention(_) | Unpark(_) => None,
            _ => return None,
        };
        AuditedCall::new(call, from, &format!("{command:?}"))
    }

    /// Runs a call whose response need not be logged.
    pub(crate) async fn around<T>(
        audited: Option<AuditedCall>,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let result = call.await;
        if let Some(audited) = audited {
            audited.end(&result.as_ref().map(|_| ()).map_err(Status::message));
        }
        result
    }

    pub(crate) fn end(self, outcome: &impl Debug) {
        let AuditedCall { who, peer, from, to } = self;
        tracing::info!(target: "clew::audit", who, peer, from, to, ?outcome, "a command has ended");
    }
}
