//! Chooses the proxy of a request, by the rules of dockerd.

use std::net::IpAddr;

use ipnet::IpNet;
use reqwest::{ClientBuilder, Proxy, Url};

use super::error::{RegistryError, Result};
use super::options::RegistryOptions;
use super::trust;

/// Makes a client use the proxies of `options`, and never those of this process's environment.
pub(super) fn with_proxies(builder: ClientBuilder, options: &RegistryOptions) -> Result<ClientBuilder> {
    let (http, https) = (address(&options.http_proxy)?, address(&options.https_proxy)?);
    let exceptions = options.no_proxy.clone();
    let proxy = Proxy::custom(move |url| {
        let proxy = if url.scheme() == "https" { &https } else { &http };
        proxy.clone().filter(|_| !is_direct(url, &exceptions))
    });
    Ok(builder.no_proxy().proxy(proxy))
}

fn address(text: &str) -> Result<Option<Url>> {
    let text = match text.split_once("://") {
        None if text.is_empty() => return Ok(None),
        None => format!("http://{text}"),
        // The proxy resolves names: behind one, a host often cannot.
        Some(("socks5", rest)) => format!("socks5h://{rest}"),
        Some(_) => text.to_owned(),
    };
    let url = Url::parse(&text).map_err(|_| RegistryError::invalid("the address of the proxy is invalid"));
    url.map(Some)
}

/// Whether a URL is on this machine, or matches an entry of `no-proxy`. The managers follow the same cases: tests/no-proxy.txt.
pub fn is_direct(url: &Url, exceptions: &str) -> bool {
    let exceptions = exceptions.to_ascii_lowercase();
    let host = trust::without_port(url.host_str().unwrap_or_default());
    let address = host.parse::<IpAddr>().ok();
    let matches = |entry: &str| {
        let name = trust::without_port(entry);
        let port = entry
            .rsplit_once(':')
            .filter(|_| name != entry && !entry.ends_with(']'));
        if port.is_some_and(|(_, port)| port.parse().ok() != url.port_or_known_default()) {
            return false;
        }
        if name == "*" {
            return true;
        }
        if let Ok(block) = name.parse::<IpNet>() {
            return address.is_some_and(|address| block.contains(&address));
        }
        if address.is_some() {
            return name.parse().ok() == address;
        }
        // `.example.com` and `*.example.com` stand for the subdomains alone.
        match name.trim_start_matches('*').strip_prefix('.') {
            Some(domain) => is_below(host, domain),
            None => host == name || is_below(host, name),
        }
    };
    let mut entries = exceptions
        .split(',')
        .map(str::trim)
        .filter(|entry| !entry.is_empty());
    trust::is_loopback(host) || entries.any(matches)
}

/// Whether `host` is a subdomain of `domain`.
pub(super) fn is_below(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain).is_some_and(|rest| rest.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_matches_like_in_dockerd() {
        for line in include_str!("../../tests/no-proxy.txt").lines().skip(1) {
            let [exceptions, direct, proxied] = line.split('|').collect::<Vec<_>>()[..] else {
                panic!("{line}")
            };
            for (hosts, expected) in [(direct, true), (proxied, false)] {
                for host in hosts.split_whitespace() {
                    let url = Url::parse(&format!("https://{host}/")).unwrap();
                    assert_eq!(
                        is_direct(&url, exceptions),
                        expected,
                        "{host} with {exceptions:?}"
                    );
                }
            }
        }
    }
}
