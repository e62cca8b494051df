//! Resource limits that this kernel does not support. They are dropped with Docker's warning.

use creel_runtime::kernel_features::KernelFeatures;

use crate::container::errors::runtime_error;
use crate::container::spec::runtime_spec::resources_input;
use crate::error::{EngineError, Result};
use crate::proto::{ContainerSpec, Resources};

/// Drops unsupported limits from `spec`, with a warning each, and rejects invalid ones.
pub fn drop_unsupported_of_spec(spec: &mut ContainerSpec, support: &KernelFeatures) -> Result<Vec<String>> {
    let Some(resources) = &mut spec.resources else {
        return Ok(Vec::new());
    };
    let warnings = drop_unsupported(resources, support)?;
    // A privileged container may name devices that do not exist yet.
    if !spec.security.as_ref().is_some_and(|security| security.privileged) {
        resources_input(resources).limits().map_err(runtime_error)?;
    }
    Ok(warnings)
}

/// Drops unsupported limits from `resources`, with a warning each.
pub fn drop_unsupported(resources: &mut Resources, support: &KernelFeatures) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    if resources
        .memory_swappiness
        .is_some_and(|value| !(0..=100).contains(&value))
    {
        return Err(EngineError::invalid(format!(
            "Invalid value: {}, valid memory swappiness range is 0-100",
            resources.memory_swappiness.unwrap_or_default()
        )));
    }
    let mut lacks = |what: &str, discarded: &str| {
        warnings.push(format!(
            "Your kernel does not support {what} or the cgroup is not mounted. {discarded} discarded."
        ));
    };
    if !support.memory_limit {
        resources.memory_swap = 0;
    }
    let mut check = |value: &mut i64, is_supported: bool, what: &str, discarded: &str| {
        if !is_supported && std::mem::take(value) > 0 {
            lacks(what, discarded);
        }
    };
    let KernelFeatures {
        memory_limit,
        cpu_shares,
        cpu_quota,
        pids_limit,
        ..
    } = *support;
    check(
        &mut resources.memory,
        memory_limit,
        "memory limit capabilities",
        "Limitation",
    );
    check(
        &mut resources.memory_reservation,
        memory_limit,
        "memory soft limit capabilities",
        "Limitation",
    );
    check(&mut resources.cpu_shares, cpu_shares, "CPU shares", "Shares");
    check(
        &mut resources.nano_cpus,
        cpu_quota,
        "CPU CFS scheduler",
        "CPU limit",
    );
    check(&mut resources.cpu_quota, cpu_quota, "CPU CFS scheduler", "Quota");
    check(
        &mut resources.cpu_period,
        cpu_quota,
        "CPU CFS scheduler",
        "Period",
    );
    check(
        &mut resources.pids_limit,
        pids_limit,
        "PIDs limit capabilities",
        "PIDs limit",
    );
    for set in [&mut resources.cpuset_cpus, &mut resources.cpuset_mems] {
        if !support.cpuset && !std::mem::take(set).is_empty() {
            lacks("cpuset", "Cpuset");
        }
    }
    if resources.blkio_weight != 0 && !support.blkio_weight {
        lacks("Block I/O weight", "Weight");
        resources.blkio_weight = 0;
    }
    if !resources.blkio_weight_devices.is_empty() && !support.blkio_weight_device {
        lacks("Block I/O weight_device", "Weight-device");
        resources.blkio_weight_devices.clear();
    }
    for (limits, what) in [
        (&mut resources.blkio_read_bps, "BPS Block I/O read limit"),
        (&mut resources.blkio_write_bps, "BPS Block I/O write limit"),
        (&mut resources.blkio_read_iops, "IOPS Block read limit"),
        (&mut resources.blkio_write_iops, "IOPS Block write limit"),
    ] {
        if !limits.is_empty() && !support.blkio_throttle {
            lacks(what, what);
            limits.clear();
        }
    }
    if resources.memory_swappiness.is_some() && !support.memory_swappiness {
        lacks("memory swappiness capabilities", "Memory swappiness");
        resources.memory_swappiness = None;
    }
    if resources.memory != 0 && !support.swap_limit && resources.memory_swap > 0 {
        lacks(
            "swap limit capabilities",
            "Memory limited without swap; the limit of swap is",
        );
    }
    if resources.oom_kill_disable && !support.oom_kill_disable {
        warnings.push("Your kernel does not support OomKillDisable. OomKillDisable discarded.".into());
        resources.oom_kill_disable = false;
    }
    if resources.oom_kill_disable && resources.memory == 0 {
        let text = "OOM killer is disabled for the container, but no memory limit is set, this can result in the system \
                    running out of resources.";
        warnings.push(text.into());
    }
    Ok(warnings)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::BlkioDevice;

    #[test]
    fn unsupported_limits_are_dropped_with_a_warning() {
        let none = KernelFeatures {
            memory_limit: true,
            ..KernelFeatures::default()
        };
        let device = || {
            vec![BlkioDevice {
                path: "/dev/null".into(),
                value: 200,
            }]
        };
        let mut asked = Resources {
            blkio_weight: 300,
            blkio_weight_devices: device(),
            blkio_write_iops: device(),
            memory: 64 << 20,
            ..Resources::default()
        };
        let warnings = drop_unsupported(&mut asked, &none).unwrap();
        let lacks = |what: &str| format!("Your kernel does not support {what} discarded.");
        assert_eq!(
            warnings,
            [
                lacks("Block I/O weight or the cgroup is not mounted. Weight"),
                lacks("Block I/O weight_device or the cgroup is not mounted. Weight-device"),
                lacks("IOPS Block write limit or the cgroup is not mounted. IOPS Block write limit"),
            ]
        );
        let left = Resources {
            memory: 64 << 20,
            ..Resources::default()
        };
        assert_eq!(asked, left);
    }
}
