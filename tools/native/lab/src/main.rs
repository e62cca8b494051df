//! `creel-lab`: the part of a lab that needs the kernel. A host is a set of namespaces (network, mount, UTS, IPC,
//! PID) with a small init as its process 1; a bridge connects the hosts. tools/lab decides what is created and when.

mod exec;
mod host;
mod init;
mod network;
mod slow_link;
mod sys;

use std::process::ExitCode;

const USAGE: &str = "usage:
  creel-lab network add NAME ADDRESS/PREFIX
      makes a bridge in a namespace of its own, gives this machine ADDRESS on it, and prints the id of the process that
      keeps it (NETWORK below); the network ends with that process
  creel-lab network delete NAME
      deletes this machine's link to it
  creel-lab port cut NETWORK PORT
  creel-lab port heal NETWORK PORT BRIDGE
  creel-lab port slow NETWORK PORT BRIDGE ROUND_TRIP_MS KBIT_PER_SECOND
      delays and limits the port's traffic in both directions until stdin ends
  creel-lab port delete NETWORK PORT
  creel-lab host --name NAME --network NETWORK --bridge BRIDGE --port PORT --address ADDRESS/PREFIX --gateway ADDRESS
                 --log FILE -- COMMAND…
      makes the host, prints its process id, and returns; the host keeps COMMAND running
  creel-lab exec PID -- COMMAND…";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let done = match words.as_slice() {
        ["network", "add", name, address] => network::add(name, address),
        ["network", "delete", name] => network::delete(name),
        ["port", "cut", network, port] => network::set_bridge(network, port, None),
        ["port", "heal", network, port, bridge] => network::set_bridge(network, port, Some(bridge)),
        ["port", "slow", network, port, bridge, ms, kbit] => slow_link::run(network, port, bridge, ms, kbit),
        ["port", "delete", network, port] => network::delete_port(network, port),
        ["host", options @ ..] => host::Options::parse(options).and_then(|options| host::make(&options)),
        ["exec", pid, "--", command @ ..] if !command.is_empty() => match exec::run(pid, command) {
            Ok(code) => return ExitCode::from(code),
            Err(message) => Err(message),
        },
        _ => Err(USAGE.to_owned()),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("creel-lab: {message}");
            ExitCode::FAILURE
        }
    }
}
