//! A small record that is written often. The file holds the two newest versions, and a write replaces the older one: a write
//! torn by a power cut loses the last change, but not the record. To replace the file instead would need a new inode and a
//! wait for its blocks each time.

use std::fs::{self, File, OpenOptions};
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::path::Path;

use creel_storage::Digest;

use crate::error::{EngineError, Result};
use crate::write_file::write_file;

/// Size of a slot. It holds one version: digest, number and text, padded with blanks up to a newline.
const SLOT: usize = 4096;

/// The record as it was read.
#[derive(Debug, PartialEq, Eq)]
pub enum StoredState {
    /// The newest intact version; `torn` if the other one is damaged.
    Version {
        text: Vec<u8>,
        torn: bool,
    },
    /// The file has content, but no intact version.
    Corrupt,
    Missing,
}

/// Writes version `number`, which is one more than the last.
pub fn write(path: &Path, number: u64, text: &[u8]) -> Result<()> {
    let failed = |e| EngineError::io(format_args!("write {}", path.display()), e);
    let line = encode(number, text);
    if line.len() > SLOT {
        return write_file(path, &line, true);
    }
    let mut options = OpenOptions::new();
    let file = options.create(true).truncate(false).write(true).open(path);
    let file = file.map_err(failed)?;
    // The version before was longer than a slot and has the whole file.
    if file.metadata().map_err(failed)?.len() as usize > 2 * SLOT {
        let mut both = vec![0; 2 * SLOT];
        let begin = (number % 2) as usize * SLOT;
        both[begin..begin + SLOT].copy_from_slice(&line);
        return write_file(path, &both, true);
    }
    if number == 0 {
        // Both slots are written, so that later writes need no new disk space.
        let both = [line, vec![0; SLOT]].concat();
        return file.write_all_at(&both, 0).map_err(failed);
    }
    file.write_all_at(&line, (number % 2) * SLOT as u64)
        .map_err(failed)
}

/// Syncs the record to disk.
pub fn sync(path: &Path) -> Result<()> {
    File::open(path)
        .and_then(|file| file.sync_data())
        .map_err(|e| EngineError::io(format_args!("write {}", path.display()), e))
}

/// Reads the newest intact version.
pub fn read(path: &Path) -> Result<StoredState> {
    let bytes = match fs::read(path) {
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(StoredState::Missing),
        other => other.map_err(|e| EngineError::io(format_args!("read {}", path.display()), e))?,
    };
    let mut slots: Vec<_> = match bytes.len() > 2 * SLOT {
        true => vec![bytes.as_slice()],
        false => bytes.chunks(SLOT).collect(),
    };
    slots.retain(|slot| slot.iter().any(|byte| *byte != 0));
    let newest = slots
        .iter()
        .filter_map(|slot| parse(slot))
        .max_by_key(|(_, number)| *number);
    Ok(match newest {
        Some((text, _)) => StoredState::Version {
            text: text.to_vec(),
            torn: slots.iter().any(|slot| parse(slot).is_none()),
        },
        None if slots.is_empty() => StoredState::Missing,
        None => StoredState::Corrupt,
    })
}

fn encode(number: u64, text: &[u8]) -> Vec<u8> {
    let mut counted = format!("{number} ").into_bytes();
    counted.extend_from_slice(text);
    let mut line = format!("{} ", Digest::of(&counted).hex()).into_bytes();
    line.extend_from_slice(&counted);
    let size = match line.len() + 1 {
        short if short <= SLOT => SLOT,
        // a file that is longer than two slots holds one version
        long => long.max(2 * SLOT + 1),
    };
    line.resize(size, b' ');
    if let Some(end) = line.last_mut() {
        *end = b'\n';
    }
    line
}

fn parse(slot: &[u8]) -> Option<(&[u8], u64)> {
    let slot = slot.strip_suffix(b"\n")?.trim_ascii_end();
    let (digest, counted) = split(slot)?;
    let (number, text) = split(counted)?;
    let whole = Digest::of(counted).hex().as_bytes() == digest;
    let number = std::str::from_utf8(number).ok()?.parse().ok()?;
    whole.then_some((text, number))
}

fn split(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let at = text.iter().position(|byte| *byte == b' ')?;
    Some((&text[..at], &text[at + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn newest(path: &Path) -> Option<String> {
        match read(path).unwrap() {
            StoredState::Version { text, .. } => Some(String::from_utf8(text).unwrap()),
            _ => None,
        }
    }

    #[test]
    fn the_newest_version_is_read_whatever_its_size() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state.json");
        assert_eq!(read(&path).unwrap(), StoredState::Missing);
        for (number, length) in [10, 2000, 4000, 20, 9000, 30, 40, 5000, 6000, 7]
            .into_iter()
            .enumerate()
        {
            let text = number.to_string().repeat(length);
            write(&path, number as u64, text.as_bytes()).unwrap();
            assert_eq!(newest(&path), Some(text), "{number}");
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_torn_write_loses_only_the_last_change() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state.json");
        for number in 0..5u64 {
            write(&path, number, format!("version {number}").as_bytes()).unwrap();
            let whole = fs::read(&path).unwrap();
            let before = number.checked_sub(1).map(|n| format!("version {n}"));
            let begin = (number % 2) as usize * SLOT;
            for cut in [0, 1, 64, 65, 70, 512, 4095] {
                // Bytes up to the cut reached the disk. After it there may be zeros, blanks or garbage.
                for rest in [b'\0', b' ', b'x'] {
                    let mut torn = whole.clone();
                    torn[begin + cut..begin + SLOT].fill(rest);
                    fs::write(&path, &torn).unwrap();
                    assert_eq!(newest(&path), before, "{number} {cut} {rest}");
                }
                fs::write(&path, &whole[..begin + cut]).unwrap();
                if number % 2 == 1 {
                    assert_eq!(newest(&path), before, "{number} {cut}");
                }
            }
            fs::write(&path, &whole).unwrap();
        }
        fs::write(&path, [b'x'; 3 * SLOT]).unwrap();
        assert_eq!(read(&path).unwrap(), StoredState::Corrupt);
        fs::write(&path, b"").unwrap();
        assert_eq!(read(&path).unwrap(), StoredState::Missing);
    }
}
