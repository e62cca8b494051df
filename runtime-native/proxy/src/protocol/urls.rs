//! Percent-encodes what clients leave raw in a URL and the `http` crate rejects, as in `?query=up{job="x"}`. hyper or h2 have found
//! the URL by then, and the patched crate passes it to [`repair`] (runtime-native/vendor/README.md).

use crate::protocol::refusals::Refusal;
use bytes::Bytes;
use hyper::Uri;

/// These replace URLs that cannot be repaired, so that the client is told why.
const TOO_LONG: &str = "/.creel/long-url";
const INVALID: &str = "/.creel/invalid-url";
/// The limit of the `http` crate.
const MAX_URL_BYTES: usize = u16::MAX as usize - 1;

/// Applies to all connections of the process.
pub fn install() {
    hyper::http::uri::REPAIR.get_or_init(|| repair);
}

/// The result is always a valid URI. The server of HTTP/1 relies on that.
fn repair(target: &[u8]) -> Bytes {
    match escape(target) {
        escaped if escaped.as_deref().unwrap_or(target).len() > MAX_URL_BYTES => TOO_LONG.into(),
        Some(escaped) if Uri::try_from(&escaped[..]).is_ok() => escaped.into(),
        _ => INVALID.into(),
    }
}

/// Why the URL that the client sent could not be repaired.
pub fn refusal(uri: &Uri) -> Option<Refusal> {
    match uri.path() {
        TOO_LONG => Some(Refusal::LongUrl),
        INVALID => Some(Refusal::BrokenHeader),
        _ => None,
    }
}

/// None if the target is fine as it is.
pub fn escape(target: &[u8]) -> Option<Vec<u8>> {
    if !target
        .iter()
        .any(|byte| matches!(byte, b'"' | b'<' | b'>' | b'`' | 0x80..))
    {
        return None;
    }
    let is_text = str::from_utf8(target).is_ok();
    let (mut escaped, mut in_query) = (Vec::with_capacity(target.len() + 16), false);
    for &byte in target {
        in_query |= byte == b'?';
        let is_refused = match byte {
            b'<' | b'>' => true,
            b'"' => in_query,
            b'`' => !in_query,
            _ => !byte.is_ascii() && !is_text,
        };
        match is_refused {
            true => escaped.extend(percent_encoding::percent_encode_byte(byte).bytes()),
            false => escaped.push(byte),
        }
    }
    (escaped.len() > target.len()).then_some(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;

    fn parse(target: impl Into<Bytes>) -> Uri {
        install();
        Uri::from_maybe_shared(target.into()).unwrap()
    }

    #[test]
    fn accepts_each_visible_byte_and_escapes_only_rejected_ones() {
        for byte in (0x21..=0x7e).chain(0x80..=0xff) {
            for target in [vec![b'/', byte], vec![b'/', b'?', byte]] {
                assert_eq!(
                    escape(&target).is_none(),
                    Uri::try_from(&target[..]).is_ok(),
                    "{byte}"
                );
                assert_eq!(refusal(&parse(target)), None, "{byte}");
            }
        }
        assert_eq!(parse("/bücher?q=\"ü\""), "/bücher?q=%22ü%22");
    }

    #[test]
    fn a_quote_counts_as_three_bytes() {
        let longest = format!("/?{}", "a".repeat(MAX_URL_BYTES - 2));
        assert_eq!(refusal(&parse(longest.replacen("aaa", "\"", 1))), None);
        for target in [format!("{longest}a"), longest.replacen("aa", "\"", 1)] {
            assert_eq!(refusal(&parse(target)), Some(Refusal::LongUrl));
        }
    }

    #[tokio::test]
    async fn h2_accepts_a_quote_also_from_the_dynamic_table() {
        install();
        let (mut client, server) = tokio::io::duplex(4096);
        let mut sent = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
        // The first request adds its host and path to the table, and the second refers to them.
        for (stream, block) in [
            (1, &b"\x82\x86\x41\x01a\x44\x03/?\""[..]),
            (3, b"\x82\x86\xbf\xbe"),
        ] {
            sent.extend([0, 0, block.len() as u8, 1, 5, 0, 0, 0, stream]);
            sent.extend(block);
        }
        client.write_all(&sent).await.unwrap();
        let mut server = h2::server::handshake(server).await.unwrap();
        for _ in 0..2 {
            let accepted = tokio::time::timeout(std::time::Duration::from_secs(60), server.accept());
            let (request, _) = accepted.await.unwrap().unwrap().unwrap();
            assert_eq!(request.uri(), "http://a/?%22");
        }
    }
}
