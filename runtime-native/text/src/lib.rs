//! Reads text files as editors save them, and shortens text.

use std::io;
use std::path::Path;

/// Decodes UTF-8, or UTF-16 with a byte-order mark. The mark is not part of the text.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => {
            let text = std::str::from_utf8(rest)
                .map_err(|error| invalid(&rest[..error.valid_up_to()], "is not UTF-8"))?;
            text.to_owned()
        }
    };
    match text.split_once('\0') {
        Some((before, _)) => Err(invalid(
            before.as_bytes(),
            "has a zero byte, as in UTF-16 without a byte-order mark",
        )),
        None => Ok(text),
    }
}

/// Reads and decodes a file.
pub fn read(path: &Path) -> io::Result<String> {
    decode(&std::fs::read(path)?)
}

/// The start of `text`, with as many whole characters as fit into `max_bytes`.
pub fn prefix(text: &str, max_bytes: usize) -> &str {
    let mut end = max_bytes.min(text.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<String> {
    const UNPAIRED: u16 = 0xd800;
    let mut text = String::new();
    for character in char::decode_utf16(bytes.chunks(2).map(|pair| pair.try_into().map_or(UNPAIRED, unit))) {
        text.push(character.map_err(|_| invalid(text.as_bytes(), "is not UTF-16"))?);
    }
    Ok(text)
}

fn invalid(before: &[u8], problem: &str) -> io::Error {
    let line = before.split(|byte| *byte == b'\n').count();
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("line {line} {problem}: save the file as UTF-8"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_does_not_split_a_character() {
        let prefixes: Vec<_> = (0..9).map(|max_bytes| prefix("aü🐟", max_bytes)).collect();
        assert_eq!(prefixes, ["", "a", "a", "aü", "aü", "aü", "aü", "aü🐟", "aü🐟"]);
    }

    #[test]
    fn utf8_and_utf16_are_decoded_and_errors_give_the_line() {
        let marked = "\u{feff}a\nGrüße 🐟";
        let wide = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
        for bytes in [
            marked.into(),
            marked[3..].into(),
            wide(u16::to_le_bytes),
            wide(u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).unwrap(), marked[3..]);
        }
        let error = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert!(error(b"a\nGr\xfc\xdfe").starts_with("line 2 is not UTF-8"));
        assert!(error(b"\xff\xfea\0\n\0b").starts_with("line 2 is not UTF-16"));
        assert!(error(b"a\0b\0").starts_with("line 1 has a zero byte"));
    }
}
