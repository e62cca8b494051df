//! /etc/hostname, /etc/hosts and /etc/resolv.conf of a container, bind-mounted over the image's.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use creel_net::ResolvFile;

use crate::container::record::ContainerDir;
use crate::error::{EngineError, Result};
use crate::network::{HOST_RESOLV_CONF, visible};
use crate::proto::{Dns, Endpoint};

/// The embedded DNS server, which answers in each sandbox on user-defined networks.
const EMBEDDED: &str = "127.0.0.11";

/// Which DNS servers a container uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolver {
    /// The host's, as on the default bridge; the embedded one if only the host itself can reach them.
    Host,
    /// The engine's embedded one, which knows the names on the container's networks.
    Embedded,
    /// The host's resolv.conf, unchanged.
    HostFile,
}

/// The content of the three files.
pub struct EtcFiles<'a> {
    pub hostname: &'a str,
    pub domainname: &'a str,
    pub endpoints: &'a [Endpoint],
    pub extra_hosts: &'a [String],
    /// Addresses and names of linked containers.
    pub links: &'a [(String, String)],
    /// What `host-gateway` stands for in `extra_hosts`.
    pub host_gateway: &'a str,
    pub dns: Option<&'a Dns>,
    pub resolver: Resolver,
    /// The container shares the host's network: its hosts file begins with the host's.
    pub host_network: bool,
}

impl EtcFiles<'_> {
    /// Writes the files in place, since a running container has them mounted.
    pub fn write(&self, dir: &ContainerDir) -> Result<()> {
        put(&dir.file("hostname"), &format!("{}\n", self.hostname))?;
        put(&dir.file("hosts"), &self.hosts())?;
        put(&dir.file("resolv.conf"), &self.resolv_conf(&host_resolv_conf()))
    }

    fn hosts(&self) -> String {
        let mut text = match self.host_network {
            true => creel_text::read_lossy("/etc/hosts".as_ref()).unwrap_or_default(),
            false => {
                "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\nfe00::\tip6-localnet\n\
                      ff00::\tip6-mcastprefix\nff02::1\tip6-allnodes\nff02::2\tip6-allrouters\n"
                    .to_owned()
            }
        };
        if !text.ends_with('\n') && !text.is_empty() {
            text.push('\n');
        }
        for extra in self.extra_hosts {
            let Some((name, address)) = extra.split_once([':', '=']) else {
                continue;
            };
            let address = if address == "host-gateway" {
                self.host_gateway
            } else {
                address
            };
            let address = address.trim_start_matches('[').trim_end_matches(']');
            text += &format!("{address}\t{name}\n");
        }
        for (address, names) in self.links {
            text += &format!("{address}\t{names}\n");
        }
        let mut names = self.hostname.to_owned();
        if !self.domainname.is_empty() {
            names = format!("{names}.{}", self.domainname);
        }
        // The host name may be a full domain name.
        if let Some((host, _)) = names.clone().split_once('.') {
            names += &format!(" {host}");
        }
        let endpoints = self.endpoints.iter().map(visible);
        for address in endpoints
            .flat_map(|e| [e.address, e.address6])
            .filter(|a| !a.is_empty())
        {
            text += &format!("{address}\t{names}\n");
        }
        text
    }

    fn resolv_conf(&self, host: &str) -> String {
        let dns = self.dns.cloned().unwrap_or_default();
        if self.resolver == Resolver::HostFile && dns == Dns::default() {
            return host.to_owned();
        }
        let file = ResolvFile::parse(host);
        let or = |own: Vec<String>, host: Vec<String>| if own.is_empty() { host } else { own };
        let servers = match self.resolver {
            Resolver::Embedded => vec![EMBEDDED.to_owned()],
            Resolver::HostFile => or(dns.servers, file.servers),
            Resolver::Host => or(or(dns.servers, remote_servers(host)), vec![EMBEDDED.to_owned()]),
        };
        let mut text = String::from("# Written by Creel for this container.\n");
        for server in servers {
            text += &format!("nameserver {server}\n");
        }
        let search = or(dns.search, file.search);
        if !search.is_empty() && search != ["."] {
            text += &format!("search {}\n", search.join(" "));
        }
        let mut options = or(dns.options, file.options);
        if self.resolver == Resolver::Embedded && !options.iter().any(|o| o.starts_with("ndots:")) {
            options.push("ndots:0".into());
        }
        if !options.is_empty() {
            text += &format!("options {}\n", options.join(" "));
        }
        text
    }
}

