//! Sending: waves are made ahead of time, dealt to connections at the wanted rate, and repeated
//! until they are acknowledged.

mod feed;
mod pace;
mod probe;
pub(crate) mod run;
mod worker;

pub use self::feed::{ExportBatch, ProbeSpan, SendLimit};
pub use self::pace::SendRate;
pub use self::run::{RunContext, SendOutcome, SendPlan, run};
