//! Counts failures by group, in bounded memory.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use clew_model::semconv::ErrorField;
use clew_rollup::{MINUTE_NANOS, Minute};

use super::template::message_template;

/// Further groups are only counted in [`ErrorGrouper::ungrouped`].
const GROUPS_MAX: usize = 10_000;

/// Further templates of one site share the template `*`.
const TEMPLATES_MAX: usize = 100;

/// If this many templates differ only in one word, that word is a value, such as a user's name.
const VARIANTS_MIN: usize = 10;

/// Number of versions, of entry points and of conditions that a group tells apart.
const BREAKDOWN_MAX: usize = 50;

/// A group with at most this many spans is rare.
const RARE_OBSERVED_MAX: u64 = 3;

/// If this many rare groups occur only in the baseline, it is usual for rare groups to come and go.
const VANISHED_GROUPS_MIN: usize = 2;

const EXAMPLES_MAX: usize = 3;

const EXAMPLE_MESSAGE_CHARS_MAX: usize = 1_000;

/// Approximate memory of a group without its maps, and of an entry in a map.
const GROUP_BYTES: usize = 3_000;
const ENTRY_BYTES: usize = 64;

/// What the failures of a group have in common, apart from their message.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ErrorSite {
    pub service: String,
    pub operation: String,
    /// The server without spans that was called.
    pub peer: Option<String>,
    pub exception_type: Option<String>,
}

/// The topmost span above a failure.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryPoint {
    pub service: String,
    pub operation: String,
}

/// A failed span. The newest is the greatest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FailureExample {
    pub start_nanos: u64,
    pub trace_id: [u8; 16],
    pub span_id: [u8; 8],
}

/// A span in which a failure began.
#[derive(Debug, Clone, Default)]
pub struct FailedSpan<'a> {
    pub site: ErrorSite,
    pub message: &'a str,
    pub span: FailureExample,
    /// The number of failures that it stands for.
    pub weight: f64,
    pub version: Option<String>,
    pub entry_point: EntryPoint,
    /// The TraceQL condition that finds its exception type.
    pub type_condition: Option<String>,
    /// The TraceQL field that has its message.
    pub message_field: Option<ErrorField>,
}

/// The failures of a group. Fields cover the window, unless they name the baseline.
#[derive(Debug, Clone, Default)]
pub struct GroupStats {
    /// Weighted failures per minute.
    pub minutes: BTreeMap<Minute, f64>,
    pub baseline_count: f64,
    /// Number of spans that were read in the window and in the baseline, regardless of weights.
    pub observed: u64,
    /// The first and last start of a span, in nanoseconds. They include the baseline.
    pub seen: Option<(u64, u64)>,
    pub versions: BTreeMap<String, f64>,
    pub entry_points: BTreeMap<EntryPoint, f64>,
    /// The newest failures, each from another trace.
    pub examples: Vec<FailureExample>,
    /// The message of the first example.
    pub example_message: String,
    pub type_conditions: BTreeSet<String>,
    pub message_fields: BTreeSet<ErrorField>,
}

#[derive(Debug, Clone)]
pub struct ErrorGroup {
    pub site: ErrorSite,
    /// The message, with `*` for values. Empty if the failures have none.
    pub template: String,
    /// Whether the site has too many templates to tell them apart, so that a rare one means nothing.
    pub is_crowded: bool,
    /// Whether it is rare, and the baseline has other rare groups that the window lacks. Then its
    /// absence from the baseline is no surprise.
    pub is_sporadic: bool,
    pub stats: GroupStats,
}

#[derive(Debug, Default)]
struct SiteGroups {
    templates: BTreeMap<String, GroupStats>,
    /// The templates in which a word was found to vary, with the position of that word.
    generalized: Vec<(String, usize)>,
    is_crowded: bool,
}

