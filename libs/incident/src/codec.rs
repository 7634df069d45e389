//! The stored form of incidents and their texts: a version, and JSON. A new field needs a default.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::description::IncidentTexts;
use crate::incident::Incident;

const VERSION: u8 = 1;

fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![VERSION];
    #[allow(clippy::expect_used, reason = "only I/O and keys that are no strings can fail")]
    serde_json::to_writer(&mut bytes, value).expect("an incident is JSON");
    bytes
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    serde_json::from_slice(bytes.strip_prefix(&[VERSION])?).ok()
}

impl Incident {
    /// To stay within `bytes_max`, this leaves out earlier events, then endpoints and lesser causes.
    pub fn encode(&self, bytes_max: usize) -> Vec<u8> {
        let mut incident = self.clone();
        loop {
            let bytes = encode(&incident);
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
        decode(bytes)
    }
}

impl IncidentTexts {
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    pub fn decode(bytes: &[u8]) -> Option<IncidentTexts> {
        decode(bytes)
    }
}
