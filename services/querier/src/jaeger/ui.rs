//! Jaeger's own UI, from a directory that the operator provides. Its files are read once, so no
//! request ever names a path on disk.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use clew_config::read_text;
use http::{StatusCode, header};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value, json};

use crate::state::VersionInfo;

const PAGE_FILE: &str = "index.html";

/// The settings of the UI, as in Jaeger's `--query.ui-config`. The file is optional.
const CONFIG_FILE: &str = "ui-config.json";

/// Limits that a release of the UI is far below, in case the wrong directory is named.
const BYTES_MAX: u64 = 128 << 20;
const ENTRIES_MAX: usize = 5_000;

/// Why a directory cannot be served as Jaeger's UI.
#[derive(Debug, thiserror::Error)]
pub enum JaegerUiError {
    #[error("cannot read {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{} has no {PAGE_FILE}: name the directory with the built files of Jaeger's UI", .0.display())]
    NoPage(PathBuf),
    #[error("{} has more than {ENTRIES_MAX} files or {BYTES_MAX} bytes: name a directory that only has Jaeger's UI", .0.display())]
    TooLarge(PathBuf),
    #[error("{CONFIG_FILE} is not a JSON object: {0}")]
    Config(serde_json::Error),
}

/// The files of Jaeger's UI, in memory.
#[derive(Clone)]
pub struct JaegerUi {
    page: Bytes,
    config: Map<String, Value>,
    /// By their path in URLs, without the first slash.
    files: HashMap<String, Bytes>,
}

impl JaegerUi {
    /// Reads the files below `directory`, except for hidden ones and links that lead out of it.
    ///
    /// # Errors
    /// [`JaegerUiError`] if they cannot be read, or are not those of the UI.
    pub fn load(directory: &Path) -> Result<JaegerUi, JaegerUiError> {
        let root = directory.canonicalize().map_err(read_error(directory))?;
        if !root.join(PAGE_FILE).is_file() {
            return Err(JaegerUiError::NoPage(directory.to_owned()));
        }
        let mut files = read_files(&root)?;
        let page =
            files.remove(PAGE_FILE).ok_or_else(|| JaegerUiError::NoPage(directory.to_owned()))?;
        let config = files.remove(CONFIG_FILE).map(|bytes| read_text(&*bytes)).transpose();
        let config = config.map_err(read_error(&root.join(CONFIG_FILE)))?;
        let config = config.map(|text| serde_json::from_str(&text));
        let config = config.transpose().map_err(JaegerUiError::Config)?.unwrap_or_default();
        Ok(JaegerUi { page, config, files })
    }

    /// Fills in the placeholders of the page.
    pub(super) fn with_version(self, version: &VersionInfo) -> JaegerUi {
        let page = fill_page(
            String::from_utf8_lossy(&self.page).into_owned(),
            self.config.clone(),
            version,
        );
        JaegerUi { page: page.into(), ..self }
    }

    /// A file, or else the page, which shows what its path says.
    pub(super) fn respond(&self, path: &str) -> Response {
        let name = percent_decode_str(path.trim_start_matches('/')).decode_utf8_lossy();
        let (content_type, cache_control, content) = match self.files.get(&*name) {
            Some(content) => (content_type(&name), "max-age=3600", content),
            None if name.starts_with("static/") => {
                return (StatusCode::NOT_FOUND, "Jaeger's UI has no such file\n").into_response();
            }
            None => (content_type(PAGE_FILE), "no-cache", &self.page),
        };
        let headers = [
            (header::CONTENT_TYPE, content_type),
            (header::CACHE_CONTROL, cache_control),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ];
        (headers, content.clone()).into_response()
    }
}

impl std::fmt::Debug for JaegerUi {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JaegerUi")
    }
}

fn read_files(root: &Path) -> Result<HashMap<String, Bytes>, JaegerUiError> {
    let (mut files, mut entries, mut bytes) = (HashMap::new(), 0, 0u64);
    let mut pending = vec![(root.to_owned(), String::new())];
    while let Some((directory, prefix)) = pending.pop() {
        for entry in fs::read_dir(&directory).map_err(read_error(&directory))? {
            let entry = entry.map_err(read_error(&directory))?;
            let name = entry.file_name().into_string().ok().filter(|name| !name.starts_with('.'));
            // Kubernetes mounts files as links into a hidden directory, so links are followed.
            let path = entry.path().canonicalize().ok().filter(|path| path.starts_with(root));
            let Some((name, path)) = name.zip(path) else { continue };
            let metadata = fs::metadata(&path).map_err(read_error(&path))?;
            (entries, bytes) = (entries + 1, bytes.saturating_add(metadata.len()));
            if entries > ENTRIES_MAX || bytes > BYTES_MAX {
                return Err(JaegerUiError::TooLarge(root.to_owned()));
            }
            if metadata.is_file() {
                let content = fs::read(&path).map_err(read_error(&path))?;
                files.insert(format!("{prefix}{name}"), content.into());
            } else if metadata.is_dir() && !directory.starts_with(&path) {
                pending.push((path, format!("{prefix}{name}/")));
            }
        }
    }
    Ok(files)
}

fn read_error(path: &Path) -> impl FnOnce(io::Error) -> JaegerUiError {
    move |source| JaegerUiError::Read { path: path.to_owned(), source }
}

/// Fills in the placeholders that Jaeger's server would. Each release of the UI has some of them.
fn fill_page(mut page: String, mut config: Map<String, Value>, version: &VersionInfo) -> String {
    config.entry("monitor").or_insert_with(|| json!({"menuEnabled": true}));
    let version = json!({
        "gitCommit": version.revision,
        "gitVersion": format!("Clew {}", version.version),
        "buildDate": version.build_date,
    });
    let capabilities = json!({
        "archiveStorage": false,
        "metricsStorage": true,
        "searchWithoutServiceName": true,
        "aiAssistant": false,
    });
    for (name, value) in [
        ("CONFIG", &Value::Object(config)),
        ("VERSION", &version),
        ("STORAGE_CAPABILITIES", &capabilities),
        ("BACKEND_CAPABILITIES", &capabilities),
    ] {
        // A `<` could end the script.
        let value = value.to_string().replace('<', "\\u003c");
        for equals in [" = ", "="] {
            let assign = |value: &str| format!("JAEGER_{name}{equals}{value};");
            page = page.replace(&assign(&format!("DEFAULT_{name}")), &assign(&value));
        }
    }
    page
}

fn content_type(name: &str) -> &'static str {
    let extension = name.rsplit('.').next().unwrap_or_default().to_ascii_lowercase();
    match extension.as_str() {
        "html" => "text/html; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "json" | "map" => "application/json",
        "txt" => "text/plain; charset=utf-8",
        "wasm" => "application/wasm",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "gif" => "image/gif",
        "ico" => "image/x-icon",
        "woff" => "font/woff",
        "woff2" => "font/woff2",
        "ttf" => "font/ttf",
        _ => "application/octet-stream",
    }
}
