//! The stored form of incidents, their texts and routines: a version, and JSON. A new field needs a default.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::description::IncidentTexts;
use crate::incident::Incident;
use crate::routine::RoutineLog;

const VERSION: u8 = 1;

/// This tells the record of routines from those of incidents. It needs feature level 8.
const ROUTINES_VERSION: u8 = 2;

fn encode(version: u8, value: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![version];
    #[allow(clippy::expect_used, reason = "only I/O and keys that are no strings can fail")]
    serde_json::to_writer(&mut bytes, value).expect("an incident is JSON");
    bytes
}

fn decode<T: DeserializeOwned>(version: u8, bytes: &[u8]) -> Option<T> {
    serde_json::from_slice(bytes.strip_prefix(&[version])?).ok()
}

impl Incident {
    /// To stay within `bytes_max`, this leaves out the queries of figures, then earlier events, then
    /// endpoints and lesser causes.
    pub fn encode(&self, bytes_max: usize) -> Vec<u8> {
        let bytes = encode(VERSION, self);
        if bytes.len() <= bytes_max {
            return bytes;
        }
        let mut incident = self.clone();
        let affected = incident.causes.iter_mut().filter_map(|cause| cause.affected.as_mut());
        for impact in affected.chain(&mut incident.endpoints) {
            (impact.spans, impact.bad_spans) = (None, None);
        }
        loop {
            let bytes = encode(VERSION, &incident);
            match &mut incident {
                _ if bytes.len() <= bytes_max => return bytes,
                Incident { timeline, .. } if timeline.len() > 2 => drop(timeline.remove(1)),
                Incident { endpoints, .. } if !endpoints.is_empty() => drop(endpoints.pop()),
                Incident { causes, .. } if causes.len() > 1 => drop(causes.pop()),
                _ => return bytes,
            }
        }
    }

    pub fn decode(bytes: &[u8]) -> Option<Incident> {
        decode(VERSION, bytes).map(Incident::with_fault_states)
    }
}

impl RoutineLog {
    /// To stay within `bytes_max`, this leaves out those that were seen longest ago.
    pub fn encode(&self, bytes_max: usize) -> Vec<u8> {
        let mut log = self.clone();
        loop {
            let bytes = encode(ROUTINES_VERSION, &log);
            if bytes.len() <= bytes_max || !log.forget_oldest() {
                return bytes;
            }
        }
    }

    pub fn decode(bytes: &[u8]) -> Option<RoutineLog> {
        decode(ROUTINES_VERSION, bytes)
    }

    /// Whether a record has routines, and not an incident.
    pub fn is_in(record: &[u8]) -> bool {
        record.first() == Some(&ROUTINES_VERSION)
    }
}

impl IncidentTexts {
    pub fn encode(&self) -> Vec<u8> {
        encode(VERSION, self)
    }

    pub fn decode(bytes: &[u8]) -> Option<IncidentTexts> {
        decode(VERSION, bytes)
    }
}