fn host_resolv_conf() -> String {
    creel_text::read_lossy(HOST_RESOLV_CONF.as_ref()).unwrap_or_default()
}

/// Whether only the host itself can reach its DNS servers, as with systemd-resolved. Then the embedded one asks them for
/// containers.
pub fn host_servers_are_local() -> bool {
    remote_servers(&host_resolv_conf()).is_empty()
}

/// The host's servers that are not on its loopback interface, which is not the container's.
fn remote_servers(host: &str) -> Vec<String> {
    let mut servers = ResolvFile::parse(host).servers;
    servers.retain(|server| !(server.starts_with("127.") || server == "::1"));
    servers
}

fn put(path: &Path, text: &str) -> Result<()> {
    let failed = |e| EngineError::io(format_args!("write {}", path.display()), e);
    fs::write(path, text).map_err(failed)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o644)).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files<'a>(dns: Option<&'a Dns>, resolver: Resolver) -> EtcFiles<'a> {
        EtcFiles {
            hostname: "web",
            domainname: "example.org",
            endpoints: &[],
            extra_hosts: &[],
            links: &[],
            host_gateway: "172.17.0.1",
            dns,
            resolver,
            host_network: false,
        }
    }

    #[test]
    fn resolv_conf_depends_on_the_resolver_and_dns_options() {
        let host = "nameserver 127.0.0.53\nnameserver 10.0.0.2\nsearch corp lan\noptions edns0\n";
        let text = files(None, Resolver::Host).resolv_conf(host);
        assert!(
            text.contains("nameserver 10.0.0.2\nsearch corp lan\noptions edns0\n") && !text.contains("127.")
        );
        let text = files(None, Resolver::Embedded).resolv_conf(host);
        assert!(text.contains("nameserver 127.0.0.11\n") && text.contains("options edns0 ndots:0\n"));
        let dns = Dns {
            servers: vec!["9.9.9.9".into()],
            search: vec![".".into()],
            options: vec![],
        };
        let text = files(Some(&dns), Resolver::Host).resolv_conf(host);
        assert!(text.contains("nameserver 9.9.9.9\n") && !text.contains("search"));
        assert!(
            files(None, Resolver::Host)
                .resolv_conf("nameserver 127.0.0.53\noptions trust-ad\n")
                .contains("nameserver 127.0.0.11\noptions trust-ad\n")
        );
    }

    #[test]
    fn resolv_conf_comments_are_ignored_and_the_last_search_list_wins() {
        let host = "nameserver 127.0.0.53 # stub\nsearch old\ndomain corp\n";
        let text = files(None, Resolver::Host).resolv_conf(host);
        assert!(
            text.ends_with(".\nnameserver 127.0.0.11\nsearch corp\n"),
            "{text}"
        );
    }

    #[test]
    fn hosts_file_has_extra_hosts_and_the_containers_hostname() {
        let endpoint = Endpoint {
            address: "172.17.0.2".into(),
            ..Endpoint::default()
        };
        let extra = [
            "db:10.0.0.9".to_owned(),
            "host.docker.internal:host-gateway".to_owned(),
        ];
        let mut files = files(None, Resolver::Host);
        let endpoints = [endpoint];
        files.endpoints = &endpoints;
        files.extra_hosts = &extra;
        let text = files.hosts();
        assert!(
            text.ends_with(
                "10.0.0.9\tdb\n172.17.0.1\thost.docker.internal\n172.17.0.2\tweb.example.org web\n"
            )
        );
    }
}
