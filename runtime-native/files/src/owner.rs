use std::io::{BufRead, BufReader, Read};
use std::os::fd::AsRawFd;
use std::path::Path;

use rustix::fs::OFlags;
use rustix::io::Errno;

use crate::error::{ErrorKind, FilesError, Result};
use crate::root::Root;

/// Longer files are not read to their end.
const MAX_FILE: u64 = 10 << 20;

/// Finds user and group of `name[:group]`, which may be ids. Names are those of the root file system's /etc/passwd and
/// /etc/group. Without a group, it is the user's, or the same number as the user's. An unknown name is an error of the kind
/// [`ErrorKind::NotFound`].
pub(crate) fn find_owner(root: &Root, owner: &str) -> Result<(u32, u32)> {
    let (user, group) = match owner.split_once(':') {
        Some((user, group)) => (user, Some(group).filter(|group| !group.is_empty())),
        None => (owner, None),
    };
    let (user, users_group) = match number(user) {
        Some(id) => (id, id),
        None => match find(root, "etc/passwd", user)? {
            Some(fields) => (field(&fields, 2)?, field(&fields, 3)?),
            None if user == "root" => (0, 0),
            None => return Err(missing("user", user, "/etc/passwd")),
        },
    };
    let group = match group {
        None => users_group,
        Some(group) => match number(group) {
            Some(id) => id,
            None => match find(root, "etc/group", group)? {
                Some(fields) => field(&fields, 2)?,
                None if group == "root" => 0,
                None => return Err(missing("group", group, "/etc/group")),
            },
        },
    };
    Ok((user, group))
}

/// An empty name is root, as in `:staff`.
fn number(text: &str) -> Option<u32> {
    if text.is_empty() {
        return Some(0);
    }
    // The highest number means "no change" to the kernel.
    text.parse().ok().filter(|id| *id != u32::MAX)
}

fn missing(what: &str, name: &str, file: &str) -> FilesError {
    let text = format!("unable to find {what} {name}: no matching entries in {file} of the image");
    FilesError::new(ErrorKind::NotFound, text)
}

fn field(fields: &[String], index: usize) -> Result<u32> {
    fields
        .get(index)
        .and_then(|text| text.parse().ok())
        .ok_or_else(|| FilesError::invalid(format!("the entry of {} has an invalid id", fields[0])))
}

/// The fields of the line that begins with `name:`.
fn find(root: &Root, path: &str, name: &str) -> Result<Option<Vec<String>>> {
    let path = Path::new(path);
    let failed = |e: std::io::Error| FilesError::path("read", path, e);
    let found = root.resolve(path)?;
    let file = match root.open_plain(&found, OFlags::PATH) {
        Ok(file) => file,
        Err(Errno::NOENT | Errno::NOTDIR) => return Ok(None),
        Err(error) => return Err(failed(error.into())),
    };
    let stat = rustix::fs::fstat(&file).map_err(|e| failed(e.into()))?;
    if rustix::fs::FileType::from_raw_mode(stat.st_mode) != rustix::fs::FileType::RegularFile {
        return Err(failed(std::io::Error::other("not a regular file")));
    }
    let file = std::fs::File::open(format!("/proc/self/fd/{}", file.as_raw_fd())).map_err(failed)?;
    for line in BufReader::new(file.take(MAX_FILE)).split(b'\n') {
        let line = line.map_err(failed)?;
        let line = String::from_utf8_lossy(&line);
        if line.split(':').next().is_some_and(|first| first.trim() == name) {
            return Ok(Some(
                line.split(':').map(|field| field.trim().to_owned()).collect(),
            ));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owners_are_resolved_from_the_images_passwd_and_group() {
        let base = tempfile::tempdir().unwrap();
        let root = Root::open(base.path()).unwrap();
        assert_eq!(find_owner(&root, "root:root").unwrap(), (0, 0));
        assert!(find_owner(&root, "daemon").is_err());
        std::fs::create_dir_all(base.path().join("usr/etc")).unwrap();
        std::os::unix::fs::symlink("/usr/etc", base.path().join("etc")).unwrap();
        let passwd = "# users\n\nroot:x:0:0::/:/bin/sh\napp:x:1000:1001::/:/bin/sh\nbad:x:y\n\u{fffd}:x:1:1";
        std::fs::write(base.path().join("usr/etc/passwd"), passwd).unwrap();
        std::fs::write(base.path().join("usr/etc/group"), "staff:x:50:app\n").unwrap();
        for (owner, expected) in [
            ("app", (1000, 1001)),
            ("app:staff", (1000, 50)),
            ("app:7", (1000, 7)),
            ("5", (5, 5)),
            ("5:6", (5, 6)),
            (":staff", (0, 50)),
            ("5:", (5, 5)),
            ("app:", (1000, 1001)),
        ] {
            assert_eq!(find_owner(&root, owner).unwrap(), expected, "{owner}");
        }
        for bad in ["nobody", "app:nobody", "bad", "-1", "4294967295", "1:4294967296"] {
            assert!(find_owner(&root, bad).is_err(), "{bad}");
        }
        let text = find_owner(&root, "nobody").unwrap_err().to_string();
        assert!(text.contains("unable to find user nobody"), "{text}");
    }
}
