//! Moves the processes that outlive creeld from its systemd unit to another one, which has `Delegate=yes`.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

use creel_runtime::dbus::{Body, Connection, SYSTEM_SOCKET};

/// `creel-engine unit-exec UNIT PROGRAM [ARGUMENT…]` runs a program in the unit. If systemd refuses that, the program runs where it is.
pub fn exec(arguments: &[String]) -> io::Result<()> {
    let [unit, program, arguments @ ..] = arguments else {
        return Err(io::Error::other("usage: UNIT PROGRAM [ARGUMENT…]"));
    };
    if let Err(error) = attach(unit) {
        eprintln!("warning: {program} stays in creeld's unit, since it cannot be moved to {unit}: {error}");
    }
    Err(Command::new(program).args(arguments).exec())
}

fn attach(unit: &str) -> io::Result<()> {
    let body = Body::default().text(unit).text("").numbers(&[std::process::id()]);
    let mut systemd = Connection::open(SYSTEM_SOCKET.as_ref())?;
    systemd.call("AttachProcessesToUnit", body).map(drop)
}
