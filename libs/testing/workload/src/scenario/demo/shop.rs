//! The services of the demo's shop, and how they call each other.

use super::super::system::{LatencyModel, NodeOperation, OutgoingCall};
use super::super::{NodeKind, RandomSystem, SystemNode};

/// Each service with the team that owns it. The last service is the entry point for users.
pub(super) const SERVICES: [(&str, &str); 14] = [
    ("assistant", "support"),
    ("auth", "platform"),
    ("cart", "storefront"),
    ("catalog", "discovery"),
    ("checkout", "purchase"),
    ("fraud", "purchase"),
    ("inventory", "fulfilment"),
    ("notifications", "platform"),
    ("orders", "fulfilment"),
    ("payments", "purchase"),
    ("recommendations", "discovery"),
    ("search", "discovery"),
    ("shipping", "fulfilment"),
    ("frontend", "storefront"),
];

pub(super) const LLM_HOST: &str = "api.llm.example";

const PEERS: [(NodeKind, &[&str]); 3] = [
    (NodeKind::Database, &["catalogdb", "frauddb", "inventorydb", "ordersdb"]),
    (NodeKind::Cache, &["cartstore", "productcache", "sessions"]),
    (NodeKind::Host, &["api.cards.example", "api.carrier.example", "api.mail.example", LLM_HOST]),
];

const PRODUCT: &str = "SELECT p.id, p.name, p.price_cents, array_agg(i.url) AS images FROM products \
                       p LEFT JOIN product_images i ON i.product_id = p.id WHERE p.id = $1 GROUP BY p.id";
const PRODUCTS: &str = "SELECT id, name, price_cents FROM products WHERE id = ANY($1)";
const ORDERS: &str = "SELECT id, status, total_cents FROM orders WHERE customer_id = $1 LIMIT $2";
const NEW_ORDER: &str =
    "INSERT INTO orders (customer_id, total_cents) VALUES ($1, $2) RETURNING id";
const RESERVATION: &str = "UPDATE stock SET reserved = reserved + $1 WHERE product_id = $2";
const CARD_USES: &str = "SELECT count(*) FROM payments WHERE card_hash = $1 AND created_at > $2";

/// An operation is named as an HTTP route, a gRPC method, a statement or a topic.
pub(super) fn build() -> RandomSystem {
    let peers = PEERS.iter().flat_map(|(kind, names)| names.iter().map(|name| (*kind, *name)));
    let nodes = peers.chain(SERVICES.map(|(name, _)| (NodeKind::Service, name)));
    let nodes = nodes.map(|(kind, name)| SystemNode {
        name: name.to_owned(),
        kind,
        replicas: 3,
        error_rate: if kind.is_traced() { 0.000_2 } else { 0.0 },
        not_found_rate: 0.0,
        operations: Vec::new(),
    });
    let mut shop =
        RandomSystem { nodes: nodes.collect(), requests_per_second: 0.0, host_noise: 0.02 };
    // Adds an operation with its median own time and its calls, and returns a call to it.
    let mut add = |node: &str, name: &str, ms: f64, calls: &[&OutgoingCall]| {
        let node = position(&shop, node);
        let operations = &mut shop.nodes[node].operations;
        operations.push(NodeOperation {
            name: name.to_owned(),
            own_time: LatencyModel::typical(ms),
            stages: calls.iter().map(|call| vec![OutgoingCall::clone(call)]).collect(),
            expected_spans: 0.0,
            slow_ms: 0.0,
        });
        OutgoingCall::plain(node, operations.len() - 1)
    };
    let sometimes = |probability, call| OutgoingCall { probability, ..call };
    let message = |call| OutgoingCall { is_message: true, ..call };

    let session = add("sessions", "GET session:?", 0.5, &[]);
    let verify = add("auth", "shop.Auth/Verify", 2.0, &[&session]);
    let cached = add("productcache", "GET product:?", 0.5, &[]);
    let on_miss = sometimes(0.07, add("catalogdb", PRODUCT, 25.0, &[]));
    let product = add("catalog", "shop.Catalog/GetProduct", 4.0, &[&cached, &on_miss]);
    let query = add("catalogdb", PRODUCTS, 5.0, &[]);
    let products = add("catalog", "shop.Catalog/ListProducts", 5.0, &[&query]);
    let similar = sometimes(0.6, add("recommendations", "GET /v1/similar", 14.0, &[&products]));
    let search = add("search", "GET /v1/search", 22.0, &[&products]);
    let items = add("cartstore", "HGETALL cart:?", 0.7, &[]);
    let cart = add("cart", "shop.Cart/GetCart", 3.0, &[&items]);
    let query = add("ordersdb", ORDERS, 6.0, &[]);
    let orders = add("orders", "GET /v1/orders", 7.0, &[&query]);
    let chat = add(LLM_HOST, "POST /v1/chat/completions", 600.0, &[]);
    let answer = add("assistant", "POST /v1/answers", 8.0, &[&orders, &chat]);

    let update = add("inventorydb", RESERVATION, 5.0, &[]);
    let reserve = add("inventory", "shop.Inventory/Reserve", 5.0, &[&update]);
    let rates = add("api.carrier.example", "POST /rates", 40.0, &[]);
    let quote = add("shipping", "POST /v1/quotes", 11.0, &[&rates]);
    let query = add("frauddb", CARD_USES, 7.0, &[]);
    let screen = message(add("fraud", "payment-events", 20.0, &[&query]));
    let card = add("api.cards.example", "POST /v1/charges", 110.0, &[]);
    let charge = add("payments", "shop.Payments/Charge", 40.0, &[&card, &screen]);
    let mail = add("api.mail.example", "POST /v3/send", 45.0, &[]);
    let notify = message(add("notifications", "order-events", 12.0, &[&mail]));
    let insert = add("ordersdb", NEW_ORDER, 6.0, &[]);
    let create = add("orders", "POST /v1/orders", 8.0, &[&insert, &notify]);
    let steps = [&cart, &reserve, &quote, &charge, &create];
    let order = add("checkout", "shop.Checkout/PlaceOrder", 10.0, &steps);

    // The most frequent come first.
    add("frontend", "GET /products/{id}", 9.0, &[&product, &similar]);
    add("frontend", "POST /checkout", 5.0, &[&verify, &order]);
    add("frontend", "GET /search", 9.0, &[&search]);
    add("frontend", "GET /cart", 5.0, &[&verify, &cart, &product]);
    add("frontend", "GET /orders", 5.0, &[&verify, &orders]);
    add("frontend", "POST /assistant", 4.0, &[&verify, &answer]);
    shop
}

#[allow(clippy::expect_used, reason = "all names are constants, and the tests use each")]
pub(super) fn position(shop: &RandomSystem, name: &str) -> usize {
    shop.nodes.iter().position(|node| node.name == name).expect("the shop has this node")
}
