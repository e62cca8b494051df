use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use creel_files::{CopyOptions, Result, Selection, copy};
use tempfile::TempDir;

/// A source and a target directory.
pub struct Fixture {
    base: TempDir,
}

impl Fixture {
    /// Creates the source's files: `name` is empty, `name=text` has content, `name/` is a directory, and `name->target` a
    /// link.
    pub fn new(files: &[&str]) -> Self {
        let base = tempfile::tempdir().unwrap();
        let fixture = Self { base };
        fs::create_dir(fixture.source("")).unwrap();
        fs::create_dir(fixture.target("")).unwrap();
        for file in files {
            make(&fixture.source(""), file);
        }
        fixture
    }

    pub fn source(&self, path: &str) -> PathBuf {
        self.base.path().join("source").join(path)
    }

    pub fn target(&self, path: &str) -> PathBuf {
        self.base.path().join("target").join(path)
    }

    /// Creates files in the target.
    pub fn with_target(self, files: &[&str]) -> Self {
        for file in files {
            make(&self.target(""), file);
        }
        self
    }

    pub fn copy(&self, paths: &[&str], target: &str) -> Result<()> {
        self.copy_with(&selection(paths), target, CopyOptions::default())
    }

    pub fn copy_with(&self, selection: &Selection, target: &str, options: CopyOptions) -> Result<()> {
        let options = CopyOptions {
            target: target.to_owned(),
            ..options
        };
        copy(&self.source(""), selection, &self.target(""), &options)
    }

    /// All files of the target, in the form of [`Fixture::new`], sorted.
    pub fn files(&self) -> Vec<String> {
        let mut found = Vec::new();
        list(&self.target(""), "", &mut found);
        found
    }
}

pub fn selection(paths: &[&str]) -> Selection {
    Selection {
        paths: paths.iter().map(|path| path.to_string()).collect(),
        ..Selection::default()
    }
}

pub fn make(root: &Path, file: &str) {
    let (name, rest) = match file.find("->") {
        Some(arrow) => (&file[..arrow], Some(&file[arrow + 2..])),
        None => (file, None),
    };
    let (name, text) = name.split_once('=').unwrap_or((name, ""));
    let path = root.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    match rest {
        Some(target) => symlink(target, path).unwrap(),
        None if name.ends_with('/') => fs::create_dir_all(path).unwrap(),
        None => fs::write(path, text).unwrap(),
    }
}

fn list(directory: &Path, path: &str, found: &mut Vec<String>) {
    let mut entries: Vec<_> = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap())
        .collect();
    entries.sort_by_key(|entry| entry.file_name());
    for entry in entries {
        let name = format!("{path}{}", entry.file_name().to_string_lossy());
        let kind = entry.file_type().unwrap();
        if kind.is_dir() {
            let before = found.len();
            list(&entry.path(), &format!("{name}/"), found);
            if found.len() == before {
                found.push(format!("{name}/"));
            }
        } else if kind.is_symlink() {
            found.push(format!(
                "{name}->{}",
                fs::read_link(entry.path()).unwrap().display()
            ));
        } else {
            let text = fs::read(entry.path()).unwrap();
            let text = String::from_utf8_lossy(&text).into_owned();
            let text = if text.is_empty() { text } else { format!("={text}") };
            found.push(format!("{name}{text}"));
        }
    }
}

pub fn mode(path: &Path) -> u32 {
    fs::symlink_metadata(path).unwrap().permissions().mode() & 0o7777
}

pub fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

pub fn owner(path: &Path) -> (u32, u32) {
    let metadata = fs::symlink_metadata(path).unwrap();
    (metadata.uid(), metadata.gid())
}
