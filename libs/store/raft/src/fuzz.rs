//! The fuzz target for messages and stored records. It is here because their codecs are private.

use std::collections::BTreeSet;

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use openraft::{EntryPayload, Membership};

use crate::codec::{self, EntryMsg};
use crate::types::{LogCommand, RaftEntry, RaftVote, raft_log_id};
use crate::wire::{RaftCall, RaftRequest, RaftResponse};
use crate::{RaftGroupError, ReplicaId, ShardState};

/// Decodes `data` as every kind of message and record.
///
/// # Panics
/// If something is decoded, and does not survive being encoded and decoded again.
pub fn check_codecs(data: &[u8]) {
    use codec::{frame, unframe};
    let data = Bytes::copy_from_slice(data);
    round_trip(&data, |bytes| Ok(RaftRequest::decode(bytes)?.encode()));
    round_trip(&data, |bytes| Ok(RaftResponse::decode(bytes)?.encode()));
    round_trip(&data, |bytes| Ok(ShardState::decode(bytes)?.encode().into()));
    round_trip(&data, |bytes| {
        let entry = codec::entry_from_msg(unframe("log entry", bytes)?)?;
        Ok(frame(&codec::entry_to_msg(&entry)).into())
    });
    round_trip(&data, |bytes| {
        let vote = codec::vote_from_msg(&unframe("vote", bytes)?)?;
        Ok(frame(&codec::vote_to_msg(&vote)).into())
    });
    round_trip(&data, |bytes| {
        let (replica, last) = codec::removed_from_msg(unframe("removed replica", bytes)?)?;
        Ok(frame(&codec::removed_to_msg(replica, last)).into())
    });
}

fn round_trip(data: &Bytes, recode: fn(Bytes) -> Result<Bytes, RaftGroupError>) {
    if let Ok(encoded) = recode(data.clone()) {
        assert_eq!(recode(encoded.clone()).ok(), Some(encoded));
    }
}

/// Valid inputs for [`check_codecs`].
pub fn seeds() -> Vec<Vec<u8>> {
    let id = |index| raft_log_id(4, 2, index);
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Normal(LogCommand::Data(Bytes::from_static(b"data"))),
        EntryPayload::Normal(LogCommand::Flushed(id(1).into())),
        EntryPayload::Membership(Membership::new_with_defaults(vec![BTreeSet::from([1, 2])], None)),
    ];
    let entries = (2..).zip(payloads).map(|(at, payload)| RaftEntry { log_id: id(at), payload });
    let entries: Vec<RaftEntry> = entries.collect();
    let records: Vec<EntryMsg> = entries.iter().map(codec::entry_to_msg).collect();
    let (vote, last) = (RaftVote::new_committed(4, 2), Some(id(1)));
    let append = AppendEntriesRequest { vote, prev_log_id: last, entries, leader_commit: last };
    let calls = [RaftCall::Append(append), RaftCall::Vote(VoteRequest::new(vote, last))];
    let requests = calls.map(|call| RaftRequest { to: ReplicaId(1), call }.encode().to_vec());
    records.iter().map(codec::frame).chain(requests).collect()
}
