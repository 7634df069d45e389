//! Where the failures of a trace began.

/// How a span relates to its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParentRelation {
    /// It answers a request, and its parent learns whether it failed.
    Server,
    /// It handles a message, and its parent does not wait for it.
    Consumer,
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpanOutcome {
    /// The position of the parent, if it is in the trace.
    pub parent: Option<usize>,
    pub role: ParentRelation,
    pub failed: bool,
}

/// The positions of the failed spans that no failed descendant explains.
///
/// A failure passes through spans that are not marked as failed, because many wrappers set no
/// status. It ends at a server that answered successfully, and at the consumer of a message.
pub fn find_origins(spans: &[SpanOutcome]) -> Vec<usize> {
    let failed = || (0..spans.len()).filter(|at| spans[*at].failed);
    let mut is_explained = vec![false; spans.len()];
    for start in failed() {
        let mut span = &spans[start];
        while let Some(parent) = span.parent {
            let is_contained = match span.role {
                ParentRelation::Server => !span.failed,
                ParentRelation::Consumer => true,
                ParentRelation::Other => false,
            };
            // Each span is passed once, so this is linear, and ends if parents form a cycle.
            if is_contained || parent == start || std::mem::replace(&mut is_explained[parent], true)
            {
                break;
            }
            span = &spans[parent];
        }
    }
    failed().filter(|at| !is_explained[*at]).collect()
}

/// For each span, the position of its topmost ancestor in the trace.
pub fn find_entry_points(spans: &[SpanOutcome]) -> Vec<usize> {
    let mut entries: Vec<Option<usize>> = vec![None; spans.len()];
    let mut path = Vec::new();
    for start in 0..spans.len() {
        let mut at = start;
        let entry = loop {
            if let Some(known) = entries[at] {
                break known;
            }
            // Provisional, so that a cycle ends where it closes.
            entries[at] = Some(at);
            path.push(at);
            at = spans[at].parent.unwrap_or(at);
        };
        path.drain(..).for_each(|at| entries[at] = Some(entry));
    }
    entries.into_iter().flatten().collect()
}
