//! Determines which registries may be used without a verified certificate.

use std::net::IpAddr;

use ipnet::IpNet;

use super::options::RegistryOptions;

/// Whether `host` (`NAME[:PORT]`) may use any certificate or plain HTTP. Always true for loopback addresses; among
/// names only for `localhost`, since a DNS response must not disable verification. A name is resolved for the
/// configured CIDR blocks, as dockerd does.
pub(super) async fn is_insecure(options: &RegistryOptions, host: &str) -> bool {
    is_loopback(without_port(host)) || is_listed(options, host).await
}

/// Whether `host` is among the configured insecure registries.
pub(super) async fn is_listed(options: &RegistryOptions, host: &str) -> bool {
    let name = without_port(host);
    if options.insecure.iter().any(|entry| without_scheme(entry) == host) {
        return true;
    }
    let blocks: Vec<IpNet> = options
        .insecure
        .iter()
        .filter_map(|entry| entry.parse().ok())
        .collect();
    if blocks.is_empty() {
        return false;
    }
    let contained = |address: IpAddr| blocks.iter().any(|block| block.contains(&address));
    if let Ok(address) = name.parse::<IpAddr>() {
        return contained(address);
    }
    match tokio::net::lookup_host((name, 0)).await {
        Ok(mut found) => found.any(|address| contained(address.ip())),
        Err(_) => false,
    }
}

/// Whether a host name, without a port, is this machine.
pub(super) fn is_loopback(name: &str) -> bool {
    match name.parse::<IpAddr>() {
        Ok(address) => address.is_loopback(),
        Err(_) => name.eq_ignore_ascii_case("localhost"),
    }
}

/// Removes the port: `[::1]:5000` becomes `::1`, `host:5000` becomes `host`.
pub(super) fn without_port(host: &str) -> &str {
    if let Some((inside, _)) = host.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return inside;
    }
    match host.split_once(':') {
        Some((name, port)) if !port.contains(':') => name,
        _ => host,
    }
}

fn without_scheme(entry: &str) -> &str {
    let entry = entry
        .strip_prefix("https://")
        .or(entry.strip_prefix("http://"))
        .unwrap_or(entry);
    entry.trim_end_matches('/')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_loopback_and_configured_registries_are_insecure() {
        let options = RegistryOptions {
            insecure: ["registry.test:5000", "http://plain.test", "10.0.0.0/8"]
                .map(String::from)
                .to_vec(),
            ..RegistryOptions::default()
        };
        for host in [
            "localhost",
            "localhost:1",
            "127.8.8.8:1",
            "[::1]:1",
            "registry.test:5000",
            "plain.test",
            "10.1.1.1:5",
        ] {
            assert!(is_insecure(&options, host).await, "{host}");
        }
        for host in [
            "registry.test",
            "registry.test:1",
            "11.0.0.1",
            "[fe80::1]:1",
            "localhost.test",
        ] {
            // A name is looked up only where CIDR blocks are given.
            let options = RegistryOptions {
                insecure: options.insecure[..2].to_vec(),
                ..options.clone()
            };
            assert!(!is_insecure(&options, host).await, "{host}");
        }
    }
}
