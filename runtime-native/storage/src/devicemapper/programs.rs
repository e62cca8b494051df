//! Runs dmsetup and the other programs that manage block devices.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;

use crate::error::{ErrorKind, Result, StorageError};

/// Runs a program and returns its output.
pub(super) fn run(program: &str, arguments: &[impl AsRef<OsStr>]) -> Result<String> {
    let mut command = Command::new(program);
    // dmsetup creates the device nodes itself and does not wait for udev, which need not run.
    let output = command
        .args(arguments)
        .env("DM_DISABLE_UDEV", "1")
        .output()
        .map_err(|error| {
            let text = format!("cannot run {program} ({error}): install dmsetup, e2fsprogs and util-linux");
            StorageError::new(ErrorKind::Unsupported, text)
        })?;
    let text = |bytes| String::from_utf8_lossy(bytes).trim().replace('\n', " ");
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => Err(StorageError::new(
            ErrorKind::Io,
            format!("{program}: {}", text(&output.stderr)),
        )),
    }
}

pub(super) fn dmsetup(arguments: &[&str]) -> Result<String> {
    run("dmsetup", arguments)
}

/// The path of a loop device. After it is dropped, the kernel detaches it when its last user closes it.
pub(super) struct LoopDevice(pub(super) String);

impl LoopDevice {
    pub(super) fn attach(file: &Path) -> Result<Self> {
        let [find, show, reuse] = ["--find", "--show", "--nooverlap"].map(Path::new);
        run("losetup", &[find, show, reuse, file]).map(Self)
    }
}

impl Drop for LoopDevice {
    fn drop(&mut self) {
        let _ = run("losetup", &["--detach", &self.0]);
    }
}
