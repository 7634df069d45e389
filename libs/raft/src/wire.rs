//! The messages replicas exchange, in the crate's own encoding: `version (1 byte) | protobuf`. A
//! transport moves them as opaque bytes.

use bytes::{Buf, Bytes};
use openraft::error::{InstallSnapshotError, RaftError, SnapshotMismatch};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use prost::Message;

use crate::codec::{self, EntryMsg, LogIdMsg, SnapshotMetaMsg, VoteMsg};
use crate::error::RaftGroupError;
use crate::ids::ReplicaId;
use crate::types::{RaftTypeConfig, RaftVote};

const WIRE_VERSION: u8 = 1;

/// The largest message, in bytes; a transport may refuse larger ones. An append carries the
/// entries of [`crate::GroupOptions::replicate_bytes_max`] or a single larger one.
pub const MESSAGE_BYTES_MAX: usize = 56 << 20;

/// A request with the replica it is meant for: an address may have passed to another one.
#[derive(Debug)]
pub(crate) struct RaftRequest {
    pub(crate) to: ReplicaId,
    pub(crate) call: RaftCall,
}

#[derive(Debug)]
pub(crate) enum RaftCall {
    Append(AppendEntriesRequest<RaftTypeConfig>),
    Vote(VoteRequest<u64>),
    Snapshot(InstallSnapshotRequest<RaftTypeConfig>),
    /// Leader transfer: asks the replica to start an election `now`, or only whether it would.
    Lead {
        now: bool,
    },
}

pub(crate) enum RaftResponse {
    Append(AppendEntriesResponse<u64>),
    Vote(VoteResponse<u64>),
    Snapshot(Result<InstallSnapshotResponse<u64>, InstallSnapshotError>),
    /// Whether this replica agrees to start an election.
    Willing(bool),
}

