//! The numbers of the fields around records and carriers, which are the same for both.

/// The resources of a request.
pub(crate) const RESOURCES: u32 = 1;
/// The resource or scope itself.
pub(crate) const HEADER: u32 = 1;
/// The scopes of a resource, and the records or carriers of a scope.
pub(crate) const CHILDREN: u32 = 2;
pub(crate) const SCHEMA_URL: u32 = 3;
