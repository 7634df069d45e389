//! The supported compression formats of request bodies.

/// How a body is compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ContentEncoding {
    Identity,
    Gzip,
    Zstd,
    /// With or without the header and checksum of zlib, because senders mean either by `deflate`.
    Deflate,
    /// As a single block or as a framed stream, because collectors have sent both as `snappy`.
    Snappy,
    /// The frame format.
    Lz4,
}

impl ContentEncoding {
    /// The supported encodings, for `Accept-Encoding`.
    pub(crate) const OFFERED: &str =
        "gzip, zstd, deflate, zlib, snappy, x-snappy-framed, lz4, identity";

    /// The same for `grpc-accept-encoding`.
    pub(crate) const OFFERED_GRPC: &str = "gzip,zstd,deflate,snappy,lz4,identity";

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            ContentEncoding::Identity => "identity",
            ContentEncoding::Gzip => "gzip",
            ContentEncoding::Zstd => "zstd",
            ContentEncoding::Deflate => "deflate",
            ContentEncoding::Snappy => "snappy",
            ContentEncoding::Lz4 => "lz4",
        }
    }
}
