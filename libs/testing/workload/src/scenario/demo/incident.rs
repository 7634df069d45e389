//! An hour of the shop that ends in an incident.
//!
//! Each endpoint runs as two scenarios, before and after the onset. A fault changes the system of
//! the second, becomes one of its [`ScenarioFault`]s, or is applied when its spans are encoded.

mod encoder;
mod fault;
mod system;

use clew_model::time::{MINUTE_NANOS, SECOND_NANOS};
use serde::Deserialize;

use self::encoder::IncidentEncoder;
use self::fault::{ShopEffect, ShopFault};
use super::super::{RandomSystem, Scenario};
use crate::WorkloadRng;

const MINUTES: u32 = 60;

/// Each endpoint with its share of the requests.
const ENDPOINTS: [(&str, f64); 5] = [
    ("GET /products/{id}", 0.33),
    ("GET /search", 0.17),
    ("GET /cart", 0.12),
    (HEAVY_ENDPOINT, 0.18),
    ("POST /checkout", 0.2),
];

/// Where a customer with [`ShopEffect::Customer`] sends requests, and the number of that customer.
const HEAVY_ENDPOINT: &str = "GET /orders";
const HEAVY_CUSTOMER: u16 = 1742;

/// The same values give the same traces. Another `end` changes only their IDs and times.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShopIncident {
    seed: u64,
    /// In Unix seconds. Spans that end later are left out.
    end: u32,
    /// From the onset to the end.
    minutes: u32,
    /// Requests per minute.
    rate: f64,
    /// Unrelated healthy systems are added until they have so many services.
    other_services: usize,
    /// Requests per minute to each of these systems.
    other_rate: f64,
    faults: Vec<ShopFault>,
}

/// The spans of a [`ShopIncident`].
#[derive(Debug, Default)]
pub struct IncidentTraffic {
    /// OTLP export requests.
    pub requests: Vec<Vec<u8>>,
    pub spans: usize,
    /// For each fault, the Unix seconds at which a request showed its effect.
    pub affected: Vec<Vec<u64>>,
}

/// The requests to one endpoint in one period.
struct RequestStream<'a> {
    scenario: Scenario,
    /// In nanoseconds since 1970.
    start: u64,
    /// Empty before the onset.
    faults: Vec<&'a ShopFault>,
    /// The only customer, if there is just one.
    customer: Option<u16>,
}

impl ShopIncident {
    /// # Errors
    /// A message that names the first invalid value.
    pub fn generate(&self) -> Result<IncidentTraffic, String> {
        let shop = system::build_shop();
        self.validate(&shop)?;
        let mut seeds = WorkloadRng::new(self.seed, 0);
        let others = system::build_others(&mut seeds, self.other_services);
        let mut encoder = IncidentEncoder::new(self);
        let mut run = |system: RandomSystem, rate: f64, is_after: bool, customer: Option<u16>| {
            let (start, minutes) = match is_after {
                true => (self.onset(), self.minutes),
                false => (self.end() - u64::from(MINUTES) * MINUTE_NANOS, MINUTES - self.minutes),
            };
            let is_active = |fault: &&ShopFault| {
                is_after
                    && (customer.is_some() || !fault.is_of_customer)
                    && system.nodes.iter().any(|node| node.name == fault.node)
            };
            let faults = Vec::from_iter(self.faults.iter().filter(is_active));
            let mut scenario = Scenario {
                seed: seeds.bits(),
                system: RandomSystem { requests_per_second: rate / 60.0, ..system },
                faults: Vec::new(),
                window: 0..minutes,
            };
            faults.iter().for_each(|fault| fault.apply(&mut scenario, &faults));
            encoder.add(&RequestStream { scenario, start, faults, customer });
        };
        for is_after in [false, true] {
            for (endpoint, share) in ENDPOINTS {
                run(system::with_endpoint(&shop, endpoint), share * self.rate, is_after, None);
            }
            others.iter().for_each(|other| run(other.clone(), self.other_rate, is_after, None));
        }
        for fault in self.faults.iter().filter(|fault| fault.effect == ShopEffect::Customer) {
            run(
                system::with_endpoint(&shop, HEAVY_ENDPOINT),
                fault.amount,
                true,
                Some(HEAVY_CUSTOMER),
            );
        }
        Ok(encoder.finish())
    }

    fn validate(&self, shop: &RandomSystem) -> Result<(), String> {
        if !(1..MINUTES).contains(&self.minutes) || self.end < 2 * 60 * MINUTES {
            return Err(format!("use 1 to {} minutes, and an end in Unix seconds", MINUTES - 1));
        }
        let is_rate =
            |fault: &&ShopFault| matches!(fault.effect, ShopEffect::Customer | ShopEffect::Traffic);
        let rates = self.faults.iter().filter(is_rate).map(|fault| fault.amount);
        if rates.chain([self.rate, self.other_rate]).any(|rate| rate <= 0.0) {
            return Err("rates must be above zero".to_owned());
        }
        let is_unknown = |fault: &&ShopFault| shop.nodes.iter().all(|node| node.name != fault.node);
        match self.faults.iter().find(is_unknown) {
            Some(fault) => Err(format!("the shop has no {:?}", fault.node)),
            None => Ok(()),
        }
    }

    /// In nanoseconds since 1970, as is the onset.
    fn end(&self) -> u64 {
        u64::from(self.end) * SECOND_NANOS
    }

    fn onset(&self) -> u64 {
        self.end() - u64::from(self.minutes) * MINUTE_NANOS
    }
}

#[cfg(test)]
mod tests {
    use clew_model::Trace;
    use serde_json::{Value, json};

    use super::*;

    const END: u64 = 1_800_000_025;

    fn generate(effect: &str, node: &str, amount: f64) -> Result<IncidentTraffic, String> {
        let fault = json!({
            "effect": effect, "node": node, "amount": amount, "probability": 1.0, "pods": 6,
            "is_of_customer": false, "exception": Value::Null,
        });
        let incident = json!({
            "seed": 1, "end": END, "minutes": 10, "rate": 20.0, "other_services": 0,
            "other_rate": 1.0, "faults": [fault],
        });
        serde_json::from_value::<ShopIncident>(incident).unwrap().generate()
    }

    #[test]
    fn a_fault_affects_the_requests_that_reach_its_node_after_the_onset() {
        // Of 200 requests, a fifth are checkouts.
        for (effect, node) in [
            ("slow", "shipping"),
            ("fail", "shipping"),
            ("lock", "inventory"),
            ("dns", "shipping"),
            ("wait", "inventorydb"),
            ("repeat", "inventorydb"),
            ("lag", "fraud"),
        ] {
            let traffic = generate(effect, node, 5.0).unwrap();
            let affected = &traffic.affected[0];
            assert!((20..70).contains(&affected.len()), "{effect}: {}", affected.len());
            assert!(affected.iter().all(|second| *second >= END - 600), "{effect}");
            let decode = |request: Vec<u8>| Trace::decode(&request.into()).unwrap();
            let traces = traffic.requests.into_iter().flat_map(decode);
            assert_eq!(traces.map(|trace| trace.spans.len()).sum::<usize>(), traffic.spans);
        }
    }

    #[test]
    fn invalid_faults_are_named() {
        assert_eq!(generate("slow", "bakery", 5.0).unwrap_err(), r#"the shop has no "bakery""#);
        assert_eq!(generate("traffic", "frontend", 0.0).unwrap_err(), "rates must be above zero");
    }
}
