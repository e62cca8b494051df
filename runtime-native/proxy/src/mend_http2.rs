//! Finds and mends the paths in the frames of HTTP/2 (RFC 9113).

use crate::hpack::{decode, integer, may_have_long_code, string, write_integer};
use crate::mend::{Mender, Scan, Step, escape};
use std::borrow::Cow;
use std::collections::VecDeque;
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
const FIRST_DYNAMIC: usize = 62;
/// The most that a client's dynamic table holds, and what it counts for an entry besides its name and value.
const TABLE_BYTES: usize = 4096;
const ENTRY_BYTES: usize = 32;
/// A reference to the entry 0, for which h2 ends the connection.
const BROKEN_BLOCK: &[u8] = &[0x80];

/// Follows the client's dynamic table. A mended path is longer than the client believes, and would push out entries that it still uses.
/// So h2's table does not get it, and the indexes of older entries are lowered.
#[derive(Default)]
pub struct Frames {
    /// The newest first. Sizes are underrated, so it may have entries that the client has dropped.
    entries: VecDeque<Entry>,
    bytes: usize,
}

enum Entry {
    Other,
    Path,
    /// A path that h2's table lacks, as mended.
    Withheld(Box<[u8]>),
}

impl Entry {
    fn least_bytes(&self) -> usize {
        match self {
            Self::Withheld(path) => ENTRY_BYTES + path.len().div_ceil(3),
            _ => ENTRY_BYTES,
        }
    }
}

pub fn mender() -> Mender<Frames> {
    Mender::new(Frames::default(), PREFACE_BYTES)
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
                return Step::Pass(end);
            }
            if end > data.len() {
                return Step::Wait;
            }
            if flags & END_HEADERS != 0 {
                let block = joined(&data[..end]);
                match block.as_deref().and_then(|block| self.mend(data[4], block)) {
                    Some(Cow::Borrowed(_)) => return Step::Pass(end),
                    Some(Cow::Owned(block)) => return Step::Replace(end, framed(data, &block)),
                    None => break,
                }
            }
        }
        // h2 may read what cannot be read here. If its table is not the client's, it would then take one field for another.
        let has_withheld = self.has_withheld();
        *self = Self::default();
        match has_withheld {
            true => Step::Replace(end, framed(&[0, 0, 0, HEADERS, 0, 0, 0, 0, 1], BROKEN_BLOCK)),
            false => Step::Pass(end),
        }
    }
}

impl Frames {
    fn has_withheld(&self) -> bool {
        self.bytes > self.entries.len() * ENTRY_BYTES
    }

    fn add(&mut self, entry: Entry) {
        self.bytes += entry.least_bytes();
        self.entries.push_front(entry);
        while self.bytes > TABLE_BYTES
            && let Some(oldest) = self.entries.pop_back()
        {
            self.bytes -= oldest.least_bytes();
        }
    }

    /// Where h2 finds the entry that has this index for the client; for a withheld one, its name.
    fn index_for_h2(&self, index: usize) -> usize {
        let Some(age) = index.checked_sub(FIRST_DYNAMIC).filter(|_| self.has_withheld()) else {
            return index;
        };
        let is_withheld = |entry: &&Entry| matches!(entry, Entry::Withheld(_));
        match self.entries.get(age).filter(is_withheld) {
            Some(_) => PATH[0],
            None => index - self.entries.iter().take(age).filter(is_withheld).count(),
        }
    }

