//! The authentication that a registry asks for.

use std::collections::HashMap;

use http_auth::ChallengeParser;
use reqwest::header::{HeaderMap, WWW_AUTHENTICATE};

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
        let Ok(text) = header.to_str() else { continue };
        for challenge in ChallengeParser::new(text).map_while(|challenge| challenge.ok()) {
            let parameters = challenge.params.iter();
            let parameters =
                parameters.map(|(name, value)| (name.to_ascii_lowercase(), value.to_unescaped()));
            found.push((challenge.scheme.to_ascii_lowercase(), parameters.collect()));
        }
    }
    found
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
    fn challenges_by_chance_do_no_harm() {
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
