//! A whole cluster in one thread, controlled by a seed: the production code of every role, with a
//! clock, a network, disks and a bucket that misbehave, and clients that remember what they were
//! promised.
//!
//! Nothing waits for real time. A seed always gives the same run ([`SimReport::hash`]), as long as
//! the random choices of tokio are seeded as well: build with `--cfg tokio_unstable`.
//!
//! A run has two phases. In *chaos*, nodes crash, pause and lose their disks, links break, requests
//! are lost, repeated and reordered, and the bucket fails. Then everything *heals*. Within a
//! limited time, every acknowledged span must be found exactly once, the bucket must match the
//! catalog, and logs must have been purged. docs/design/simulation.md lists what is checked.

mod actors;
mod added_shards;
mod busy_flushes;
mod chaos;
mod cluster;
mod counts;
mod documents;
mod fault_kind;
mod head_sums;
mod http_client;
mod incidents;
mod injected_bugs;
mod invariants;
mod journal;
mod layout;
mod ledger;
mod log_records;
mod marks;
mod network;
mod node;
mod noisy_tenant;
mod outage;
mod payloads;
mod pins;
mod quiet_period;
mod raft_link;
mod requests;
mod restore;
mod run;
mod sampled_calls;
mod sampling;
mod scaling;
mod shrink;
mod skip_indexes;
mod slo;
mod span_parts;
mod stalled_senders;
mod targeted_faults;
mod time;

pub use injected_bugs::{DETECTION_SEEDS_MAX, INJECTED_BUGS};
pub use layout::ClusterLayout;
pub use run::{SimOptions, SimReport, run};
pub use shrink::minimize_faults;
