//! Lists the files of the web UI for `src/ui.rs`, which embeds them. The bundler chooses their names.

use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

const DIST: &str = "../web/dist";

#[allow(
    clippy::disallowed_methods,
    reason = "a build script reads the source tree, and cargo talks to it through the environment"
)]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed={DIST}");
    let mut names = Vec::new();
    for entry in fs::read_dir(DIST)? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    let mut entries = String::new();
    for name in names {
        let content_type = match name.rsplit_once('.') {
            Some((_, "js")) => "text/javascript; charset=utf-8",
            Some((_, "css")) => "text/css; charset=utf-8",
            Some((_, "svg")) => "image/svg+xml",
            _ => continue,
        };
        let path = format!("/{DIST}/{name}");
        let content = format!("include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), {path:?}))");
        writeln!(entries, "({name:?}, {content_type:?}, {content}),")?;
    }
    fs::write(Path::new(&env::var("OUT_DIR")?).join("ui_files.rs"), format!("&[\n{entries}]\n"))?;
    Ok(())
}
