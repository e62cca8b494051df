//! A link with latency and limited bandwidth, for kernels without netem. A host's port moves to a bridge of its own,
//! and this process copies frames between two TAP devices, one on each bridge.

use crate::network::{MTU, here, message};
use crate::sys::{Result, check};
use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::AsRawFd;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// Like a router, the link drops frames that would wait longer than this for their turn.
const MAX_QUEUE: Duration = Duration::from_millis(200);

#[derive(Clone, Copy)]
struct Shape {
    one_way: Duration,
    bits_per_second: f64,
}

/// Slows the port down until stdin ends, and then connects it to `bridge` again. Prints a line when it has begun.
pub fn run(network: &str, port: &str, bridge: &str, round_trip_ms: &str, kbit: &str) -> Result<()> {
    let number = |text: &str| {
        text.parse::<u32>()
            .map_err(|_| format!("{text} is not a whole number"))
    };
    let shape = Shape {
        one_way: Duration::from_millis(number(round_trip_ms)?.into()) / 2,
        bits_per_second: f64::from(number(kbit)?.max(1)) * 1000.0,
    };
    let netns = File::open(format!("/proc/{network}/ns/net"))
        .map_err(|error| format!("open the network: {error}"))?;
    // SAFETY: an open descriptor; this process has one thread.
    check(
        unsafe { libc::setns(netns.as_raw_fd(), libc::CLONE_NEWNET) },
        "enter the network",
    )?;

    let [near_name, far_name, own_bridge] =
        ["near", "far", "slow"].map(|kind| format!("{kind}{}", std::process::id()));
    let (near, far) = (open_tap(&near_name)?, open_tap(&far_name)?);
    relay(&near, &far, shape)?;
    relay(&far, &near, shape)?;
    let mut links = here()?;
    let shared = links.index(bridge).map_err(message)?;
    let own = links.add_bridge(&own_bridge, None, MTU).map_err(message)?;
    links.set_up(own).map_err(message)?;
    for (name, master) in [
        (near_name.as_str(), shared),
        (far_name.as_str(), own),
        (port, own),
    ] {
        let index = links.index(name).map_err(message)?;
        links.set_master(index, master).map_err(message)?;
        links.set_up(index).map_err(message)?;
    }
    println!("ready");

    std::io::copy(&mut std::io::stdin(), &mut std::io::sink())
        .map_err(|error| format!("read stdin: {error}"))?;
    let index = links.index(port).map_err(message)?;
    links.set_master(index, shared).map_err(message)?;
    links.delete(&own_bridge).map_err(message)
}

/// Creates a TAP device, which exists while the file is open.
fn open_tap(name: &str) -> Result<File> {
    let file = File::options()
        .read(true)
        .write(true)
        .open("/dev/net/tun")
        .map_err(|error| format!("open /dev/net/tun: {error}"))?;
    // SAFETY: all zeros are a valid `ifreq`.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    for (to, from) in request.ifr_name[..libc::IFNAMSIZ - 1]
        .iter_mut()
        .zip(name.bytes())
    {
        *to = from as libc::c_char;
    }
    request.ifr_ifru.ifru_flags = (libc::IFF_TAP | libc::IFF_NO_PI) as libc::c_short;
    // SAFETY: an open descriptor, and the structure that this request takes.
    check(
        unsafe { libc::ioctl(file.as_raw_fd(), libc::TUNSETIFF, &request) },
        "create a TAP device",
    )?;
    Ok(file)
}

/// Starts the threads that copy one direction.
fn relay(from: &File, to: &File, shape: Shape) -> Result<()> {
    let copy = |file: &File| file.try_clone().map_err(|error| error.to_string());
    let (mut from, mut to) = (copy(from)?, copy(to)?);
    let (sender, receiver) = mpsc::channel::<(Instant, Vec<u8>)>();
    thread::spawn(move || {
        let mut frame = [0; 2048];
        let mut busy_until = Instant::now();
        while let Ok(length) = from.read(&mut frame) {
            let now = Instant::now();
            if busy_until > now + MAX_QUEUE {
                continue;
            }
            busy_until =
                busy_until.max(now) + Duration::from_secs_f64(length as f64 * 8.0 / shape.bits_per_second);
            if sender
                .send((busy_until + shape.one_way, frame[..length].to_vec()))
                .is_err()
            {
                return;
            }
        }
    });
    thread::spawn(move || {
        for (due, frame) in receiver {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            // a device that is not up yet loses the frame
            let _ = to.write(&frame);
        }
    });
    Ok(())
}
