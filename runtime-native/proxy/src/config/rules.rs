//! `ProxyRules` of routes.proto.

use crate::config::{self, Subnets};
use hyper::header::{HeaderName, HeaderValue};
use regex::bytes::Regex;
use serde::Deserialize;
use std::collections::HashMap;
use std::sync::OnceLock;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rules {
    pub request_headers: Vec<Field>,
    pub response_headers: Vec<Field>,
    pub hsts: Parsed<HeaderValue>,
    pub redirects: Vec<Redirect>,
    pub compress: bool,
    pub forward_auth: Option<Call>,
    pub forward_auth_headers: Vec<Parsed<HeaderName>>,
    pub error_page: Option<Call>,
    pub error_statuses: Vec<StatusRange>,
    pub allow: Subnets,
    pub maintenance: Option<Maintenance>,
    /// Of single hosts of a wildcard.
    #[serde(default)]
    pub host_maintenances: HashMap<String, Maintenance>,
}

/// A value that JSON has as a string.
pub struct Parsed<T>(pub T);

impl<'a, T: std::str::FromStr<Err: std::fmt::Display>> Deserialize<'a> for Parsed<T> {
    fn deserialize<D: serde::Deserializer<'a>>(input: D) -> Result<Self, D::Error> {
        String::deserialize(input)?
            .parse()
            .map(Self)
            .map_err(serde::de::Error::custom)
    }
}

#[derive(Deserialize)]
pub struct Field {
    pub name: Parsed<HeaderName>,
    /// Empty: the field is removed.
    pub value: Parsed<HeaderValue>,
}

#[derive(Deserialize)]
pub struct StatusRange {
    pub from: u16,
    pub to: u16,
}

#[derive(Deserialize)]
pub struct Maintenance {
    pub allow: Subnets,
}

#[derive(Deserialize)]
pub struct Redirect {
    pub pattern: String,
    pub target: String,
    pub status: u16,
    /// For the first request.
    #[serde(skip)]
    pub compiled: OnceLock<Option<Regex>>,
}

const ANSWER_SECONDS: u32 = 30;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Call {
    pub service_id: String,
    pub host: Parsed<HeaderValue>,
    pub port: u16,
    pub tls: bool,
    pub path: String,
}

impl Call {
    /// Unlike the ids of other routes, it has no slash.
    pub fn route_id(&self) -> String {
        format!("{}:{}:{}", self.service_id, self.port, self.tls)
    }

    pub fn route_config(&self) -> config::Route {
        config::Route {
            service_id: self.service_id.clone(),
            port: self.port,
            default_port: if self.tls { 443 } else { 80 },
            tls: self.tls,
            timeout_seconds: ANSWER_SECONDS,
            ..config::Route::default()
        }
    }
}
