//! Mount propagation between the host and a container.

use std::path::{Path, PathBuf};

use crate::error::{EngineError, Result};
use crate::proto::Mount;

/// Rejects shared or slave propagation if the mount that holds the source is not shared.
pub fn check(propagation: &str, source: &Path) -> Result<()> {
    let (kinds, words): (&[&str], _) = match propagation {
        "shared" | "rshared" => (&["shared:"], "shared"),
        "slave" | "rslave" => (&["shared:", "master:"], "shared or slave"),
        _ => return Ok(()),
    };
    let table = std::fs::read_to_string("/proc/self/mountinfo")
        .map_err(|e| EngineError::io("read /proc/self/mountinfo", e))?;
    let source = std::fs::canonicalize(source)
        .map_err(|e| EngineError::io(format_args!("open {}", source.display()), e))?;
    let Some((point, tags)) = mount_of(&table, &source) else {
        return Ok(());
    };
    if tags
        .iter()
        .any(|tag| kinds.iter().any(|kind| tag.starts_with(kind)))
    {
        return Ok(());
    }
    let text = format!(
        "path {} is mounted on {point} but it is not a {words} mount",
        source.display()
    );
    Err(EngineError::invalid(text))
}

/// The mount points at and below a directory, in the order in which they were mounted.
pub fn mount_points_below(dir: &Path) -> Result<Vec<PathBuf>> {
    let Ok(dir) = std::fs::canonicalize(dir) else {
        return Ok(Vec::new());
    };
    let table =
        std::fs::read("/proc/self/mountinfo").map_err(|e| EngineError::io("read /proc/self/mountinfo", e))?;
    let table = String::from_utf8_lossy(&table);
    let points = table.lines().filter_map(|line| line.split(' ').nth(4));
    Ok(points
        .map(|point| PathBuf::from(unescape(point)))
        .filter(|point| point.starts_with(&dir))
        .collect())
}

/// The propagation that the root mount needs for these mounts; empty for the default.
pub fn of_root(mounts: &[Mount]) -> &'static str {
    let shared = |mount: &Mount| matches!(mount.propagation.as_str(), "shared" | "rshared");
    if mounts.iter().any(shared) { "shared" } else { "" }
}

/// The mount point that contains a path, and its optional fields. Of several on one point the last is on top.
fn mount_of<'a>(table: &'a str, path: &Path) -> Option<(String, Vec<&'a str>)> {
    let fields = table.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(4);
        let point = unescape(fields.next()?);
        let tags = fields.skip(1).take_while(|field| *field != "-").collect();
        path.starts_with(&point).then_some((point, tags))
    });
    fields.max_by_key(|(point, _): &(String, Vec<&str>)| point.len())
}

/// The kernel escapes blanks and backslashes in octal.
fn unescape(text: &str) -> String {
    ["\\040", "\\011", "\\012", "\\134"]
        .iter()
        .zip([" ", "\t", "\n", "\\"])
        .fold(text.to_owned(), |text, (code, plain)| text.replace(code, plain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mount_of_a_path_is_the_longest_matching_mount_point() {
        let table = "1 0 8:1 / / rw - ext4 /dev/a rw\n\
                     2 1 8:2 / /a\\040b rw,noatime shared:7 master:3 - ext4 /dev/b rw\n\
                     3 1 8:3 / /a\\040bc rw - ext4 /dev/c rw\n";
        let found = mount_of(table, Path::new("/a b/c")).unwrap();
        assert_eq!(found, ("/a b".to_owned(), vec!["shared:7", "master:3"]));
        assert_eq!(
            mount_of(table, Path::new("/x")).unwrap(),
            ("/".to_owned(), vec![])
        );
    }
}
