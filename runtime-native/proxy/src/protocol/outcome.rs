//! Whether a request has failed: the one definition for the access log, metrics, alerts, release checks and ejection.

use crate::protocol::deadline;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName};
use hyper::{Response, StatusCode};
use tokio::time::Instant;

const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
pub const CANCELLED: u8 = 1;
pub const UNKNOWN: u8 = 2;
const DEADLINE_EXCEEDED: u8 = 4;
const UNIMPLEMENTED: u8 = 12;
const INTERNAL: u8 = 13;
pub const UNAVAILABLE: u8 = 14;
const DATA_LOSS: u8 = 15;

#[derive(Clone, Copy)]
pub struct Outcome {
    pub status: StatusCode,
    pub grpc_status: Option<u8>,
    /// The call has ended because its client's deadline has passed.
    pub has_expired: bool,
}

impl Outcome {
    /// For a request that a task has taken and not answered.
    pub const UNANSWERED: Self = Self {
        status: StatusCode::BAD_GATEWAY,
        grpc_status: None,
        has_expired: false,
    };

    /// As far as the header tells.
    pub fn of<B>(response: &Response<B>) -> Self {
        Self {
            status: response.status(),
            grpc_status: grpc_status(response.headers()),
            has_expired: false,
        }
    }

    /// For a request whose client has left before the response began. The status is that of nginx.
    pub fn dropped(is_grpc: bool, deadline: Option<Instant>) -> Self {
        let has_expired = deadline::has_passed(deadline);
        Self {
            status: StatusCode::from_u16(499).expect("it has three digits"),
            grpc_status: is_grpc.then_some(if has_expired { DEADLINE_EXCEEDED } else { CANCELLED }),
            has_expired,
        }
    }

    /// Tells the client's own deadline from one that the task has met elsewhere.
    pub fn with_deadline(self, deadline: Option<Instant>) -> Self {
        let has_expired = self.grpc_status == Some(DEADLINE_EXCEEDED) && deadline::has_passed(deadline);
        Self { has_expired, ..self }
    }

    /// The statuses of gRPC are those that OpenTelemetry counts as a server's fault.
    pub fn is_error(self) -> bool {
        self.status.is_server_error()
            || !self.has_expired
                && matches!(
                    self.grpc_status,
                    Some(UNKNOWN | DEADLINE_EXCEEDED | UNIMPLEMENTED | INTERNAL | UNAVAILABLE | DATA_LOSS)
                )
    }
}

pub fn grpc_status(fields: &HeaderMap) -> Option<u8> {
    let text = fields.get(GRPC_STATUS)?.to_str().unwrap_or_default();
    Some(text.parse().unwrap_or(UNKNOWN))
}

/// gRPC-Web does not count: it has its trailers within the body.
pub fn is_grpc(fields: &HeaderMap) -> bool {
    fields
        .get(CONTENT_TYPE)
        .and_then(|kind| kind.as_bytes().strip_prefix(b"application/grpc"))
        .is_some_and(|rest| !rest.starts_with(b"-web"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_faults_of_a_server_are_errors() {
        let is_error = |status: u16, grpc: &str| {
            let response = Response::builder().status(status).header(GRPC_STATUS, grpc);
            Outcome::of(&response.body(()).unwrap()).is_error()
        };
        let errors: Vec<_> = (0..=16).filter(|it| is_error(200, &it.to_string())).collect();
        assert_eq!(errors, [2, 4, 12, 13, 14, 15]);
        assert!(is_error(500, "0") && is_error(200, "broken") && !is_error(429, "0"));
    }

    #[test]
    fn the_deadline_of_a_client_is_no_error() {
        let response = Response::builder().header(GRPC_STATUS, "4").body(()).unwrap();
        let is_error = |deadline| Outcome::of(&response).with_deadline(Some(deadline)).is_error();
        let now = Instant::now();
        assert!(!is_error(now) && is_error(now + std::time::Duration::from_secs(600)));
        assert!(!Outcome::dropped(true, Some(now)).is_error());
    }
}
