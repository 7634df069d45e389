//! Compiles RocksDB from the sources of the published package `librocksdb-sys`. Most of the time
//! that a file of RocksDB takes goes into headers that all files share, so they are compiled
//! together in a few large units, in about a twelfth of the CPU time.

use std::error::Error;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// What the units are made of: a source belongs to the first one that has a prefix of its path.
/// They take about as long as each other, and up to 2 GB of memory.
const UNITS: [(&str, &[&str]); 6] = [
    ("db_impl", &["db/db_impl/", "db/compaction/"]),
    ("db", &["db/"]),
    ("utilities", &["utilities/", "tools/"]),
    ("table", &["table/"]),
    ("options", &["options/", "cache/", "env/"]),
    ("base", &[""]),
];

/// What RocksDB's own build finds out about the platform.
const DEFINES: [&str; 10] = [
    "NDEBUG",
    "HAVE_ALIGNED_NEW",
    "HAVE_UINT128_EXTENSION",
    "OS_LINUX",
    "ROCKSDB_PLATFORM_POSIX",
    "ROCKSDB_LIB_IO_POSIX",
    "ROCKSDB_SCHED_GETCPU_PRESENT",
    "ROCKSDB_AUXV_GETAUXVAL_PRESENT",
    "ROCKSDB_FALLOCATE_PRESENT",
    "ROCKSDB_RANGESYNC_PRESENT",
];

const LIBRARY: &str = "librocksdb.a";

const NO_SOURCES: &str = "cannot get the sources of RocksDB: before an offline build, run \
                          `make fetch` or `make vendor`";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=build.rs");
    println!("cargo:rerun-if-changed=sources");
    println!("cargo:rerun-if-env-changed=CXX");
    println!("cargo:rerun-if-env-changed=CXXFLAGS");
    if variable("CARGO_CFG_TARGET_OS")? != "linux" {
        return Err("Clew only builds on Linux. Elsewhere, run `docker compose up`".into());
    }
    let package = sources()?;
    let out = PathBuf::from(variable("OUT_DIR")?);
    let units = units(&package)?;
    let mut build = compiler(&package, &out, &variable("OPT_LEVEL")?);
    let directory = library_directory(&out, &build, &units)?;
    std::fs::create_dir_all(&directory)?;
    if !directory.join(LIBRARY).exists() {
        for (name, text) in &units {
            let file = out.join(name);
            std::fs::write(&file, text)?;
            build.file(file);
        }
        build.file(package.join("build_version.cc")).try_compile("rocksdb")?;
        // Renamed, so that another build never sees half of it.
        let partial = directory.join(format!("{}.partial", std::process::id()));
        std::fs::copy(out.join(LIBRARY), &partial)?;
        std::fs::rename(partial, directory.join(LIBRARY))?;
    }
    println!("cargo:rustc-link-search=native={}", directory.display());
    println!("cargo:rustc-link-lib=static=rocksdb");
    println!("cargo:rustc-link-lib=stdc++");
    Ok(())
}

fn compiler(package: &Path, out: &Path, rust_opt_level: &str) -> cc::Build {
    let mut build = cc::Build::new();
    build.cpp(true).std("c++20").opt_level(2).debug(false).warnings(false);
    if matches!(rust_opt_level, "0" | "1") {
        // `-Og` compiles in less than half the time, and is fast enough for development. At that
        // level, GCC rejects xxHash's forced inlining through function pointers.
        build.opt_level_str("g").define("XXH_NO_INLINE_HINTS", "1");
    }
    build.cargo_metadata(false).out_dir(out);
    build
        .include(package.join("rocksdb/include"))
        .include(package.join("rocksdb"))
        .include(package);
    build.flag("-include").flag("cstdint");
    for define in DEFINES {
        build.define(define, None);
    }
    build
}

/// Where the library is kept. With `CLEW_SHARE_ROCKSDB`, which `.cargo/config.toml` sets, all builds in a
/// target directory with the same compiler, flags and sources share it. Otherwise it stays in `OUT_DIR`, and
/// is compiled once more for each profile, for lints, and whenever a feature of a build tool changes.
fn library_directory(
    out: &Path,
    build: &cc::Build,
    units: &[(String, String)],
) -> Result<PathBuf, Box<dyn Error>> {
    let compiler = build.try_get_compiler()?;
    let version = Command::new(compiler.path()).arg("--version").output()?;
    let mut hasher = DefaultHasher::new();
    (compiler.path(), compiler.args(), version.stdout, units).hash(&mut hasher);
    // `out` is below TARGET/PROFILE/build.
    let target = out.ancestors().skip_while(|path| !path.ends_with("build")).nth(2);
    let target = target.filter(|_| variable("CLEW_SHARE_ROCKSDB").is_ok_and(|it| !it.is_empty()));
    Ok(target.unwrap_or(out).join(format!("rocksdb-{:016x}", hasher.finish())))
}

#[allow(clippy::disallowed_methods, reason = "cargo tells a build script everything by variables")]
fn variable(name: &str) -> Result<String, std::env::VarError> {
    std::env::var(name)
}

/// The directory of the package that has the sources, which cargo downloads if need be. That package
/// cannot be in the workspace's `Cargo.lock`, because this one replaces it there. So `make fetch` and
/// `make vendor` name its manifest as well.
fn sources() -> Result<PathBuf, Box<dyn Error>> {
    let manifest = Path::new(&variable("CARGO_MANIFEST_DIR")?).join("sources/Cargo.toml");
    let output = Command::new(variable("CARGO")?)
        .args(["metadata", "--format-version=1", "--locked", "--manifest-path"])
        .arg(&manifest)
        .output()?;
    if !output.status.success() {
        eprintln!("{}", String::from_utf8_lossy(&output.stderr));
        return Err(NO_SOURCES.into());
    }
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let packages = metadata["packages"].as_array().into_iter().flatten();
    let manifest = packages
        .filter(|package| package["name"] == "librocksdb-sys")
        .find_map(|package| package["manifest_path"].as_str())
        .ok_or("cargo does not know where the sources of RocksDB are")?;
    Ok(Path::new(manifest).with_file_name(""))
}

/// Names and texts of the units; a text is a list of files to include.
fn units(package: &Path) -> Result<Vec<(String, String)>, Box<dyn Error>> {
    let list = std::fs::read_to_string(package.join("rocksdb_lib_sources.txt"))?;
    // The list's own version of this file is a template.
    let listed = list.split_whitespace().filter(|source| *source != "util/build_version.cc");
    let mut units = UNITS.map(|(name, _)| (format!("{name}.cc"), String::new()));
    for source in listed {
        let unit =
            UNITS.iter().position(|(_, of)| of.iter().any(|prefix| source.starts_with(prefix)));
        let unit = unit.ok_or("every source belongs to a unit")?;
        units[unit].1 += &match source {
            "util/crc32c.cc" => include_str!("src/crc32c.cc").to_owned(),
            _ => format!("#include \"{source}\"\n"),
        };
    }
    Ok(units.into())
}
