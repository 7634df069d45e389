//! Limits on the size and nesting of a request.

/// The deepest nesting of attribute values that any limit may allow. Readers of stored spans
/// recurse at most this deep.
pub const VALUE_DEPTH_MAX: u32 = 64;

/// Limits on a request. A span that exceeds one is rejected, not truncated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScanLimits {
    /// Bytes of a whole request, decompressed.
    pub request_bytes_max: usize,
    /// Bytes of one encoded span.
    pub span_bytes_max: usize,
    /// Attributes of a span, of a resource and of a scope.
    pub attributes_max: usize,
    /// Events of a span.
    pub events_max: usize,
    /// Links of a span.
    pub links_max: usize,
    /// The nesting depth of attribute values; a scalar has depth 1. Capped at [`VALUE_DEPTH_MAX`].
    pub depth_max: u32,
}

impl Default for ScanLimits {
    fn default() -> ScanLimits {
        ScanLimits {
            request_bytes_max: 64 << 20,
            span_bytes_max: 16 << 20,
            attributes_max: 10_000,
            events_max: 10_000,
            links_max: 10_000,
            depth_max: 32,
        }
    }
}
