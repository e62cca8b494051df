use percent_encoding::percent_decode_str;
use reqwest::Url;
use reqwest::header::{CONTENT_DISPOSITION, HeaderMap};

const DEFAULT: &str = "download";
const MAX_NAME: usize = 255;

/// The name of a downloaded file: the given one, that of the response, or the last part of the URL.
pub(super) fn choose(given: Option<&str>, headers: &HeaderMap, url: &Url) -> String {
    let from_header = || {
        let header = headers.get(CONTENT_DISPOSITION)?;
        of_disposition(&String::from_utf8_lossy(header.as_bytes()))
    };
    let from_url = || {
        let last = url.path().rsplit('/').next()?;
        Some(percent_decode_str(last).decode_utf8_lossy().into_owned())
    };
    given
        .and_then(safe)
        .or_else(|| from_header().as_deref().and_then(safe))
        .or_else(|| from_url().as_deref().and_then(safe))
        .unwrap_or_else(|| DEFAULT.to_owned())
}

/// The last part of a path, if it is a possible name for a file.
fn safe(path: &str) -> Option<String> {
    let name = path.rsplit('/').next()?;
    let is_possible = !matches!(name, "" | "." | "..") && !name.contains('\0') && name.len() <= MAX_NAME;
    is_possible.then(|| name.to_owned())
}

/// The file name in `attachment; filename="a b.txt"; filename*=UTF-8''%e2%82%ac.txt`. The second form is preferred.
fn of_disposition(header: &str) -> Option<String> {
    let mut plain = None;
    for (name, value) in parameters(header) {
        match name.to_ascii_lowercase().as_str() {
            "filename*" => {
                let encoded = value.splitn(3, '\'').nth(2)?;
                return Some(percent_decode_str(encoded).decode_utf8_lossy().into_owned());
            }
            "filename" => plain = Some(value),
            _ => {}
        }
    }
    plain
}

/// The parameters after the first `;`. Values may be quoted.
fn parameters(header: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut rest = header.split_once(';').map_or("", |(_, rest)| rest);
    while let Some((name, after)) = rest.split_once('=') {
        let after = after.trim_start();
        let mut value = String::new();
        let mut end = after.len();
        if let Some(quoted) = after.strip_prefix('"') {
            let mut characters = quoted.char_indices();
            while let Some((index, character)) = characters.next() {
                match character {
                    '"' => {
                        end = index + 2;
                        break;
                    }
                    '\\' => value.extend(characters.next().map(|(_, escaped)| escaped)),
                    other => value.push(other),
                }
            }
        } else {
            end = after.find(';').unwrap_or(end);
            value.push_str(after[..end].trim());
        }
        found.push((name.trim().to_owned(), value));
        rest = after[end..].split_once(';').map_or("", |(_, rest)| rest);
    }
    found
}

#[cfg(test)]
mod tests {
    use reqwest::header::HeaderValue;

    use super::*;

    #[test]
    fn names_are_those_of_buildkit_and_never_paths() {
        for (given, header, url, expected) in [
            (Some("x"), "attachment; filename=y", "z", "x"),
            (None, "attachment; filename=y", "z", "y"),
            (
                None,
                "attachment; filename=\"a \\\"b\\\".txt\"; size=3",
                "z",
                "a \"b\".txt",
            ),
            (
                None,
                "attachment; size=3; FileName* = UTF-8''%c3%a4.txt; filename=y",
                "z",
                "ä.txt",
            ),
            (None, "inline", "a/b%20c.tar?x=/y#/z", "b c.tar"),
            (None, "attachment; filename=../../etc/passwd", "z", "passwd"),
            (None, "attachment; filename=..", "z", "z"),
            (None, "attachment; filename=\"unfinished", "z", "unfinished"),
            (None, "", "%2e%2e%2fx", "x"),
            (Some("../x"), "", "z", "x"),
            (None, "", "", "download"),
            (None, "", "a/", "download"),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(CONTENT_DISPOSITION, HeaderValue::from_str(header).unwrap());
            let url = Url::parse(&format!("http://host/{url}")).unwrap();
            assert_eq!(choose(given, &headers, &url), expected, "{header} {url}");
        }
    }

    #[test]
    fn random_content_disposition_never_yields_a_path() {
        creel_fuzz::run(&[1, 2], |rng| {
            let mut header = b"attachment; filename=\"a/b\\\"\"; filename*=UTF-8''%2f%00; x".to_vec();
            creel_fuzz::bytes(rng, &mut header);
            let name = of_disposition(&String::from_utf8_lossy(&header));
            let name = name.as_deref().and_then(safe).unwrap_or_default();
            assert!(!name.contains(['/', '\0']) && name != "..");
        });
    }
}
