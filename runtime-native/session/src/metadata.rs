use tonic::metadata::{AsciiMetadataKey, AsciiMetadataValue, MetadataMap};

use crate::error::{Result, SessionError};

/// Adds `values` under `key`. Where one is not printable ASCII, all are URL-encoded and `KEY-encoded` is 1, as BuildKit's
/// clients expect it.
pub(crate) fn append<S: AsRef<str>>(
    map: &mut MetadataMap,
    key: &'static str,
    values: impl IntoIterator<Item = S> + Clone,
) -> Result<()> {
    let plain = |value: S| value.as_ref().bytes().all(|b| (0x20..0x7f).contains(&b));
    let encode = !values.clone().into_iter().all(plain);
    for value in values {
        let value = match encode {
            true => query_escape(value.as_ref()),
            false => value.as_ref().to_owned(),
        };
        let value = AsciiMetadataValue::try_from(value)
            .map_err(|_| SessionError::invalid(format!("{key} cannot be sent to the build client")))?;
        map.append(key, value);
    }
    if encode {
        let key = AsciiMetadataKey::from_bytes(format!("{key}-encoded").as_bytes())
            .map_err(|_| SessionError::invalid(format!("{key} is no metadata key")))?;
        map.insert(key, AsciiMetadataValue::from_static("1"));
    }
    Ok(())
}

/// Encodes like a query string: a space becomes a plus sign.
fn query_escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len() * 3);
    for byte in text.bytes() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'~' => {
                escaped.push(byte.into());
            }
            b' ' => escaped.push('+'),
            _ => {
                escaped += &format!("%{byte:02X}");
            }
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_not_printable_ascii_is_encoded() {
        let mut map = MetadataMap::new();
        append(&mut map, "plain", ["a b+c%", "**/x"]).unwrap();
        append(&mut map, "words", ["ä b", "c+d"]).unwrap();
        append(&mut map, "none", [""; 0]).unwrap();
        let all = |key: &str| {
            map.get_all(key)
                .iter()
                .map(|v| v.to_str().unwrap())
                .collect::<Vec<_>>()
        };
        assert_eq!(all("plain"), ["a b+c%", "**/x"]);
        assert_eq!(all("plain-encoded"), [""; 0]);
        assert_eq!(all("words"), ["%C3%A4+b", "c%2Bd"]);
        assert_eq!(all("words-encoded"), ["1"]);
        assert_eq!(all("none"), [""; 0]);
    }
}