/// Counts the failures of a window and of its baseline.
#[derive(Debug)]
pub struct ErrorGrouper {
    window: Range<Minute>,
    sites: BTreeMap<ErrorSite, SiteGroups>,
    groups: usize,
    ungrouped: f64,
    bytes: usize,
}

impl ErrorGrouper {
    /// Failures outside of `window` belong to the baseline.
    pub fn new(window: Range<Minute>) -> ErrorGrouper {
        ErrorGrouper { window, sites: BTreeMap::new(), groups: 0, ungrouped: 0.0, bytes: 0 }
    }

    pub fn add(&mut self, failure: FailedSpan<'_>) {
        let minute = Minute::try_from(failure.span.start_nanos / MINUTE_NANOS).ok();
        let minute = minute.filter(|minute| self.window.contains(minute));
        let has_room = self.groups < GROUPS_MAX;
        if has_room && !self.sites.contains_key(&failure.site) {
            self.sites.insert(failure.site.clone(), SiteGroups::default());
        }
        let site = self.sites.get_mut(&failure.site).and_then(|site| {
            let template = site.resolve(message_template(failure.message));
            (has_room || site.templates.contains_key(&template)).then_some((site, template))
        });
        let Some((site, template)) = site else {
            self.ungrouped += minute.map_or(0.0, |_| failure.weight);
            return;
        };
        let before = site.templates.len();
        let stats = site.templates.entry(template.clone()).or_default();
        self.bytes += stats.add(failure, minute);
        if site.templates.len() > before {
            self.bytes += GROUP_BYTES;
            site.generalize(&template);
            self.groups = self.groups + site.templates.len() - before;
        }
    }

    /// The failures of the window that are in no group, because there were too many groups.
    pub const fn ungrouped(&self) -> f64 {
        self.ungrouped
    }

    /// An estimate of the memory in use.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The groups that have failures in the window.
    pub fn finish(self) -> Vec<ErrorGroup> {
        let is_rare = |stats: &GroupStats| stats.observed <= RARE_OBSERVED_MAX;
        let all = self.sites.values().flat_map(|site| site.templates.values());
        let vanished = all.filter(|stats| stats.minutes.is_empty() && is_rare(stats)).count();
        let mut groups = Vec::new();
        for (site, SiteGroups { templates, is_crowded, .. }) in self.sites {
            let in_window = templates.into_iter().filter(|(_, stats)| !stats.minutes.is_empty());
            groups.extend(in_window.map(|(template, stats)| ErrorGroup {
                site: site.clone(),
                template,
                is_crowded,
                is_sporadic: vanished >= VANISHED_GROUPS_MIN && is_rare(&stats),
                stats,
            }));
        }
        groups
    }
}

impl SiteGroups {
    /// The template of the group that a message with this template belongs to.
    fn resolve(&mut self, template: String) -> String {
        if template.is_empty() || self.templates.contains_key(&template) {
            return template;
        }
        let covers =
            |(general, at): &&(String, usize)| varying_word(general, &template) == Some(*at);
        if let Some((general, _)) = self.generalized.iter().find(covers) {
            return general.clone();
        }
        self.is_crowded |= self.templates.len() >= TEMPLATES_MAX;
        if self.is_crowded { "*".to_owned() } else { template }
    }

    /// Merges a new template with those that differ from it in the same word, if there are enough.
    fn generalize(&mut self, template: &str) {
        let mut variants: BTreeMap<usize, Vec<String>> = BTreeMap::new();
        for other in self.templates.keys() {
            if let Some(at) = varying_word(template, other) {
                variants.entry(at).or_insert_with(|| vec![template.to_owned()]).push(other.clone());
            }
        }
        let mut variants = variants.into_iter();
        let Some((at, variants)) = variants.find(|(_, all)| all.len() >= VARIANTS_MIN) else {
            return;
        };
        let words = template.split(' ').enumerate();
        let words: Vec<&str> = words.map(|(n, word)| if n == at { "*" } else { word }).collect();
        let mut merged = GroupStats::default();
        for stats in variants.iter().filter_map(|variant| self.templates.remove(variant)) {
            merged.merge(stats);
        }
        self.generalized.push((words.join(" "), at));
        self.templates.insert(words.join(" "), merged);
    }
}

