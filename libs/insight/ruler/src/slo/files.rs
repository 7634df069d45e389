//! Reads SLOs from a file, or from all YAML files in a directory.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Display;
use std::path::{Path, PathBuf};

use clew_config::{read_text_file, yaml};
use clew_slo::{Slo, SloFileDiagnostic};
use serde_json::Value;

/// Maximum size of a file.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Maximum size of all files, which are in memory together because they refer to each other.
const TOTAL_BYTES_MAX: u64 = 64 << 20;

/// Maximum number of files in a directory.
const FILES_MAX: usize = 1_000;

/// The SLOs that are in effect, with the errors and warnings from their files.
#[derive(Debug, Clone, Default)]
pub(super) struct SloFiles {
    by_file: BTreeMap<PathBuf, Vec<Slo>>,
    pub(super) errors: Vec<SloFileDiagnostic>,
    pub(super) warnings: Vec<SloFileDiagnostic>,
}

impl SloFiles {
    pub(super) fn slos(&self) -> impl Iterator<Item = &Slo> {
        self.by_file.values().flatten()
    }

    /// Reads `path` again. A file with errors keeps the SLOs that it had, unless it has valid new
    /// versions of them: a typing mistake must not silence alerts.
    pub(super) fn reload(&self, path: &Path, multitenancy: bool) -> SloFiles {
        let paths = match list_files(path) {
            Ok(paths) => paths,
            Err(error) => {
                return SloFiles { errors: vec![file_diagnostic(path, &error)], ..self.clone() };
            }
        };
        let mut loaded = SloFiles::default();
        let (mut damaged, mut bytes_left) = (HashSet::new(), TOTAL_BYTES_MAX);
        let read = |path| {
            read_documents(path, &mut bytes_left).unwrap_or_else(|error| {
                loaded.errors.push(file_diagnostic(path, &error));
                damaged.insert(path);
                Vec::new()
            })
        };
        let documents: Vec<Vec<Value>> = paths.iter().map(PathBuf::as_path).map(read).collect();
        for (path, file) in paths.iter().zip(clew_slo::read_files(&documents, multitenancy)) {
            if !file.errors.is_empty() {
                damaged.insert(path);
            }
            let located = |SloFileDiagnostic { tenant, message }| SloFileDiagnostic {
                tenant,
                ..file_diagnostic(path, &message)
            };
            loaded.errors.extend(file.errors.into_iter().map(located));
            loaded.warnings.extend(file.warnings.into_iter().map(located));
            loaded.by_file.insert(path.clone(), file.slos);
        }
        let key = |slo: &Slo| (slo.tenant.clone(), slo.service.clone(), slo.name.clone());
        let mut names: HashSet<_> = loaded.slos().map(key).collect();
        for (path, slos) in &mut loaded.by_file {
            let last = self.by_file.get(path).filter(|_| damaged.contains(path.as_path()));
            slos.extend(last.into_iter().flatten().filter(|slo| names.insert(key(slo))).cloned());
        }
        loaded
    }
}

fn file_diagnostic(path: &Path, message: &dyn Display) -> SloFileDiagnostic {
    SloFileDiagnostic { tenant: None, message: format!("{}: {message}", path.display()) }
}

fn list_files(path: &Path) -> std::io::Result<Vec<PathBuf>> {
    if !std::fs::metadata(path)?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path)? {
        let file = entry?.path();
        let extension = file.extension().unwrap_or_default().to_ascii_lowercase();
        if (extension == "yaml" || extension == "yml") && file.is_file() {
            files.push(file);
        }
    }
    if files.len() > FILES_MAX {
        return Err(std::io::Error::other(format!("there are more than {FILES_MAX} files")));
    }
    files.sort();
    Ok(files)
}

fn read_documents(path: &Path, bytes_left: &mut u64) -> Result<Vec<Value>, String> {
    let size = std::fs::metadata(path).map_err(|error| error.to_string())?.len();
    if size > FILE_BYTES_MAX {
        return Err(format!("the file has more than {FILE_BYTES_MAX} bytes"));
    }
    *bytes_left = (bytes_left.checked_sub(size))
        .ok_or_else(|| format!("the files have more than {TOTAL_BYTES_MAX} bytes together"))?;
    let text = read_text_file(path).map_err(|error| error.to_string())?;
    let documents = yaml::read_all(&text).map_err(|error| error.to_string())?;
    Ok(documents.iter().map(|document| document.root.to_json()).collect())
}
