//! Who the client is, by its connection and the `X-Forwarded-*` fields of trusted proxies.

use crate::config::Subnets;
use crate::counters::connections::Connection;
use crate::protocol::headers::{FORWARDED_HOST, PROTO, plain_name, remove_where, tokens};
use hyper::header::{HOST, HeaderMap, HeaderName, HeaderValue};
use std::net::{IpAddr, SocketAddr};

const FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// Who asks, and how.
pub struct Origin {
    pub client: IpAddr,
    pub is_secure: bool,
    /// Whether the connection is from a proxy in front.
    is_trusted: bool,
}

impl Origin {
    /// Behind trusted proxies, the client is the last address in `X-Forwarded-For` that is not theirs.
    pub fn of(headers: &HeaderMap, connection: &Connection, is_tls: bool, trusted: &Subnets) -> Self {
        let (mut client, mut is_secure) = (connection.address, is_tls);
        let is_trusted = trusted.contains(client) && !connection.hides_client;
        if is_trusted {
            for address in tokens(headers, FOR).rev().map_while(parse_address) {
                client = address;
                if !trusted.contains(client) {
                    break;
                }
            }
            let protocol = tokens(headers, PROTO).next_back();
            is_secure = protocol.map_or(is_tls, |protocol| protocol.eq_ignore_ascii_case(b"https"));
        }
        Self {
            client,
            is_secure,
            is_trusted,
        }
    }

    /// Replaces all that the client says about itself by what is known. The other `X-Forwarded-*` of a proxy in front stay.
    pub fn write(&self, headers: &mut HeaderMap, connection: &Connection, authority: HeaderValue) {
        let host = headers
            .get(FORWARDED_HOST)
            .filter(|_| self.is_trusted)
            .unwrap_or(&authority)
            .clone();
        let is_passed =
            |name: &str| self.is_trusted && name.starts_with("x-forwarded-") && plain_name(name) == name;
        remove_where(headers, |name| is_reserved(name) && !is_passed(name));
        let client = match self.client == connection.address {
            true => connection.address_text.clone(),
            false => HeaderValue::try_from(self.client.to_string()).expect("an address is ASCII"),
        };
        headers.reserve(5);
        headers.insert(HOST, authority);
        headers.insert(FOR, client.clone());
        headers.insert(REAL_IP, client);
        headers.insert(
            PROTO,
            HeaderValue::from_static(if self.is_secure { "https" } else { "http" }),
        );
        headers.insert(FORWARDED_HOST, host);
    }
}

fn parse_address(text: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(text).ok()?;
    let address = text
        .parse()
        .or_else(|_| text.parse().map(|with_port: SocketAddr| with_port.ip()));
    address.ok().map(|address: IpAddr| address.to_canonical())
}

/// Many frameworks read `Proxy` as their own setting.
fn is_reserved(name: &str) -> bool {
    let name = &*plain_name(name);
    name.starts_with("x-forwarded-")
        || name.starts_with("creel-")
        || matches!(name, "forwarded" | "x-real-ip" | "proxy")
}
