//! Merges a container's spec with its image's configuration.

use std::collections::{BTreeMap, VecDeque};

use crate::container::record::{Definition, MergedConfig};
use crate::container::spec::signals;
use crate::container::spec::validate::check_health;
use crate::error::{EngineError, Result};
use crate::ids;
use crate::network::protocol_name;
use crate::proto::{ContainerSpec, Healthcheck, ImageConfig};

/// Merges a spec with the image's configuration, by Docker's rules.
pub fn merge(id: &str, spec: &ContainerSpec, image: &ImageConfig) -> Result<MergedConfig> {
    let own_entrypoint = !spec.entrypoint.is_empty() || spec.clear_entrypoint;
    let entrypoint = if own_entrypoint {
        &spec.entrypoint
    } else {
        &image.entrypoint
    };
    // The image's command belongs to the image's entrypoint: another entrypoint drops it.
    let cmd = if spec.cmd.is_empty() && (!own_entrypoint || spec.image_cmd) {
        &image.cmd
    } else {
        &spec.cmd
    };
    let first = entrypoint.iter().chain(cmd).next();
    if first.is_none() {
        return Err(EngineError::invalid("no command specified"));
    }
    let mut labels: BTreeMap<_, _> = image.labels.clone().into_iter().collect();
    labels.extend(spec.labels.clone());
    let mut exposed: Vec<String> = image.exposed_ports.clone();
    exposed.extend(spec.exposed_ports.iter().cloned());
    exposed.extend(
        spec.ports
            .iter()
            .map(|p| format!("{}/{}", p.container_port, protocol_name(&p.protocol))),
    );
    exposed.sort();
    exposed.dedup();
    let stop_signal = if spec.stop_signal.is_empty() {
        &image.stop_signal
    } else {
        &spec.stop_signal
    };
    let working_dir = or(&spec.working_dir, &image.working_dir);
    if !working_dir.is_empty() && !working_dir.starts_with('/') {
        let text =
            format!("the working directory '{working_dir}' is invalid, it needs to be an absolute path");
        return Err(EngineError::invalid(text));
    }
    let hosts_own = spec.uts_mode == "host" || spec.network_mode == "host" || on_host_network(spec);
    let hostname = match spec.hostname.as_str() {
        "" if hosts_own => rustix::system::uname().nodename().to_string_lossy().into_owned(),
        "" => ids::short(id).to_owned(),
        own => own.to_owned(),
    };
    Ok(MergedConfig {
        entrypoint: entrypoint.clone(),
        cmd: cmd.clone(),
        env: merge_env(image.env.clone(), &spec.env),
        working_dir,
        user: or(&spec.user, &image.user),
        labels,
        stop_signal: signals::parse(stop_signal, libc::SIGTERM)?,
        healthcheck: merge_health(spec.healthcheck.as_ref(), image.healthcheck.as_ref())?,
        hostname,
        exposed_ports: exposed,
        shell: if spec.shell.is_empty() {
            image.shell.clone()
        } else {
            spec.shell.clone()
        },
    })
}

pub(crate) fn on_host_network(spec: &ContainerSpec) -> bool {
    spec.networks.first().is_some_and(|n| n.network == "host")
}

fn or(own: &str, image: &str) -> String {
    (if own.is_empty() { image } else { own }).to_owned()
}

/// The environment of a container's process: Docker's defaults, then the variables of links, the image's, and the
/// container's.
pub fn process_env(definition: &Definition, tty: bool, links: &[String]) -> Vec<String> {
    let mut env = vec![
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned(),
        format!("HOSTNAME={}", definition.merged.hostname),
    ];
    if tty {
        env.push("TERM=xterm".to_owned());
    }
    env.extend_from_slice(links);
    // The container's variables are applied once more: a name without a value also removes a default.
    merge_env(merge_env(env, &definition.merged.env), &definition.spec.env)
}

