//! Generates a trait for each gRPC service, and a function that calls its methods with encoded messages. tonic's own servers
//! are slow to compile: they repeat its protocol code for each method, and under the lifetime bounds of `async_trait`, rustc
//! proves anew for each that all the engine's types are `Send`.

use prost_build::{Method, Service, ServiceGenerator};

pub struct Generator;

impl ServiceGenerator for Generator {
    fn generate(&mut self, service: Service, code: &mut String) {
        let (name, module) = (&service.name, service.name.to_lowercase());
        let declarations: String = service.methods.iter().map(declaration).collect();
        let arms: String = service.methods.iter().map(match_arm).collect();
        // Unit tests are built without the server (src/lib.rs).
        code.push_str(&format!(
            "#[cfg(not(test))]
            pub(crate) mod {module}_server {{
                use tonic::{{Request, Response, Status}};
                use crate::grpc::wire;

                pub trait {name} {{ {declarations} }}

                pub async fn call(
                    service: impl {name},
                    method: &str,
                    message: prost::bytes::Bytes,
                ) -> Result<wire::Messages, Status> {{
                    match method {{ {arms} _ => Err(Status::unimplemented(method)) }}
                }}
            }}"
        ));
    }
}

fn declaration(method: &Method) -> String {
    let Method {
        name,
        proto_name,
        input_type,
        output_type,
        ..
    } = method;
    assert!(
        !method.client_streaming,
        "{proto_name}: clients stream over sockets (src/stream_socket.rs)"
    );
    let signature = |reply: &str| {
        format!(
            "fn {name}(&self, request: Request<super::{input_type}>)
                -> impl Future<Output = Result<Response<{reply}>, Status>> + Send;"
        )
    };
    if !method.server_streaming {
        return signature(&format!("super::{output_type}"));
    }
    format!(
        "type {proto_name}Stream: tokio_stream::Stream<Item = Result<super::{output_type}, Status>> + Send + 'static; {}",
        signature(&format!("Self::{proto_name}Stream"))
    )
}

fn match_arm(method: &Method) -> String {
    let Method { name, proto_name, .. } = method;
    let encode = if method.server_streaming {
        "encode_stream"
    } else {
        "encode"
    };
    // Without the box, every call would allocate the future of the largest method.
    format!("{proto_name:?} => wire::{encode}(Box::pin(service.{name}(wire::decode(message)?)).await),")
}
