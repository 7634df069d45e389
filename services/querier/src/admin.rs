//! The API for deletions, pins, sampling rules and SLOs.

mod deletion_warnings;
mod deletions;
mod pins;
mod sampling;
mod sampling_forecast;
mod slo_preview;
mod slos;

use axum::routing::any;
use clew_access::{DELETE, OPERATE, READ, Route};
use clew_api::ApiQuery as _;
use clew_api::pins::PINS_PATH;
use clew_api::sampling::FORECAST_PATH;
use clew_api::slos::{SloPreviewQuery, SlosQuery};

use crate::http::query::handle;
use crate::state::ApiRoute;

/// The handlers check the method.
pub(crate) fn routes() -> Vec<ApiRoute> {
    vec![
        Route::new("/api/deletions", DELETE, any(deletions::handle_deletions)).readable(),
        Route::new("/api/tenant", DELETE, any(deletions::remove_tenant)),
        Route::new(PINS_PATH, READ, any(pins::list_pins)),
        Route::new("/api/pins/{kind}/{id}", OPERATE, any(pins::handle_pin)).readable(),
        Route::new("/api/sampling", OPERATE, any(sampling::handle_sampling)).readable(),
        Route::new(FORECAST_PATH, READ, any(sampling_forecast::handle_forecast)),
        Route::new(SloPreviewQuery::PATH, READ, any(handle::<SloPreviewQuery>)),
        Route::new(SlosQuery::PATH, READ, any(handle::<SlosQuery>)),
    ]
}