/// Applies `by` to `env`: `NAME=value` sets a variable, `NAME` alone removes it.
pub fn merge_env(env: Vec<String>, by: &[String]) -> Vec<String> {
    // of several entries with one name, the first is changed
    let mut places: BTreeMap<&str, VecDeque<usize>> = BTreeMap::new();
    for (place, entry) in env.iter().enumerate() {
        places.entry(name(entry)).or_default().push_back(place);
    }
    let mut merged: Vec<Option<&String>> = env.iter().map(Some).collect();
    for entry in by {
        let places = places.entry(name(entry)).or_default();
        if !entry.contains('=') {
            if let Some(place) = places.pop_front() {
                merged[place] = None;
            }
        } else if let Some(&place) = places.front() {
            merged[place] = Some(entry);
        } else {
            places.push_back(merged.len());
            merged.push(Some(entry));
        }
    }
    merged.into_iter().flatten().cloned().collect()
}

fn name(entry: &str) -> &str {
    entry.split('=').next().unwrap_or_default()
}

fn merge_health(own: Option<&Healthcheck>, image: Option<&Healthcheck>) -> Result<Option<Healthcheck>> {
    let mut merged = match (own, image) {
        (None, None) => return Ok(None),
        (Some(check), None) | (None, Some(check)) => check.clone(),
        (Some(own), Some(image)) => {
            let mut merged = own.clone();
            if merged.test.is_empty() {
                merged.test.clone_from(&image.test);
            }
            let fill = |own: &mut i64, image: i64| {
                if *own == 0 {
                    *own = image;
                }
            };
            fill(&mut merged.interval_nanos, image.interval_nanos);
            fill(&mut merged.timeout_nanos, image.timeout_nanos);
            fill(&mut merged.start_period_nanos, image.start_period_nanos);
            fill(&mut merged.start_interval_nanos, image.start_interval_nanos);
            if merged.retries == 0 {
                merged.retries = image.retries;
            }
            merged
        }
    };
    check_health(&merged)?;
    match merged.test.first().map(String::as_str) {
        None | Some("NONE") => Ok(None),
        Some("CMD" | "CMD-SHELL") if merged.test.len() > 1 => {
            let or = |value: &mut i64, default: i64| {
                if *value <= 0 {
                    *value = default;
                }
            };
            or(&mut merged.interval_nanos, 30_000_000_000);
            or(&mut merged.timeout_nanos, 30_000_000_000);
            or(&mut merged.start_interval_nanos, 5_000_000_000);
            if merged.retries <= 0 {
                merged.retries = 3;
            }
            Ok(Some(merged))
        }
        Some(other) => Err(EngineError::invalid(format!(
            "Unknown healthcheck type in health check: {other:?}"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn the_image_fills_in_what_the_spec_leaves_out() {
        let image = ImageConfig {
            entrypoint: words("/bin/app"),
            cmd: words("--help"),
            env: words("A=1 B=2"),
            user: "web".into(),
            ..ImageConfig::default()
        };
        let spec = ContainerSpec {
            env: words("B C=3"),
            ..ContainerSpec::default()
        };
        let merged = merge(&"ab".repeat(32), &spec, &image).unwrap();
        assert_eq!(merged.argv(), words("/bin/app --help"));
        assert_eq!(merged.user, "web");
        assert_eq!(merged.hostname, "abababababab");
        assert_eq!(merged.env, words("A=1 C=3"));
        assert_eq!(merged.stop_signal, libc::SIGTERM);

        let spec = ContainerSpec {
            entrypoint: words("/bin/sh"),
            ..ContainerSpec::default()
        };
        assert_eq!(merge("x", &spec, &image).unwrap().argv(), words("/bin/sh"));
        let spec = ContainerSpec {
            cmd: words("serve"),
            ..ContainerSpec::default()
        };
        assert_eq!(merge("x", &spec, &image).unwrap().argv(), words("/bin/app serve"));
        let spec = ContainerSpec {
            clear_entrypoint: true,
            cmd: words("ls"),
            ..ContainerSpec::default()
        };
        assert_eq!(merge("x", &spec, &image).unwrap().argv(), words("ls"));
        assert!(merge("x", &ContainerSpec::default(), &ImageConfig::default()).is_err());
    }
}
