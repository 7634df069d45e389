//! The kinds of public ports, which differ in their routes and error formats.

/// What a public port serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PortKind {
    Api,
    Otlp,
}
