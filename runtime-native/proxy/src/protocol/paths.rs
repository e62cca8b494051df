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
    if longer.any(|(prefix, protected)| protected && may_begin_with(&loose, prefix)) {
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
///
/// Servers disagree on whether `%2F` or `\` ends a parameter. So a segment that some drop as part of one is marked with a leading `;`.
fn loosely(path: &str) -> Option<String> {
    let mut loose = String::with_capacity(path.len());
    for raw in path.split('/') {
        let mut separator = "/";
        for segment in percent_decode_str(raw).decode_utf8_lossy().split(['/', '\\']) {
            match segment.split([';', '\0']).next().unwrap_or_default() {
                "." | ".." => return None,
                "" => {}
                name => loose.extend([separator, name]),
            }
            if segment.contains(';') {
                separator = "/;";
            }
        }
    }
    Some(loose)
}

/// Whether a result of [`loosely`] begins with the prefix, with or without each of its marked segments.
fn may_begin_with(loose: &str, prefix: &str) -> bool {
    let wanted: Vec<_> = prefix.split_terminator('/').skip(1).collect();
    // For each n, whether a reading of the segments so far is the first n wanted ones.
    let mut matches = vec![false; wanted.len() + 1];
    matches[0] = true;
    for segment in loose.split('/').skip(1) {
        for (n, name) in wanted.iter().enumerate().rev() {
            matches[n + 1] |= matches[n] && segment.trim_start_matches(';').eq_ignore_ascii_case(name);
            matches[n] &= segment.starts_with(';');
        }
    }
    matches[wanted.len()]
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
            ("/;id=a%2Fb", 2),
            ("/x;a%2Fb/admin", 2),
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
            "/;%2Fx/admin",
            "/;a\\x/admin",
            "/;a%2Fadmin",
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
    fn root_only_route_matches_unnormalized_paths() {
        assert_eq!(find([("/", true)].into_iter(), "/a/../b"), Found::Route(0));
    }
}
