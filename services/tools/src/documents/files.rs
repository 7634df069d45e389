//! Reads the files of `clew document apply`. They have the form of the files in `querier.slo.path`,
//! with a list for each kind of document.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clew_api::documents::DocumentKind;
use clew_config::yaml::{self, YamlNode, YamlValue};
use clew_config::{read_text, read_text_file};
use clew_slo::{Slo, SloFile};
use serde_json::Value;

use crate::terminal::{escape, print_note};

const LISTS: &str = "use the lists slos, alert_rules, boards, markers and failure_rules";

/// A document in a file.
#[derive(Debug)]
pub(super) struct FileEntry {
    /// The file and the line.
    pub(super) location: String,
    pub(super) kind: DocumentKind,
    pub(super) name: String,
    pub(super) content: Value,
}

/// The documents of all files. A file that names a tenant must name the one of the command.
pub(super) fn read_entries(
    paths: &[PathBuf],
    tenant: Option<&str>,
) -> Result<Vec<FileEntry>, String> {
    let (mut found, mut files, mut openslo) = (Vec::new(), Vec::new(), Vec::new());
    for path in paths {
        let file = path.display().to_string();
        let text =
            if path == Path::new("-") { read_text(std::io::stdin()) } else { read_text_file(path) };
        let text = text.map_err(|error| format!("{file}: {error}"))?;
        let (entries, objects) =
            parse_file(&file, &text, tenant).map_err(|error| format!("{file}: {error}"))?;
        found.extend(entries);
        files.push(file);
        openslo.push(objects);
    }
    // They are read together, because an SLO may refer to an indicator in another file.
    for (file, read) in files.iter().zip(clew_slo::read_files(&openslo, false)) {
        found.extend(convert_openslo(file, read, tenant).map_err(|why| format!("{file}: {why}"))?);
    }
    let mut seen = BTreeMap::new();
    for FileEntry { location, kind, name, .. } in &found {
        if let Some(first) = seen.insert((kind, name), location) {
            return Err(format!("{location}: {name:?} is already in {first}"));
        }
    }
    if found.is_empty() {
        return Err(format!("there are no documents in the files: {LISTS}"));
    }
    Ok(found)
}

fn convert_openslo(
    file: &str,
    SloFile { slos, errors, warnings }: SloFile,
    tenant: Option<&str>,
) -> Result<Vec<FileEntry>, String> {
    if let Some(error) = errors.into_iter().next() {
        return Err(error.message);
    }
    let notes =
        slos.iter().flat_map(|slo| slo.notes.iter().map(|it| format!("{}: {it}", slo.name)));
    for warning in warnings.into_iter().map(|warning| warning.message).chain(notes) {
        print_note(&escape(&format!("warning: {file}: {warning}")));
    }
    let entry = |slo: Slo| {
        check_tenant(slo.tenant.as_deref(), &slo.name, tenant)?;
        let (location, content) = (file.to_owned(), slo.to_document());
        Ok(FileEntry { location, kind: DocumentKind::Slo, name: slo.name, content })
    };
    slos.into_iter().map(entry).collect()
}

/// The entries in Clew's own format, and the documents in OpenSLO.
fn parse_file(
    file: &str,
    text: &str,
    tenant: Option<&str>,
) -> Result<(Vec<FileEntry>, Vec<Value>), String> {
    let (mut entries, mut openslo) = (Vec::new(), Vec::new());
    for document in yaml::read_all(text).map_err(|error| error.to_string())? {
        for repeated in &document.repeated {
            print_note(&escape(&format!("warning: {file}: {repeated}")));
        }
        let json = document.root.to_json();
        if clew_slo::is_openslo(&json) {
            openslo.push(json);
            continue;
        }
        let lists = match &document.root.content {
            YamlValue::Map(lists) => lists,
            YamlValue::Null => continue,
            _ => return Err(format!("line {}: {LISTS}", document.root.line)),
        };
        for (key, node) in lists {
            let line = node.line;
            match (DocumentKind::parse(key), &node.content) {
                _ if key == "tenant" => {
                    check_tenant(node.to_json().as_str(), &format!("line {line}"), tenant)?
                }
                (Err(_), _) => return Err(format!("line {line}: unknown key {key:?}; {LISTS}")),
                // All entries are commented out.
                (_, YamlValue::Null) => {}
                (Ok(kind), YamlValue::List(items)) => {
                    for item in items {
                        entries.push(parse_entry(file, kind, item, tenant)?);
                    }
                }
                _ => return Err(format!("line {line}: begin each entry of {key} with `- name:`")),
            }
        }
    }
    Ok((entries, openslo))
}

fn parse_entry(
    file: &str,
    kind: DocumentKind,
    node: &YamlNode,
    tenant: Option<&str>,
) -> Result<FileEntry, String> {
    let (mut content, line) = (node.to_json(), node.line);
    let name = content["name"].as_str().filter(|name| !name.trim().is_empty()).map(str::to_owned);
    let name = name.ok_or_else(|| format!("line {line}: the entry needs a name"))?;
    if let Some(named) = content.as_object_mut().and_then(|fields| fields.shift_remove("tenant")) {
        check_tenant(named.as_str(), &format!("line {line}"), tenant)?;
    }
    Ok(FileEntry { location: format!("{file}: line {line}"), kind, name, content })
}

fn check_tenant(named: Option<&str>, place: &str, tenant: Option<&str>) -> Result<(), String> {
    let Some(named) = named.filter(|named| Some(*named) != tenant) else { return Ok(()) };
    Err(format!("{place}: this is for the tenant {named:?}: use --tenant {named}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_may_have_several_parts_and_empty_lists() {
        let text =
            "tenant: a\nslos:\n---\n---\nalert-rules:\n  - {name: 404, tenant: a, for: 5m}\n";
        let [entry] = &parse_file("a.yaml", text, Some("a")).unwrap().0[..] else { panic!() };
        assert_eq!((entry.kind, &*entry.location), (DocumentKind::AlertRule, "a.yaml: line 6"));
        assert_eq!(entry.content, serde_json::json!({"name": "404", "for": "5m"}));
    }

    #[test]
    fn errors_name_the_line_and_the_remedy() {
        for (text, expected) in [
            ("- name: a", "line 1: use the lists"),
            ("boards: []\nrules: []", "line 2: unknown key \"rules\""),
            ("boards:\n  name: a", "begin each entry of boards with `- name:`"),
            ("boards:\n  - panels: []", "line 2: the entry needs a name"),
            ("boards:\n  - a", "line 2: the entry needs a name"),
            ("tenant: b", "use --tenant b"),
        ] {
            let error = parse_file("a.yaml", text, Some("a")).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
