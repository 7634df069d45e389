//! The ledger: a record of what was sent and acknowledged.
//!
//! Spans can be regenerated from the data set, so the ledger only records how far sending got, and
//! which requests have an unknown result: a failed request may still have been stored. Waves are
//! sent completely, so in the end every request of a wave is either acknowledged or unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use clew_workload::DataSet;
use serde::{Deserialize, Serialize};

use crate::error::LoadtestError;
use crate::files;

/// The largest ledger file that is read, in bytes.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// The content of a ledger file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ledger {
    /// What was sent, truncated after the last wave that was started.
    pub data_set: DataSet,
    /// Whether requests named their tenant.
    pub tenant_header: bool,
    /// Wave and position of the requests with an unknown result.
    pub unknown: BTreeSet<(u64, u32)>,
}

impl Ledger {
    /// The ledger of a data set that was acknowledged completely.
    pub fn complete(data_set: DataSet, tenant_header: bool) -> Ledger {
        Ledger { data_set, tenant_header, unknown: BTreeSet::new() }
    }

    /// Reads a ledger file.
    ///
    /// # Errors
    /// [`LoadtestError::File`] if it is unreadable or invalid, and the errors of
    /// [`DataSet::validate`].
    pub fn load(path: &Path) -> Result<Ledger, LoadtestError> {
        let metadata = std::fs::metadata(path).map_err(|error| LoadtestError::file(path, error))?;
        if metadata.len() > FILE_BYTES_MAX {
            return Err(LoadtestError::file(path, format!("larger than {FILE_BYTES_MAX} bytes")));
        }
        let ledger: Ledger = files::read_json(path)?;
        ledger.data_set.validate()?;
        Ok(ledger)
    }

    /// Writes a ledger file.
    ///
    /// # Errors
    /// [`LoadtestError::File`].
    pub fn save(&self, path: &Path) -> Result<(), LoadtestError> {
        let text = serde_json::to_vec(self).map_err(|error| LoadtestError::file(path, error))?;
        files::write(path, text)
    }
}

/// Builds the ledger while requests are being sent.
#[derive(Debug, Default)]
pub struct LedgerWriter {
    waves: u64,
    /// The number of outstanding requests, by wave.
    open: BTreeMap<u64, u32>,
    unknown: BTreeSet<(u64, u32)>,
}

impl LedgerWriter {
    /// Records that the next wave is about to be sent in `requests` requests.
    pub fn begin(&mut self, number: u64, requests: u32) {
        self.waves = self.waves.max(number + 1);
        if requests > 0 {
            self.open.insert(number, requests);
        }
    }

    /// Records the final result of a request.
    pub fn end(&mut self, wave: u64, request: u32, acked: bool) {
        if !acked {
            self.unknown.insert((wave, request));
        }
        if let Some(left) = self.open.get_mut(&wave) {
            *left -= 1;
            if *left == 0 {
                self.open.remove(&wave);
            }
        }
    }

    /// The number of outstanding requests.
    pub fn in_flight(&self) -> u64 {
        self.open.values().map(|left| u64::from(*left)).sum()
    }

    /// The ledger of `data_set` up to the point that was sent.
    pub fn close(self, data_set: &DataSet, tenant_header: bool) -> Ledger {
        Ledger { data_set: data_set.truncated(self.waves), tenant_header, unknown: self.unknown }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_requests_are_unknown_and_unsent_waves_are_dropped() {
        let mut ledger_writer = LedgerWriter::default();
        ledger_writer.begin(0, 2);
        ledger_writer.begin(1, 1);
        ledger_writer.end(0, 1, true);
        assert_eq!(ledger_writer.in_flight(), 2);
        ledger_writer.end(1, 0, false);
        ledger_writer.end(0, 0, true);
        assert_eq!(ledger_writer.in_flight(), 0);
        let ledger = ledger_writer.close(&DataSet::reference(1000), false);
        assert_eq!(ledger.data_set.traces, 128);
        assert_eq!(ledger.unknown, BTreeSet::from([(1, 0)]));
    }

    #[test]
    fn a_ledger_reads_back_as_written() {
        let mut ledger = Ledger::complete(DataSet::reference(10), true);
        ledger.unknown.insert((3, 4));
        let text = serde_json::to_vec(&ledger).unwrap();
        assert_eq!(serde_json::from_slice::<Ledger>(&text).unwrap(), ledger);
        assert!(serde_json::from_slice::<Ledger>(b"{}").is_err());
        assert!(Ledger::load(Path::new("/nonexistent/ledger")).is_err());
    }
}
