//! Reads the SLOs in a set of files. One that cannot be used does not affect the others.

use std::collections::HashSet;

use clew_model::TenantId;
use serde_json::Value;

use crate::definition::Slo;
use crate::document::{DocumentMapping, SLO_KEYS, objects_in};
use crate::error::SloError;
use crate::openslo::{self, OpenSloDefinitions, OpenSloRejection};

/// Maximum number of SLOs in a file.
const SLOS_MAX: usize = 1_000;

/// What a file defines.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SloFile {
    /// The SLOs that can be used.
    pub slos: Vec<Slo>,
    /// Each error drops one SLO or one document.
    pub errors: Vec<SloFileDiagnostic>,
    /// Documents that are valid, but were skipped.
    pub warnings: Vec<SloFileDiagnostic>,
}

/// A message for the author of a file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SloFileDiagnostic {
    /// The only tenant that it concerns, if that is known.
    pub tenant: Option<String>,
    /// The location in the file, and what is wrong.
    pub message: String,
}

/// Reads files, each given as the values of its YAML documents. OpenSLO documents may refer to
/// those in other files. With `multitenancy`, each SLO needs a tenant.
pub fn read_files(files: &[Vec<Value>], multitenancy: bool) -> Vec<SloFile> {
    let definitions = OpenSloDefinitions::new(files);
    let mut names = HashSet::new();
    let read = |(file, documents): (usize, &Vec<Value>)| {
        let mut reader = FileReader { multitenancy, names: &mut names, read: SloFile::default() };
        let count = objects_in(documents).count();
        for (at, document) in objects_in(documents).enumerate() {
            let location =
                if count == 1 { String::new() } else { format!("document {}: ", at + 1) };
            if document.get("apiVersion").is_some() {
                reader.add_openslo(document, &location, &definitions, file);
            } else if let Err(error) = reader.add_own(document, &location) {
                reader.read.errors.push(diagnostic(&location, None, &error));
            }
        }
        reader.read
    };
    files.iter().enumerate().map(read).collect()
}

struct FileReader<'a> {
    multitenancy: bool,
    /// Tenant, service and name of the SLOs in all files so far.
    names: &'a mut HashSet<(Option<String>, String, String)>,
    read: SloFile,
}

impl FileReader<'_> {
    /// Adds a document in Clew's own format.
    fn add_own(&mut self, document: &Value, location: &str) -> Result<(), SloError> {
        if !document.is_object() {
            return Err(SloError::new("the document", "use a mapping with the list `slos`"));
        }
        let document = DocumentMapping::from_value(document, String::new())?;
        document.deny_unknown_keys(&["tenant", "slos"])?;
        let default_tenant = document.text("tenant")?;
        let list = match document.fields.get("slos") {
            Some(Value::Array(list)) => list.as_slice(),
            // All entries are commented out.
            Some(Value::Null) => &[],
            _ => return Err(document.error("slos", "use a list")),
        };
        for (at, value) in list.iter().enumerate() {
            let mut tenant = default_tenant.clone();
            let added =
                DocumentMapping::from_value(value, format!("slos[{at}]")).and_then(|entry| {
                    tenant = entry.text("tenant")?.or(tenant.take());
                    entry.deny_unknown_keys(&[["tenant"].as_slice(), &SLO_KEYS].concat())?;
                    let advice = "set it here, or for the whole file next to `slos`";
                    self.add(entry.slo(tenant.clone())?, &entry.key_path("tenant"), advice)
                });
            if let Err(error) = added {
                self.read.errors.push(diagnostic(location, tenant, &error));
            }
        }
        Ok(())
    }

    fn add_openslo(
        &mut self,
        document: &Value,
        location: &str,
        definitions: &OpenSloDefinitions<'_>,
        file: usize,
    ) {
        let location = match (document["kind"].as_str(), document["metadata"]["name"].as_str()) {
            (Some(kind), Some(name)) => format!("{kind} {name}: "),
            _ => location.to_owned(),
        };
        let tenant = openslo::document_tenant(document);
        match openslo::read(document, definitions, file) {
            Ok(slos) => {
                for slo in slos {
                    let tenant = slo.tenant.clone();
                    let advice = "add `labels: {tenant: NAME}` to the metadata of the SLO";
                    if let Err(error) = self.add(slo, "metadata.labels.tenant", advice) {
                        self.read.errors.push(diagnostic(&location, tenant, &error));
                    }
                }
            }
            Err(OpenSloRejection::Invalid(error)) => {
                self.read.errors.push(diagnostic(&location, tenant, &error));
            }
            Err(OpenSloRejection::Unsupported(error)) => {
                self.read.warnings.push(diagnostic(&format!("skipped {location}"), tenant, &error));
            }
        }
    }

    fn add(&mut self, slo: Slo, tenant_key: &str, advice: &str) -> Result<(), SloError> {
        match slo.tenant.as_deref().map(TenantId::parse) {
            None if self.multitenancy => {
                let message = format!("{:?} needs a tenant with multitenancy: {advice}", slo.name);
                return Err(SloError::new(tenant_key, message));
            }
            Some(Err(error)) if self.multitenancy => {
                return Err(SloError::new(tenant_key, error.to_string()));
            }
            _ => {}
        }
        if self.read.slos.len() >= SLOS_MAX {
            return Err(SloError::new(slo.name, format!("a file can have {SLOS_MAX} SLOs")));
        }
        if !self.names.insert((slo.tenant.clone(), slo.service.clone(), slo.name.clone())) {
            let message = format!("the service {:?} has several SLOs with this name", slo.service);
            return Err(SloError::new(slo.name, message));
        }
        self.read.slos.push(slo);
        Ok(())
    }
}

