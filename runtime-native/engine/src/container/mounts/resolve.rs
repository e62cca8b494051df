//! Resolves a container's mounts when it is created, and prepares them at each start.

use std::fs;
use std::path::{Component, Path, PathBuf};

use creel_runtime::spec::MountInput;

use crate::container::mounts::subpaths::{self, Subpaths};
use crate::container::record::Definition;
use crate::error::{EngineError, ErrorCode, Result};
use crate::ids;
use crate::propagation;
use crate::proto::{ContainerSpec, ImageConfig, Mount};
use crate::volume::{ANONYMOUS, Volumes};

/// A container's mounts with their sources on the host, and its anonymous volumes.
#[derive(Default)]
pub struct ResolvedMounts {
    pub mounts: Vec<Mount>,
    pub anonymous: Vec<String>,
}

/// Checks and completes the mounts of `spec`, and adds the image's volumes. Creates no volume yet.
pub fn resolve(spec: &ContainerSpec, image: &ImageConfig) -> Result<ResolvedMounts> {
    let mut resolved = ResolvedMounts::default();
    for mount in &spec.mounts {
        let target = clean_target(&mount.target)?;
        if resolved.mounts.iter().any(|m| m.target == target) {
            return Err(EngineError::invalid(format!("Duplicate mount point: {target}")));
        }
        let mut mount = Mount {
            target,
            ..mount.clone()
        };
        match mount.r#type.as_str() {
            "bind" => resolve_bind(&mut mount)?,
            "volume" => resolve_volume(&mut mount, &mut resolved)?,
            "image" if subpaths::is_local(&mount.subpath) => mount.read_only = true,
            "image" => {
                let text = "invalid mount config for type \"image\": subpath must be a relative path within the image";
                return Err(EngineError::invalid(text));
            }
            "tmpfs" => {}
            other => {
                let text = format!("invalid mount config for type {other:?}: mount type unknown");
                return Err(EngineError::invalid(text));
            }
        }
        resolved.mounts.push(mount);
    }
    for target in &image.volumes {
        let target = clean_target(target)?;
        if resolved.mounts.iter().any(|m| m.target == target) {
            continue;
        }
        let mut mount = Mount {
            r#type: "volume".into(),
            target,
            volume_driver: spec.volume_driver().to_owned(),
            ..Mount::default()
        };
        resolve_volume(&mut mount, &mut resolved)?;
        resolved.mounts.push(mount);
    }
    Ok(resolved)
}

fn clean_target(target: &str) -> Result<String> {
    if !target.starts_with('/') {
        let text = format!("invalid mount path: '{target}' mount path must be absolute");
        return Err(EngineError::invalid(text));
    }
    let mut clean = PathBuf::from("/");
    for component in Path::new(target).components() {
        match component {
            Component::Normal(name) => clean.push(name),
            Component::ParentDir => drop(clean.pop()),
            _ => {}
        }
    }
    if clean == Path::new("/") {
        let text = format!("invalid mount path: '{target}': destination can't be '/'");
        return Err(EngineError::invalid(text));
    }
    Ok(clean.to_string_lossy().into_owned())
}

fn resolve_bind(mount: &mut Mount) -> Result<()> {
    let prefix = "invalid mount config for type \"bind\"";
    if !mount.source.starts_with('/') {
        let text = format!(
            "{prefix}: invalid mount path: '{}' mount path must be absolute",
            mount.source
        );
        return Err(EngineError::invalid(text));
    }
    if !Path::new(&mount.source).exists() {
        if !mount.create_source {
            let text = format!("{prefix}: bind source path does not exist: {}", mount.source);
            return Err(EngineError::invalid(text));
        }
        fs::create_dir_all(&mount.source)
            .map_err(|e| EngineError::io(format_args!("create the bind source {}", mount.source), e))?;
    }
    Ok(())
}

fn resolve_volume(mount: &mut Mount, resolved: &mut ResolvedMounts) -> Result<()> {
    if !subpaths::is_local(&mount.subpath) {
        let text =
            "invalid mount config for type \"volume\": subpath must be a relative path within the volume";
        return Err(EngineError::invalid(text));
    }
    if mount.source.is_empty() {
        mount.source = ids::new_id();
        mount.volume_labels.insert(ANONYMOUS.into(), String::new());
        resolved.anonymous.push(mount.source.clone());
    }
    Ok(())
}

/// The current path of a mount's source on the host.
fn source_path(mount: &Mount, container: &str, volumes: &Volumes) -> Result<PathBuf> {
    match mount.r#type.as_str() {
        "volume" => {
            let root = volumes.path(&mount.source, container)?;
            if mount.subpath.is_empty() {
                return Ok(root);
            }
            let found = subpaths::open(mount, &root)?;
            let fd = std::os::fd::AsRawFd::as_raw_fd(&found);
            fs::read_link(format!("/proc/self/fd/{fd}"))
                .map_err(|e| EngineError::io(format_args!("look at {}", mount.subpath), e))
        }
        _ => Ok(PathBuf::from(&mount.source)),
    }
}

