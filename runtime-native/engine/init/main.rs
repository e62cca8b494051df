//! `creel-init -- COMMAND [ARGUMENT...]`: the first process of a container with `--init`. It starts the command, forwards
//! signals to it, reaps orphaned processes, and exits with the command's exit code. It is started with all signals
//! blocked, so that none is lost.
//!
//! It has neither Rust's standard library nor a C library: it runs in any image, even an empty one, and needs little memory.
#![no_std]
#![no_main]
// Loops must not become calls of memcpy or strlen, which nothing provides.
#![no_builtins]

mod kernel;

use core::mem::MaybeUninit;

use kernel::{
    CLONE, EXECVE, EXIT_GROUP, GETPID, IOCTL, KILL, RT_SIGPROCMASK, RT_SIGTIMEDWAIT, SETPGID, WAIT4, WRITE,
    call,
};

/// A text that ends with a zero byte.
type Text = *const u8;

const SIGCHLD: usize = 17;
/// All signals but those that the kernel sends for faults of the process: ILL, TRAP, ABRT, BUS, FPE, SEGV, SYS.
const AWAITED: u64 = !(bit(4) | bit(5) | bit(6) | bit(7) | bit(8) | bit(11) | bit(31));
const SIG_SETMASK: usize = 2;
const TIOCSPGRP: usize = 0x5410;
const WNOHANG: usize = 1;
const ANY_CHILD: usize = -1isize as usize;

const ENOENT: isize = 2;
const ENOEXEC: isize = 8;
const EACCES: isize = 13;
const ENODEV: isize = 19;
const ENOTDIR: isize = 20;
const ETIMEDOUT: isize = 110;
const ESTALE: isize = 116;

const PATH_MAX: usize = 4096;
const DEFAULT_PATH: &[u8] = b"/bin:/usr/bin";

const fn bit(signal: u32) -> u64 {
    1 << (signal - 1)
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo) -> ! {
    exit(125)
}

/// # Safety
/// `stack` is as the kernel leaves it: the number of arguments, the arguments, and the environment. Both lists end with null.
unsafe extern "C" fn main(stack: *mut usize) -> ! {
    unsafe {
        let count = *stack;
        if count < 3 {
            say(b"creel-init: usage: creel-init -- COMMAND [ARGUMENT...]\n");
            exit(125);
        }
        let arguments = stack.add(1).cast::<Text>();
        block(&AWAITED);
        let child = call(CLONE, SIGCHLD, 0, 0, 0);
        if child < 0 {
            say(b"creel-init: cannot create a process\n");
            exit(125);
        }
        if child == 0 {
            become_command(arguments.add(2), arguments.add(count + 1));
        }
        let awaited = AWAITED;
        loop {
            let set = &raw const awaited as usize;
            match usize::try_from(call(RT_SIGTIMEDWAIT, set, 0, 0, size_of::<u64>())) {
                Ok(SIGCHLD) => reap(child),
                Ok(signal) => drop(call(KILL, child as usize, signal, 0, 0)),
                Err(_) => {}
            }
        }
    }
}

/// The command gets its own process group in the foreground, so that signals from the terminal reach it once.
unsafe fn become_command(arguments: *mut Text, environment: *const Text) -> ! {
    unsafe {
        call(SETPGID, 0, 0, 0, 0);
        let group = call(GETPID, 0, 0, 0, 0) as i32;
        call(IOCTL, 0, TIOCSPGRP, &raw const group as usize, 0);
        block(&0);
        let (reason, status): (&[u8], _) = match search(arguments, environment) {
            ENOENT => (b"executable file not found\n", 127),
            EACCES => (b"permission denied\n", 126),
            ENOEXEC => (b"exec format error\n", 126),
            _ => (b"it cannot be executed\n", 126),
        };
        say(b"creel-init: exec: ");
        say(bytes(*arguments));
        say(b": ");
        say(reason);
        exit(status)
    }
}

/// Executes the command as `execvp` does: a name without a slash is looked for in `PATH`. Returns the error.
unsafe fn search(arguments: *mut Text, environment: *const Text) -> isize {
    unsafe {
        let name = bytes(*arguments);
        if name.is_empty() || name.iter().any(|byte| *byte == b'/') {
            return execute(*arguments, arguments, environment);
        }
        let mut file = [MaybeUninit::<u8>::uninit(); PATH_MAX];
        let mut error = ENOENT;
        for directory in path_of(environment).split(|byte| *byte == b':') {
            if directory.len() + name.len() + 2 > PATH_MAX {
                continue;
            }
            // An empty directory is the current one.
            let slash = (!directory.is_empty()).then_some(&b'/');
            let parts = directory.iter().chain(slash).chain(name).chain(&[0]);
            for (place, byte) in file.iter_mut().zip(parts) {
                place.write(*byte);
            }
            match execute(file.as_ptr().cast(), arguments, environment) {
                EACCES => error = EACCES,
                ENOENT | ENOTDIR | ENODEV | ETIMEDOUT | ESTALE => {}
                other => return other,
            }
        }
        error
    }
}

/// Executes a file, and one that the kernel does not know as a script of the shell. Returns the error.
unsafe fn execute(file: Text, arguments: *mut Text, environment: *const Text) -> isize {
    unsafe {
        let execve = |file: Text, list: *mut Text| {
            -call(EXECVE, file as usize, list as usize, environment as usize, 0)
        };
        let error = execve(file, arguments);
        if error != ENOEXEC {
            return error;
        }
        // The shell's name takes the place of `--`.
        let (name, with_shell) = (arguments.replace(file), arguments.sub(1));
        *with_shell = c"/bin/sh".as_ptr().cast();
        let error = execve(*with_shell, with_shell);
        *arguments = name;
        error
    }
}

unsafe fn path_of(mut environment: *const Text) -> &'static [u8] {
    unsafe {
        while !(*environment).is_null() {
            if let [b'P', b'A', b'T', b'H', b'=', path @ ..] = bytes(*environment) {
                return path;
            }
            environment = environment.add(1);
        }
        DEFAULT_PATH
    }
}

/// Reaps all processes that have exited. If the command is among them, exits with its exit code.
fn reap(command: isize) {
    loop {
        let mut status: i32 = 0;
        // SAFETY: the kernel writes one number.
        let pid = unsafe { call(WAIT4, ANY_CHILD, &raw mut status as usize, WNOHANG, 0) };
        if pid <= 0 {
            return;
        }
        if pid == command {
            match status & 0x7f {
                0 => exit(status >> 8 & 0xff),
                signal => exit(128 + signal),
            }
        }
    }
}

/// Blocks exactly these signals.
fn block(signals: &u64) {
    let set = core::ptr::from_ref(signals) as usize;
    // SAFETY: the kernel reads a set of this size.
    unsafe { call(RT_SIGPROCMASK, SIG_SETMASK, set, 0, size_of::<u64>()) };
}

unsafe fn bytes(text: Text) -> &'static [u8] {
    unsafe {
        let mut length = 0;
        while *text.add(length) != 0 {
            length += 1;
        }
        core::slice::from_raw_parts(text, length)
    }
}

fn say(text: &[u8]) {
    // SAFETY: the buffer has the length given.
    unsafe { call(WRITE, 2, text.as_ptr() as usize, text.len(), 0) };
}

fn exit(status: i32) -> ! {
    loop {
        // SAFETY: ends the process.
        unsafe { call(EXIT_GROUP, status as usize, 0, 0, 0) };
    }
}
