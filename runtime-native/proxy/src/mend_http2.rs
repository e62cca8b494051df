//! Finds the paths in the frames of HTTP/2 (RFC 9113), and reads as much of HPACK (RFC 7541) as that takes.

use crate::mend::{Mender, Scan, Step, escape};
use std::borrow::Cow;
use std::ops::Range;

/// Stands for a path that is too long for the `http` crate: h2 would reset its stream without a reason.
pub const LONG_URL: &str = "/.creel/long-url";
const MAX_PATH_BYTES: usize = u16::MAX as usize - 1;
const PREFACE_BYTES: usize = 24;
const FRAME_HEADER_BYTES: usize = 9;
const MAX_FRAME_BYTES: usize = 16 << 10;
/// Of one header: as much as h2 is allowed to read.
const MAX_FRAMES: usize = 16;
/// Where a frame has the number of its stream.
const STREAM: Range<usize> = 5..9;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
/// The entries of the static table that have the name `:path`.
const PATH: [usize; 2] = [4, 5];
/// The symbols of the Huffman code, which is canonical, by the length of their codes; up to the last ASCII one that a URL can have.
const SYMBOLS: [(u32, &[u8]); 11] = [
    (5, b"012aceiost"),
    (6, b" %-./3456789=A_bdfghlmnpru"),
    (7, b":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz"),
    (8, b"&*,;XZ"),
    (10, b"!\"()?"),
    (11, b"'+|"),
    (12, b"#>"),
    (13, b"\0$@[]~"),
    (14, b"^}"),
    (15, b"<`{"),
    (19, b"\\"),
];

pub struct Frames;

pub fn mender() -> Mender<Frames> {
    Mender::new(Frames, PREFACE_BYTES)
}

impl Scan for Frames {
    /// Waits for all frames of a header.
    fn step(&mut self, data: &[u8]) -> Step {
        let mut end = 0;
        for index in 0..MAX_FRAMES {
            let [a, b, c, kind, flags, ..] = data[end..] else {
                return Step::Wait;
            };
            let payload = u32::from_be_bytes([0, a, b, c]) as usize;
            let expected = if index == 0 { HEADERS } else { CONTINUATION };
            end += FRAME_HEADER_BYTES + payload;
            if kind != expected || payload > MAX_FRAME_BYTES {
                break;
            }
            if end > data.len() {
                return Step::Wait;
            }
            if flags & END_HEADERS != 0 {
                let mended = joined(&data[..end]).and_then(|block| mended(data[4], &block));
                return mended.map_or(Step::Pass(end), |block| Step::Replace(end, framed(data, &block)));
            }
        }
        Step::Pass(end)
    }
}

/// The payloads of a header's frames, without padding. None, here and below, also for what cannot be read: h2 judges it.
fn joined(mut frames: &[u8]) -> Option<Cow<'_, [u8]>> {
    let (stream, mut block) = (frames.get(STREAM)?, Cow::default());
    while let Some(head) = frames.split_off(..FRAME_HEADER_BYTES) {
        let mut payload = frames.split_off(..usize::from(u16::from_be_bytes([head[1], head[2]])))?;
        if head[STREAM] != *stream {
            return None;
        }
        if head[3] == HEADERS && head[4] & PADDED != 0 {
            let padding = *payload.split_off_first()?;
            payload = &payload[..payload.len().checked_sub(padding.into())?];
        }
        match head[3] {
            HEADERS => block = payload.into(),
            _ => block.to_mut().extend_from_slice(payload),
        }
    }
    Some(block)
}

/// Frames for `block`, with the stream and flags of the frame that `original` begins with.
fn framed(original: &[u8], block: &[u8]) -> Vec<u8> {
    let (mut kind, mut flags) = (HEADERS, original[4] & !(PADDED | END_HEADERS));
    let (mut frames, mut parts) = (Vec::new(), block.chunks(MAX_FRAME_BYTES));
    while let Some(part) = parts.next() {
        flags |= if parts.len() == 0 { END_HEADERS } else { 0 };
        let [_, a, b, c] = (part.len() as u32).to_be_bytes();
        frames.extend([&[a, b, c, kind, flags], &original[STREAM], part].concat());
        (kind, flags) = (CONTINUATION, 0);
    }
    frames
}

fn mended(flags: u8, block: &[u8]) -> Option<Vec<u8>> {
    let mut rest = block.get(5 * usize::from(flags & PRIORITY != 0)..)?;
    find_path(&mut rest)?;
    let before = &block[..block.len() - rest.len()];
    let path = match string(&mut rest)? {
        (false, text) => mended_path(text)?,
        // No code has fewer than five bits.
        (true, coded) if may_have_long_code(coded) || coded.len() * 8 / 5 > MAX_PATH_BYTES => {
            mended_path(&decode(coded)?)?
        }
        (true, _) => return None,
    };
    let mut mended = before.to_vec();
    write_length(&mut mended, path.len());
    mended.extend(path);
    mended.extend(rest);
    Some(mended)
}

fn mended_path(path: &[u8]) -> Option<Vec<u8>> {
    let escaped = escape(path);
    match escaped.as_deref().unwrap_or(path).len() > MAX_PATH_BYTES {
        true => Some(LONG_URL.into()),
        false => escaped,
    }
}

/// Goes to the value of `:path`, unless the client adds it to the dynamic table: there its length must stay what the client believes.
fn find_path(block: &mut &[u8]) -> Option<()> {
    loop {
        let (bits, is_literal) = match block.first()? {
            0x80.. => (7, false),
            0x40.. => (6, true),
            0x20.. => (5, false),
            _ => (4, true),
        };
        let index = integer(block, bits)?;
        if bits != 5 && PATH.contains(&index) {
            return (bits == 4).then_some(());
        }
        if is_literal {
            if index == 0 {
                string(block)?;
            }
            string(block)?;
        }
    }
}

