//! The versions of the rules by which spans are counted.

/// A version of the rules that turn spans into the series of rollups.
///
/// Traces are subtracted from stored rollups by counting them again, so a released version never
/// changes. V0 to V4 are released: a new rule belongs to V5, unless it can be applied
/// when sums are read. The feature level of a cluster decides which version it writes. The numbers
/// are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CountingRules {
    /// Without dimensions, and without the calls from `user` and from queues.
    V0 = 0,
    /// Adds these, and gives peers their most specific name.
    V1 = 1,
    /// Services have an environment, and all series a weight. Routes name requests, more attributes
    /// name peers, and spans that only accompany a query or a message are no calls.
    V2 = 2,
    /// A span that names its own service as its peer is no call, and neither are the steps that
    /// MySQL's driver reports. Fingerprints have the frames of more languages, and fewer of libraries.
    V3 = 3,
    /// Counts rejections, and knows more requests that no user waits for. A request may wait for a
    /// task, and a call has the weight of its client. Reads the names of semantic conventions 1.45.
    V4 = 4,
    /// Nested client spans count as one call. Every 4xx is a rejection, and so are the equivalent codes
    /// of gRPC, Connect and JSON-RPC. A call that was cancelled because another one failed does not
    /// count as a failure.
    /// The weight attribute may be a probability, and may be on the resource.
    V5 = 5,
}

impl CountingRules {
    pub const ALL: [CountingRules; 6] = [
        CountingRules::V0,
        CountingRules::V1,
        CountingRules::V2,
        CountingRules::V3,
        CountingRules::V4,
        CountingRules::V5,
    ];
    pub const LATEST: CountingRules = CountingRules::ALL[CountingRules::ALL.len() - 1];

    pub const fn number(self) -> u8 {
        self as u8
    }

    /// `None` for the rules of a later release.
    pub fn from_number(number: u64) -> Option<CountingRules> {
        CountingRules::ALL.into_iter().find(|rules| u64::from(rules.number()) == number)
    }
}

impl Default for CountingRules {
    fn default() -> CountingRules {
        CountingRules::LATEST
    }
}
