//! Connections to the other processes of a cluster: one for each address, shared by everyone who
//! talks to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_runtime::ServiceError;
use parking_lot::RwLock;

use super::{Channel, Dialer, TrafficMeter};

/// The maximum number of pooled connections. Beyond it, the pool is cleared and refills on demand.
const ADDRESSES_MAX: usize = 8_192;

/// How a connection to a `host:port` is made.
pub type Connector = Arc<dyn Fn(&str) -> Result<Channel, ServiceError> + Send + Sync>;

/// The connections of a process, by `host:port`. Cheap to clone.
#[derive(Clone)]
pub struct ChannelPool {
    channels: Arc<RwLock<PooledChannels>>,
    connect: Connector,
    traffic: TrafficMeter,
}

#[derive(Debug, Default)]
struct PooledChannels {
    local: BTreeMap<String, Channel>,
    remote: BTreeMap<String, Channel>,
}

impl std::fmt::Debug for ChannelPool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.channels.read().fmt(f)
    }
}

impl ChannelPool {
    /// A pool without connections, which are made by `dialer`.
    pub fn new(dialer: Dialer) -> ChannelPool {
        let traffic = dialer.traffic.clone();
        ChannelPool {
            traffic,
            ..ChannelPool::with_connector(Arc::new(move |addr| dialer.connect(addr)))
        }
    }

    /// A pool without connections, that makes them with `connect`.
    pub fn with_connector(connect: Connector) -> ChannelPool {
        ChannelPool { channels: Arc::default(), connect, traffic: TrafficMeter::default() }
    }

    /// Only counts the connections of a [`Dialer`].
    pub fn traffic(&self) -> &TrafficMeter {
        &self.traffic
    }

    /// Keeps calls to this process's own address inside it.
    pub fn set_local(&self, addr: &str, channel: Channel) {
        self.channels.write().local.insert(addr.to_owned(), channel);
    }

    /// The connection to `addr`, made on first use.
    ///
    /// # Errors
    /// [`clew_model::ErrorKind::Invalid`] if it is not an address.
    pub fn get(&self, addr: &str) -> Result<Channel, ServiceError> {
        {
            let channels = self.channels.read();
            let known = channels.local.get(addr).or_else(|| channels.remote.get(addr));
            if let Some(channel) = known {
                return Ok(channel.clone());
            }
        }
        let channel = (self.connect)(addr)?;
        let mut channels = self.channels.write();
        if channels.remote.len() >= ADDRESSES_MAX {
            channels.remote.clear();
        }
        Ok(channels.remote.entry(addr.to_owned()).or_insert(channel).clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_pool_is_bounded_and_refuses_invalid_addresses() {
        let pool = ChannelPool::new(Dialer::plain(&clew_runtime::Clock::system()));
        assert!(pool.get("no address").is_err());
        for port in 0..ADDRESSES_MAX + 2 {
            pool.get(&format!("10.0.0.1:{port}")).unwrap();
            pool.get("10.0.0.1:0").unwrap();
        }
        assert!(pool.channels.read().remote.len() <= ADDRESSES_MAX);
    }
}