/// The mounts as the runtime takes them, parents before children.
pub fn mount_inputs(
    definition: &Definition,
    volumes: &Volumes,
    subpaths: &Subpaths,
) -> Result<Vec<MountInput>> {
    let mut inputs = Vec::with_capacity(definition.mounts.len());
    for mount in &definition.mounts {
        if mount.r#type == "tmpfs" {
            let mode = if mount.read_only { "ro" } else { "rw" };
            let mut options: Vec<String> = ["nosuid", "nodev", "noexec", mode].map(str::to_owned).to_vec();
            options.extend(mount.tmpfs_options.iter().cloned());
            if mount.tmpfs_size > 0 {
                options.push(format!("size={}", mount.tmpfs_size));
            }
            if mount.tmpfs_mode != 0 {
                options.push(format!("mode={:o}", mount.tmpfs_mode));
            }
            inputs.push(MountInput {
                destination: (&mount.target).into(),
                kind: "tmpfs".into(),
                source: "tmpfs".into(),
                options,
                idmapped: false,
            });
            continue;
        }
        let propagation = match mount.propagation.as_str() {
            "" => "rprivate",
            known @ ("private" | "rprivate" | "slave" | "rslave" | "shared" | "rshared") => known,
            other => return Err(EngineError::invalid(format!("invalid propagation mode: {other}"))),
        };
        let source = match subpaths.source(&mount.target) {
            Some(source) => source,
            None => source_path(mount, &definition.id, volumes)?,
        };
        if !source.exists() {
            let text = format!(
                "invalid mount config for type \"{}\": bind source path does not exist: {}",
                mount.r#type,
                source.display()
            );
            return Err(EngineError::new(ErrorCode::InvalidParameter, text));
        }
        propagation::check(propagation, &source)?;
        let bind = if mount.non_recursive { "bind" } else { "rbind" };
        let mut options = vec![bind.to_owned(), propagation.to_owned()];
        // Without "rw", which would make a source writable that is read-only on the host.
        match (mount.read_only, mount.read_only_non_recursive) {
            (false, _) => {}
            (true, true) => options.push("ro".into()),
            (true, false) => options.push("rro".into()),
        }
        inputs.push(MountInput {
            destination: (&mount.target).into(),
            kind: "bind".into(),
            source,
            options,
            // Bind mounts keep the owners they have on the host.
            idmapped: mount.r#type == "volume",
        });
    }
    inputs.sort_by_key(|m| m.destination.components().count());
    Ok(inputs)
}

/// Fills empty volumes with what the image has at their mount points, as Docker does.
pub fn copy_image_content(definition: &Definition, rootfs: &Path, volumes: &Volumes) -> Result<()> {
    for mount in definition.mounts.iter().filter(|m| needs_image_content(m)) {
        let failed = |e| {
            EngineError::io(
                format_args!("copy the image's {} into its volume", mount.target),
                e,
            )
        };
        let root = fs::File::open(rootfs).map_err(failed)?;
        let inside = match creel_runtime::rootfs::open_in_root(
            &root,
            Path::new(&mount.target),
            libc::O_PATH | libc::O_DIRECTORY,
        ) {
            Ok(directory) => directory,
            // The image has no such directory.
            Err(_) => continue,
        };
        let fd = std::os::fd::AsRawFd::as_raw_fd(&inside);
        let source = fs::read_link(format!("/proc/self/fd/{fd}")).map_err(failed)?;
        let subpath = match mount.subpath.is_empty() {
            true => None,
            false => Some(subpaths::open(
                mount,
                &volumes.path(&mount.source, &definition.id)?,
            )?),
        };
        // By its descriptor, as another container may replace it by a link.
        let directory = subpath.as_ref().map(|found| {
            PathBuf::from(format!(
                "/proc/self/fd/{}/.",
                std::os::fd::AsRawFd::as_raw_fd(found)
            ))
        });
        if directory.as_ref().is_some_and(|path| !path.is_dir()) {
            continue;
        }
        volumes
            .fill(&mount.source, &definition.id, &source, directory.as_deref())
            .map_err(|e| {
                e.context(format_args!(
                    "failed to copy the image's {} into its volume",
                    mount.target
                ))
            })?;
    }
    Ok(())
}

/// Whether a mount is a volume that may have to be filled from the image.
pub fn needs_image_content(mount: &Mount) -> bool {
    mount.r#type == "volume" && !mount.no_copy
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_absolute_and_clean() {
        assert_eq!(clean_target("/a/./b//c/../d").unwrap(), "/a/b/d");
        for bad in ["", "a", "/", "/..", "/a/.."] {
            assert!(clean_target(bad).is_err(), "{bad:?}");
        }
    }
}
