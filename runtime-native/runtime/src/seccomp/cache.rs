use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use oci_spec::runtime::LinuxSeccomp;
use sha2::{Digest, Sha256};

use super::{Filter, Instruction, compile};
use crate::RuntimeError;

// Increase it when the compiler generates different code for the same policy.
const COMPILER_VERSION: u8 = 5;
/// Loads the filter of a policy from the cache, or compiles and caches it.
pub fn load_filter(policy: &LinuxSeccomp, cache_dir: &Path) -> Result<Filter, RuntimeError> {
    find_or_compile(policy, cache_dir).map(|(_, filter)| filter)
}

/// The same with the path of its file.
pub(crate) fn find_or_compile(
    policy: &LinuxSeccomp,
    cache_dir: &Path,
) -> Result<(PathBuf, Filter), RuntimeError> {
    let json = serde_json::to_vec(policy).map_err(|err| RuntimeError::Invalid(err.to_string()))?;
    let mut hash = Sha256::new();
    hash.update([COMPILER_VERSION]);
    hash.update(&json);
    let name = hash
        .finalize()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect::<String>();
    let path = cache_dir.join(format!("{name}.bpf"));
    if let Ok(filter) = read(&path) {
        return Ok((path, filter));
    }
    let filter = compile(policy)?;
    fs::create_dir_all(cache_dir).map_err(|err| RuntimeError::io("create", cache_dir, err))?;
    store_filter(&filter, &path).map_err(|err| RuntimeError::io("write seccomp filter", &path, err))?;
    Ok((path, filter))
}

/// Writes a compiled filter atomically.
pub fn store_filter(filter: &Filter, path: &Path) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(4 + filter.program.len() * 8);
    bytes.extend(filter.flags.to_le_bytes());
    for step in &filter.program {
        bytes.extend(step.code.to_le_bytes());
        bytes.extend([step.jump_true, step.jump_false]);
        bytes.extend(step.operand.to_le_bytes());
    }
    // Containers that start at the same time store the same filter from different threads.
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let temporary = path.with_extension(format!("{}-{number}.tmp", std::process::id()));
    fs::File::create(&temporary)?.write_all(&bytes)?;
    fs::rename(&temporary, path)
}

/// Reads a filter written by [`store_filter`].
pub fn read_filter(path: &Path) -> Result<Filter, RuntimeError> {
    read(path).map_err(|err| RuntimeError::io("read seccomp filter", path, err))
}

fn read(path: &Path) -> io::Result<Filter> {
    let bytes = fs::read(path)?;
    if bytes.len() < 12 || bytes.len() % 8 != 4 {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let word = |chunk: &[u8]| u32::from_le_bytes([chunk[0], chunk[1], chunk[2], chunk[3]]);
    let program = bytes[4..]
        .chunks_exact(8)
        .map(|chunk| Instruction {
            code: u16::from_le_bytes([chunk[0], chunk[1]]),
            jump_true: chunk[2],
            jump_false: chunk[3],
            operand: word(&chunk[4..]),
        })
        .collect();
    Ok(Filter {
        program,
        flags: word(&bytes),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_store_the_same_filter_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("filter.bpf");
        let filter = Filter {
            program: Vec::new(),
            flags: 0,
        };
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..200).for_each(|_| store_filter(&filter, &path).unwrap()));
            }
        });
    }
}
