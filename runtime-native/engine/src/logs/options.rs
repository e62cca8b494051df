//! Parses a container's log options.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;

use creel_shim::protocol::LogConfig;
use regex::Regex;

use crate::definition::Definition;
use crate::error::{EngineError, Result};
use crate::logs::driver::Driver;
use crate::logs::forward::{self, Destination, Origin, fluentd, gelf, syslog};
use crate::logs::{Source, driver, tag};
use crate::option_values::{boolean, size};

/// Options of all drivers.
const COMMON_OPTIONS: [&str; 6] = [
    "mode",
    "max-buffer-size",
    "cache-disabled",
    "cache-max-size",
    "cache-max-file",
    "cache-compress",
];

/// The log configuration for the shim. Invalid options are an error.
pub fn read(definition: &Definition) -> Result<LogConfig> {
    let log = definition.spec.log.clone().unwrap_or_default();
    let mut config = check(&log.driver, &log.options)?;
    config.path = (&definition.log_path).into();
    // A plugin reads its options itself.
    if driver::of(Some(&log)) != Driver::Plugin {
        config.attributes = all_attributes(definition, &log.options)?;
    }
    Ok(config)
}

/// The log to read from. It is an error if the driver keeps none.
pub fn source(definition: &Definition) -> Result<Source> {
    let log = definition.spec.log.clone().unwrap_or_default();
    let driver = driver::of(Some(&log));
    let hidden = driver.forwards() && cache_disabled(&log.options).unwrap_or_default();
    if driver == Driver::None || hidden {
        let text = "configured logging driver does not support reading";
        return Err(EngineError::new(crate::error::ErrorCode::Unsupported, text));
    }
    Ok(Source {
        attributes: match driver.forwards() {
            true => all_attributes(definition, &log.options).unwrap_or_default(),
            false => BTreeMap::new(),
        },
        ..files(definition)
    })
}

/// The files of the log, also of those that users cannot read.
pub fn files(definition: &Definition) -> Source {
    Source {
        path: (&definition.log_path).into(),
        driver: driver::of(definition.spec.log.as_ref()).format(),
        attributes: BTreeMap::new(),
    }
}

/// The log path that `inspect` shows: only json-file logs can be read by other programs.
pub fn visible_path(definition: &Definition) -> String {
    match driver::of(definition.spec.log.as_ref()) {
        Driver::JsonFile => definition.log_path.clone(),
        _ => String::new(),
    }
}

/// Where the container's driver sends the log; none if it only keeps it on this node.
pub fn destination(definition: &Definition) -> Result<Option<Destination>> {
    let log = definition.spec.log.clone().unwrap_or_default();
    let driver = driver::of(Some(&log));
    if !driver.forwards() {
        return Ok(None);
    }
    if driver == Driver::Plugin {
        return Ok(Some(forward::plugin::destination(definition, log)));
    }
    let tag = log.options.get("tag").filter(|tag| !tag.is_empty());
    let origin = Origin {
        id: definition.id.clone(),
        name: definition.name.clone(),
        image_id: definition.image_id.clone(),
        image_name: definition.spec.image.clone(),
        command: definition.merged.argv().join(" "),
        created_nanos: definition.created_nanos,
        hostname: tag::hostname(),
        tag: tag::expand(tag.map_or("{{.ID}}", String::as_str), definition)?,
        attributes: selected_attributes(definition, &log.options)?,
    };
    forward::destination(driver, &log.options, origin)
}

