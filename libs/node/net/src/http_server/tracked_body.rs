//! A response body that keeps its connection busy while it streams.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes};
use hyper::body::{Body as _, Frame, SizeHint};

use super::idle::InFlightGuard;

struct TrackedBody {
    body: Body,
    _busy: InFlightGuard,
}

/// Holds `busy` until the body ends. A body of known length is already in memory and needs no
/// tracking.
pub(super) fn track_body(body: Body, busy: InFlightGuard) -> Body {
    match body.size_hint().exact() {
        Some(_) => body,
        None => Body::new(TrackedBody { body, _busy: busy }),
    }
}

impl hyper::body::Body for TrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
