//! The keys of evidence. They say all that a restore needs to know about an object.

use std::fmt;

use clew_model::id::{from_hex, to_hex};
use clew_model::{TenantId, TraceId};

/// A tenant's name is divided into parts of this size, so that each fits into a file name.
const TENANT_PART_BYTES: usize = 100;

/// What an object of evidence holds. Numbers are the IDs of incidents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EvidenceSubject {
    /// The copy of a trace that a user has pinned.
    TracePin(TraceId),
    /// No content. While it exists, the incident and its evidence do not expire.
    IncidentPin(u64),
    /// The copy of a trace that an incident shows.
    Example { trace: TraceId, incident: u64 },
    /// What an incident quotes from spans and log records.
    Texts(u64),
}

impl EvidenceSubject {
    pub fn trace(self) -> Option<TraceId> {
        match self {
            Self::TracePin(trace) | Self::Example { trace, .. } => Some(trace),
            Self::IncidentPin(_) | Self::Texts(_) => None,
        }
    }

    pub fn incident(self) -> Option<u64> {
        match self {
            Self::TracePin(_) => None,
            Self::IncidentPin(id) | Self::Example { incident: id, .. } | Self::Texts(id) => {
                Some(id)
            }
        }
    }

    pub fn is_pin(self) -> bool {
        matches!(self, Self::TracePin(_) | Self::IncidentPin(_))
    }

    pub fn is_texts(self) -> bool {
        matches!(self, Self::Texts(_))
    }
}

/// `evidence/<tenant in hex>/<subject>-<revision>-<random>`. Keys are never reused.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct EvidenceKey {
    pub tenant: TenantId,
    pub subject: EvidenceSubject,
    /// A revision of the catalog from before the content was read. Later deletions apply to it.
    pub revision: u64,
    pub random: u64,
}

impl EvidenceKey {
    /// The prefix of all evidence, for listing.
    pub const PREFIX: &'static str = "evidence/";

    /// Parses exactly what [`fmt::Display`] prints; `None` for any other text.
    pub fn parse(text: &str) -> Option<EvidenceKey> {
        let (tenant, name) = text.strip_prefix(Self::PREFIX)?.rsplit_once('/')?;
        let tenant = String::from_utf8(from_hex(&tenant.replace('/', ""))?).ok()?;
        let number = |digits: &str| u64::from_str_radix(digits, 16).ok();
        let trace = |digits: &str| TraceId::parse_padded(digits).ok();
        let parts: Vec<&str> = name.split('-').collect();
        let [subject @ .., revision, random] = parts.as_slice() else { return None };
        let subject = match *subject {
            ["trace", id] => EvidenceSubject::TracePin(trace(id)?),
            ["incident", id] => EvidenceSubject::IncidentPin(number(id)?),
            ["example", incident, id] => {
                EvidenceSubject::Example { trace: trace(id)?, incident: number(incident)? }
            }
            ["texts", id] => EvidenceSubject::Texts(number(id)?),
            _ => return None,
        };
        let key = EvidenceKey {
            tenant: TenantId::parse(&tenant).ok()?,
            subject,
            revision: revision.parse().ok()?,
            random: number(random)?,
        };
        (key.to_string() == text).then_some(key)
    }
}

impl fmt::Display for EvidenceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::PREFIX)?;
        for part in self.tenant.as_str().as_bytes().chunks(TENANT_PART_BYTES) {
            write!(f, "{}/", to_hex(part))?;
        }
        match self.subject {
            EvidenceSubject::TracePin(trace) => write!(f, "trace-{trace}"),
            EvidenceSubject::IncidentPin(incident) => write!(f, "incident-{incident:016x}"),
            EvidenceSubject::Example { trace, incident } => {
                write!(f, "example-{incident:016x}-{trace}")
            }
            EvidenceSubject::Texts(incident) => write!(f, "texts-{incident:016x}"),
        }?;
        write!(f, "-{}-{:016x}", self.revision, self.random)
    }
}
