//! Sends the workload: waves are generated ahead of time, distributed over connections at the
//! target rate, and retried until they are acknowledged.

mod feed;
mod pace;
mod probe;
pub(crate) mod run;
mod worker;

pub use self::feed::{ExportBatch, ProbeSpan, SendLimit};
pub use self::pace::SendRate;
pub use self::run::{RunContext, SendOutcome, SendPlan, run};
