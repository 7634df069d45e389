//! Fuzz targets for every parser and decoder of Clew.
//!
//! A target takes any bytes. An error is fine; a panic, a hang or a large allocation is a bug, and
//! so is a violated property, such as a value that changes when it is encoded and decoded again.

#![allow(clippy::unwrap_used, reason = "a property that does not hold must end the run")]

mod block;
mod catalog;
mod import;
mod ingester;
mod jaeger;
mod logs;
mod otlp;
mod promql;
mod rollup;
mod rules;
mod search_syntax;
mod seeds;
mod skip_index;
mod traceql;
mod units;
mod yaml;
mod zipkin;

use std::path::Path;

/// A function under test, and the valid inputs that the fuzzer starts from.
#[derive(Debug)]
pub struct FuzzTarget {
    pub name: &'static str,
    pub check: fn(&[u8]),
    pub seeds: fn() -> Vec<Vec<u8>>,
}

const fn target(name: &'static str, check: fn(&[u8]), seeds: fn() -> Vec<Vec<u8>>) -> FuzzTarget {
    FuzzTarget { name, check, seeds }
}

pub static TARGETS: &[FuzzTarget] = &[
    target("otlp_json", otlp::otlp_json, seeds::otlp_json),
    target("otlp_protobuf", otlp::otlp_scan, seeds::otlp_protobuf),
    target("jaeger_thrift", jaeger::check_thrift, jaeger::thrift_seeds),
    target("jaeger_protobuf", jaeger::check_protobuf, jaeger::protobuf_seeds),
    target("jaeger_json", jaeger::check_json, jaeger::json_seeds),
    target("import", import::check, import::seeds),
    target("log_entry", ingester::log_entry, seeds::log_entries),
    target("traceql", |data| traceql::check_text(&String::from_utf8_lossy(data)), seeds::traceql),
    target(
        "search_syntax",
        |data| search_syntax::check_text(&String::from_utf8_lossy(data)),
        || seeds::from_texts(&search_syntax::SEEDS),
    ),
    target("promql", promql::check, promql::seeds),
    target("otlp_logs", logs::check, logs::seeds),
    target("zipkin_json", zipkin::check_json, zipkin::json_seeds),
    target("zipkin_protobuf", zipkin::check_protobuf, zipkin::protobuf_seeds),
    target("yaml", yaml::check, yaml::seeds),
    target("units", units::check, units::seeds),
    target("sampling_rules", rules::check_sampling, rules::sampling_seeds),
    target("redaction_rules", rules::check_redaction, rules::redaction_seeds),
    target("redaction", rules::check_redacted_request, rules::request_seeds),
    target("block", block::check, block::seeds),
    target("pages", block::check_pages, block::page_seeds),
    target("postings", block::check_postings, block::postings_seeds),
    target("skip_index", skip_index::check_page, skip_index::page_seeds),
    target("tag_summary", skip_index::check_tag_summary, skip_index::tag_summary_seeds),
    target("rollup", rollup::check, rollup::seeds),
    target("catalog", catalog::check, catalog::seeds),
    target("raft", clew_raft::fuzz::check_codecs, clew_raft::fuzz::seeds),
];

/// The target that `FUZZ_TARGET` names. Its seeds are written to the directory `FUZZ_CORPUS`, if
/// that is set. Without such a target, this lists all names and ends the process.
#[allow(
    clippy::print_stdout,
    clippy::disallowed_methods,
    reason = "this is the start of a program"
)]
pub fn start() -> &'static FuzzTarget {
    let name = std::env::var("FUZZ_TARGET").unwrap_or_default();
    let Some(target) = TARGETS.iter().find(|target| target.name == name) else {
        TARGETS.iter().for_each(|target| println!("{}", target.name));
        std::process::exit(i32::from(!name.is_empty()));
    };
    if let Some(corpus) = std::env::var_os("FUZZ_CORPUS") {
        for (at, seed) in (target.seeds)().iter().enumerate() {
            std::fs::write(Path::new(&corpus).join(format!("seed-{at}")), seed).unwrap();
        }
    }
    target
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_target_passes_its_seeds_and_its_regressions() {
        for FuzzTarget { name, check, seeds } in TARGETS {
            let seeds = seeds();
            assert!(!seeds.is_empty(), "{name}");
            for seed in seeds {
                check(&seed);
                check(&seed[..seed.len() / 2]);
            }
            let files = std::fs::read_dir(Path::new("regressions").join(name)).into_iter();
            for file in files.flatten() {
                check(&std::fs::read(file.unwrap().path()).unwrap());
            }
        }
    }
}
