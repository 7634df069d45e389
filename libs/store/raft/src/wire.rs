//! The messages replicas exchange, in the crate's own encoding: `version (1 byte) | protobuf`. A
//! transport moves them as opaque bytes.

use bytes::{Buf, Bytes};
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest, VoteResponse};
use prost::Message;

use crate::codec::{self, EntryMsg, LogIdMsg, SnapshotMetaMsg, VoteMsg};
use crate::error::RaftGroupError;
use crate::ids::ReplicaId;
use crate::snapshot_transfer::SnapshotChunk;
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
    Vote(VoteRequest<RaftTypeConfig>),
    Snapshot(SnapshotChunk),
    /// Asks whether the replica would take over as the leader.
    CanLead,
    /// Tells it to take over. 0.5.0 sends no request, and has let its lease run out instead.
    Lead(Option<TransferLeaderRequest<RaftTypeConfig>>),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum RaftResponse {
    /// The replica has all entries of the request.
    Appended,
    /// It does not have the entry before them.
    Conflict,
    /// It has refused them for a later vote.
    HigherVote(RaftVote),
    Vote(VoteResponse<RaftTypeConfig>),
    /// The vote of the replica after a chunk.
    Snapshot(RaftVote),
    /// Whether this replica agrees to start an election.
    Willing(bool),
}

