//! Translates OTLP logs (`opentelemetry-proto` 1.x, `logs/v1/logs.proto`) to the carriers of
//! [`clew_model::logs`]. Carriers are spans, so redaction, validation and routing apply unchanged.
//!
//! [`translate`] makes the carriers, and [`RecordKeys::assign_ids`] gives them their IDs after
//! redaction. Texts are passed on as bytes: the scan repairs or rejects what is invalid.

mod identity;
mod record;
mod translate;

pub use identity::RecordKeys;
pub use record::LogRecordView;
pub use translate::{TranslatedLogs, TranslationOptions, translate, translated_len_max};
