//! The program creel-engine.

use std::fmt::Display;
use std::process::ExitCode;

use creel_engine::config::{self, Command};
use creel_engine::lease_command;
use creel_engine::log_level;
use creel_engine::relay::{self, Side};
use creel_engine::server;
use creel_engine::systemd_unit;
use creel_engine::xattr_command;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    match arguments.next().as_deref() {
        Some("tunnel") => return run_tunnel(&arguments.collect::<Vec<_>>()),
        Some("relay") => return run_relay(arguments.next().as_deref(), arguments.next().as_deref()),
        Some(name @ "lease") => return exit_code(name, lease_command::run(&arguments.collect::<Vec<_>>())),
        Some(name @ "xattr") => return exit_code(name, xattr_command::run(&arguments.collect::<Vec<_>>())),
        Some(name @ "unit-exec") => {
            return exit_code(name, systemd_unit::exec(&arguments.collect::<Vec<_>>()));
        }
        _ => {}
    }
    let config = match config::parse(lexopt::Parser::from_env()) {
        Ok(Command::Run(config)) => *config,
        Ok(Command::Help) => {
            print!("{}", config::HELP);
            return ExitCode::SUCCESS;
        }
        Ok(Command::Version) => {
            println!("creel-engine {}", env!("CARGO_PKG_VERSION"));
            return ExitCode::SUCCESS;
        }
        Err(text) => {
            eprintln!("creel-engine: {text}\nSee creel-engine --help.");
            return ExitCode::from(2);
        }
    };
    if !rustix::process::geteuid().is_root() {
        eprintln!("creel-engine must be run as root");
        return ExitCode::FAILURE;
    }
    if let Err(error) = creel_runtime::check_kernel() {
        eprintln!("creel-engine: {error}");
        return ExitCode::FAILURE;
    }
    // Memory may contain containers' secrets, so there must be no core dumps.
    // SAFETY: a plain call.
    unsafe { libc::prctl(libc::PR_SET_DUMPABLE, 0, 0, 0, 0) };
    log_level::init(config.log_level);
    // Fewer malloc arenas: threads come and go, and each arena keeps memory.
    // SAFETY: a setting of the allocator, before any other thread runs.
    unsafe { libc::mallopt(libc::M_ARENA_MAX, 2) };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .thread_stack_size(1 << 20)
        .max_blocking_threads(64)
        .enable_all()
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("creel-engine: {error}");
            return ExitCode::FAILURE;
        }
    };
    let ended = runtime.block_on(server::run(config));
    runtime.shutdown_timeout(std::time::Duration::from_millis(500));
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(%error, "creel-engine failed");
            eprintln!("creel-engine: {error}");
            ExitCode::FAILURE
        }
    }
}

/// The process that carries a volume or a WAL stream between two nodes; creeld starts it. The arguments that rsync adds are ignored.
fn run_relay(side: Option<&str>, option: Option<&str>) -> ExitCode {
    // Memory contains keys, so there must be no core dumps.
    // SAFETY: plain calls with a valid string.
    unsafe {
        libc::prctl(libc::PR_SET_DUMPABLE, 0, 0, 0, 0);
        libc::prctl(libc::PR_SET_NAME, c"creel-relay".as_ptr(), 0, 0, 0);
    }
    let ended = match side {
        Some("client") => relay::run(Side::Client, option == Some("--batch")),
        Some("server") => relay::run(Side::Server, false),
        _ => Err(std::io::Error::other("only creeld starts this process")),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("creel-relay: {error}");
            ExitCode::FAILURE
        }
    }
}

/// The process that encrypts overlay networks where the kernel cannot; creel-net starts it.
fn run_tunnel(arguments: &[String]) -> ExitCode {
    // Memory contains keys, so there must be no core dumps.
    // SAFETY: plain calls with a valid string.
    unsafe {
        libc::prctl(libc::PR_SET_DUMPABLE, 0, 0, 0, 0);
        libc::prctl(libc::PR_SET_NAME, c"creel-tunnel".as_ptr(), 0, 0, 0);
    }
    match creel_net::run_tunnel(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("creel-tunnel: {error}");
            ExitCode::FAILURE
        }
    }
}

fn exit_code(command: &str, result: Result<(), impl Display>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("creel-engine {command}: {error}");
            ExitCode::FAILURE
        }
    }
}
