//! What a diagnosis says must be true, whatever the system and its faults.

use clew_diagnose::encode::build_response;
use clew_diagnose::{CauseKind, Diagnosis};

/// The properties that need no spans.
pub(super) fn check_figures(seed: u64, diagnosis: &Diagnosis) {
    let response = build_response(diagnosis, Default::default());
    let context = format!("seed {seed}: {response:#?}");
    assert!((1..=100).contains(&response.headline.chars().count()), "{context}");
    if let Some(breakdown) = &response.breakdown {
        let placed: f64 = breakdown.services.iter().map(|of| of.share).sum();
        assert!((placed + breakdown.unplaced - 1.0).abs() < 0.04, "{context}");
    }
    if response.verdict.starts_with("no single cause") {
        let says_where = [" is in ", " was in ", " began in ", "cannot be placed"];
        assert!(says_where.iter().any(|words| response.verdict.contains(words)), "{context}");
    }
    for (cause, report) in diagnosis.causes.iter().zip(&response.causes) {
        assert!(report.headline.chars().count() <= 100, "{context}");
        assert!(cause.affected.iter().all(|of| of.failed <= Some(of.requests)), "{context}");
        let is_counted = !matches!(cause.kind, CauseKind::Traffic | CauseKind::Queue);
        if is_counted && cause.minutes == diagnosis.changed.minutes {
            assert!(cause.requests_hit() <= diagnosis.changed.requests, "{context}");
        }
        let has_period = |text: &str| text.contains(" from ") && text.contains(" UTC");
        match cause.is_over {
            true => assert!(
                has_period(&report.headline) && !report.summary.contains(" since "),
                "{context}"
            ),
            false => assert!(report.summary.contains(" since "), "{context}"),
        }
    }
}
