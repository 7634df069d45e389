//! Bugs that can be injected to show that the simulation detects them. Where possible, they sit
//! below the production code: in the simulated disk, or in the settings.

use std::path::Path;

use clew_model::is_bug_injected;
use clew_raft::SimulatedDisk;
use clew_runtime::Rng;

use crate::fault_kind::TargetedFault;

/// Each bug is detected within this many seeds, in a small cluster with
/// [separate](crate::ClusterLayout::Separate) roles.
pub const DETECTION_SEEDS_MAX: u64 = 12;

/// Name and meaning of every injected bug.
pub const INJECTED_BUGS: [(&str, &str); 69] = [
    ("bug::ack_before_commit", "a batch is acknowledged before it is committed"),
    ("bug::log_not_synced", "an append to the log is not synced"),
    ("bug::vote_not_saved", "a vote is not saved"),
    ("bug::proposal_outlives_term", "a former leader waits for ever for the outcome of a proposal"),
    ("bug::leaves_take_all_memory", "leaves grow until none of them has the memory to finish"),
    ("bug::no_compare_and_set", "a flush is registered wherever it begins"),
    ("bug::seal_too_far", "a flush is registered for more than it holds"),
    ("bug::seal_in_type_epoch", "a segment ends although later batches use its definitions"),
    ("bug::accept_ended_type_epoch", "a batch is accepted although its definitions are gone"),
    ("bug::early_payload_cleanup", "a payload is deleted before its batches are flushed"),
    ("bug::late_payload_reference", "a reference is accepted although its payload may be deleted"),
    ("bug::skip_payload", "a new leader skips a payload that it cannot read"),
    ("bug::erasure_spares_payloads", "a deletion is done while payloads still have its spans"),
    ("bug::cut_without_flushed", "a query misses the segments that were flushed since its cut"),
    ("bug::list_drained_first", "drained traces are listed before their flush is registered"),
    ("bug::no_drain", "a flush does not wait for the rest of its traces"),
    ("bug::no_lease", "a flushed segment is dropped although a query reads it"),
    ("bug::replay_skips_traces", "a replay also skips what drained traces got after their flush"),
    ("bug::moved_is_split", "every trace whose home has moved is marked"),
    ("bug::probe_without_head", "a probe misses the traces in the head of the former home"),
    ("bug::former_home_unmarked", "a former home does not mark what a stale distributor sends"),
    ("bug::merge_without_probe", "a merge clears marks without probing the other homes"),
    ("bug::purge_first", "the log is purged before the flush is registered"),
    ("bug::members_of_now", "a shard's snapshot contains its current members"),
    ("bug::disk_keeps_id", "an emptied disk keeps its replica id"),
    ("bug::unknown_is_new", "a trace is not split while the filters are not loaded"),
    ("bug::horizon_from_now", "a new leader only knows the flushes within the horizon from now"),
    ("bug::late_is_new", "spans that arrive after the horizon are not looked for in older blocks"),
    ("bug::span_parts_replace", "one part of a Zipkin span replaces the others"),
    ("bug::read_without_index", "a read does not confirm leadership"),
    ("bug::commit_without_lease", "a compaction is committed after its lease was given to another"),
    ("bug::trust_own_clock", "retention goes by the clock of the metastore's leader"),
    ("bug::deletion_spares_evidence", "a deletion leaves the copies of its traces"),
    ("bug::erasure_spares_log", "a deletion is done while purged entries are still on disk"),
    ("bug::restore_without_pause", "retention and sampling run at once after a restore"),
    ("bug::any_bucket", "whatever is where the bucket should be is written to"),
    ("bug::no_grace", "replaced objects are deleted at once"),
    ("bug::rollup_of_deleted", "the rollup of a block counts traces that were deleted since"),
    ("bug::merged_rollup_of_deleted", "a merged rollup is still used after a deletion"),
    ("bug::merged_rollup_without_heads", "a merged rollup is used although heads have spans"),
    ("bug::checkpoint_without_retractions", "a trace that continues is summed twice"),
    ("bug::incomplete_retraction", "a retry counts again while its summed block cannot be read"),
    ("bug::checkpoint_of_deleted", "a checkpoint is still used after a deletion"),
    ("bug::settled_for_ever", "a head's rollup keeps a trace that has continued"),
    ("bug::joined_for_ever", "the cached join of a split trace is used although it has continued"),
    ("bug::sums_without_sampled", "sums leave out the blocks whose spans were all sampled away"),
    (
        "bug::changes_without_retractions",
        "an increment of head sums counts a continued trace again",
    ),
    ("bug::head_sums_of_any_age", "head sums are used although they could not be updated"),
    ("bug::head_sums_of_deleted", "head sums are still used after a deletion"),
    ("bug::head_sums_without_shard", "heads are summed while a shard has no leader"),
    ("bug::traces_stay_home", "shards are evaluated as if no trace were in several"),
    ("bug::skeletons_overlap", "rollups count a span in each source that has it"),
    ("bug::slo_forgets", "an SLO only counts the spans that are still stored"),
    ("bug::document_forgets_versions", "a change of a document drops its earlier versions"),
    ("bug::partial_result_resolves", "an evaluation that fails ends the alerts of its rule"),
    ("bug::mute_covers_incident", "a muted fault mutes the others in its incident"),
    ("bug::watcher_forgets", "a new watcher ignores the incidents of the one before"),
    ("bug::sample_parts", "a rule evaluates the fragments of a trace one by one"),
    (
        "bug::parts_within_horizon",
        "a rule only evaluates the fragments within the trace horizon together",
    ),
    ("bug::forget_removed", "spans that come after the rest of their trace are evaluated alone"),
    ("bug::fragments_count_alone", "sampling counts the fragments of a trace one by one"),
    ("bug::wait_for_bucket", "queries wait for a bucket that hangs, also for cached sums"),
    ("bug::detached_is_orphan", "log records are dropped although another block has their spans"),
    ("bug::logs_outlive_deletion", "a merge keeps the log records of deleted traces"),
    ("bug::thinned_is_whole", "a count takes the spans that sampling has left for all"),
    ("bug::index_covers_all", "a skip index rules out blocks that it does not cover"),
    ("bug::value_has_whole_trace", "a query only reads the blocks that have its value"),
    ("bug::uploads_in_queue", "request bodies that are still arriving block other requests"),
    ("bug::turns_in_order", "permits are granted in the order of arrival"),
];

/// The fault without which an injected bug hardly ever shows.
pub(crate) fn triggering_fault(name: &str) -> Option<TargetedFault> {
    match name {
        "bug::vote_not_saved" => Some(TargetedFault::OldLeader),
        "bug::no_compare_and_set" | "bug::list_drained_first" => Some(TargetedFault::AtUpload),
        "bug::commit_without_lease" => Some(TargetedFault::InCompaction),
        "bug::no_grace" => Some(TargetedFault::LeaderCutOff),
        _ => None,
    }
}

/// An empty disk, with any injected bugs that concern it.
pub(crate) fn disk(rng: Rng) -> SimulatedDisk {
    let disk = SimulatedDisk::new(rng);
    if is_bug_injected("bug::log_not_synced") {
        disk.skip_syncs_of_entries();
    }
    if is_bug_injected("bug::vote_not_saved") {
        disk.drop_votes();
    }
    disk
}

pub(crate) fn survives_disk_wipe(file: &Path) -> bool {
    is_bug_injected("bug::disk_keeps_id") && file.ends_with(clew_ingester::DISK_ID_FILE)
}
