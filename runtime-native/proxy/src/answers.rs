//! The proxy's own answers. Their texts are fixed: nothing of a request is repeated in them.

use crate::body::Download;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue, LOCATION};
use hyper::{Response, StatusCode};

pub type Answer = Response<Download>;

pub fn text(status: StatusCode, text: impl Into<bytes::Bytes>) -> Answer {
    let mut answer = Response::new(Download::text(text));
    *answer.status_mut() = status;
    with(answer, CONTENT_TYPE, "text/plain; charset=utf-8")
}

pub fn bad_request(why: &'static str) -> Answer {
    text(StatusCode::BAD_REQUEST, why)
}

pub fn with(mut answer: Answer, name: HeaderName, value: &'static str) -> Answer {
    answer.headers_mut().insert(name, HeaderValue::from_static(value));
    answer
}

/// Clients keep the method and the body.
pub fn redirect(url: String) -> Answer {
    let Ok(location) = HeaderValue::try_from(url) else {
        return bad_request("The path is not valid.\n");
    };
    let mut answer = Response::new(Download::default());
    *answer.status_mut() = StatusCode::PERMANENT_REDIRECT;
    answer.headers_mut().insert(LOCATION, location);
    answer
}

pub fn no_task() -> Answer {
    text(
        StatusCode::SERVICE_UNAVAILABLE,
        "No task of this site is ready.\n",
    )
}

pub fn too_large() -> Answer {
    text(
        StatusCode::PAYLOAD_TOO_LARGE,
        "The request's body is too large.\n",
    )
}
