use std::fs;
use std::path::{Path, PathBuf};

use creel_storage::files::{READ_DIR, TreeWalk, entries};
use creel_storage::remove_tree;
use percent_encoding::percent_decode_str;
use rustix::fs::{AtFlags, FileType, Mode};

use super::command::Git;
use super::fetch::fetch;
use super::{GitCheckout, GitOutput, GitRequest};
use crate::error::{ErrorKind, FilesError, Result};
use crate::paths;
use crate::root::Root;
use crate::thread::on_thread;
use crate::times::clamp_times;

/// git's own directory, inside the target, until the checkout is complete.
const WORK: &str = ".creel-checkout";
const KNOWN_HOSTS: &str = ".creel-known-hosts";

/// Checks a repository out into the empty directory `directory`. Dropping the future kills git. After an error, the
/// directory's content is undefined.
pub async fn fetch_git(request: &GitRequest, directory: &Path, output: GitOutput) -> Result<GitCheckout> {
    match tokio::time::timeout(request.timeout, run(request, directory, output)).await {
        Ok(result) => result,
        Err(_) => {
            let seconds = request.timeout.as_secs_f32();
            let text = format!(
                "the checkout of {} took longer than {seconds} seconds",
                without_password(&request.remote).0
            );
            Err(FilesError::new(ErrorKind::Unavailable, text))
        }
    }
}

async fn run(request: &GitRequest, directory: &Path, output: GitOutput) -> Result<GitCheckout> {
    let (remote, credentials) = without_password(&request.remote);
    let work = directory.join(WORK);
    let hosts = directory.join(KNOWN_HOSTS);
    fs::create_dir(&work).map_err(|e| FilesError::io("create a directory for git", e))?;
    let mut git = Git::new(request, &remote, credentials.as_deref(), &work, output)?;
    if let Some(known) = &request.auth.known_hosts {
        fs::write(&hosts, known).map_err(|e| FilesError::io("write the known hosts", e))?;
    }
    git.set_known_hosts(request.auth.known_hosts.as_ref().map(|_| hosts.as_path()));
    if request.auth.token.is_some() || request.auth.header.is_some() || credentials.is_some() {
        check_version(&git.run(&["version"]).await?)?;
    }
    let commit = fetch(&git, request, &remote).await?;
    git.run(&["remote", "add", "origin", &remote]).await?;
    git.run(&["checkout", "--quiet", "--force", "--detach", &commit])
        .await?;
    let has_submodules = request.submodules && work.join(".gitmodules").exists();
    if has_submodules {
        git.run(&["submodule", "update", "--init", "--recursive", "--depth=1"])
            .await?;
    }
    let time = match request.commit_time {
        true => Some(git.run(&["show", "--no-patch", "--format=%ct", &commit]).await?),
        false => None,
    };
    let subdirectory = PathBuf::from(paths::clean(&request.subdirectory));
    let keep = request.keep_git_dir && subdirectory.as_os_str().is_empty();
    let directory = directory.to_owned();
    on_thread("git", move || {
        if !keep {
            remove_git_files(&work, has_submodules)?;
        } else {
            creel_failure::remove_leftover(work.join(".git/FETCH_HEAD"));
        }
        move_up(&work, &subdirectory, &directory)?;
        creel_failure::remove_leftover(hosts);
        match time.and_then(|time| time.trim().parse().ok()) {
            Some(time) => clamp_times(&directory, time),
            None => Ok(()),
        }
    })
    .await?;
    Ok(GitCheckout { commit })
}

/// The address without a password, which would be visible in the list of processes, and `user:password`.
fn without_password(remote: &str) -> (String, Option<String>) {
    let parts = remote.split_once("://").and_then(|(scheme, rest)| {
        let end = rest.find('/').unwrap_or(rest.len());
        let at = rest[..end].rfind('@')?;
        let is_http = scheme.to_ascii_lowercase().starts_with("http");
        is_http.then(|| (format!("{scheme}://{}", &rest[at + 1..]), &rest[..at]))
    });
    match parts {
        Some((address, user)) => {
            let (name, password) = user.split_once(':').unwrap_or((user, ""));
            let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
            (address, Some(format!("{}:{}", decode(name), decode(password))))
        }
        None => (remote.to_owned(), None),
    }
}

/// Older versions ignore settings in environment variables.
fn check_version(text: &str) -> Result<()> {
    let version = text.split_whitespace().nth(2).unwrap_or_default();
    let mut numbers = version
        .split('.')
        .map(|number| number.parse::<u32>().unwrap_or_default());
    if (
        numbers.next().unwrap_or_default(),
        numbers.next().unwrap_or_default(),
    ) >= (2, 31)
    {
        return Ok(());
    }
    let text =
        format!("git {version} of this node cannot use credentials of a build: install git 2.31 or later");
    Err(FilesError::new(ErrorKind::Unsupported, text))
}

/// Removes `.git`, also the files of that name in submodules.
fn remove_git_files(work: &Path, has_submodules: bool) -> Result<()> {
    remove_tree(&work.join(".git"))?;
    if !has_submodules {
        return Ok(());
    }
    let remove = || -> std::io::Result<()> {
        let mut walk = TreeWalk::new(std::fs::File::open(work)?.into(), Path::new(""), ())?;
        while let Some(entry) = walk.next_entry() {
            if entry.name == ".git" {
                rustix::fs::unlinkat(&entry.directory, &entry.name, AtFlags::empty())?;
            } else if entry.kind == FileType::Directory {
                walk.enter(entry.open_directory()?, &entry.path, ())?;
            }
        }
        Ok(())
    };
    remove().map_err(|e| FilesError::io("read the checkout", e))
}

/// Moves the content of a subdirectory, in whose path nothing may be a link, up to `directory`.
fn move_up(work: &Path, subdirectory: &Path, directory: &Path) -> Result<()> {
    let source = Root::open(work)?
        .open_plain(subdirectory, READ_DIR)
        .map_err(|error| {
            let text = format!(
                "git subpath \"{}\" is not a directory: {error}",
                subdirectory.display()
            );
            FilesError::new(ErrorKind::NotFound, text)
        })?;
    let failed = |e: rustix::io::Errno| FilesError::io("move the checkout", e);
    let target = rustix::fs::open(directory, READ_DIR, Mode::empty()).map_err(failed)?;
    for (name, _) in entries(&source).map_err(failed)? {
        rustix::fs::renameat(&source, &name, &target, &name).map_err(failed)?;
    }
    Ok(remove_tree(work)?)
}
