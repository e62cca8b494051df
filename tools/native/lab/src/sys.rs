//! System calls with readable errors.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::FromRawFd;

/// The error is a message for users.
pub type Result<T> = std::result::Result<T, String>;

/// Converts a system call's -1 to an error; `what` describes the operation.
pub fn check(code: libc::c_int, what: &str) -> Result<libc::c_int> {
    if code < 0 {
        Err(format!("{what}: {}", io::Error::last_os_error()))
    } else {
        Ok(code)
    }
}

/// Mounts `kind` on `target`.
pub fn mount(source: &str, target: &str, kind: &str, flags: libc::c_ulong) -> Result<()> {
    let text = |s: &str| CString::new(s).map_err(|_| format!("{s:?} contains a zero byte"));
    let (source, path, kind) = (text(source)?, text(target)?, text(kind)?);
    // SAFETY: three valid strings; no data argument.
    let code = unsafe {
        libc::mount(
            source.as_ptr(),
            path.as_ptr(),
            kind.as_ptr(),
            flags,
            std::ptr::null(),
        )
    };
    check(code, &format!("mount {target}")).map(drop)
}

/// Forks; returns 0 in the child. The process must have one thread.
pub fn fork() -> Result<libc::pid_t> {
    // SAFETY: this program never starts a thread before it forks.
    check(unsafe { libc::fork() }, "fork")
}

/// A pipe: the ends for reading and writing.
pub fn pipe() -> Result<(File, File)> {
    let mut ends = [0; 2];
    // SAFETY: two descriptors are written into the array, and owned by nobody else.
    unsafe {
        check(libc::pipe2(ends.as_mut_ptr(), libc::O_CLOEXEC), "create a pipe")?;
        Ok((File::from_raw_fd(ends[0]), File::from_raw_fd(ends[1])))
    }
}
