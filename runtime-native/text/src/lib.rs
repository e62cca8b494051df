//! Reads text files as editors save them, and shortens text.

use std::io;
use std::path::Path;

/// Decodes a file, and rejects NUL and invalid bytes with their line. The byte-order mark is not part of the text.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let (text, has_invalid_bytes) = decode_with_replacement(bytes);
    if let Some((before, _)) = text.split_once('\0') {
        return Err(invalid(
            before,
            "has a NUL character, as UTF-16 from PowerShell's >> does: save the file as UTF-8",
        ));
    }
    match text.split_once(char::REPLACEMENT_CHARACTER) {
        Some((before, _)) if has_invalid_bytes => {
            Err(invalid(before, "is not valid UTF-8: save the file as UTF-8"))
        }
        _ => Ok(text),
    }
}

/// Reads and decodes a file.
pub fn read(path: &Path) -> io::Result<String> {
    decode(&std::fs::read(path)?)
}

/// Reads a JSON or YAML file, and rejects a Markdown code fence that was copied along with it.
pub fn read_document(path: &Path) -> io::Result<String> {
    let text = read(path)?;
    reject_fence(&text)?;
    Ok(text)
}

/// Reads a file whose comments may have any encoding, such as certificates or resolv.conf. Invalid bytes become U+FFFD.
pub fn read_lossy(path: &Path) -> io::Result<String> {
    Ok(decode_with_replacement(&std::fs::read(path)?).0)
}

/// The start of `text`, with as many whole characters as fit into `max_bytes`.
pub fn prefix(text: &str, max_bytes: usize) -> &str {
    let mut end = max_bytes.min(text.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

/// The WHATWG "decode" algorithm: UTF-8, or the encoding that a byte-order mark names. Also returns whether bytes were invalid.
/// A file whose only line break is CR gets LF.
fn decode_with_replacement(bytes: &[u8]) -> (String, bool) {
    let (text, _, has_invalid_bytes) = encoding_rs::UTF_8.decode(bytes);
    match text.contains('\n') {
        true => (text.into_owned(), has_invalid_bytes),
        false => (text.replace('\r', "\n"), has_invalid_bytes),
    }
}

fn reject_fence(text: &str) -> io::Result<()> {
    let mut at = 0;
    for line in text.split_inclusive('\n') {
        if line.starts_with("```") || line.starts_with("~~~") {
            return Err(invalid(
                &text[..at],
                "is a Markdown code fence: remove the fences, and any text outside them",
            ));
        }
        at += line.len();
    }
    Ok(())
}

fn invalid(before: &str, problem: &str) -> io::Error {
    let line = before.split('\n').count();
    io::Error::new(io::ErrorKind::InvalidData, format!("line {line} {problem}"))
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
        assert!(error(b"a\nGr\xfc\xdfe").starts_with("line 2 is not valid UTF-8"));
        assert!(error(b"\xff\xfea\0\n\0b").starts_with("line 2 is not valid"));
        assert!(error(b"a\0b\0").starts_with("line 1 has a NUL"));
        assert!(error(b"a\r\nb\0\r\0\n\0").starts_with("line 2 has a NUL"));
        assert_eq!(decode("a\r\u{fffd}\r".as_bytes()).unwrap(), "a\n\u{fffd}\n");
    }

    #[test]
    fn a_fence_is_rejected_unless_it_is_in_a_value() {
        let error = reject_fence("{}\n```\n").unwrap_err().to_string();
        assert!(error.starts_with("line 2 is a Markdown code fence"));
        reject_fence("a: |\n  ```\n").unwrap();
    }
}
