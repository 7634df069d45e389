//! Finds the service that an unanswered call was meant for.
//!
//! A server that hangs or has crashed sends no span, so its client's span only tells an address.
//! How a trace counts must not depend on other traces, so the address is resolved when rollups are
//! read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hashbrown::HashMap;

use crate::families::SeriesFamily;
use crate::identity::ServiceIdentity;
use crate::keys::{SeriesKey, SeriesShape, ServiceCache};
use crate::rollup::Rollup;
use crate::series::{ConnectionType, OVERFLOW_NAME};

/// If other services give more than one in this many answers, the address is that of a gateway.
const ANSWERS_PER_EXCEPTION: u64 = 10;

/// The number of calls that each service answered.
type AnswerCounts = Vec<(ServiceIdentity, u64)>;

/// Who answers at the addresses that each client calls.
#[derive(Debug, Clone, Default)]
pub struct PeerDirectory(BTreeMap<ServiceIdentity, BTreeMap<Arc<str>, AnswerCounts>>);

fn usual_server(answers: &AnswerCounts) -> Option<&ServiceIdentity> {
    let total = answers.iter().map(|(_, count)| *count).fold(0, u64::saturating_add);
    let usual = answers.iter().find(|(_, count)| total - count <= total / ANSWERS_PER_EXCEPTION);
    usual.map(|(server, _)| server)
}

/// The positions of the client and the server, if the latter may be an address. A gap does not tell
/// whether it is.
fn addressed_edge(key: &SeriesKey) -> Option<(usize, usize)> {
    match key.shape {
        SeriesShape::Call { connection: ConnectionType::Virtual, .. } | SeriesShape::Gap(_) => {
            key.shape.edge()
        }
        _ => None,
    }
}

impl PeerDirectory {
    /// Reads the [`SeriesFamily::Peers`] of a rollup.
    pub fn from_rollup(rollup: &Rollup) -> PeerDirectory {
        let mut directory = PeerDirectory::default();
        let (names, mut services) = (rollup.keys.names(), ServiceCache::default());
        let mut counts = vec![0u64; rollup.keys.all().len()];
        for (_, series, stats) in rollup.family_cells(SeriesFamily::Peers) {
            counts[series as usize] = counts[series as usize].saturating_add(stats.count);
        }
        for (key, count) in rollup.keys.all().iter().zip(counts) {
            if key.shape == SeriesShape::Peer && *names[key.names[4] as usize] != *OVERFLOW_NAME {
                let [client, server] =
                    [0, 2].map(|at| services.get(names, key.names[at], key.names[at + 1]));
                directory.count(client, &names[key.names[4] as usize], server, count);
            }
        }
        directory
    }

    pub fn merge(&mut self, other: PeerDirectory) {
        for (client, addresses) in other.0 {
            for (address, answers) in addresses {
                for (server, count) in answers {
                    self.count(client.clone(), &address, server, count);
                }
            }
        }
    }

    fn count(
        &mut self,
        client: ServiceIdentity,
        address: &Arc<str>,
        server: ServiceIdentity,
        count: u64,
    ) {
        let answers = self.0.entry(client).or_default().entry(Arc::clone(address)).or_default();
        match answers.binary_search_by(|(known, _)| known.cmp(&server)) {
            Ok(at) => answers[at].1 = answers[at].1.saturating_add(count),
            Err(at) => {
                // Nearly every address has one server.
                answers.reserve_exact(1);
                answers.insert(at, (server, count));
            }
        }
    }

    /// The service that usually answers a client at an address.
    pub fn server(&self, client: &ServiceIdentity, address: &str) -> Option<&ServiceIdentity> {
        usual_server(self.0.get(client)?.get(address)?)
    }

    /// The addresses at which a client usually reaches a service.
    pub fn addresses(
        &self,
        client: &ServiceIdentity,
        server: &ServiceIdentity,
    ) -> impl Iterator<Item = &Arc<str>> {
        let all = self.0.get(client).into_iter().flatten();
        all.filter(move |(_, answers)| usual_server(answers) == Some(server))
            .map(|(address, _)| address)
    }

    /// The addresses at which any client usually reaches a service with one of these names.
    pub fn addresses_of_names(&self, names: &[Arc<str>]) -> Vec<Arc<str>> {
        let is_named =
            |answers| usual_server(answers).is_some_and(|server| names.contains(&server.name));
        let found = self.0.values().flatten().filter(|(_, answers)| is_named(answers));
        found.map(|(address, _)| Arc::clone(address)).collect()
    }

    /// The names of the clients most of whose calls to some unknown address fail. Its server may
    /// have been down since before the first minute of the rollup.
    pub fn clients_of_silent_peers(&self, rollup: &Rollup) -> Vec<Arc<str>> {
        let (keys, names) = (rollup.keys.all(), rollup.keys.names());
        let mut by_series = vec![0i128; keys.len()];
        for (series, stats) in rollup.indexed().flat_map(|(_, cells)| cells) {
            by_series[series] += 2 * i128::from(stats.errors) - i128::from(stats.count);
        }
        // Failures minus successes.
        let mut by_edge: HashMap<[u32; 3], i128> = HashMap::new();
        for (key, balance) in keys.iter().zip(by_series) {
            if let Some((client, server)) = addressed_edge(key) {
                *by_edge
                    .entry([client, client + 1, server].map(|at| key.names[at]))
                    .or_default() += balance;
            }
        }
        let (mut clients, mut services) = (BTreeSet::new(), ServiceCache::default());
        for ([client, qualifier, address], _) in
            by_edge.into_iter().filter(|(_, balance)| *balance > 0)
        {
            let (client, address) =
                (services.get(names, client, qualifier), &names[address as usize]);
            let is_known = self.0.get(&client).is_some_and(|known| known.contains_key(address));
            if !is_known && !address.is_empty() && *client.name != *crate::USER_SERVICE {
                clients.insert(client.name);
            }
        }
        Vec::from_iter(clients)
    }

    /// Gives the calls and gaps to addresses to the services that usually answer there.
    pub fn resolve(&self, rollup: &mut Rollup) {
        let (mut resolved, mut services) = (HashMap::new(), ServiceCache::default());
        rollup.remap(|mut key, names| {
            let Some((client, server)) = addressed_edge(&key) else { return Some(key) };
            let ends = [client, server].map(|at| (key.names[at], key.names[at + 1]));
            (key.names[server], key.names[server + 1]) =
                *resolved.entry(ends).or_insert_with(|| {
                    let [client, peer] =
                        ends.map(|(name, qualifier)| services.get(names.all(), name, qualifier));
                    let is_address =
                        peer.namespace.is_empty() && peer.environment == client.environment;
                    match self.server(&client, &peer.name).filter(|_| is_address) {
                        Some(usual) => {
                            (names.intern(Arc::clone(&usual.name)), names.intern(usual.qualifier()))
                        }
                        None => ends[1],
                    }
                });
            Some(key)
        });
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        let entries = self.0.values().flatten();
        entries.map(|(address, answers)| 2 * size_of_val(&**answers) + address.len()).sum()
    }
}
