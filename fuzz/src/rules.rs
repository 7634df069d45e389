//! The rules of sampling and of redaction, one per line, and redaction itself.

use std::sync::LazyLock;

use clew_model::TenantId;
use clew_model::otlp::{ScanLimits, Signal, scan};
use clew_redaction::GROWTH_MAX;

use crate::seeds::{encoded_request, from_texts};

const HASH_KEY: &str = "a key of the cluster";

pub(crate) fn check_sampling(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    if let Ok(rules) = clew_sampling::SamplingRuleSet::parse(&Vec::from_iter(text.lines())) {
        // The catalog stores these texts.
        let stored = Vec::from_iter(rules.iter().map(|rule| rule.text()));
        clew_sampling::SamplingRuleSet::parse(&stored).unwrap();
    }
}

pub(crate) fn sampling_seeds() -> Vec<Vec<u8>> {
    from_texts(&[
        "keep all when { status = error }\nkeep 10% after 6h",
        "keep 0.5% after 1d12h for shop when { trace:duration > 2s } | count() > 1",
        "keep none after 90m for a except errors\nkeep some after 2w",
    ])
}

pub(crate) fn check_redaction(data: &[u8]) {
    static REQUEST: LazyLock<Vec<u8>> = LazyLock::new(|| encoded_request(1));
    let Ok(text) = std::str::from_utf8(data) else { return };
    if let Ok(rules) =
        clew_redaction::RedactionRuleSet::parse(&Vec::from_iter(text.lines()), HASH_KEY)
    {
        redact(&rules, &REQUEST);
    }
}

pub(crate) fn redaction_seeds() -> Vec<Vec<u8>> {
    from_texts(&["drop m*p\nhash code for a", "cut url to 5", "mask /shop:([0-9a-f]+)|é/ for a"])
}

/// Redacts `data` as a request, and as the name of a span.
pub(crate) fn check_redacted_request(data: &[u8]) {
    static RULES: LazyLock<clew_redaction::RedactionRuleSet> = LazyLock::new(|| {
        let masks = ["mask tokens", "mask url-passwords", "mask card-numbers", "mask /a/"];
        let rules = [&masks[..], &["drop map", "cut list to 1", "hash *e"]].concat();
        clew_redaction::RedactionRuleSet::parse(&rules, HASH_KEY).unwrap()
    });
    redact(&RULES, data);
    let with_name = [5, 2, 2, 1].into_iter().fold(data.to_vec(), |content, number| {
        let mut message = Vec::new();
        clew_model::wire::put_bytes_field(&mut message, number, &content);
        message
    });
    redact(&RULES, &with_name);
}

pub(crate) fn request_seeds() -> Vec<Vec<u8>> {
    let mut seeds = from_texts(&[
        "https://t0ken@host:1/x?sig=1&password=é postgres://u:p@ss/w#rd@db.example:5432/x",
        r#"host=db password='b\'c' Server=db; PWD={b}}c}; Password=d e;User Id=f {"secret":"g"}"#,
        "Authorization: Token 123 Bearer 0123456789ABCDEFG 4111 1111 1111 1111 u:p@tcp(db)",
    ]);
    seeds.push(encoded_request(1));
    seeds
}

/// A request grows only so much, and keeps its spans.
fn redact(rules: &clew_redaction::RedactionRuleSet, body: &[u8]) {
    let rules = rules.for_tenant(&TenantId::parse("a").unwrap());
    let Some(redacted) = rules.and_then(|rules| rules.apply(body, Signal::Traces).body) else {
        return;
    };
    assert!(redacted.len() <= GROWTH_MAX * body.len());
    let count = |body: Vec<u8>| {
        scan(&body.into(), &ScanLimits::default()).map_or(0, |scan| scan.spans.len())
    };
    assert!(count(redacted) >= count(body.to_vec()));
}