#[derive(Clone, PartialEq, prost::Message)]
struct RequestMsg {
    #[prost(uint64, tag = "1")]
    to: u64,
    #[prost(oneof = "CallMsg", tags = "2, 3, 4, 5")]
    call: Option<CallMsg>,
    /// Goes with `Lead(true)`. 0.5.0 ignores it, and starts an ordinary election.
    #[prost(message, optional, tag = "6")]
    transfer: Option<TransferMsg>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct TransferMsg {
    #[prost(message, optional, tag = "1")]
    from: Option<VoteMsg>,
    #[prost(message, optional, tag = "2")]
    last: Option<LogIdMsg>,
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
    /// The leader that has asked for this election, and so has given up its lease.
    #[prost(message, optional, tag = "3")]
    transfer_from: Option<VoteMsg>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct SnapshotChunkMsg {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteMsg>,
    #[prost(message, optional, tag = "2")]
    meta: Option<SnapshotMetaMsg>,
    #[prost(uint64, tag = "3")]
    offset: u64,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
    #[prost(bool, tag = "5")]
    done: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ResponseMsg {
    /// The tags 2 and 7 are reserved.
    #[prost(oneof = "ResponseKindMsg", tags = "1, 3, 4, 5, 6, 8")]
    response: Option<ResponseKindMsg>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum ResponseKindMsg {
    #[prost(bool, tag = "1")]
    Appended(bool),
    #[prost(bool, tag = "3")]
    Conflict(bool),
    #[prost(message, tag = "4")]
    HigherVote(VoteMsg),
    #[prost(message, tag = "5")]
    Vote(VoteResponseMsg),
    #[prost(message, tag = "6")]
    Snapshot(VoteMsg),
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

impl RaftRequest {
    pub(crate) fn encode(&self) -> Bytes {
        let mut transfer = None;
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
                transfer_from: vote.leadership_transfer_from.as_ref().map(codec::vote_to_msg),
            }),
            RaftCall::Snapshot(chunk) => CallMsg::Snapshot(SnapshotChunkMsg {
                vote: Some(codec::vote_to_msg(&chunk.vote)),
                meta: Some(codec::snapshot_meta_to_msg(&chunk.meta)),
                offset: chunk.offset,
                data: chunk.data.clone(),
                done: chunk.is_last,
            }),
            RaftCall::CanLead => CallMsg::Lead(false),
            RaftCall::Lead(request) => {
                transfer = request.as_ref().map(|request| TransferMsg {
                    from: Some(codec::vote_to_msg(request.from_leader())),
                    last: request.last_log_id().copied().map(codec::log_id_to_msg),
                });
                CallMsg::Lead(true)
            }
        };
        encode(&RequestMsg { to: self.to.0, call: Some(call), transfer })
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<RaftRequest, RaftGroupError> {
        let msg: RequestMsg = decode("request", bytes)?;
        let call = match msg.call {
            Some(CallMsg::Append(append)) => RaftCall::Append(append_from_msg(append)?),
            Some(CallMsg::Vote(request)) => RaftCall::Vote(VoteRequest {
                vote: vote(request.vote)?,
                last_log_id: codec::log_id_option(&request.last)?,
                leadership_transfer_from: request
                    .transfer_from
                    .as_ref()
                    .map(codec::vote_from_msg)
                    .transpose()?,
            }),
            Some(CallMsg::Snapshot(chunk)) => RaftCall::Snapshot(SnapshotChunk {
                vote: vote(chunk.vote)?,
                meta: codec::snapshot_meta_from_msg(chunk.meta.unwrap_or_default())?,
                offset: chunk.offset,
                data: chunk.data,
                is_last: chunk.done,
            }),
            Some(CallMsg::Lead(false)) => RaftCall::CanLead,
            Some(CallMsg::Lead(true)) => RaftCall::Lead(match msg.transfer {
                Some(TransferMsg { from, last }) => Some(TransferLeaderRequest::new(
                    vote(from)?,
                    msg.to,
                    codec::log_id_option(&last)?,
                )),
                None => None,
            }),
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
            RaftResponse::Appended => ResponseKindMsg::Appended(true),
            RaftResponse::Conflict => ResponseKindMsg::Conflict(true),
            RaftResponse::HigherVote(vote) => ResponseKindMsg::HigherVote(codec::vote_to_msg(vote)),
            RaftResponse::Vote(voted) => ResponseKindMsg::Vote(VoteResponseMsg {
                vote: Some(codec::vote_to_msg(&voted.vote)),
                granted: voted.vote_granted,
                last: voted.last_log_id.map(codec::log_id_to_msg),
            }),
            RaftResponse::Snapshot(vote) => ResponseKindMsg::Snapshot(codec::vote_to_msg(vote)),
            RaftResponse::Willing(willing) => ResponseKindMsg::Willing(*willing),
        };
        encode(&ResponseMsg { response: Some(response) })
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<RaftResponse, RaftGroupError> {
        let msg: ResponseMsg = decode("answer", bytes)?;
        let response = match msg.response {
            Some(ResponseKindMsg::Appended(_)) => RaftResponse::Appended,
            Some(ResponseKindMsg::Conflict(_)) => RaftResponse::Conflict,
            Some(ResponseKindMsg::HigherVote(vote)) => {
                RaftResponse::HigherVote(codec::vote_from_msg(&vote)?)
            }
            Some(ResponseKindMsg::Vote(voted)) => {
                let last = codec::log_id_option(&voted.last)?;
                RaftResponse::Vote(VoteResponse::new(vote(voted.vote)?, last, voted.granted))
            }
            Some(ResponseKindMsg::Snapshot(vote)) => {
                RaftResponse::Snapshot(codec::vote_from_msg(&vote)?)
            }
            Some(ResponseKindMsg::Willing(willing)) => RaftResponse::Willing(willing),
            None => return Err(RaftGroupError::corrupt("answer", "its kind is unknown")),
        };
        Ok(response)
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
    use crate::types::{RaftEntry, RaftLogId, raft_log_id};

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
        let entry =
            |index| RaftEntry { log_id: raft_log_id(1, 1, index), payload: EntryPayload::Blank };
        let previous = Some(entry(4).log_id);
        assert!(RaftRequest::decode(append(previous, vec![entry(5), entry(6)]).encode()).is_ok());
        assert!(RaftRequest::decode(append(previous, vec![entry(5), entry(7)]).encode()).is_err());
        assert!(RaftRequest::decode(append(previous, vec![entry(6)]).encode()).is_err());
        assert!(RaftRequest::decode(append(None, vec![entry(1)]).encode()).is_err());
    }

    #[test]
    fn responses_round_trip() {
        let vote = RaftVote::new(3, 1);
        for response in [
            RaftResponse::Appended,
            RaftResponse::Conflict,
            RaftResponse::HigherVote(vote),
            RaftResponse::Vote(VoteResponse::new(vote, Some(raft_log_id(1, 1, 5)), true)),
            RaftResponse::Snapshot(vote),
            RaftResponse::Willing(false),
        ] {
            assert_eq!(RaftResponse::decode(response.encode()).unwrap(), response);
        }
    }

    #[test]
    fn a_transfer_only_adds_fields_to_the_messages_of_an_election() {
        let encode = |call| RaftRequest { to: ReplicaId(9), call }.encode();
        let (from, last) = (RaftVote::new_committed(4, 2), Some(raft_log_id(4, 2, 7)));
        let transfer = TransferLeaderRequest::new(from, 9, last);
        let (plain, extended) =
            (encode(RaftCall::Lead(None)), encode(RaftCall::Lead(Some(transfer.clone()))));
        assert_eq!(plain[..], [WIRE_VERSION, 0x08, 9, 0x28, 1]);
        assert!(extended.starts_with(&plain));
        let decoded = RaftRequest::decode(extended).unwrap().call;
        assert!(matches!(decoded, RaftCall::Lead(Some(decoded)) if decoded == transfer));

        let mut request = VoteRequest::<RaftTypeConfig>::new(RaftVote::new(5, 3), last);
        request.leadership_transfer_from = Some(from);
        let decoded = RaftRequest::decode(encode(RaftCall::Vote(request.clone()))).unwrap().call;
        assert!(matches!(decoded, RaftCall::Vote(decoded) if decoded == request));
    }
}
