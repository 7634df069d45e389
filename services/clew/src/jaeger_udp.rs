//! The UDP ports of Jaeger's agent. A datagram has no credentials and gets no response, so all of
//! them belong to one tenant, which the settings must name if the other ports are protected.

use std::time::Duration;

use bytes::Bytes;
use clew_distributor::DistributorHandle;
use clew_model::TenantId;
use clew_runtime::Deps;
use clew_wiring::{Config, ShutdownStage};
use tokio::net::UdpSocket;

use crate::serve_error::ServeError;

/// No datagram is larger.
const DATAGRAM_BYTES_MAX: usize = 1 << 16;

/// Keeps a socket that fails persistently from using a whole core.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);

/// A bound socket. It takes both Thrift protocols, which differ in their first byte.
pub(crate) struct JaegerUdpListener {
    /// The setting that has its address.
    key: &'static str,
    socket: UdpSocket,
    tenant: TenantId,
}

impl JaegerUdpListener {
    /// Binds the ports that the settings open in this process.
    pub(crate) async fn bind_all(config: &Config) -> Result<Vec<JaegerUdpListener>, ServeError> {
        let Some(tenant) = config.jaeger_udp_tenant()? else { return Ok(Vec::new()) };
        let mut listeners = Vec::new();
        for (key, addr) in [
            ("jaeger.thrift_compact_addr", &config.jaeger.thrift_compact_addr),
            ("jaeger.thrift_binary_addr", &config.jaeger.thrift_binary_addr),
        ] {
            let socket = UdpSocket::bind(addr).await.map_err(|source| ServeError::Listen {
                key,
                addr: addr.clone(),
                source,
            })?;
            tracing::info!(key, addr, %tenant, "listening for datagrams, without authentication");
            listeners.push(JaegerUdpListener { key, socket, tenant: tenant.clone() });
        }
        Ok(listeners)
    }

    /// Receives datagrams until the stage ends, which then waits for those in progress.
    pub(crate) fn serve(self, distributor: DistributorHandle, deps: &Deps, stage: &ShutdownStage) {
        let JaegerUdpListener { key, socket, tenant } = self;
        let (clock, tasks) = (deps.clock.clone(), stage.tasks.clone());
        stage.spawn(|stop| async move {
            let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
            while let Some(received) = stop.run_until_stopped(socket.recv(&mut buffer)).await {
                match received {
                    Ok(length) => {
                        let datagram = Bytes::copy_from_slice(&buffer[..length]);
                        if let Some(push) = distributor.admit_jaeger_datagram(&tenant, datagram) {
                            tasks.spawn(push);
                        }
                    }
                    Err(error) => {
                        tracing::warn!(key, %error, "cannot receive a datagram");
                        clock.sleep(PAUSE_AFTER_ERROR).await;
                    }
                }
            }
        });
    }
}
