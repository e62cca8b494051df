//! Passes all calls through tonic as bytes, so that its code is compiled once (build/services.rs). On the wire, a unary reply is a
//! stream of one message.

use std::convert::Infallible;
use std::pin::Pin;

use prost::Message;
use prost::bytes::{Buf, BufMut, Bytes};
use tokio_stream::{Stream, StreamExt};
use tonic::Status;
use tonic::body::Body;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::Grpc;

use super::{Boxed, Reply};

pub type Request = hyper::Request<Body>;
pub type Response = hyper::Response<Body>;
/// The encoded messages of a reply.
pub type Messages = Pin<Box<dyn Stream<Item = Result<Vec<u8>, Status>> + Send>>;

/// Reads the request's message, and responds with what `call` makes of it.
pub async fn answer(
    request: Request,
    call: impl Fn(Bytes) -> Boxed<Result<Messages, Status>>,
) -> Result<Response, Infallible> {
    let service = tower::service_fn(move |request: tonic::Request<Bytes>| {
        let reply = call(request.into_inner());
        async { reply.await.map(tonic::Response::new) }
    });
    // Only creeld can open the socket, and tonic's default of 4 MiB would refuse a large cluster's endpoints or images.
    let mut grpc = Grpc::new(Unchanged).max_decoding_message_size(usize::MAX);
    Ok(grpc.server_streaming(service, request).await)
}

pub fn decode<T: Message + Default>(message: Bytes) -> Result<tonic::Request<T>, Status> {
    match T::decode(message) {
        Ok(request) => Ok(tonic::Request::new(request)),
        Err(error) => Err(Status::internal(error.to_string())),
    }
}

pub fn encode(reply: Reply<impl Message>) -> Result<Messages, Status> {
    Ok(Box::pin(tokio_stream::once(Ok(reply?.get_ref().encode_to_vec()))))
}

pub fn encode_stream<T: Message>(
    reply: Reply<impl Stream<Item = Result<T, Status>> + Send + 'static>,
) -> Result<Messages, Status> {
    Ok(Box::pin(
        reply?.into_inner().map(|message| Ok(message?.encode_to_vec())),
    ))
}

/// The codec of messages that are encoded already.
struct Unchanged;

impl Codec for Unchanged {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Unchanged {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Unchanged {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
