//! Redirects by a pattern. The engine of `regex` takes linear time, whatever the pattern.

use crate::config::rules::Redirect;
use crate::response::answers::{self, Answer};
use hyper::StatusCode;
use regex::bytes::{Regex, RegexBuilder};

/// A longer URL matches no pattern.
const MAX_URL_BYTES: usize = 8 << 10;
const MAX_PATTERN_MEMORY: usize = 1 << 20;

impl Redirect {
    fn compile(&self) -> Option<Regex> {
        RegexBuilder::new(&self.pattern)
            .unicode(false)
            .size_limit(MAX_PATTERN_MEMORY)
            .dfa_size_limit(MAX_PATTERN_MEMORY / 8)
            .build()
            .inspect_err(|error| eprintln!("creel-proxy: cannot use the pattern of a redirect: {error}"))
            .ok()
    }

    /// None if the URL does not match, or would lead to itself. `path` is its end, with the query.
    pub fn answer(&self, url: &str, path: &str) -> Option<Answer> {
        let Some(regex) = self.compiled.get_or_init(|| self.compile()) else {
            let text = "This site has an invalid redirect pattern.\n";
            return Some(answers::text(StatusCode::INTERNAL_SERVER_ERROR, text));
        };
        let is_for_path = self.pattern.trim_start_matches("(?i)").starts_with("^/");
        let subject = Some(if is_for_path { path } else { url }).filter(|it| it.len() <= MAX_URL_BYTES)?;
        let mut target = Vec::new();
        regex
            .captures(subject.as_bytes())?
            .expand(self.target.as_bytes(), &mut target);
        let mut location = String::from_utf8_lossy(&target).into_owned();
        // A client would read `//evil.example` as another host, and a path must not choose the scheme.
        let names_host = self.target.starts_with("http") || (!is_for_path && self.target.starts_with('$'));
        if !names_host || !location.starts_with("http") {
            let slash = if location.starts_with('/') { "" } else { "/" };
            location = format!("{}{slash}{location}", url.strip_suffix(path)?);
        }
        if location == url
            || url
                .strip_suffix('/')
                .is_some_and(|origin| path == "/" && origin == location)
        {
            return None;
        }
        let mut answer = answers::redirect(location);
        if answer.status().is_redirection() {
            *answer.status_mut() = StatusCode::from_u16(self.status).ok()?;
        }
        Some(answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::OnceLock;

    fn location(pattern: &str, target: &str, path: &str) -> Option<String> {
        let (pattern, target) = (pattern.into(), target.into());
        let rule = Redirect {
            pattern,
            target,
            status: 302,
            compiled: OnceLock::new(),
        };
        let answer = rule.answer(&format!("https://www.a.example{path}"), path)?;
        assert_eq!(answer.status(), 302);
        Some(answer.headers()["location"].to_str().unwrap().into())
    }

    #[test]
    fn matches_the_url_or_the_path() {
        assert_eq!(
            location(r"^https://www\.(.*)", "https://${1}", "/b?c").unwrap(),
            "https://a.example/b?c"
        );
        assert_eq!(
            location(r"(?i)^/OLD/(?P<id>[\w\-]+)", "/${id}$$", "/old/7?c").unwrap(),
            "https://www.a.example/7$"
        );
        assert_eq!(
            location("^(.*)/b$", "${1}/c", "/b").unwrap(),
            "https://www.a.example/c"
        );
        assert_eq!(location("^/old", "/new", "/a/old"), None);
    }

    #[test]
    fn prevents_redirect_loops_and_open_redirects() {
        assert_eq!(location("^https?://(.*)", "https://${1}", "/b"), None);
        assert_eq!(location("^/$", "https://www.a.example", "/"), None);
        for path in [
            "/old//evil.example",
            "/oldhttps://evil.example",
            "/old@evil.example",
        ] {
            assert!(
                location("^/old(.*)", "${1}", path)
                    .unwrap()
                    .starts_with("https://www.a.example/")
            );
        }
    }
}
