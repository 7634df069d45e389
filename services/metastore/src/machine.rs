//! The catalog as the state machine of a raft group.

use bytes::Bytes;
use clew_catalog::{CatalogState, CommandOutcome, FeatureRange};
use clew_raft::{LogId, StateMachine};

/// The catalog, changed by committed commands only.
#[derive(Debug)]
pub(crate) struct CatalogMachine {
    pub(crate) state: CatalogState,
    features: FeatureRange,
}

impl CatalogMachine {
    /// An empty catalog, in a release that supports these levels.
    pub(crate) fn new(features: FeatureRange) -> CatalogMachine {
        CatalogMachine { state: CatalogState::new(), features }
    }
}

impl StateMachine for CatalogMachine {
    type Response = CommandOutcome;

    fn apply(&mut self, log_id: LogId, command: Bytes) -> CommandOutcome {
        self.state.apply(log_id.index, &command)
    }

    fn snapshot(&self) -> Vec<u8> {
        self.state.encode()
    }

    /// A copy shares its objects with the state, so commands need not wait for the encoding.
    fn prepare_snapshot(&self) -> Box<dyn FnOnce() -> Vec<u8> + Send + Sync> {
        let state = self.state.clone();
        Box::new(move || state.encode())
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), clew_raft::RaftGroupError> {
        self.state =
            CatalogState::decode(bytes).map_err(|error| clew_raft::RaftGroupError::Corrupt {
                what: "catalog snapshot",
                reason: error.to_string(),
            })?;
        Ok(())
    }

    /// Commands of a later level than this release supports would be misread.
    fn check(&self) -> Result<(), clew_raft::RaftGroupError> {
        let (level, supported) = (self.state.feature_level(), self.features);
        if level <= supported.newest {
            return Ok(());
        }
        let release = crate::MetastoreError::Release { level, supported };
        Err(clew_raft::RaftGroupError::Unable(release.to_string()))
    }
}
