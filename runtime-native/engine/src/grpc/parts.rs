//! Streams a reply that may be too large for one gRPC message.

use std::pin::Pin;
use std::task::{Context, Poll};

use prost::Message;
use tokio_stream::Stream;
use tonic::Status;

use crate::proto::ReplyPart;

const PART_BYTES: usize = 1 << 20;

/// An encoded reply, in parts of at most `PART_BYTES`. Unlike pages, they all describe the same moment.
pub struct Parts {
    encoded: Vec<u8>,
    sent: usize,
}

impl Parts {
    pub fn of(reply: impl Message) -> Self {
        Self {
            encoded: reply.encode_to_vec(),
            sent: 0,
        }
    }
}

impl Stream for Parts {
    type Item = Result<ReplyPart, Status>;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let next = self.encoded[self.sent..].chunks(PART_BYTES).next();
        let Some(data) = next.map(<[u8]>::to_vec) else {
            return Poll::Ready(None);
        };
        self.sent += data.len();
        Poll::Ready(Some(Ok(ReplyPart { data })))
    }
}
