//! Names the rules and documents that still contain what a deletion erases. Changing them would change
//! which traces stay and who is paged, so that is left to their owners.
//!
//! A warning does not quote its rule, because the permission to delete does not include reading.

use std::time::Duration;

use clew_catalog::DocumentKind;
use clew_coordinator::DeletedValues;
use clew_incident::MuteRule;
use clew_model::TenantId;
use clew_runtime::ServiceError;
use clew_slo::Slo;
use serde_json::Value;

use crate::state::QuerierState;

/// A deletion does not wait longer for the rules.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Erasing data matters more than these warnings, so a failure is only another warning.
pub(super) async fn find_warnings(
    api: &QuerierState,
    tenant: &TenantId,
    values: &DeletedValues,
) -> Vec<String> {
    let find = async {
        let sampling = api.coordinator.sampling(tenant).await.ok()?;
        let sampling = sampling.map(|known| known.rules).unwrap_or_default();
        let mutes = api.ruler.mutes(tenant).await.ok()?;
        let slos = api.ruler.tenant_slos(tenant).await;
        let mut warnings = name_rules(values, &sampling, &mutes, &slos);
        warnings.extend(name_documents(api, tenant, values).await.ok()?);
        Some(warnings)
    };
    let found = api.deps.clock.timeout(TIMEOUT, Box::pin(find)).await.flatten();
    let unchecked = "rules and SLOs could not be checked for the value: try again with a dry run";
    found.unwrap_or_else(|| vec![unchecked.to_owned()])
}

/// The documents other than SLOs whose current version has one of the values.
async fn name_documents(
    api: &QuerierState,
    tenant: &TenantId,
    values: &DeletedValues,
) -> Result<Vec<String>, ServiceError> {
    let mut warnings = Vec::new();
    for kind in DocumentKind::ALL.into_iter().filter(|kind| *kind != DocumentKind::Slo) {
        for stored in api.coordinator.documents(tenant, kind, None).await? {
            let content = serde_json::from_str(&stored.content).unwrap_or_default();
            if values.occur_in_rule(&texts_in(&content)) {
                let (noun, name) = (kind.noun(), stored.name);
                warnings.push(format!(
                    "{noun} {name:?} still contains the value: remove it, because a change keeps \
                     the earlier version"
                ));
            }
        }
    }
    Ok(warnings)
}

fn texts_in(value: &Value) -> Vec<&str> {
    match value {
        Value::Array(items) => items.iter().flat_map(texts_in).collect(),
        Value::Object(fields) => fields.values().flat_map(texts_in).collect(),
        other => Vec::from_iter(other.as_str()),
    }
}

fn name_rules(
    values: &DeletedValues,
    sampling: &[String],
    mutes: &[MuteRule],
    slos: &[Slo],
) -> Vec<String> {
    let mut warnings = Vec::new();
    for (index, rule) in sampling.iter().enumerate() {
        // Words such as `keep` and `5%` are not values.
        if rule.find('{').is_some_and(|at| values.occur_in_rule(&[&rule[at..]])) {
            warnings.push(format!(
                "sampling rule {} still contains the value: change it at /api/sampling, then \
                 delete the value as a series to clear it from /metrics",
                index + 1
            ));
        }
    }
    for rule in mutes {
        let mut texts = vec![rule.author.as_str(), rule.comment.as_str()];
        texts.extend(rule.filter.fields().map(|(_, value)| value));
        if values.occur_in_rule(&texts) {
            let how = if rule.is_configured {
                "from querier.incidents.mutes"
            } else {
                "with `clew mute remove`"
            };
            warnings
                .push(format!("mute rule {} still contains the value: remove it {how}", rule.id));
        }
    }
    for slo in slos {
        let texts: [&str; 5] =
            [&slo.name, &slo.service, &slo.description, slo.total.text(), slo.good.text()];
        if values.occur_in_rule(&texts) {
            warnings
                .push(format!("SLO {:?} still contains the value: change or remove it", slo.name));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use clew_api::mutes::{MuteFilter, MuteRequest};
    use clew_model::UnixNanos;

    use super::*;

    #[test]
    fn rules_with_a_deleted_value_are_named_but_not_quoted() {
        let sampling = [
            r#"keep all when { name = "GET /mojo@example.org" }"#,
            r#"keep all when { name = "GET /jo@example.org" }"#,
            r#"keep all when { name =~ ".*jo@example\\.org" }"#,
        ]
        .map(str::to_owned);
        let mutes = [("a", "GET /"), ("b", "GET /jo@example.org")].map(|(id, operation)| {
            let filter =
                MuteFilter { operation: Some(operation.to_owned()), ..MuteFilter::default() };
            let request =
                MuteRequest { filter, duration: Some("1h".to_owned()), ..MuteRequest::default() };
            MuteRule::new(id.to_owned(), request, UnixNanos(0)).unwrap()
        });
        let query = clew_traceql::parse(r#"{ span.user = "jo@example.org" }"#).unwrap();
        let names = vec!["jo@example.org".to_owned(), "keep".to_owned()];
        for values in [DeletedValues::Texts(names), DeletedValues::Query(query)] {
            let warnings = name_rules(&values, &sampling, &mutes, &[]);
            let named =
                Vec::from_iter(warnings.iter().map(|it| it.split_once(" still").unwrap().0));
            assert_eq!(named, ["sampling rule 2", "sampling rule 3", "mute rule b"]);
            assert!(!warnings.concat().contains("example"));
        }
    }
}