/// Parses a driver's options, except for those that refer to one container.
pub fn check(name: &str, options: &HashMap<String, String>) -> Result<LogConfig> {
    let driver = driver::by_name(name);
    let attributes = ["labels", "labels-regex", "env", "env-regex", "tag"];
    let has_attributes = driver.forwards() || driver == Driver::JsonFile;
    for key in options.keys().map(String::as_str) {
        let known = driver == Driver::Plugin
            || COMMON_OPTIONS.contains(&key)
            || own_options(driver).contains(&key)
            || has_attributes && attributes.contains(&key);
        if !known {
            let text = format!("unknown log opt '{key}' for {name} log driver");
            return Err(EngineError::invalid(text));
        }
    }
    forward::destination(driver, options, Origin::default())?;
    let files = match driver.forwards() {
        true => cache_files(options)?,
        false => Files::parse(options, "", driver == Driver::Local)?,
    };
    Ok(LogConfig {
        driver: driver.format(),
        path: PathBuf::new(),
        max_size: files.max_size,
        max_file: files.max_file,
        compress: files.compress,
        attributes: BTreeMap::new(),
        buffer: buffer(options)?,
    })
}

/// The options that a driver accepts, beside those of all drivers.
fn own_options(driver: Driver) -> &'static [&'static str] {
    match driver {
        Driver::JsonFile => &["max-size", "max-file", "compress"],
        Driver::Local => &["max-size", "max-file", "compress"],
        Driver::None | Driver::Journald | Driver::Plugin => &[],
        Driver::Fluentd => &fluentd::OPTIONS,
        Driver::Gelf => &gelf::OPTIONS,
        Driver::Syslog => &syslog::OPTIONS,
    }
}

/// The files of a log.
struct Files {
    max_size: u64,
    max_file: u32,
    compress: bool,
}

impl Files {
    /// Parses the options, whose names begin with `prefix`; `limited` if the log has a limit by default.
    fn parse(options: &HashMap<String, String>, prefix: &str, limited: bool) -> Result<Self> {
        let value = |name: &str| options.get(&format!("{prefix}{name}"));
        let invalid = |name: &str, text: &str| {
            EngineError::invalid(format!("invalid value for {prefix}{name}: {text}"))
        };
        let max_size = match value("max-size") {
            None if limited => 20_000_000,
            None => 0,
            Some(text) => size(text, 1000).ok_or_else(|| invalid("max-size", text))?,
        };
        let max_file = match value("max-file") {
            None if limited => 5,
            None => 1,
            Some(text) => (text.parse().ok())
                .filter(|n| *n > 0)
                .ok_or_else(|| invalid("max-file", text))?,
        };
        let compress = match value("compress") {
            None => limited && max_file > 1,
            Some(text) => boolean(text).ok_or_else(|| invalid("compress", text))?,
        };
        if compress && (max_file < 2 || max_size == 0) {
            let text = format!(
                "{prefix}compress cannot be true when {prefix}max-file is less than 2 or {prefix}max-size is not set"
            );
            return Err(EngineError::invalid(text));
        }
        Ok(Self {
            max_size,
            max_file,
            compress,
        })
    }
}

/// The files from which a log is forwarded. With a disabled cache they only hold what a receiver that is away misses.
fn cache_files(options: &HashMap<String, String>) -> Result<Files> {
    let files = Files::parse(options, "cache-", true)?;
    if !cache_disabled(options)? {
        return Ok(files);
    }
    Ok(Files {
        max_size: 5_000_000,
        max_file: 2,
        compress: false,
    })
}

fn cache_disabled(options: &HashMap<String, String>) -> Result<bool> {
    let text = options.get("cache-disabled").map_or("false", String::as_str);
    boolean(text).ok_or_else(|| EngineError::invalid(format!("invalid value for cache-disabled: {text}")))
}

/// How many bytes of output may wait for the log; `None` if the output waits for the log instead.
fn buffer(options: &HashMap<String, String>) -> Result<Option<u64>> {
    let non_blocking = match options.get("mode").map_or("", String::as_str) {
        "" | "blocking" => false,
        "non-blocking" => true,
        other => {
            return Err(EngineError::invalid(format!(
                "logger: logging mode not supported: {other}"
            )));
        }
    };
    let Some(text) = options.get("max-buffer-size") else {
        return Ok(non_blocking.then_some(1 << 20));
    };
    if !non_blocking {
        let text = "logger: max-buffer-size option is only supported with 'mode=non-blocking'";
        return Err(EngineError::invalid(text));
    }
    let size = size(text, 1024).ok_or_else(|| {
        EngineError::invalid(format!(
            "error parsing option max-buffer-size: invalid size: '{text}'"
        ))
    })?;
    Ok(Some(size))
}

