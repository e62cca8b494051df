//! `creel-engine xattr DIRECTORY NAME [VALUE]` prints an extended attribute, or sets it durably. Node has no call for that.

use std::error::Error;
use std::fs::File;
use std::io::Write;

use rustix::fs::{XattrFlags, fgetxattr, fsetxattr};
use rustix::io::Errno;

/// The kernel's limit for a value.
const MAX_BYTES: usize = 1 << 16;

/// Runs the command with the arguments after its name. It prints nothing if the attribute is missing or unsupported.
pub fn run(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    match arguments {
        [path, name] => {
            let mut value = vec![0; MAX_BYTES];
            let length = match fgetxattr(File::open(path)?, name.as_str(), value.as_mut_slice()) {
                Err(Errno::NODATA | Errno::NOTSUP) => 0,
                result => result?,
            };
            value.truncate(length);
            Ok(std::io::stdout().write_all(&value)?)
        }
        [path, name, value] => {
            let directory = File::open(path)?;
            fsetxattr(&directory, name.as_str(), value.as_bytes(), XattrFlags::empty())?;
            Ok(directory.sync_all()?)
        }
        _ => Err("usage: creel-engine xattr DIRECTORY NAME [VALUE]".into()),
    }
}