/// No request can have an invalid tenant, so a message for such a tenant is shown to all.
fn diagnostic(location: &str, tenant: Option<String>, error: &SloError) -> SloFileDiagnostic {
    let tenant = tenant.filter(|name| TenantId::parse(name).is_ok());
    SloFileDiagnostic { tenant, message: format!("{location}{error}") }
}

/// The SLOs of one file, or its first error.
#[cfg(test)]
pub(crate) fn read(documents: &[Value]) -> Result<Vec<Slo>, String> {
    let SloFile { slos, errors, .. } = read_files(&[documents.to_vec()], false).remove(0);
    errors.into_iter().next().map_or(Ok(slos), |error| Err(error.message))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_error_drops_one_slo_and_is_reported_to_its_tenant() {
        let slo = |name: &str, tenant: Value, target: u32| json!({"name": name, "service": "shop", "tenant": tenant, "target": target});
        let first = json!({"slos": [
            slo("a", json!(null), 99), slo("b", json!("x"), 100), slo("c", json!("x y"), 99),
            slo("d", json!("x"), 99),
        ]});
        let second =
            json!({"tenant": "x", "slos": [slo("d", json!(null), 90), slo("d", json!("y"), 90)]});
        let files = read_files(&[vec![first], vec![second, json!({"slos": null})]], true);
        let slos = files.iter().flat_map(|file| &file.slos);
        let slos: Vec<_> = slos.map(|slo| (slo.tenant.as_deref(), slo.target)).collect();
        assert_eq!(slos, [(Some("x"), 0.99), (Some("y"), 0.9)]);
        let errors: Vec<_> = files.iter().flat_map(|file| &file.errors).collect();
        let expected = [
            (None, "slos[0].tenant: \"a\" needs a tenant"),
            (Some("x"), "slos[1].target: use a percentage"),
            (None, "slos[2].tenant: tenant ID 'x y'"),
            (Some("x"), "document 1: d: the service \"shop\" has several"),
        ];
        assert_eq!(errors.len(), expected.len(), "{errors:?}");
        for (error, (tenant, start)) in errors.into_iter().zip(expected) {
            assert!(
                error.tenant.as_deref() == tenant && error.message.starts_with(start),
                "{error:?}"
            );
        }
    }
}
