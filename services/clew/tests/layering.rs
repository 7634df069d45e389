//! The direction of dependencies (docs/architecture.md): arrows point down only, pure crates stay
//! pure, and an engine's types stay inside the crate that owns it.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// From the bottom up: a crate may depend on those in its own folder, and in the folders before it.
const LAYERS: [&str; 11] = [
    "libs/base",
    "libs/node",
    "libs/ingest",
    "libs/store",
    "libs/query",
    "libs/insight",
    "libs/testing",
    "services",
    "sim",
    "loadtest",
    "fuzz",
];

/// The services that put others together, from the bottom up. The rest are roles.
const ASSEMBLERS: [&str; 3] = ["clew-wiring", "clew-tools", "clew"];

/// Depends on everything, for tests of one crate alone, and has no code.
const FEATURES: &str = "clew-test-features";

/// Crates without clock, I/O or async runtime, and what they must not touch.
const PURE: [&str; 22] = [
    "clew-failure-rules",
    "clew-usage",
    "clew-access",
    "clew-incident",
    "clew-api",
    "clew-export",
    "clew-jaeger",
    "clew-model",
    "clew-traceql",
    "clew-search-syntax",
    "clew-catalog",
    "clew-redaction",
    "clew-ring",
    "clew-rollup",
    "clew-block",
    "clew-promql",
    "clew-diagnose",
    "clew-sampling",
    "clew-slo",
    "clew-zipkin",
    "clew-logs",
    "clew-import",
];
const IMPURE: [&str; 9] = [
    "tokio",
    "tonic",
    "object_store",
    "hyper",
    "axum",
    "rand",
    "clew-runtime",
    "clew-config",
    "clew-net",
];

/// Engines, each with the one crate that may use it.
const OWNERS: [(&str, &str); 10] = [
    ("openraft", "clew-raft"),
    ("rocksdb", "clew-raft"),
    ("tantivy", "clew-block"),
    ("tantivy-common", "clew-block"),
    ("tantivy-sstable", "clew-block"),
    ("object_store", "clew-bucket"),
    ("consistent_hash", "clew-ring"),
    ("promql-parser", "clew-promql"),
    ("rustls", "clew-net"),
    ("x509-cert", "clew-net"),
];

fn root() -> PathBuf {
    Path::new("../..").to_owned()
}

/// What Cargo knows of every crate of the workspace, by its name.
fn packages() -> BTreeMap<String, Value> {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version=1", "--no-deps", "--offline", "--locked"])
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap().iter();
    packages
        .map(|package| (package["name"].as_str().unwrap().to_owned(), package.clone()))
        .collect()
}

/// Every crate of the workspace with its direct dependencies, those for tests left out.
fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let direct = |(name, package): (String, Value)| {
        let all = package["dependencies"].as_array().unwrap();
        let direct = all.iter().filter(|dependency| dependency["kind"].as_str() != Some("dev"));
        (name, direct.map(|d| d["name"].as_str().unwrap().to_owned()).collect())
    };
    packages().into_iter().map(direct).collect()
}

/// The position in [`LAYERS`] of every crate of the workspace.
fn layers() -> BTreeMap<String, usize> {
    let root = root().canonicalize().unwrap();
    let layer = |(name, package): (String, Value)| {
        let manifest = Path::new(package["manifest_path"].as_str().unwrap());
        let layer = LAYERS.iter().position(|folder| manifest.starts_with(root.join(folder)));
        (name, layer.unwrap_or_else(|| panic!("{} is in no layer", manifest.display())))
    };
    packages().into_iter().map(layer).collect()
}

#[test]
fn arrows_point_down() {
    let layers = layers();
    let rank = |name: &str| ASSEMBLERS.iter().position(|assembler| *assembler == name);
    for (name, direct) in &dependencies() {
        for dependency in direct {
            let Some(&layer) = layers.get(dependency) else { continue };
            let is_allowed = match LAYERS[layer] {
                "services" if layers[name] == layer => rank(dependency) < rank(name),
                _ => layer <= layers[name],
            };
            assert!(is_allowed, "{name} must not depend on {dependency}");
        }
    }
}