/// What is added to each log entry: the selected labels and variables, and the tag.
fn all_attributes(
    definition: &Definition,
    options: &HashMap<String, String>,
) -> Result<BTreeMap<String, String>> {
    let mut attributes = selected_attributes(definition, options)?;
    if let Some(tag) = options.get("tag").filter(|tag| !tag.is_empty()) {
        attributes.insert("tag".into(), tag::expand(tag, definition)?);
    }
    Ok(attributes)
}

/// The labels and variables that the options select.
fn selected_attributes(
    definition: &Definition,
    options: &HashMap<String, String>,
) -> Result<BTreeMap<String, String>> {
    let mut attributes = BTreeMap::new();
    let variables: BTreeMap<String, String> = definition
        .merged
        .env
        .iter()
        .filter_map(|entry| entry.split_once('='))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    let sources = [
        ("labels", "labels-regex", &definition.merged.labels),
        ("env", "env-regex", &variables),
    ];
    for (names, pattern, values) in sources {
        let names: Vec<_> = options.get(names).map_or("", String::as_str).split(',').collect();
        let pattern = match options.get(pattern) {
            Some(text) => Some(Regex::new(text).map_err(|error| {
                EngineError::invalid(format!("invalid value for {pattern}: {text}: {error}"))
            })?),
            None => None,
        };
        let wanted = |name: &str| {
            names.contains(&name) || pattern.as_ref().is_some_and(|pattern| pattern.is_match(name))
        };
        let found = values.iter().filter(|(name, _)| wanted(name));
        attributes.extend(found.map(|(name, value)| (name.clone(), value.clone())));
    }
    Ok(attributes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(driver: &str, options: &[(&str, &str)]) -> String {
        let options = options.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
        check(driver, &options.collect()).unwrap_err().to_string()
    }

    #[test]
    fn defaults_apply_and_invalid_options_are_rejected() {
        let local = check("local", &HashMap::new()).unwrap();
        assert_eq!(
            (local.max_size, local.max_file, local.compress),
            (20_000_000, 5, true)
        );
        let json = check("json-file", &HashMap::new()).unwrap();
        assert_eq!((json.max_size, json.max_file, json.compress), (0, 1, false));
        for (driver, options, words) in [
            (
                "a-plugin",
                &[("any", "1"), ("mode", "x")][..],
                "logging mode not supported",
            ),
            (
                "local",
                &[("labels", "a")],
                "unknown log opt 'labels' for local log driver",
            ),
            ("json-file", &[("max-file", "0")], "invalid value for max-file: 0"),
            ("json-file", &[("compress", "true")], "compress cannot be true"),
            (
                "json-file",
                &[("mode", "maybe")],
                "logging mode not supported: maybe",
            ),
            ("gelf", &[], "gelf-address is a required parameter"),
            (
                "gelf",
                &[("gelf-address", "tcp://h:1"), ("gelf-compression-type", "gzip")],
                "only valid with gelf-address=udp",
            ),
            (
                "syslog",
                &[("syslog-address", "h:514")],
                "it must be udp://HOST:PORT",
            ),
            (
                "syslog",
                &[("syslog-facility", "post")],
                "invalid syslog facility \"post\"",
            ),
            (
                "fluentd",
                &[("fluentd-retry-wait", "soon")],
                "invalid value for fluentd-retry-wait: soon",
            ),
            (
                "journald",
                &[("max-size", "1m")],
                "unknown log opt 'max-size' for journald log driver",
            ),
            (
                "journald",
                &[("cache-max-file", "0")],
                "invalid value for cache-max-file: 0",
            ),
            (
                "none",
                &[("max-buffer-size", "1m")],
                "only supported with 'mode=non-blocking'",
            ),
        ] {
            let text = refused(driver, options);
            assert!(text.contains(words), "{text}");
        }
    }
}
