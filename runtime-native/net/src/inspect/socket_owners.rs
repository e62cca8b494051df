//! Finds the processes that own sockets. The search reads every file descriptor of the machine if a socket has no owner, as is
//! the case for the kernel's VXLAN socket. So its result is reused while it is still true.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Clone)]
pub(super) struct Owner {
    pub(super) pid: u32,
    /// The socket's link in /proc/PID/fd.
    descriptor: PathBuf,
}

impl Owner {
    /// The process's name; empty if it has exited.
    pub(super) fn program(&self) -> String {
        let name = fs::read_to_string(format!("/proc/{}/comm", self.pid)).unwrap_or_default();
        name.trim_end().to_owned()
    }
}

/// The last search and its result.
#[derive(Default)]
pub(super) struct SocketOwners {
    inodes: BTreeSet<u32>,
    owners: HashMap<u32, Owner>,
}

impl SocketOwners {
    /// The owners of these sockets, by inode.
    pub(super) fn find(&mut self, inodes: BTreeSet<u32>) -> HashMap<u32, Owner> {
        if !self.is_current(&inodes) {
            self.owners = search(&inodes);
            self.inodes = inodes;
        }
        self.owners.clone()
    }

    fn is_current(&self, inodes: &BTreeSet<u32>) -> bool {
        let still_owns = |(inode, owner): (&u32, &Owner)| socket_inode(&owner.descriptor) == Some(*inode);
        self.inodes == *inodes && self.owners.iter().all(still_owns)
    }
}

fn search(inodes: &BTreeSet<u32>) -> HashMap<u32, Owner> {
    let mut owners = HashMap::new();
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    for (pid, path) in processes.filter_map(|e| Some((e.file_name().to_str()?.parse().ok()?, e.path()))) {
        if owners.len() == inodes.len() {
            break;
        }
        for file in fs::read_dir(path.join("fd")).into_iter().flatten().flatten() {
            let descriptor = file.path();
            if let Some(inode) = socket_inode(&descriptor).filter(|inode| inodes.contains(inode)) {
                owners.entry(inode).or_insert(Owner { pid, descriptor });
            }
        }
    }
    owners
}

fn socket_inode(descriptor: &Path) -> Option<u32> {
    let target = fs::read_link(descriptor).ok()?;
    target
        .to_str()?
        .strip_prefix("socket:[")?
        .strip_suffix(']')?
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::fd::AsRawFd;
    use std::os::unix::net::UnixDatagram;

    #[test]
    fn a_result_is_reused_until_a_socket_appears_or_its_owner_closes_it() {
        let socket = UnixDatagram::unbound().unwrap();
        let inode = socket_inode(format!("/proc/self/fd/{}", socket.as_raw_fd()).as_ref()).unwrap();
        let with_ownerless = BTreeSet::from([inode, 0]);
        let mut owners = SocketOwners::default();
        assert_eq!(
            owners.find(with_ownerless.clone())[&inode].pid,
            std::process::id()
        );
        assert!(owners.is_current(&with_ownerless));
        assert!(!owners.is_current(&BTreeSet::from([inode, 0, 1])));
        drop(socket);
        assert!(!owners.is_current(&with_ownerless));
    }
}