#[test]
fn pure_crates_stay_pure() {
    let dependencies = dependencies();
    for name in PURE {
        for forbidden in IMPURE {
            assert!(!dependencies[name].contains(forbidden), "{name} uses {forbidden}");
        }
    }
}

#[test]
fn engines_have_one_owner() {
    for (name, direct) in dependencies().into_iter().filter(|(name, _)| name != FEATURES) {
        for (engine, owner) in OWNERS {
            assert!(name == owner || !direct.contains(engine), "{name} uses {engine}");
        }
    }
}

#[test]
fn libraries_below_the_querier_serve_no_http() {
    let dependencies = dependencies();
    for name in ["clew-analysis", "clew-coordinator", "clew-ruler"] {
        assert!(!dependencies[name].contains("axum"), "{name} uses axum: routes are the querier's");
    }
}

/// Lines of a source file before its inline tests.
fn lines_without_tests(text: &str) -> usize {
    text.lines().take_while(|line| line.trim() != "#[cfg(test)]").count()
}

fn sources(directory: &Path, out: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, out);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            out.push(path);
        }
    }
}

/// The binary depends on the commands, so Cargo cannot keep them from the server's part of it.
#[test]
fn the_server_does_not_import_the_command_line() {
    let (source, mut files) = (root().join("services/clew/src"), Vec::new());
    sources(&source, &mut files);
    files.retain(|file| std::fs::read_to_string(file).unwrap().contains("clew_tools"));
    files.sort();
    assert_eq!(files, ["cli.rs", "main.rs"].map(|name| source.join(name)));
}

#[test]
fn files_are_short_and_say_what_they_are_for() {
    let mut files = Vec::new();
    for folder in ["libs", "services", "sim", "loadtest"] {
        sources(&root().join(folder), &mut files);
    }
    assert!(files.len() > 50);
    // The C interface of RocksDB is generated.
    files.retain(|file| !file.ends_with("rocksdb-sys/src/bindings.rs"));
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap();
        let shown = file.display();
        let first = text.lines().next().unwrap_or_default();
        let opens = first.starts_with("//!") || first.starts_with("#!");
        assert!(opens, "{shown} does not begin by saying what it is for");
        let is_test = file.components().any(|part| part.as_os_str() == "tests")
            || file.file_stem().is_some_and(|stem| stem.to_string_lossy().ends_with("tests"));
        assert!(is_test || lines_without_tests(&text) <= 800, "{shown} is too long");
        let is_in_crate = file.strip_prefix(root()).unwrap().iter().any(|part| part == "src");
        assert!(!is_in_crate || !text.contains("#[path"), "{shown}: depend on a crate instead");
        assert!(file.file_name().unwrap() != "mod.rs", "{shown}: use a file beside the directory");
    }
}

/// The paths in a tree such as `a::{b, c::d}`, without white space.
fn use_paths(tree: &str) -> Vec<String> {
    let Some((prefix, list)) = tree.split_once('{') else { return vec![tree.to_owned()] };
    let mut depth = 0;
    let items = list.strip_suffix('}').unwrap_or(list).split(|character| {
        depth += i32::from(character == '{') - i32::from(character == '}');
        character == ',' && depth == 0
    });
    Vec::from_iter(items)
        .into_iter()
        .flat_map(use_paths)
        .map(|path| format!("{prefix}{path}"))
        .collect()
}

type ModulePath = Vec<String>;

