//! Which servers are asked for external names, and how: resolv.conf(5).

use super::redirect::ADDRESS;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::time::Duration;

const MAX_SERVERS: usize = 3;
const MAX_TIMEOUT: u64 = 30;
const MAX_ATTEMPTS: usize = 5;

/// The settings for external names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResolvConf {
    /// In the order in which they are asked.
    pub(crate) servers: Vec<IpAddr>,
    /// After this time without an answer, the next server is asked.
    pub(crate) timeout: Duration,
    /// How often each server is asked.
    pub(crate) attempts: usize,
    /// Whether each query starts with another server.
    pub(crate) rotate: bool,
}

impl ResolvConf {
    /// Combines the servers and options of a sandbox with those of the host's file, which apply where it has none.
    pub(crate) fn of(servers: &[IpAddr], options: &[String], host: &Path) -> Self {
        let text = match !servers.is_empty() && !options.is_empty() {
            true => String::new(),
            false => creel_text::read_lossy(host).unwrap_or_default(),
        };
        let mut conf = parse(&text);
        if !servers.is_empty() {
            conf.servers = usable(servers.iter().copied());
        }
        if !options.is_empty() {
            conf.set_options(options.iter().map(String::as_str));
        }
        conf
    }

    fn set_options<'a>(&mut self, options: impl Iterator<Item = &'a str>) {
        // The resolvers of containers wait for five seconds, and some ask only once: the next server must have answered
        // by then.
        (self.timeout, self.attempts, self.rotate) = (Duration::from_secs(4), 2, false);
        for option in options {
            match option.split_once(':') {
                None if option == "rotate" => self.rotate = true,
                Some(("timeout", n)) => {
                    if let Ok(n) = n.parse::<u64>() {
                        self.timeout = Duration::from_secs(n.clamp(1, MAX_TIMEOUT));
                    }
                }
                Some(("attempts", n)) => {
                    if let Ok(n) = n.parse::<usize>() {
                        self.attempts = n.clamp(1, MAX_ATTEMPTS);
                    }
                }
                _ => {}
            }
        }
    }
}

/// The entries of a resolv.conf, read as Docker reads them.
#[derive(Debug, Default)]
pub struct ResolvFile {
    /// IP addresses. One of IPv6 may have a zone, as in `fe80::1%eth0`.
    pub servers: Vec<String>,
    /// The domains of the last `search` or `domain` line.
    pub search: Vec<String>,
    /// The words of all `options` lines.
    pub options: Vec<String>,
}

impl ResolvFile {
    /// Ignores the lines that it does not understand.
    pub fn parse(text: &str) -> Self {
        let mut file = Self::default();
        for line in text.lines() {
            let mut words = line.split_whitespace();
            let keyword = words.next();
            let values: Vec<String> = words.map(str::to_owned).collect();
            match (keyword, values.first()) {
                (Some("nameserver"), Some(server)) if is_address(server) => file.servers.push(server.clone()),
                (Some("search" | "domain"), Some(_)) => file.search = values,
                (Some("options"), _) => file.options.extend(values),
                _ => {}
            }
        }
        file
    }
}

fn is_address(text: &str) -> bool {
    match text.split_once('%') {
        Some((address, zone)) => !zone.is_empty() && address.parse::<Ipv6Addr>().is_ok(),
        None => text.parse::<IpAddr>().is_ok(),
    }
}

fn parse(text: &str) -> ResolvConf {
    let file = ResolvFile::parse(text);
    let mut servers = usable(file.servers.iter().filter_map(|server| server.parse().ok()));
    if servers.is_empty() {
        servers.push(Ipv4Addr::LOCALHOST.into());
    }
    let mut conf = ResolvConf {
        servers,
        timeout: Duration::ZERO,
        attempts: 0,
        rotate: false,
    };
    conf.set_options(file.options.iter().map(String::as_str));
    conf
}

/// Without this server itself, which would ask itself.
fn usable(servers: impl Iterator<Item = IpAddr>) -> Vec<IpAddr> {
    servers
        .filter(|server| *server != IpAddr::V4(ADDRESS))
        .take(MAX_SERVERS)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_options() {
        let text = "# nameserver 192.0.2.9\nnameserver 192.0.2.1\nnameserver\t2001:db8::1 # second\nnameserver 127.0.0.11\n\
                    nameserver 192.0.2.2\nnameserver 192.0.2.3\noptions edns0 timeout:2\noptions attempts:99 rotate\n";
        let conf = parse(text);
        let servers: Vec<IpAddr> = ["192.0.2.1", "2001:db8::1", "192.0.2.2"]
            .map(|s| s.parse().unwrap())
            .to_vec();
        assert_eq!(conf.servers, servers);
        assert_eq!(
            (conf.timeout, conf.attempts, conf.rotate),
            (Duration::from_secs(2), 5, true)
        );
        let conf = parse("options timeout:x attempts:\nnameservers 192.0.2.1\n");
        assert_eq!(
            conf.servers,
            [IpAddr::V4(Ipv4Addr::LOCALHOST)],
            "the local machine's"
        );
        assert_eq!((conf.timeout, conf.attempts), (Duration::from_secs(4), 2));
    }

    #[test]
    fn a_comment_in_latin1_does_not_hide_the_servers() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, b"# B\xfcro\nnameserver 192.0.2.1\n").unwrap();
        let conf = ResolvConf::of(&[], &[], file.path());
        assert_eq!(conf.servers, [IpAddr::from([192, 0, 2, 1])]);
    }

    #[test]
    fn random_files_do_not_panic() {
        creel_fuzz::run(&[1, 2, 3], |rng| {
            let mut text = b"nameserver 192.0.2.1\noptions timeout:2 attempts:3 rotate\n".to_vec();
            creel_fuzz::bytes(rng, &mut text);
            let conf = parse(&String::from_utf8_lossy(&text));
            assert!(!conf.servers.is_empty() && conf.attempts > 0 && !conf.timeout.is_zero());
        });
    }
}

#[cfg(test)]
mod reference_tests {
    use creel_fuzz::Rng;
    use creel_fuzz::reference::{compare, joined, json};

    use super::ResolvFile;

    #[test]
    #[ignore = "needs Go"]
    fn files_are_read_like_in_docker() {
        let keywords = [
            "nameserver",
            "nameserver",
            "nameservers",
            "search",
            "domain",
            "options",
        ];
        let values = [
            "192.0.2.1",
            "192.0.2.01",
            "2001:db8::1",
            "fe80::1%eth0",
            "a.test",
            "ndots:2",
            "# note",
            ".",
            "",
        ];
        let line = |rng: &mut Rng| {
            let start = *rng.pick(&["", "", "", " ", "\t", "#", "; "]);
            let keyword = *rng.pick(&keywords);
            let blank = *rng.pick(&[" ", "\t", "  "]);
            let end = *rng.pick(&["\n", " \n", "\r\n"]);
            format!("{start}{keyword}{blank}{}{end}", joined(rng, &values, blank, 3))
        };
        compare(
            "resolv.conf",
            |rng| (0..5).map(|_| line(rng)).collect(),
            |text| {
                let file = ResolvFile::parse(text);
                Some(json!([file.servers, file.search, file.options]))
            },
        );
    }
}
