//! What to do with a request that hyper has rejected.

use crate::protocol::refusals::Refusal;
use crate::protocol::urls;
use bytes::Bytes;

/// Returns the bytes that hyper is to read instead of `unread`, the rest of its buffer, or else the reason for the client.
///
/// After an error in the first line, the buffer begins with the rejected request. After other errors it may begin with the body, which
/// must never be read as a request. hyper tells its errors apart only by their text; the tests fail if that changes.
pub fn recover(error: &hyper::Error, unread: &[u8]) -> Result<Bytes, Refusal> {
    match error.to_string().as_str() {
        // Only httparse causes this, since `urls` gives the `http` crate a valid URI for each one that it rejects.
        "invalid URI" => escape_non_utf8(unread).ok_or_else(|| Refusal::of_first_line(unread)),
        "invalid HTTP method parsed" | "invalid HTTP version parsed" => Err(Refusal::of_first_line(unread)),
        _ if error.is_parse_too_large() => Err(Refusal::of_size(unread)),
        _ => Err(Refusal::BrokenHeader),
    }
}

/// Old clients and devices send URLs in encodings such as Latin-1. The new URL is ASCII, so no request gets here twice.
fn escape_non_utf8(request: &[u8]) -> Option<Bytes> {
    let mut parts = request.splitn(3, |byte| *byte == b' ');
    let (method, target, rest) = (parts.next()?, parts.next()?, parts.next()?);
    str::from_utf8(target).err()?;
    Some([method, &urls::escape(target)?, rest].join(&b' ').into())
}
