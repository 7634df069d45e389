//! What the server and the command line both need to call a server.

pub mod credentials;
pub mod http;
pub mod import;
pub mod port;
