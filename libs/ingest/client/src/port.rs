//! Lets a client tell that it was given the wrong port of a server.

use reqwest::header::HeaderMap;

/// In error responses: the setting that has the address of the port, such as `http_addr`.
pub const PORT_HEADER: &str = "x-clew-port";

/// The port that an option of a command has to name.
#[derive(Debug, Clone, Copy)]
pub struct RequiredPort {
    option: &'static str,
    purpose: &'static str,
    /// The settings of the ports that will do. The first is the usual one.
    settings: &'static [&'static str],
    pub default: u16,
}

impl RequiredPort {
    pub const API: RequiredPort = RequiredPort {
        option: "--url",
        purpose: "the query API",
        settings: &["http_addr"],
        default: 3200,
    };
    pub const INTERNAL: RequiredPort = RequiredPort {
        option: "--addr",
        purpose: "the internal port",
        settings: &["rpc_addr"],
        default: 9095,
    };
    /// Both ports for OTLP serve both protocols.
    pub const OTLP: RequiredPort = RequiredPort {
        option: "--otlp-url",
        purpose: "OTLP over HTTP",
        settings: &["otlp_http_addr", "otlp_grpc_addr"],
        default: 4318,
    };

    /// Says which port is needed.
    pub fn advice(self) -> String {
        let RequiredPort { option, purpose, settings, default } = self;
        format!("{option} needs {purpose} ({}, port {default} by default)", settings[0])
    }

    /// Checks the headers of a response.
    ///
    /// # Errors
    /// A message for users, if they say that it is from another port.
    pub fn check(self, headers: &HeaderMap) -> Result<(), String> {
        match headers.get(PORT_HEADER).and_then(|value| value.to_str().ok()) {
            Some(found) if !self.settings.contains(&found) => {
                Err(format!("wrong port: this is the server's {found}, but {}", self.advice()))
            }
            _ => Ok(()),
        }
    }
}
