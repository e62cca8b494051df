use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::{Duration, Instant};

use creel_runtime::RUNTIME_FILES;
use creel_runtime::cgroup::Cgroup;

use crate::guard;
use crate::lock;
use crate::protocol::{EXIT_NAME, ExitStatus, SOCKET_NAME};

/// How long a shim may take to end after its container was killed, which includes writing the rest of its log.
const SHIM_LIMIT: Duration = Duration::from_secs(30);
const LOOK_AGAIN: Duration = Duration::from_millis(5);

/// Records a container's exit. After a crash the record is complete or missing.
pub(crate) fn write_exit(state_dir: &Path, status: &ExitStatus) -> io::Result<()> {
    let temporary = state_dir.join("exit.json.tmp");
    let mut file = File::create(&temporary)?;
    file.write_all(&serde_json::to_vec(status)?)?;
    file.sync_all()?;
    fs::rename(&temporary, state_dir.join(EXIT_NAME))?;
    File::open(state_dir)?.sync_all()
}

/// A container's exit, if its shim has recorded it.
pub fn read_exit(state_dir: &Path) -> Option<ExitStatus> {
    serde_json::from_slice(&fs::read(state_dir.join(EXIT_NAME)).ok()?).ok()
}

/// Whether no command has run in a state directory that has no shim, and that `cleanup` has not seen. A shim leaves its socket
/// if it is killed, or cannot record the exit.
pub fn never_ran(state_dir: &Path) -> bool {
    let is_missing = |name: &str| matches!(fs::exists(state_dir.join(name)), Ok(false));
    state_dir.is_dir() && is_missing(SOCKET_NAME) && is_missing(EXIT_NAME)
}

/// Kills and removes what a container may have left when its shim was killed: processes, cgroup, guard, socket and the runtime's
/// files. The exit record stays. Can be called at any time and repeatedly. A shim that still runs, or is being created,
/// ends with its container; if it does not within 30 seconds, that is an error.
pub fn cleanup(state_dir: &Path, cgroup: &str) -> io::Result<()> {
    let _lock = end_shim(state_dir, cgroup)?;
    guard::cgroup_of(cgroup).kill_and_remove()?;
    for directory in ["bundle", "libcontainer", "exec"] {
        ignore_missing(creel_runtime::remove_state_dir(&state_dir.join(directory)))?;
    }
    for file in [SOCKET_NAME, "exit.json.tmp"].iter().chain(&RUNTIME_FILES) {
        ignore_missing(fs::remove_file(state_dir.join(file)))?;
    }
    Ok(())
}

/// Kills the container until no shim is left that could create it again. Returns the lock on the state directory.
fn end_shim(state_dir: &Path, cgroup: &str) -> io::Result<Option<OwnedFd>> {
    let end = Instant::now() + SHIM_LIMIT;
    loop {
        Cgroup::new(cgroup).kill_and_remove()?;
        match lock::take(state_dir) {
            Ok(None) if Instant::now() > end => {
                let text = format!("the shim in {} did not end within 30 s", state_dir.display());
                return Err(io::Error::new(io::ErrorKind::TimedOut, text));
            }
            Ok(None) => std::thread::sleep(LOOK_AGAIN),
            Err(err) if err.kind() == io::ErrorKind::NotFound => return Ok(None),
            taken => return taken,
        }
    }
}

pub(crate) fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(err) if err.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
