//! The authentication that a registry asks for.

use std::collections::HashMap;

use http_auth::{ChallengeRef, parse_challenges};
use reqwest::header::{HeaderMap, WWW_AUTHENTICATE};

/// A malformed header is only cut at this many separators, since each attempt parses it again.
const MAX_CUTS: usize = 128;

/// The authentication scheme of a registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Challenge {
    Basic,
    /// A token from an authorization server.
    Bearer {
        realm: String,
        service: String,
    },
}

impl Challenge {
    /// The supported challenge of a response; tokens are preferred to passwords.
    pub(super) fn read(headers: &HeaderMap) -> Option<Self> {
        let mut basic = None;
        for (scheme, mut parameters) in challenges(headers) {
            let mut take = |name: &str| parameters.remove(name).unwrap_or_default();
            match scheme.as_str() {
                "bearer" => {
                    let (realm, service) = (take("realm"), take("service"));
                    return Some(Self::Bearer { realm, service });
                }
                "basic" => basic = Some(Self::Basic),
                _ => {}
            }
        }
        basic
    }

    /// The registry's error code in a challenge, and its description.
    pub(super) fn error_in(headers: &HeaderMap) -> Option<(&'static str, String)> {
        let mut bearer = challenges(headers)
            .into_iter()
            .filter(|(scheme, _)| scheme == "bearer");
        bearer.find_map(|(_, mut parameters)| {
            let code = match parameters.get("error")?.as_str() {
                "insufficient_scope" => "DENIED",
                "invalid_token" => "UNAUTHORIZED",
                _ => return None,
            };
            Some((code, parameters.remove("error_description").unwrap_or_default()))
        })
    }
}

/// All parameters of a challenge, with names in lower case.
fn challenges(headers: &HeaderMap) -> Vec<(String, HashMap<String, String>)> {
    let mut found = Vec::new();
    for header in headers.get_all(WWW_AUTHENTICATE) {
        let text = normalized(header.as_bytes());
        for challenge in valid_prefix(&text) {
            let parameters = challenge.params.iter();
            let parameters =
                parameters.map(|(name, value)| (name.to_ascii_lowercase(), value.to_unescaped()));
            found.push((challenge.scheme.to_ascii_lowercase(), parameters.collect()));
        }
    }
    found
}

/// The parser accepts only ASCII, and exactly one space after the scheme.
fn normalized(header: &[u8]) -> String {
    let text = String::from_utf8_lossy(header).replace(|c: char| !c.is_ascii(), "?");
    match text.split_once([' ', '\t']) {
        Some((scheme, rest)) => format!("{scheme} {}", rest.trim_start()),
        None => text,
    }
}

/// Like Docker, keeps what precedes a syntax error, such as a scope without quotes.
fn valid_prefix(text: &str) -> Vec<ChallengeRef<'_>> {
    let separators = text.match_indices([',', ';', ' ', '\t']).take(MAX_CUTS);
    let ends: Vec<_> = separators.map(|(at, _)| at).chain([text.len()]).collect();
    let longest = ends
        .into_iter()
        .rev()
        .find_map(|end| parse_challenges(&text[..end]).ok());
    longest.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use reqwest::header::HeaderValue;

    use super::*;

    fn headers(text: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        if let Ok(value) = HeaderValue::from_str(text) {
            headers.append(WWW_AUTHENTICATE, value);
        }
        headers
    }

    const BEARER: &str = r#"Bearer realm="https://auth.test/token",service="registry.test",scope="repository:a/b:pull,push",error="insufficient_scope""#;

    #[test]
    fn challenges_are_read() {
        let bearer = Challenge::Bearer {
            realm: "https://auth.test/token".to_owned(),
            service: "registry.test".to_owned(),
        };
        for (text, expected) in [
            (BEARER, Some(bearer.clone())),
            (&format!("Negotiate, Basic realm=\"x\", {BEARER}"), Some(bearer)),
            ("basic realm=\"x\"", Some(Challenge::Basic)),
            ("Basic  realm=\"Zugang für Gäste\";", Some(Challenge::Basic)),
            ("Negotiate", None),
            ("", None),
            ("=\"", None),
        ] {
            assert_eq!(Challenge::read(&headers(text)), expected, "{text}");
        }
        assert_eq!(
            Challenge::error_in(&headers(BEARER)),
            Some(("DENIED", String::new()))
        );
    }

    #[test]
    fn random_challenges_do_not_panic() {
        creel_fuzz::run(&[1, 2, 3, 4], |rng| {
            let mut text = format!("Basic realm=\"a \\\" b\", {BEARER}").into_bytes();
            creel_fuzz::bytes(rng, &mut text);
            let headers = headers(&String::from_utf8_lossy(&text));
            if let Some(Challenge::Bearer { realm, service }) = Challenge::read(&headers) {
                assert!(realm.len() + service.len() <= text.len());
            }
            Challenge::error_in(&headers);
        });
    }
}

#[cfg(test)]
mod reference_tests {
    use creel_fuzz::Rng;
    use creel_fuzz::reference::{compare, json};

    use super::*;

    #[test]
    #[ignore = "needs Go"]
    fn challenges_are_read_like_in_docker() {
        let parts: [&[&str]; 7] = [
            &["Bearer", "bearer", "BASIC"],
            &[" ", " ", "  ", "\t"],
            &[
                r#"realm="https://a.test/t?a=b,c""#,
                r#"Realm="a \"b\" \\""#,
                "realm=a",
            ],
            &[",", ", ", " ,\t"],
            &[
                r#"service="a b""#,
                "SERVICE=a.test",
                r#"service="""#,
                "charset=UTF-8",
            ],
            &[
                "",
                r#",scope="repository:a/b:pull,push""#,
                ",scope=repository:a/b:pull",
                r#" scope="a""#,
                r#",error_description="accès refusé""#,
            ],
            &["", "", ",", ";", " ", ",error=", r#",error="a"#],
        ];
        let generate = |rng: &mut Rng| parts.map(|choices| *rng.pick(choices)).concat();
        compare("challenge", generate, |text| {
            let headers = HeaderMap::from_iter([(WWW_AUTHENTICATE, text.parse().ok()?)]);
            Some(match Challenge::read(&headers)? {
                Challenge::Basic => json!(["basic"]),
                Challenge::Bearer { realm, service } => json!(["bearer", realm, service]),
            })
        });
    }
}
