//! Block I/O weights and limits, for cgroup v1 and v2.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use oci_spec::runtime::{LinuxBlockIo, LinuxResources};

use crate::RuntimeError;
use crate::cgroup::Cgroup;

/// A file that every cgroup with the v1 controller has.
const ON_V1: &str = "blkio.reset_stats";
/// The file for limits of the v2 controller.
const ON_V2: &str = "io.max";

/// Applies the block I/O limits. Leaf weights are ignored: they belonged to CFQ, which Linux no longer has.
pub(crate) fn apply(cgroup: &Cgroup, resources: &LinuxResources) -> Result<(), RuntimeError> {
    let Some(asked) = resources.block_io() else {
        return Ok(());
    };
    let weight = asked.weight().filter(|weight| *weight > 0);
    if weight.is_none() && device_weights(asked).next().is_none() && rates(asked).next().is_none() {
        return Ok(());
    }
    let with = |file: &str| {
        let mut places = cgroup.directories().map(|place| &place.path);
        places.find(|path| path.join(file).exists())
    };
    if let Some(directory) = with(ON_V1) {
        if let Some(weight) = weight {
            let file = first(directory, ["blkio.weight", "blkio.bfq.weight"])?;
            put(&file, &weight.to_string())?;
        }
        for (device, weight) in device_weights(asked) {
            let file = first(directory, ["blkio.weight_device", "blkio.bfq.weight_device"])?;
            put(&file, &format!("{device} {weight}"))?;
        }
        for Rate { v1, device, rate, .. } in rates(asked) {
            put(&directory.join(v1), &format!("{device} {rate}"))?;
        }
        return Ok(());
    }
    let directory =
        with(ON_V2).ok_or_else(|| failed("the io controller is not enabled for the container's cgroup"))?;
    if let Some(weight) = weight {
        let file = first(directory, ["io.bfq.weight", "io.weight"])?;
        put(&file, &on_scale_of(&file, weight).to_string())?;
    }
    for (device, weight) in device_weights(asked) {
        let file = first(directory, ["io.bfq.weight", "io.weight"])?;
        put(&file, &format!("{device} {}", on_scale_of(&file, weight)))?;
    }
    for Rate { v2, device, rate, .. } in rates(asked) {
        // On v1, 0 means no limit.
        let rate = if rate == 0 {
            "max".to_owned()
        } else {
            rate.to_string()
        };
        put(&directory.join(ON_V2), &format!("{device} {v2}={rate}"))?;
    }
    Ok(())
}

/// A limit for bytes or operations per second of a device.
struct Rate {
    /// The file on v1.
    v1: &'static str,
    /// The name in the file on v2.
    v2: &'static str,
    device: String,
    rate: u64,
}

fn rates(asked: &LinuxBlockIo) -> impl Iterator<Item = Rate> {
    let all = [
        (
            "blkio.throttle.read_bps_device",
            "rbps",
            asked.throttle_read_bps_device(),
        ),
        (
            "blkio.throttle.write_bps_device",
            "wbps",
            asked.throttle_write_bps_device(),
        ),
        (
            "blkio.throttle.read_iops_device",
            "riops",
            asked.throttle_read_iops_device(),
        ),
        (
            "blkio.throttle.write_iops_device",
            "wiops",
            asked.throttle_write_iops_device(),
        ),
    ];
    all.into_iter().flat_map(|(v1, v2, limits)| {
        limits.iter().flatten().map(move |limit| Rate {
            v1,
            v2,
            device: format!("{}:{}", limit.major(), limit.minor()),
            rate: limit.rate(),
        })
    })
}

fn device_weights(asked: &LinuxBlockIo) -> impl Iterator<Item = (String, u16)> {
    let devices = asked.weight_device().iter().flatten();
    devices.filter_map(|device| Some((format!("{}:{}", device.major(), device.minor()), device.weight()?)))
}

/// `io.bfq.weight` uses the spec's range of 10 to 1000, `io.weight` uses 1 to 10000.
fn on_scale_of(file: &Path, weight: u16) -> u32 {
    match file.ends_with("io.weight") {
        true => 1 + u32::from(weight.saturating_sub(10)) * 9999 / 990,
        false => weight.into(),
    }
}

fn first(directory: &Path, files: [&str; 2]) -> Result<PathBuf, RuntimeError> {
    let paths = files.map(|name| directory.join(name));
    let text = || format!("the kernel has neither {} nor {}", files[0], files[1]);
    paths
        .into_iter()
        .find(|path| path.exists())
        .ok_or_else(|| failed(&text()))
}

fn put(file: &Path, text: &str) -> Result<(), RuntimeError> {
    let written = fs::OpenOptions::new().write(true).open(file);
    let written = written.and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|err| {
        let why = match err.raw_os_error() {
            Some(libc::EOPNOTSUPP) => " (device weights need the bfq scheduler or iocost on the device)",
            Some(libc::ENODEV) => " (there is no such block device)",
            _ => "",
        };
        failed(&format!("write {text:?} to {}: {err}{why}", file.display()))
    })
}

fn failed(reason: &str) -> RuntimeError {
    RuntimeError::Failed(format!("limit block I/O: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_are_scaled_for_io_weight_but_not_for_bfq() {
        let scaled = |file: &str| [10, 100, 500, 1000].map(|weight| on_scale_of(Path::new(file), weight));
        assert_eq!(scaled("/a/io.weight"), [1, 910, 4950, 10_000]);
        assert_eq!(scaled("/a/io.bfq.weight"), [10, 100, 500, 1000]);
    }
}
