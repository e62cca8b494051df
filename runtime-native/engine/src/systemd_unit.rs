//! Moves the processes that outlive creeld from its systemd unit to another one, which has `Delegate=yes`.

use std::fs;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use creel_runtime::cgroup::{Cgroup, is_v2_only};
use creel_runtime::dbus::{Body, Connection, SYSTEM_SOCKET};

/// Processes may fork while they are moved.
const MAX_ROUNDS: usize = 10;
/// Where creeld runs up to 0.6.0.
const EARLIER_CGROUP: &str = "/system.slice/creeld.service";

/// `creel-engine unit-exec UNIT PROGRAM [ARGUMENT…]` runs a program in the unit. If systemd refuses that, the program runs where it is.
pub fn exec(arguments: &[String]) -> io::Result<()> {
    let [unit, program, arguments @ ..] = arguments else {
        return Err(io::Error::other("usage: UNIT PROGRAM [ARGUMENT…]"));
    };
    let moved = connect().and_then(|mut systemd| attach(&mut systemd, unit, std::process::id()));
    if let Err(error) = moved {
        eprintln!("warning: {program} stays in creeld's unit, since it cannot be moved to {unit}: {error}");
    }
    Err(Command::new(program).args(arguments).exec())
}

/// `creel-engine unit-adopt UNIT` moves to the unit what an earlier creeld has left in its cgroup. Those processes have sessions of
/// their own.
pub fn adopt(arguments: &[String]) -> io::Result<()> {
    let [unit] = arguments else {
        return Err(io::Error::other("usage: UNIT"));
    };
    let cgroups = [own_cgroup()?, Cgroup::new(EARLIER_CGROUP)];
    // SAFETY: a plain call. It returns -1 for a process that has exited.
    let session = |pid| unsafe { libc::getsid(pid) };
    let is_left = |pid: &i32| ![-1, session(0)].contains(&session(*pid));
    for _ in 0..MAX_ROUNDS {
        let left: Vec<_> = cgroups.iter().flat_map(Cgroup::pids).filter(is_left).collect();
        if left.is_empty() {
            return Ok(());
        }
        let mut systemd = connect()?;
        for pid in left {
            match attach(&mut systemd, unit, pid.unsigned_abs()) {
                Err(error) if is_left(&pid) => return Err(error),
                _ => {}
            }
        }
    }
    Err(io::Error::other("some processes have not moved"))
}

/// The cgroup by which systemd tracks this process.
fn own_cgroup() -> io::Result<Cgroup> {
    let all = fs::read_to_string("/proc/self/cgroup")?;
    // The file also lists v1 hierarchies that only a container has mounted.
    let hierarchy = if is_v2_only() { "0::" } else { ":name=systemd:" };
    let found = all.lines().find_map(|line| line.split_once(hierarchy));
    let (_, path) = found.ok_or_else(|| io::Error::other("this process is in no cgroup of systemd"))?;
    Ok(Cgroup::new(path))
}

fn connect() -> io::Result<Connection> {
    Connection::open(SYSTEM_SOCKET.as_ref())
}

fn attach(systemd: &mut Connection, unit: &str, pid: u32) -> io::Result<()> {
    let body = Body::default().text(unit).text("").numbers(&[pid]);
    systemd.call("AttachProcessesToUnit", body).map(drop)
}
