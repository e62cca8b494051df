//! Generates the messages of proto/, without protoc, and for the tests also the services that a client serves.

use std::env;
use std::path::PathBuf;

const FILES: [&str; 6] = [
    "filesync.proto",
    "health.proto",
    "policy.proto",
    "secrets.proto",
    "ssh.proto",
    "upload.proto",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    println!("cargo:rerun-if-changed=build.rs");
    let files = protox::compile(FILES, ["proto"])?;
    let builder = || {
        tonic_prost_build::configure()
            .build_transport(false)
            .build_client(false)
            .bytes(".")
    };
    builder().build_server(false).compile_fds(files.clone())?;
    let services = PathBuf::from(env::var("OUT_DIR")?).join("services");
    std::fs::create_dir_all(&services)?;
    builder().out_dir(services).compile_fds(files)?;
    Ok(())
}
