//! Checks span metrics, the service map and SLOs at the scale of a large company, with the data set
//! of a [`FleetSpec`].

mod cost;
mod spec;
mod stages;
mod verify;

pub use self::cost::{FleetQuery, measure_cost};
pub use self::spec::{EDGES_PER_SERVICE, FleetSpec};
pub use self::stages::{StorageStage, run_stages, send};
pub use self::verify::{FleetTotals, verify};