    /// The block that h2 is to read.
    fn mend<'a>(&mut self, flags: u8, block: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let mut rest = block.get(5 * usize::from(flags & PRIORITY != 0)..)?;
        let position = |rest: &[u8]| block.len() - rest.len();
        let (mut mended, mut copied, mut has_path) = (Vec::new(), 0, false);
        while let Some(&first) = rest.first() {
            let start = position(rest);
            let (bits, is_literal, is_added) = match first {
                0x80.. => (7, false, false),
                0x40.. => (6, true, true),
                0x20.. => {
                    // a new size of the table
                    integer(&mut rest, 5)?;
                    continue;
                }
                _ => (4, true, false),
            };
            let index = integer(&mut rest, bits)?;
            let after_index = position(rest);
            let entry = index
                .checked_sub(FIRST_DYNAMIC)
                .and_then(|age| self.entries.get(age));
            let is_path = match index == 0 && is_literal {
                true => matches!(
                    string(&mut rest)?,
                    (false, b":path") | (true, b"\xb9\x58\xd3\x3f")
                ),
                false => PATH.contains(&index) || matches!(entry, Some(Entry::Path | Entry::Withheld(_))),
            };
            let path = match entry {
                _ if is_literal => Some(string(&mut rest)?)
                    .filter(|_| is_path)
                    .and_then(mended_value),
                // h2 refuses a second path, which so need not make the block longer
                Some(Entry::Withheld(path)) if !has_path => Some(path.to_vec()),
                _ => None,
            };
            has_path |= is_path;
            let own_index = self.index_for_h2(index);
            if let Some(path) = &path {
                mended.extend(&block[copied..start]);
                write_integer(&mut mended, 0, 4, PATH[0]);
                write_integer(&mut mended, 0, 7, path.len());
                mended.extend(path);
                copied = position(rest);
            } else if own_index != index {
                mended.extend(&block[copied..start]);
                write_integer(&mut mended, first >> bits << bits, bits, own_index);
                copied = after_index;
            }
            if is_added {
                self.add(match path {
                    Some(path) => Entry::Withheld(path.into()),
                    None if is_path => Entry::Path,
                    None => Entry::Other,
                });
            }
        }
        if copied == 0 {
            return Some(block.into());
        }
        mended.extend(&block[copied..]);
        Some(mended.into())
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

/// None if the path can stay as it is.
fn mended_value((is_coded, value): (bool, &[u8])) -> Option<Vec<u8>> {
    match is_coded {
        false => mended_path(value),
        // No code has fewer than five bits.
        true if may_have_long_code(value) || value.len() * 8 / 5 > MAX_PATH_BYTES => {
            mended_path(&decode(value)?)
        }
        true => None,
    }
}

fn mended_path(path: &[u8]) -> Option<Vec<u8>> {
    let escaped = escape(path);
    match escaped.as_deref().unwrap_or(path).len() > MAX_PATH_BYTES {
        true => Some(LONG_URL.into()),
        false => escaped,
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
        write_integer(&mut block, 0, 7, path.len());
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
        let stream = |first: Vec<u8>, kind: u8, quote: &str| {
            let (body, indexed) = (frame(0, 0, &padded(4, "/?\"")), padded(0x44, "/?a"));
            let second = request(kind, &format!("{long}{quote}"));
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
            stream(padded(4, "/?\""), 0x15, "\""),
            stream(request(4, "/?%22"), 4, "%22"),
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

    /// The client's table is small and always full, and it uses each way to name a field.
    #[tokio::test]
    async fn lets_h2_read_the_fields_of_a_client_that_indexes_all() {
        let mut sent = [
            &b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..],
            &[0, 0, 0, 4, 0, 0, 0, 0, 0],
        ]
        .concat();
        let (mut table, mut expected) = (VecDeque::<(&str, String)>::new(), Vec::new());
        for n in 0..600usize {
            let sign = ["\"", "a", "<"][n * n / 7 % 3].repeat(n * n % 5 * 40 + 1);
            let (path, value) = (format!("/?{sign}{}", n % 4), format!("{:090}", n * n % 37));
            let mut block = vec![0x82, 0x86];
            for field in [
                (":path", path.clone()),
                (":authority", "a".into()),
                ("x", value.clone()),
            ] {
                if let Some(age) = table.iter().position(|it| *it == field) {
                    write_integer(&mut block, 0x80, 7, FIRST_DYNAMIC + age);
                    continue;
                }
                match table.iter().rposition(|it| it.0 == field.0).filter(|_| n % 3 > 0) {
                    Some(age) => write_integer(&mut block, 0x40, 6, FIRST_DYNAMIC + age),
                    None if field.0 == ":path" && n % 2 == 0 => block.extend(b"\x40\x84\xb9\x58\xd3\x3f"),
                    None => block.extend([&[0x40, field.0.len() as u8], field.0.as_bytes()].concat()),
                }
                write_integer(&mut block, 0, 7, field.1.len());
                block.extend(field.1.bytes());
                table.push_front(field);
                while table.iter().map(|it| it.0.len() + it.1.len() + 32).sum::<usize>() > TABLE_BYTES {
                    table.pop_back();
                }
            }
            let head = [&[0, 0, 0, HEADERS, 1], &(2 * n as u32 + 1).to_be_bytes()[..]].concat();
            sent.extend(framed(&head, &block));
            expected.push((path.replace('"', "%22").replace('<', "%3C"), value));
        }
        let read = in_parts(mender(), &sent, 100);
        let (_open, more) = tokio::io::duplex(1);
        let stream = tokio::io::join(read.as_slice().chain(more), tokio::io::sink());
        let mut server = h2::server::handshake(stream).await.unwrap();
        for (path, value) in expected {
            let (request, _) = server.accept().await.unwrap().unwrap();
            assert_eq!(request.uri().path_and_query().unwrap().as_str(), path);
            assert_eq!(request.headers()["x"], value);
        }
    }

    #[test]
    fn ends_a_connection_whose_table_it_cannot_follow() {
        let endless = [
            frame(HEADERS, 0, &[0x82]),
            frame(CONTINUATION, 0, &[0x87]).repeat(MAX_FRAMES - 1),
        ]
        .concat();
        let read = |path| {
            in_parts(
                mender(),
                &[&[b'P'; PREFACE_BYTES][..], &request(0x44, path), &endless].concat(),
                50,
            )
        };
        assert!(read("/?a").ends_with(&endless));
        assert!(read("/?<").ends_with(&frame(HEADERS, END_HEADERS, BROKEN_BLOCK)));
    }

    #[tokio::test]
    async fn decodes_what_h2_encodes() {
        let text: Vec<u8> = (b' '..=b'~').chain(0x80..=0xff).collect();
        let (client, mut server) = tokio::io::duplex(4096);
        let (mut sender, connection) = h2::client::handshake(client).await.unwrap();
        let request = Request::get("http://a/").header("x", &text[..]).body(()).unwrap();
        let _stream = sender.send_request(request, true).unwrap();
        tokio::spawn(connection);
        let mut start = [0; PREFACE_BYTES + 2 * FRAME_HEADER_BYTES];
        server.read_exact(&mut start).await.unwrap();
        let length = &start[PREFACE_BYTES + FRAME_HEADER_BYTES..];
        let mut block = vec![0; u16::from_be_bytes([length[1], length[2]]).into()];
        server.read_exact(&mut block).await.unwrap();
        assert!((0..block.len()).any(|at| decode(&block[at..]).as_ref() == Some(&text)));
    }
}
