//! `clew document`: applies, lists, prints and removes documents.

mod files;

use clew_api::documents::{
    DocumentKind, DocumentReport, DocumentVersionReport, DocumentsQuery, DocumentsResponse,
};
use clew_api::variant_name;
use clew_config::yaml;
use clew_status::table::format_table;
use reqwest::Method;
use reqwest::header::{ETAG, IF_MATCH, IF_NONE_MATCH};
use serde_json::{Map, Value, json};

use self::files::{FileEntry, read_entries};
use crate::api_client::{ApiClient, NO_PARAMETERS};
use crate::cli::{ApiArgs, ApplyArgs, DocumentArgs, DocumentCommand, NamedDocumentArgs};
use crate::comparison::fetch_response;
use crate::query::QueryCommandError;
use crate::terminal::{escape, format_json, print_note};

/// Runs `clew document`, and prints while it works.
pub async fn run(args: DocumentArgs, out: &mut dyn FnMut(&str)) -> Result<(), QueryCommandError> {
    match args.command {
        DocumentCommand::Apply(args) => apply(&args, out).await?,
        DocumentCommand::List { kind, api } => {
            let row = |of: &DocumentReport| {
                let [time, author] = of.versions.first().map(origin).unwrap_or_default();
                [of.kind.slug(), escape(&of.name), time, author]
            };
            let rows = Vec::from_iter(fetch(&api, kind, None).await?.iter().map(row));
            match rows.is_empty() {
                true => out("There are no documents.\n"),
                false => out(&format_table(["KIND", "NAME", "CHANGED", "AUTHOR"], &rows)),
            }
        }
        DocumentCommand::Get { kind, name, api } => out(&to_file(fetch(&api, kind, name).await?)?),
        DocumentCommand::History(NamedDocumentArgs { kind, name, api }) => {
            let found = fetch(&api, Some(kind), Some(name)).await?;
            for version in found.iter().flat_map(|of| &of.versions) {
                let [time, author] = origin(version);
                out(&format!("{time}  {author}  {}\n", format_json(&json!(version.content))));
            }
        }
        DocumentCommand::Remove(NamedDocumentArgs { kind, name, api }) => {
            api.note_inherited();
            let client = ApiClient::new(&api)?;
            let request = client.request(Method::DELETE, &kind.path(&name), NO_PARAMETERS);
            client.fetch_text(request).await?;
            out(&format!("{} {}: removed\n", kind.slug(), escape(&name)));
        }
    }
    Ok(())
}

/// When a version was written, and by whom.
fn origin(version: &DocumentVersionReport) -> [String; 2] {
    [&version.time, &version.author].map(|text| escape(text.as_deref().unwrap_or("-")))
}

/// With a name, it is an error if there is none.
async fn fetch(
    api: &ApiArgs,
    kind: Option<DocumentKind>,
    name: Option<String>,
) -> Result<Vec<DocumentReport>, QueryCommandError> {
    let query = DocumentsQuery { kind, name };
    let DocumentsResponse { documents } = fetch_response(api, &query).await?;
    match query.kind.zip(query.name).filter(|_| documents.is_empty()) {
        Some((kind, name)) => Err(format!("there is no {} {name:?}", kind.slug()).into()),
        None => Ok(documents),
    }
}

fn to_file(documents: Vec<DocumentReport>) -> Result<String, String> {
    let mut file = Map::new();
    for DocumentReport { kind, name, versions } in documents {
        let mut entry = Map::from_iter([("name".to_owned(), name.into())]);
        entry.extend(versions.into_iter().take(1).flat_map(|version| version.content));
        if let Value::Array(list) = file.entry(variant_name(kind) + "s").or_insert(json!([])) {
            list.push(entry.into());
        }
    }
    yaml::to_string(&file)
}

/// Has the server check every document before it stores the first. One that somebody changes
/// meanwhile is not overwritten.
async fn apply(args: &ApplyArgs, out: &mut dyn FnMut(&str)) -> Result<(), QueryCommandError> {
    let entries = read_entries(&args.files, args.api.caller.tenant.as_deref());
    let entries = entries.map_err(|error| QueryCommandError::Invalid(escape(&error)))?;
    args.api.note_inherited();
    // A server that lacks this route would also take a dry run for a change.
    let (stored, client) = (fetch(&args.api, None, None).await?, ApiClient::new(&args.api)?);
    let put = |entry: &FileEntry, parameters: &[(&str, &str)]| {
        let request = client.request(Method::PUT, &entry.kind.path(&entry.name), parameters);
        request.body(entry.content.to_string())
    };
    let (mut changes, mut errors) = (Vec::new(), Vec::new());
    for entry in &entries {
        let response = client.send(put(entry, &[("dry_run", "true")])).await?;
        let place = escape(&format!("{}: {} {}", entry.location, entry.kind.slug(), entry.name));
        if [400, 404, 409, 413].contains(&response.status) {
            errors.push(format!("{place}: {}", escape(&response.text())));
            continue;
        }
        let checked: Value = client.decode(&response)?;
        let warnings = checked["warnings"].as_array().into_iter().flatten();
        for warning in warnings.filter_map(Value::as_str) {
            print_note(&format!("warning: {place}: {}", escape(warning)));
        }
        let old = stored.iter().find(|of| of.kind == entry.kind && of.name == entry.name);
        let old = old.and_then(|of| of.versions.first());
        let is_same =
            old.zip(response.headers.get(ETAG)).is_some_and(|(old, new)| *new == old.etag);
        changes.push((entry, old, is_same));
    }
    if !errors.is_empty() {
        let message = format!("nothing was changed\n{}", errors.join("\n"));
        return Err(QueryCommandError::Invalid(message));
    }
    for (entry, old, is_same) in changes {
        if !is_same && !args.dry_run {
            let (header, tag) =
                old.map_or((IF_NONE_MATCH, "*"), |old| (IF_MATCH, old.etag.as_str()));
            client.fetch_text(put(entry, &args.author.parameters()).header(header, tag)).await?;
        }
        let outcome = match old.map(origin) {
            _ if is_same => "unchanged".to_owned(),
            Some([time, author]) => format!("changed; the last version was by {author} at {time}"),
            None => "created".to_owned(),
        };
        let mood = if args.dry_run && !is_same { "would be " } else { "" };
        out(&format!("{} {}: {mood}{outcome}\n", entry.kind.slug(), escape(&entry.name)));
    }
    Ok(())
}