/// What a module imports from its own crate, outside of its tests.
fn imported_items(module: &[String], text: &str) -> Vec<ModulePath> {
    let lines = text.lines().take_while(|line| !line.ends_with("mod tests {"));
    let code = Vec::from_iter(lines.filter(|line| !line.trim_start().starts_with("//"))).join(" ");
    let trees = code.split(" use ").skip(1).filter_map(|rest| Some(rest.split_once(';')?.0));
    // The path of another crate leads into the module itself, which ties no files.
    let absolute = |path: String| {
        let mut base = module.to_vec();
        for segment in path.split("::") {
            match segment {
                "crate" => base.clear(),
                "self" => {}
                "super" => drop(base.pop()),
                name => base.push(name.to_owned()),
            }
        }
        base
    };
    let paths = trees.flat_map(|tree| use_paths(&tree.replace(char::is_whitespace, "")));
    paths.map(absolute).collect()
}

/// The groups of files of a crate that import each other in a circle. A file may import from the
/// modules that it is a part of.
fn circles(texts: &BTreeMap<ModulePath, String>) -> BTreeSet<Vec<String>> {
    let imports = BTreeMap::from_iter(
        texts.iter().map(|(module, text)| (module, imported_items(module, text))),
    );
    let module_of = |item: &ModulePath| {
        (0..=item.len()).rev().find_map(|length| Some(texts.get_key_value(&item[..length])?.0))
    };
    // An item that modules only pass on counts where it is defined.
    let origin = |item: &ModulePath| {
        let mut module = module_of(item)?;
        for _ in 0..3 {
            let passed_on = imports[module].iter().find(|of| of.last() == item.last());
            module = passed_on.and_then(module_of).unwrap_or(module);
        }
        Some(module)
    };
    let mut used = BTreeMap::new();
    for (module, items) in &imports {
        let others = items.iter().filter_map(origin).filter(|other| !module.starts_with(other));
        used.insert(*module, Vec::from_iter(others));
    }
    let mut reached = BTreeMap::new();
    for (module, direct) in &used {
        let (mut seen, mut next) = (BTreeSet::new(), direct.clone());
        while let Some(other) = next.pop() {
            if seen.insert(other) {
                next.extend(&used[other]);
            }
        }
        reached.insert(*module, seen);
    }
    let circles = reached.iter().map(|(module, others)| {
        let tied = others.iter().filter(|other| reached[**other].contains(*module));
        Vec::from_iter(tied.map(|other| other.join("::")))
    });
    circles.filter(|files| !files.is_empty()).collect()
}

#[test]
fn a_circle_of_files_is_found() {
    let found = |last: &str| {
        let files = [
            ("", "pub use c::C;"),
            ("a", "use crate::{b::B};"),
            ("b", last),
            ("c", "use super::a::A;"),
            ("d", "use crate::a::A;"),
        ];
        let path = |name: &str| Vec::from_iter(name.split_terminator("::").map(str::to_owned));
        let texts = files.map(|(name, text)| (path(name), format!("\n{text}")));
        Vec::from_iter(circles(&texts.into()).iter().map(|files| files.join(" ")))
    };
    assert_eq!(found("use std::c::C;"), [""; 0]);
    assert_eq!(found("use crate::C;"), ["a b c"]);
}

#[test]
fn no_circle_has_more_than_three_files() {
    for (name, package) in packages() {
        let manifest = Path::new(package["manifest_path"].as_str().unwrap());
        let (source, mut files) = (manifest.with_file_name("src"), Vec::new());
        sources(&source, &mut files);
        let read = |file: &PathBuf| {
            let path = file.strip_prefix(&source).unwrap().with_extension("");
            let module = path.iter().map(|part| part.to_string_lossy().into_owned());
            (module.filter(|part| part != "lib").collect(), std::fs::read_to_string(file).unwrap())
        };
        let allowed = if ["clew-analysis", "clew-coordinator"].contains(&&*name) { 0 } else { 3 };
        for files in circles(&files.iter().map(read).collect()) {
            assert!(files.len() <= allowed, "in {name}, these import each other: {files:?}");
        }
    }
}
