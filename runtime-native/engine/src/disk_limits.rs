//! Limits that keep containers' logs and the build cache from filling the disk. A data root of a release without them
//! keeps having none, since they delete data.

use std::path::Path;
use std::time::Duration;

use creel_shim::protocol::LogConfig;

use crate::config::Config;
use crate::data_format;
use crate::error::{EngineError, Result};
use crate::logs::driver::{self, Driver};
use crate::logs::kept;
use crate::proto;
use crate::write_file::write_file;

/// The file that marks a data root with default limits.
const MARKER_FILE: &str = "default-limits";
/// A json-file log gets as much room as one of the driver `local`.
const LOG_FILE_BYTES: u64 = 20_000_000;
const LOG_FILES: u32 = 5;
/// The build cache gets a tenth of the file system, but at least this many bytes.
const MIN_CACHE_BYTES: u64 = 2 << 30;
/// The logs of removed tasks get a twentieth of the file system, but at most this many bytes.
const MAX_KEPT_LOG_BYTES: u64 = 1 << 30;

/// The limits of this node.
pub struct DiskLimits {
    by_default: bool,
    /// The most bytes that the build cache keeps between builds.
    pub build_cache: Option<u64>,
    /// Those of the logs of removed tasks, which every data root has.
    pub kept_logs: kept::Limits,
}

impl DiskLimits {
    /// Must be called before a new data root gets its format version.
    pub fn open(config: &Config) -> Result<Self> {
        let root = &config.data_root;
        if data_format::is_new(root) {
            write_file(&root.join(MARKER_FILE), b"", true)?;
        }
        let by_default = root.join(MARKER_FILE).exists();
        let build_cache = match config.build_cache_size {
            None if by_default => Some((capacity(root)? / 10).max(MIN_CACHE_BYTES)),
            size => size.filter(|size| *size > 0),
        };
        let kept_logs = kept::Limits {
            bytes: match config.kept_logs_size {
                Some(size) => size,
                None => (capacity(root)? / 20).min(MAX_KEPT_LOG_BYTES),
            },
            age: Duration::from_secs(u64::from(config.kept_logs_days) * 86_400),
        };
        Ok(Self {
            by_default,
            build_cache,
            kept_logs,
        })
    }

    /// Limits a json-file log whose options, `asked`, say nothing of its size.
    pub fn limit_log(&self, asked: Option<&proto::LogConfig>, mut log: LogConfig) -> LogConfig {
        let has = |option: &str| asked.is_some_and(|asked| asked.options.contains_key(option));
        if self.by_default && driver::of(asked) == Driver::JsonFile && !has("max-size") {
            log.max_size = LOG_FILE_BYTES;
            if !has("max-file") {
                log.max_file = LOG_FILES;
            }
        }
        log
    }

    /// Warnings for `docker info` about what has no limit although nobody chose that.
    pub fn warnings(&self, config: &Config) -> Vec<String> {
        let json = driver::by_name(&config.log.driver) == Driver::JsonFile;
        let lacking = [
            (
                json && !config.log.options.contains_key("max-size"),
                r#"WARNING: containers' logs can fill the disk: set "log-opts": {"max-size": "20m", "max-file": "5"} in daemon.json"#,
            ),
            (
                config.build_cache_size.is_none(),
                r#"WARNING: the build cache can fill the disk: set "build-cache-size": "20g" in daemon.json"#,
            ),
        ];
        let lacking = lacking
            .into_iter()
            .filter(|(lacks, _)| *lacks && !self.by_default);
        lacking.map(|(_, text)| text.to_owned()).collect()
    }
}

fn capacity(root: &Path) -> Result<u64> {
    let found = rustix::fs::statvfs(root);
    let found = found.map_err(|e| EngineError::io(format_args!("measure {}", root.display()), e))?;
    Ok(found.f_blocks.saturating_mul(found.f_frsize))
}
