//! What differs between the architectures: the program's entry, and system calls.

use core::arch::{asm, global_asm};

/// The number of a system call on this architecture.
const fn number(amd64: usize, arm64: usize) -> usize {
    if cfg!(target_arch = "x86_64") {
        amd64
    } else {
        arm64
    }
}

pub const CLONE: usize = number(56, 220);
pub const EXECVE: usize = number(59, 221);
pub const EXIT_GROUP: usize = number(231, 94);
pub const GETPID: usize = number(39, 172);
pub const IOCTL: usize = number(16, 29);
pub const KILL: usize = number(62, 129);
pub const RT_SIGPROCMASK: usize = number(14, 135);
pub const RT_SIGTIMEDWAIT: usize = number(128, 137);
pub const SETPGID: usize = number(109, 154);
pub const WAIT4: usize = number(61, 260);
pub const WRITE: usize = number(1, 64);

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
compile_error!("the init program is written for amd64 and arm64");

// The kernel has aligned the stack as a call needs it.
#[cfg(target_arch = "x86_64")]
global_asm!(".globl _start", "_start:", "mov rdi, rsp", "call {}", sym crate::main);
#[cfg(target_arch = "aarch64")]
global_asm!(".globl _start", "_start:", "mov x0, sp", "bl {}", sym crate::main);

/// Makes a system call. Returns its result, or the negative number of its error.
///
/// # Safety
/// Arguments that are addresses must suit the call.
pub unsafe fn call(number: usize, a: usize, b: usize, c: usize, d: usize) -> isize {
    let result: isize;
    #[cfg(target_arch = "x86_64")]
    unsafe {
        asm!(
            "syscall",
            inlateout("rax") number => result, in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d,
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
    }
    #[cfg(target_arch = "aarch64")]
    unsafe {
        asm!(
            "svc 0",
            in("x8") number, inlateout("x0") a => result, in("x1") b, in("x2") c, in("x3") d,
            options(nostack),
        );
    }
    result
}
