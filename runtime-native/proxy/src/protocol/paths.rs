//! Which of a host's routes a path belongs to. Tasks get paths as they were sent, and read them in many ways; so a path is refused if
//! one of these ways could lead out of its route, or into a protected one.

use percent_encoding::percent_decode_str;

#[derive(Debug, PartialEq)]
pub enum Found {
    /// By its index.
    Route(usize),
    None,
    Ambiguous,
}

/// `routes`: their paths, in the order in which they are tried, and whether they are protected.
pub fn find<'a>(routes: impl Iterator<Item = (&'a str, bool)> + Clone, path: &str) -> Found {
    match routes.clone().next() {
        None => return Found::None,
        Some(("/", _)) => return Found::Route(0),
        Some(_) => {}
    }
    let Some(loose) = loosely(path) else {
        return Found::Ambiguous;
    };
    let exact = routes
        .clone()
        .position(|(prefix, _)| rest(prefix, path).is_some());
    let mut longer = routes.take(exact.unwrap_or(usize::MAX));
    if longer.any(|(prefix, protected)| protected && rest(&prefix.to_ascii_lowercase(), &loose).is_some()) {
        return Found::Ambiguous;
    }
    exact.map_or(Found::None, Found::Route)
}

/// What follows the prefix, if the path begins with all its segments.
pub fn rest<'a>(prefix: &str, path: &'a str) -> Option<&'a str> {
    let rest = path.strip_prefix(prefix.trim_end_matches('/'))?;
    (rest.is_empty() || rest.starts_with('/')).then_some(rest)
}

/// Whether a server could find a segment `.` or `..` in it.
pub fn has_dot_segment(path: &str) -> bool {
    loosely(path).is_none()
}

/// The path as the most lenient server reads it; none if it has a segment `.` or `..`.
fn loosely(path: &str) -> Option<String> {
    let decoded = percent_decode_str(path).decode_utf8_lossy();
    let mut loose = String::with_capacity(path.len());
    for segment in decoded.split(['/', '\\']) {
        match segment.split([';', '\0']).next().unwrap_or_default() {
            "." | ".." => return None,
            "" => {}
            name => loose.extend(["/", name]),
        }
    }
    loose.make_ascii_lowercase();
    Some(loose)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUTES: [(&str, bool); 3] = [("/admin", true), ("/api", false), ("/", false)];

    #[test]
    fn takes_the_longest_prefix_of_whole_segments() {
        for (path, index) in [
            ("/admin", 0),
            ("/admin/a%2Fb", 0),
            ("/api/", 1),
            ("/apix", 2),
            ("/API", 2),
            ("/", 2),
        ] {
            assert_eq!(find(ROUTES.into_iter(), path), Found::Route(index), "{path}");
        }
        assert_eq!(find(ROUTES[..2].iter().copied(), "/other"), Found::None);
    }

    #[test]
    fn refuses_other_spellings_of_a_protected_path() {
        let spellings = [
            "/x/../admin",
            "/%61dmin",
            "//admin",
            "/ADMIN/",
            "/admin;a/b",
            "/admin%2Fb",
            "/admin\\b",
        ];
        for path in spellings
            .into_iter()
            .chain(["/api/%2e%2e/x", "/api/..;/x", "/./admin"])
        {
            assert_eq!(find(ROUTES.into_iter(), path), Found::Ambiguous, "{path}");
        }
    }

    #[test]
    fn leaves_all_paths_to_a_service_that_has_the_whole_host() {
        assert_eq!(find([("/", true)].into_iter(), "/a/../b"), Found::Route(0));
    }
}
