//! `COPY` and `ADD`.

mod archive;
mod regular;
mod tree;

use std::path::Path;

use creel_storage::DiskReserve;

use crate::error::{ErrorKind, FilesError, Result, absolute};
use crate::mode::ModeChange;
use crate::owner::find_owner;
use crate::root::Root;
use crate::selection::{Selected, Selection, find};
use crate::target::{NewDirectory, Target};
use crate::walk::walk;
use tree::{Changes, Copier};

/// Where and how files are copied.
#[derive(Debug, Clone, Default)]
pub struct CopyOptions {
    /// The path in the target's root. With a slash at its end, or with several sources, it is a directory.
    pub target: String,
    /// `name[:group]` or ids, looked up in the target's root.
    pub owner: Option<String>,
    /// Without `owner`: files keep their owners, as in `COPY --from`. Otherwise they are root's.
    pub keep_owners: bool,
    /// Octal or symbolic.
    pub mode: Option<String>,
    /// Extracts archives into the target, as `ADD` does.
    pub unpack: bool,
    /// A file that is no archive is an error.
    pub unpack_only: bool,
}

/// Copies the selected files of the directory `root` to `target_root`, with BuildKit's rules:
///
/// - Of a directory, its content is copied. If its target exists, the two are merged.
/// - Files replace files and links, but never directories; directories replace nothing. Of several files that wildcards match,
///   only the last one remains if the target is no directory.
/// - Missing directories on the way to the target are created.
///
/// Modes, times, extended attributes, holes, and hard links in a directory are kept.
pub fn copy(root: &Path, selection: &Selection, target_root: &Path, options: &CopyOptions) -> Result<()> {
    let sources = find(&Root::open(root)?, selection)?;
    let mode = options.mode.as_deref().map(ModeChange::parse).transpose()?;
    let target_root = Root::open(target_root)?;
    let owner = options
        .owner
        .as_deref()
        .map(|owner| find_owner(&target_root, owner))
        .transpose()?;
    let mut room = DiskReserve::of(target_root.directory())?;
    let new_directories = NewDirectory {
        owner: owner.unwrap_or_default(),
        mode: mode.as_ref().map_or(0o755, ModeChange::for_new_directories),
    };
    let target = Target::new(target_root, new_directories);
    let changes = Changes {
        owner: owner.or((!options.keep_owners).then_some((0, 0))),
        mode,
    };
    let in_directory = selection.paths.len() > 1;
    for source in &sources {
        if options.unpack || options.unpack_only {
            if archive::unpack(source, &target, &options.target, owner)? {
                continue;
            }
            if options.unpack_only {
                let path = absolute(&source.path);
                let text = format!("cannot unpack {}: it is not a tar archive", path.display());
                return Err(FilesError::new(ErrorKind::InvalidArchive, text));
            }
        }
        copy_source(
            source,
            &target,
            &options.target,
            in_directory,
            &changes,
            &mut room,
        )?;
    }
    Ok(())
}

fn copy_source(
    source: &Selected,
    target: &Target,
    path: &str,
    in_directory: bool,
    changes: &Changes,
    room: &mut DiskReserve,
) -> Result<()> {
    if source.is_directory() {
        let path = target.destination(path, None, in_directory)?;
        let directory = target.make_directory(&path)?;
        let mut copier = Copier::new(directory, path, changes, room);
        walk(source, &mut copier)?;
        return copier.finish(&source.location.stat);
    }
    let name = source.path.file_name();
    let path = target.destination(path, name, in_directory)?;
    let parent = path.parent().unwrap_or(Path::new(""));
    let directory = target.make_directory(parent)?;
    let name = path.file_name().unwrap_or_default();
    Copier::new(directory, parent.to_owned(), changes, room).copy_as(name, &source.location)
}
