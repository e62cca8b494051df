use std::alloc::{GlobalAlloc, Layout, System};
use std::process::ExitCode;

/// An allocator that clears freed memory: a shim reads the container's environment, which may contain secrets.
struct ZeroingAllocator;

#[global_allocator]
static MEMORY: ZeroingAllocator = ZeroingAllocator;

// SAFETY: the system's allocator, except that memory is cleared before it is freed. The default `realloc` uses `alloc` and
// `dealloc`.
unsafe impl GlobalAlloc for ZeroingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        unsafe {
            libc::explicit_bzero(memory.cast(), layout.size());
            System.dealloc(memory, layout);
        }
    }
}

fn exit_code(result: std::io::Result<()>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(err) => {
            eprintln!("creel-shim: {err}");
            ExitCode::FAILURE
        }
    }
}

fn main() -> ExitCode {
    let mut args = std::env::args().skip(1);
    match (args.next().as_deref(), args.next()) {
        (Some("zygote"), None) => exit_code(creel_shim::run_zygote()),
        (Some("guard"), None) => exit_code(creel_shim::guard::run()),
        (Some("--version"), None) => {
            println!("creel-shim {}", env!("CARGO_PKG_VERSION"));
            ExitCode::SUCCESS
        }
        _ => {
            eprintln!(
                "usage: creel-shim zygote\ncreel-engine starts this program, with a socket as its standard input."
            );
            ExitCode::from(64)
        }
    }
}
