//! Finds the paths in the frames of HTTP/2 (RFC 9113), and reads as much of HPACK (RFC 7541) as that takes.

use crate::mend::{Mender, Scan, Step, escape};

const PREFACE_BYTES: usize = 24;
const FRAME_HEADER_BYTES: usize = 9;
const MAX_FRAME_BYTES: usize = 16 << 10;
const HEADERS: u8 = 1;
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
    fn step(&mut self, data: &[u8]) -> Step {
        let [a, b, c, kind, ..] = *data else {
            return Step::Wait;
        };
        let payload = u32::from_be_bytes([0, a, b, c]) as usize;
        let length = FRAME_HEADER_BYTES + payload;
        if kind != HEADERS || payload > MAX_FRAME_BYTES {
            return Step::Pass(length);
        }
        match data.get(..length) {
            None => Step::Wait,
            Some(frame) => mended(frame).map_or(Step::Pass(length), |frame| Step::Replace(length, frame)),
        }
    }
}

/// None also for a frame that cannot be read here: h2 judges it.
fn mended(frame: &[u8]) -> Option<Vec<u8>> {
    let flags = frame[4];
    let padding = if flags & PADDED != 0 {
        *frame.get(FRAME_HEADER_BYTES)?
    } else {
        0
    };
    let start =
        FRAME_HEADER_BYTES + usize::from(flags & PADDED != 0) + 5 * usize::from(flags & PRIORITY != 0);
    let end = frame.len().checked_sub(padding.into())?;
    let mut block = frame.get(start..end)?;
    find_path(&mut block)?;
    let from = end - block.len();
    let path = match string(&mut block)? {
        (false, text) => escape(text)?,
        (true, coded) if may_have_long_code(coded) => escape(&decode(coded)?)?,
        (true, _) => return None,
    };
    let mut mended = frame[..from].to_vec();
    write_length(&mut mended, path.len());
    mended.extend(path);
    mended.extend(&frame[end - block.len()..]);
    let payload = Some(mended.len() - FRAME_HEADER_BYTES).filter(|it| *it <= MAX_FRAME_BYTES)?;
    mended[..3].copy_from_slice(&(payload as u32).to_be_bytes()[1..]);
    Some(mended)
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

    fn request(first: u8, path: &str) -> Vec<u8> {
        let mut block = vec![2, 0, 0, 0, 0, 16, 0x82, 0x41, 1, b'a', first];
        write_length(&mut block, path.len());
        block.extend([path.as_bytes(), &[0x87, 0, 0]].concat());
        frame(HEADERS, PADDED | PRIORITY, &block)
    }

    #[test]
    fn mends_paths_and_nothing_else_however_the_bytes_come() {
        let long = format!("/{}?", "a".repeat(250));
        let stream = |quote: &str| {
            let (body, indexed) = (frame(0, 0, &request(4, "/?\"")), request(0x44, "/?\""));
            let (first, second) = (
                request(4, &format!("/?{quote}")),
                request(0x15, &format!("{long}{quote}")),
            );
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
        for size in 1..=stream("\"").len() {
            assert_eq!(
                in_parts(mender(), &stream("\""), size),
                stream("%22"),
                "parts of {size}"
            );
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
