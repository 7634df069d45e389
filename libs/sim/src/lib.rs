//! A whole cluster in one thread, controlled by a seed: the production code of every role, with a
//! clock, a network, disks and a bucket that misbehave, and clients that remember what they were
//! promised.
//!
//! Nothing waits for real time. A seed always gives the same run ([`Report::hash`]), as long as the
//! random choices of tokio are seeded as well: build with `--cfg tokio_unstable`.
//!
//! A run has two phases. In *chaos*, nodes crash, pause and lose their disks, links break, requests
//! are lost, repeated and reordered, and the bucket fails. Then everything *heals*. Within a
//! limited time, every acknowledged span must be found exactly once, the bucket must match the
//! catalog, and logs must have been purged. docs/design/simulation.md lists what is checked.
#![cfg(feature = "simulation")]

mod actors;
mod aimed;
mod chaos;
mod cluster;
mod counts;
mod growth;
mod http_client;
mod invariants;
mod journal;
mod layout;
mod ledger;
mod network;
mod node;
mod noisy;
mod outage;
mod planted;
mod raft_link;
mod restore;
mod run;
mod sampled;
mod shrink;
mod slo;
mod stalled;
mod time;

pub use layout::Layout;
pub use planted::{PLANTED, WITHIN};
pub use run::{Options, Report, run};
pub use shrink::smallest;
