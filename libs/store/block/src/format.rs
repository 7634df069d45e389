//! The frame of a block and its small sections: footer, trace ID filter, trace table and interned
//! records.

pub(crate) mod compaction_meta;
pub(crate) mod footer;
pub(crate) mod identity;
pub(crate) mod object;
pub(crate) mod page_entry;
pub(crate) mod records;
pub(crate) mod removed_traces;
pub(crate) mod services;
pub(crate) mod trace_filter;
pub(crate) mod trace_table;