/// The position of the only word in which two templates differ.
fn varying_word(a: &str, b: &str) -> Option<usize> {
    let words = a.split(' ').zip(b.split(' ')).enumerate();
    let mut differing = words.filter(|(_, (a, b))| a != b);
    let (at, (in_a, in_b)) = differing.next()?;
    let is_only = differing.next().is_none() && a.split(' ').count() == b.split(' ').count();
    (is_only && !in_a.is_empty() && !in_b.is_empty()).then_some(at)
}

impl GroupStats {
    /// The weighted failures in the window.
    pub fn count(&self) -> f64 {
        self.minutes.values().sum()
    }

    /// Counts a failure in a minute of the window, or in the baseline. Returns the added bytes.
    fn add(&mut self, failure: FailedSpan<'_>, minute: Option<Minute>) -> usize {
        let FailedSpan { span, weight, .. } = failure;
        self.observed += 1;
        self.extend_seen((span.start_nanos, span.start_nanos));
        let Some(minute) = minute else {
            self.baseline_count += weight;
            return 0;
        };
        let mut bytes = usize::from(!self.minutes.contains_key(&minute)) * ENTRY_BYTES;
        *self.minutes.entry(minute).or_default() += weight;
        if let Some(version) = failure.version {
            let size = ENTRY_BYTES + version.len();
            bytes += usize::from(add_bounded(&mut self.versions, version, weight)) * size;
        }
        let entry = failure.entry_point;
        let size = ENTRY_BYTES + entry.service.len() + entry.operation.len();
        bytes += usize::from(add_bounded(&mut self.entry_points, entry, weight)) * size;
        if self.type_conditions.len() < BREAKDOWN_MAX {
            self.type_conditions.extend(failure.type_condition);
        }
        self.message_fields.extend(failure.message_field);
        self.add_example(span, failure.message);
        bytes
    }

    fn merge(&mut self, other: GroupStats) {
        for (minute, count) in other.minutes {
            *self.minutes.entry(minute).or_default() += count;
        }
        self.baseline_count += other.baseline_count;
        self.observed += other.observed;
        other.seen.into_iter().for_each(|seen| self.extend_seen(seen));
        for (version, count) in other.versions {
            add_bounded(&mut self.versions, version, count);
        }
        for (entry, count) in other.entry_points {
            add_bounded(&mut self.entry_points, entry, count);
        }
        for example in other.examples {
            self.add_example(example, &other.example_message);
        }
        self.type_conditions.extend(other.type_conditions);
        self.message_fields.extend(other.message_fields);
    }

    fn extend_seen(&mut self, (first, last): (u64, u64)) {
        let (earliest, latest) = self.seen.unwrap_or((first, last));
        self.seen = Some((earliest.min(first), latest.max(last)));
    }

    fn add_example(&mut self, example: FailureExample, message: &str) {
        if self.examples.first().is_none_or(|newest| example > *newest) {
            self.example_message = message.chars().take(EXAMPLE_MESSAGE_CHARS_MAX).collect();
        }
        self.examples.push(example);
        self.examples.sort_unstable_by(|a, b| b.cmp(a));
        let mut traces = BTreeSet::new();
        self.examples.retain(|example| traces.insert(example.trace_id));
        self.examples.truncate(EXAMPLES_MAX);
    }
}

/// Adds to the count of a key, unless it is new and the map is full. Returns whether it was added.
fn add_bounded<K: Ord>(counts: &mut BTreeMap<K, f64>, key: K, count: f64) -> bool {
    let before = counts.len();
    if before < BREAKDOWN_MAX || counts.contains_key(&key) {
        *counts.entry(key).or_default() += count;
    }
    counts.len() > before
}