fn integer(block: &mut &[u8], bits: u32) -> Option<usize> {
    let full = (1 << bits) - 1;
    let mut value = usize::from(*block.split_off_first()?) & full;
    if value < full {
        return Some(value);
    }
    for shift in [0, 7, 14] {
        let byte = *block.split_off_first()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Whether it is in the Huffman code, and its bytes.
fn string<'a>(block: &mut &'a [u8]) -> Option<(bool, &'a [u8])> {
    let is_coded = *block.first()? >= 0x80;
    let length = integer(block, 7)?;
    Some((is_coded, block.split_off(..length)?))
}

fn write_length(into: &mut Vec<u8>, length: usize) {
    into.push(length.min(0x7f) as u8);
    let Some(mut rest) = length.checked_sub(0x7f) else {
        return;
    };
    while rest >= 0x80 {
        into.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    into.push(rest as u8);
}

/// The codes of all symbols that may need an escape begin with seven ones.
fn may_have_long_code(coded: &[u8]) -> bool {
    coded.windows(2).any(|pair| {
        let bits = u16::from_be_bytes([pair[0], pair[1]]);
        let two = bits & (bits << 1);
        let four = two & (two << 2);
        four & (four << 3) != 0
    })
}

fn decode(coded: &[u8]) -> Option<Vec<u8>> {
    let (mut text, mut bytes) = (Vec::with_capacity(coded.len() * 8 / 5), coded.iter());
    // The next `count` bits are the highest ones.
    let (mut bits, mut count) = (0u64, 0);
    loop {
        while count <= 56
            && let Some(byte) = bytes.next()
        {
            bits |= u64::from(*byte) << (56 - count);
            count += 8;
        }
        if count < 8 && bits.leading_ones() >= count {
            return Some(text);
        }
        let (mut first, mut before) = (0u64, 0);
        let (length, symbol) = SYMBOLS.iter().find_map(|&(length, symbols)| {
            first <<= length - before;
            let index = (bits >> (64 - length)) - first;
            (first, before) = (first + symbols.len() as u64, length);
            Some((length, *symbols.get(index as usize)?))
        })?;
        count = count.checked_sub(length)?;
        bits <<= length;
        text.push(symbol);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mend::tests::in_parts;
    use hyper::Request;
    use tokio::io::AsyncReadExt;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        [
            &(payload.len() as u32).to_be_bytes()[1..],
            &[kind, flags, 0, 0, 0, 1],
            payload,
        ]
        .concat()
    }

    fn block(first: u8, path: &str) -> Vec<u8> {
        let mut block = vec![0, 0, 0, 0, 16, 0x82, 0x41, 1, b'a', first];
        write_length(&mut block, path.len());
        [&block, path.as_bytes(), &[0x87]].concat()
    }

    fn request(first: u8, path: &str) -> Vec<u8> {
        framed(&frame(HEADERS, PRIORITY, &[]), &block(first, path))
    }

    fn padded(first: u8, path: &str) -> Vec<u8> {
        let payload = [&[2][..], &block(first, path), &[0, 0]].concat();
        frame(HEADERS, PADDED | PRIORITY | END_HEADERS, &payload)
    }

    #[test]
    fn mends_paths_and_nothing_else_however_the_bytes_come() {
        let long = format!("/{}?", "a".repeat(250));
        let stream = |first: Vec<u8>, quote: &str| {
            let (body, indexed) = (frame(0, 0, &padded(4, "/?\"")), padded(0x44, "/?\""));
            let second = request(0x15, &format!("{long}{quote}"));
            [
                vec![b'P'; PREFACE_BYTES],
                first,
                body,
                indexed,
                second,
                vec![0, 0],
            ]
            .concat()
        };
        let (sent, read) = (
            stream(padded(4, "/?\""), "\""),
            stream(request(4, "/?%22"), "%22"),
        );
        for size in 1..=sent.len() {
            assert_eq!(in_parts(mender(), &sent, size), read, "parts of {size}");
        }
    }

    #[test]
    fn reads_paths_of_several_frames() {
        let stream = |path: &str| [vec![b'P'; PREFACE_BYTES], request(4, path)].concat();
        let longest = format!("/?{}", "a".repeat(MAX_PATH_BYTES - 2));
        for (sent, read) in [
            (longest.clone(), longest.clone()),
            (format!("{longest}a"), LONG_URL.into()),
            (longest.replacen('a', "\"", 1), LONG_URL.into()),
            (
                format!("{}\"", &longest[..40_000]),
                format!("{}%22", &longest[..40_000]),
            ),
        ] {
            for size in [1, 1000, 100_000] {
                assert!(in_parts(mender(), &stream(&sent), size) == stream(&read));
            }
        }
    }

    #[tokio::test]
    async fn decodes_what_h2_encodes() {
        let text: Vec<u8> = (b' '..=b'~').collect();
        let (client, mut server) = tokio::io::duplex(4096);
        let (mut sender, connection) = h2::client::handshake(client).await.unwrap();
        let request = Request::get("http://a/").header("x", &text[..]).body(()).unwrap();
        let _stream = sender.send_request(request, true).unwrap();
        tokio::spawn(connection);
        let mut start = [0; PREFACE_BYTES + 2 * FRAME_HEADER_BYTES];
        server.read_exact(&mut start).await.unwrap();
        let mut block = vec![0; start[PREFACE_BYTES + FRAME_HEADER_BYTES + 2].into()];
        server.read_exact(&mut block).await.unwrap();
        assert!((0..block.len()).any(|at| decode(&block[at..]).as_ref() == Some(&text)));
    }
}
