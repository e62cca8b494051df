//! A request as the rules of a route see it.

use crate::protocol::headers;
use crate::protocol::origin::Origin;
use crate::response::compressor::Coding;
use hyper::Method;
use hyper::header::{ACCEPT, ACCEPT_LANGUAGE, HeaderMap, HeaderValue, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::http::request::Parts;
use std::net::IpAddr;

/// What the rules need to know of a request, also after it has gone to a task.
pub struct Visit {
    pub method: Method,
    pub client: IpAddr,
    pub is_secure: bool,
    /// The one that has chosen the route, with the port if the client has named one.
    pub host: String,
    /// With the query.
    pub path: String,
    pub is_grpc: bool,
    pub coding: Option<Coding>,
    /// The fields by which an error page can suit its reader.
    pub tastes: HeaderMap,
    /// It is for the authentication alone: tasks do not get it.
    pub proxy_authorization: Option<HeaderValue>,
    /// Those that the authentication has set.
    pub cookies: Vec<HeaderValue>,
}

impl Visit {
    pub fn new(head: &Parts, host: &str, authority: &HeaderValue, origin: &Origin) -> Self {
        let port = authority
            .to_str()
            .ok()
            .and_then(|it| it.rsplit_once(':')?.1.parse::<u16>().ok());
        let port = port.filter(|port| *port != if origin.is_secure { 443 } else { 80 });
        let tastes = [ACCEPT, ACCEPT_LANGUAGE, USER_AGENT]
            .into_iter()
            .filter_map(|name| Some((name.clone(), head.headers.get(name)?.clone())));
        Self {
            method: head.method.clone(),
            client: origin.client,
            is_secure: origin.is_secure,
            host: port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")),
            path: head
                .uri
                .path_and_query()
                .map_or("/", |path| path.as_str())
                .to_owned(),
            is_grpc: headers::is_grpc(head),
            coding: Coding::accepted(&head.headers),
            tastes: tastes.collect(),
            proxy_authorization: head.headers.get(PROXY_AUTHORIZATION).cloned(),
            cookies: Vec::new(),
        }
    }

    pub fn scheme(&self) -> &'static str {
        if self.is_secure { "https" } else { "http" }
    }

    pub fn url(&self) -> String {
        format!("{}://{}{}", self.scheme(), self.host, self.path)
    }
}