#[derive(Clone, PartialEq, prost::Message)]
struct RequestMsg {
    #[prost(uint64, tag = "1")]
    to: u64,
    #[prost(oneof = "CallMsg", tags = "2, 3, 4, 5")]
    call: Option<CallMsg>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum CallMsg {
    #[prost(message, tag = "2")]
    Append(AppendMsg),
    #[prost(message, tag = "3")]
    Vote(RequestVoteMsg),
    #[prost(message, tag = "4")]
    Snapshot(SnapshotChunkMsg),
    #[prost(bool, tag = "5")]
    Lead(bool),
}

#[derive(Clone, PartialEq, prost::Message)]
struct AppendMsg {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteMsg>,
    #[prost(message, optional, tag = "2")]
    previous: Option<LogIdMsg>,
    #[prost(message, repeated, tag = "3")]
    entries: Vec<EntryMsg>,
    #[prost(message, optional, tag = "4")]
    committed: Option<LogIdMsg>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RequestVoteMsg {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteMsg>,
    #[prost(message, optional, tag = "2")]
    last: Option<LogIdMsg>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct SnapshotChunkMsg {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteMsg>,
    #[prost(message, optional, tag = "2")]
    meta: Option<SnapshotMetaMsg>,
    #[prost(uint64, tag = "3")]
    offset: u64,
    #[prost(bytes = "vec", tag = "4")]
    data: Vec<u8>,
    #[prost(bool, tag = "5")]
    done: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ResponseMsg {
    #[prost(oneof = "ResponseKindMsg", tags = "1, 2, 3, 4, 5, 6, 7, 8")]
    response: Option<ResponseKindMsg>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum ResponseKindMsg {
    #[prost(bool, tag = "1")]
    Appended(bool),
    #[prost(message, tag = "2")]
    AppendedUpTo(LogIdMsg),
    #[prost(bool, tag = "3")]
    Conflict(bool),
    #[prost(message, tag = "4")]
    HigherVote(VoteMsg),
    #[prost(message, tag = "5")]
    Vote(VoteResponseMsg),
    #[prost(message, tag = "6")]
    Snapshot(VoteMsg),
    #[prost(message, tag = "7")]
    SnapshotMismatch(MismatchMsg),
    #[prost(bool, tag = "8")]
    Willing(bool),
}

#[derive(Clone, PartialEq, prost::Message)]
struct VoteResponseMsg {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteMsg>,
    #[prost(bool, tag = "2")]
    granted: bool,
    #[prost(message, optional, tag = "3")]
    last: Option<LogIdMsg>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct MismatchMsg {
    #[prost(string, tag = "1")]
    snapshot_id: String,
    #[prost(uint64, tag = "2")]
    expected: u64,
    #[prost(uint64, tag = "3")]
    got: u64,
}

impl RaftRequest {
    pub(crate) fn encode(&self) -> Bytes {
        let call = match &self.call {
            RaftCall::Append(append) => CallMsg::Append(AppendMsg {
                vote: Some(codec::vote_to_msg(&append.vote)),
                previous: append.prev_log_id.map(codec::log_id_to_msg),
                entries: append.entries.iter().map(codec::entry_to_msg).collect(),
                committed: append.leader_commit.map(codec::log_id_to_msg),
            }),
            RaftCall::Vote(vote) => CallMsg::Vote(RequestVoteMsg {
                vote: Some(codec::vote_to_msg(&vote.vote)),
                last: vote.last_log_id.map(codec::log_id_to_msg),
            }),
            RaftCall::Snapshot(chunk) => CallMsg::Snapshot(SnapshotChunkMsg {
                vote: Some(codec::vote_to_msg(&chunk.vote)),
                meta: Some(codec::snapshot_meta_to_msg(&chunk.meta)),
                offset: chunk.offset,
                data: chunk.data.clone(),
                done: chunk.done,
            }),
            RaftCall::Lead { now } => CallMsg::Lead(*now),
        };
        encode(&RequestMsg { to: self.to.0, call: Some(call) })
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<RaftRequest, RaftGroupError> {
        let msg: RequestMsg = decode("request", bytes)?;
        let call = match msg.call {
            Some(CallMsg::Append(append)) => RaftCall::Append(append_from_msg(append)?),
            Some(CallMsg::Vote(request)) => {
                let last = codec::log_id_option(&request.last)?;
                RaftCall::Vote(VoteRequest::new(vote(request.vote)?, last))
            }
            Some(CallMsg::Snapshot(chunk)) => RaftCall::Snapshot(InstallSnapshotRequest {
                vote: vote(chunk.vote)?,
                meta: codec::snapshot_meta_from_msg(chunk.meta.unwrap_or_default())?,
                offset: chunk.offset,
                data: chunk.data,
                done: chunk.done,
            }),
            Some(CallMsg::Lead(now)) => RaftCall::Lead { now },
            None => return Err(RaftGroupError::corrupt("request", "its kind is unknown")),
        };
        Ok(RaftRequest { to: ReplicaId(msg.to), call })
    }
}

/// openraft relies on entries without gaps right after the previous one and does not check it.
fn append_from_msg(msg: AppendMsg) -> Result<AppendEntriesRequest<RaftTypeConfig>, RaftGroupError> {
    let prev_log_id = codec::log_id_option(&msg.previous)?;
    let first = prev_log_id.map_or(0, |previous| previous.index + 1);
    let mut entries = Vec::with_capacity(msg.entries.len());
    for (next, entry) in (first..).zip(msg.entries) {
        let entry = codec::entry_from_msg(entry)?;
        if entry.log_id.index != next {
            return Err(RaftGroupError::corrupt("append request", "its entries have gaps"));
        }
        entries.push(entry);
    }
    Ok(AppendEntriesRequest {
        vote: vote(msg.vote)?,
        prev_log_id,
        entries,
        leader_commit: codec::log_id_option(&msg.committed)?,
    })
}

impl RaftResponse {
    pub(crate) fn encode(&self) -> Bytes {
        let response = match self {
            RaftResponse::Append(AppendEntriesResponse::Success)
            | RaftResponse::Append(AppendEntriesResponse::PartialSuccess(None)) => {
                ResponseKindMsg::Appended(true)
            }
            RaftResponse::Append(AppendEntriesResponse::PartialSuccess(Some(upto))) => {
                ResponseKindMsg::AppendedUpTo(codec::log_id_to_msg(*upto))
            }
            RaftResponse::Append(AppendEntriesResponse::Conflict) => {
                ResponseKindMsg::Conflict(true)
            }
            RaftResponse::Append(AppendEntriesResponse::HigherVote(vote)) => {
                ResponseKindMsg::HigherVote(codec::vote_to_msg(vote))
            }
            RaftResponse::Vote(voted) => ResponseKindMsg::Vote(VoteResponseMsg {
                vote: Some(codec::vote_to_msg(&voted.vote)),
                granted: voted.vote_granted,
                last: voted.last_log_id.map(codec::log_id_to_msg),
            }),
            RaftResponse::Snapshot(Ok(response)) => {
                ResponseKindMsg::Snapshot(codec::vote_to_msg(&response.vote))
            }
            RaftResponse::Snapshot(Err(InstallSnapshotError::SnapshotMismatch(mismatch))) => {
                ResponseKindMsg::SnapshotMismatch(MismatchMsg {
                    snapshot_id: mismatch.expect.id.clone(),
                    expected: mismatch.expect.offset,
                    got: mismatch.got.offset,
                })
            }
            RaftResponse::Willing(willing) => ResponseKindMsg::Willing(*willing),
        };
        encode(&ResponseMsg { response: Some(response) })
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<RaftResponse, RaftGroupError> {
        let msg: ResponseMsg = decode("answer", bytes)?;
        let response = match msg.response {
            Some(ResponseKindMsg::Appended(_)) => {
                RaftResponse::Append(AppendEntriesResponse::Success)
            }
            Some(ResponseKindMsg::AppendedUpTo(upto)) => {
                let upto = codec::log_id_from_msg(&upto)?;
                RaftResponse::Append(AppendEntriesResponse::PartialSuccess(Some(upto)))
            }
            Some(ResponseKindMsg::Conflict(_)) => {
                RaftResponse::Append(AppendEntriesResponse::Conflict)
            }
            Some(ResponseKindMsg::HigherVote(higher)) => RaftResponse::Append(
                AppendEntriesResponse::HigherVote(codec::vote_from_msg(&higher)?),
            ),
            Some(ResponseKindMsg::Vote(voted)) => {
                let last = codec::log_id_option(&voted.last)?;
                RaftResponse::Vote(VoteResponse::new(vote(voted.vote)?, last, voted.granted))
            }
            Some(ResponseKindMsg::Snapshot(vote)) => {
                RaftResponse::Snapshot(Ok(InstallSnapshotResponse {
                    vote: codec::vote_from_msg(&vote)?,
                }))
            }
            Some(ResponseKindMsg::SnapshotMismatch(mismatch)) => {
                let segment = |offset| openraft::SnapshotSegmentId {
                    id: mismatch.snapshot_id.clone(),
                    offset,
                };
                let (expect, got) = (segment(mismatch.expected), segment(mismatch.got));
                RaftResponse::Snapshot(Err(SnapshotMismatch { expect, got }.into()))
            }
            Some(ResponseKindMsg::Willing(willing)) => RaftResponse::Willing(willing),
            None => return Err(RaftGroupError::corrupt("answer", "its kind is unknown")),
        };
        Ok(response)
    }
}

/// Separates the errors of a snapshot chunk that go to the sender from fatal ones.
#[allow(clippy::result_large_err, reason = "openraft's own error, turned into ours right away")]
pub(crate) fn snapshot_response(
    result: Result<InstallSnapshotResponse<u64>, RaftError<u64, InstallSnapshotError>>,
) -> Result<RaftResponse, openraft::error::Fatal<u64>> {
    match result {
        Ok(response) => Ok(RaftResponse::Snapshot(Ok(response))),
        Err(RaftError::APIError(error)) => Ok(RaftResponse::Snapshot(Err(error))),
        Err(RaftError::Fatal(fatal)) => Err(fatal),
    }
}

fn vote(msg: Option<VoteMsg>) -> Result<RaftVote, RaftGroupError> {
    codec::vote_from_msg(&msg.unwrap_or_default())
}

fn encode(msg: &impl Message) -> Bytes {
    let mut bytes = Vec::with_capacity(1 + msg.encoded_len());
    bytes.push(WIRE_VERSION);
    // Encoding into a `Vec` cannot fail.
    let _ = msg.encode(&mut bytes);
    Bytes::from(bytes)
}

fn decode<M: Message + Default>(what: &'static str, mut bytes: Bytes) -> Result<M, RaftGroupError> {
    if bytes.len() > MESSAGE_BYTES_MAX {
        return Err(RaftGroupError::TooLarge { bytes: bytes.len(), bytes_max: MESSAGE_BYTES_MAX });
    }
    if bytes.is_empty() {
        return Err(RaftGroupError::corrupt(what, "it is empty"));
    }
    let version = bytes.get_u8();
    if version != WIRE_VERSION {
        return Err(RaftGroupError::corrupt(what, format!("unknown version {version}")));
    }
    M::decode(bytes).map_err(|error| RaftGroupError::corrupt(what, error))
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use proptest::prelude::*;

    use super::*;
    use crate::codec::tests::{entry, log_id};
    use crate::types::{RaftEntry, RaftLogId};

    fn append(previous: Option<RaftLogId>, entries: Vec<RaftEntry>) -> RaftRequest {
        let append = AppendEntriesRequest {
            vote: RaftVote::new_committed(4, 2),
            prev_log_id: previous,
            entries,
            leader_commit: previous,
        };
        RaftRequest { to: ReplicaId(9), call: RaftCall::Append(append) }
    }

    proptest! {
        #[test]
        fn appends_round_trip(previous in prop::option::of(log_id()), entries in prop::collection::vec(entry(), 0..5)) {
            let mut entries = entries;
            let first = previous.map_or(0, |previous| previous.index + 1);
            prop_assume!(first < 1 << 61);
            for (entry, index) in entries.iter_mut().zip(first..) {
                entry.log_id.index = index;
            }
            let request = RaftRequest::decode(append(previous, entries.clone()).encode()).unwrap();
            prop_assert_eq!(request.to, ReplicaId(9));
            let RaftCall::Append(decoded) = request.call else { panic!("not an append") };
            prop_assert_eq!(decoded.vote, RaftVote::new_committed(4, 2));
            prop_assert_eq!(decoded.prev_log_id, previous);
            prop_assert_eq!(decoded.leader_commit, previous);
            prop_assert_eq!(decoded.entries, entries);
        }

        #[test]
        fn any_bytes_are_a_message_or_an_error(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let mut bytes = bytes;
            if let Some(version) = bytes.first_mut() {
                *version = WIRE_VERSION;
            }
            let _ = RaftRequest::decode(bytes.clone().into());
            let _ = RaftResponse::decode(bytes.into());
        }
    }

    #[test]
    fn entries_with_a_gap_are_refused() {
        let entry = |index| RaftEntry {
            log_id: RaftLogId::new(openraft::CommittedLeaderId::new(1, 1), index),
            payload: EntryPayload::Blank,
        };
        let previous = Some(entry(4).log_id);
        assert!(RaftRequest::decode(append(previous, vec![entry(5), entry(6)]).encode()).is_ok());
        assert!(RaftRequest::decode(append(previous, vec![entry(5), entry(7)]).encode()).is_err());
        assert!(RaftRequest::decode(append(previous, vec![entry(6)]).encode()).is_err());
        assert!(RaftRequest::decode(append(None, vec![entry(1)]).encode()).is_err());
    }

    #[test]
    fn responses_round_trip() {
        let vote = RaftVote::new(3, 1);
        let id = RaftLogId::new(openraft::CommittedLeaderId::new(1, 1), 5);
        let through = |response: RaftResponse| RaftResponse::decode(response.encode()).unwrap();
        for append in [
            AppendEntriesResponse::Success,
            AppendEntriesResponse::PartialSuccess(Some(id)),
            AppendEntriesResponse::Conflict,
            AppendEntriesResponse::HigherVote(vote),
        ] {
            let text = append.to_string();
            let RaftResponse::Append(decoded) = through(RaftResponse::Append(append)) else {
                panic!("{text}")
            };
            assert_eq!(decoded.to_string(), text);
        }
        let voted = VoteResponse::new(vote, Some(id), true);
        let RaftResponse::Vote(decoded) = through(RaftResponse::Vote(voted.clone())) else {
            panic!()
        };
        assert_eq!(decoded, voted);
        let segment = |offset| openraft::SnapshotSegmentId { id: "s".to_owned(), offset };
        let mismatch = SnapshotMismatch { expect: segment(0), got: segment(7) };
        let RaftResponse::Snapshot(Err(InstallSnapshotError::SnapshotMismatch(decoded))) =
            through(RaftResponse::Snapshot(Err(mismatch.clone().into())))
        else {
            panic!()
        };
        assert_eq!(decoded, mismatch);
    }
}
