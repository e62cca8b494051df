//! Wall clock time in nanoseconds, and its text formats.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chrono::{DateTime, SecondsFormat};

const SECOND: u64 = 1_000_000_000;

/// Nanoseconds since the epoch.
pub fn now_nanos() -> i64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |d| d.as_nanos() as i64)
}

/// Formats a time in RFC 3339, in UTC with nine decimals, like Docker's log times.
pub fn rfc3339_nano(nanos: i64) -> String {
    DateTime::from_timestamp_nanos(nanos).to_rfc3339_opts(SecondsFormat::Nanos, true)
}

/// The current time in RFC 3339 without trailing zeros, as Go formats it.
pub fn now() -> String {
    format_like_go(now_nanos())
}

fn format_like_go(nanos: i64) -> String {
    let long = rfc3339_nano(nanos);
    let short = long
        .trim_end_matches('Z')
        .trim_end_matches('0')
        .trim_end_matches('.');
    format!("{short}Z")
}

/// Formats a duration as Go does: 200ms, 1.5s, 1m30s.
pub fn span(nanos: u64) -> String {
    let decimal = |value: u64, digits: usize| {
        let unit = 10u64.pow(digits as u32);
        let text = format!("{}.{:0digits$}", value / unit, value % unit);
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    };
    if nanos < SECOND {
        return format!("{}ms", decimal(nanos, 6));
    }
    let minutes = nanos / SECOND / 60;
    let seconds = decimal(nanos - minutes * 60 * SECOND, 9);
    match (minutes / 60, minutes % 60) {
        (0, 0) => format!("{seconds}s"),
        (0, minutes) => format!("{minutes}m{seconds}s"),
        (hours, minutes) => format!("{hours}h{minutes}m{seconds}s"),
    }
}

/// Parses an RFC 3339 time; `None` if it is invalid.
pub fn parse_rfc3339(text: &str) -> Option<i64> {
    DateTime::parse_from_rfc3339(text).ok()?.timestamp_nanos_opt()
}

/// Parses a duration as Go does, such as `500ms` or `1m30s`.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let mut total = 0.0;
    let mut rest = text;
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (number, after) = rest.split_at(digits);
        let end = after
            .find(|c: char| c.is_ascii_digit() || c == '.')
            .unwrap_or(after.len());
        let (unit, after) = after.split_at(end);
        let seconds = match unit {
            "ns" => 1e-9,
            "us" | "µs" => 1e-6,
            "ms" => 1e-3,
            "s" => 1.0,
            "m" => 60.0,
            "h" => 3600.0,
            _ => return None,
        };
        total += number.parse::<f64>().ok()? * seconds;
        rest = after;
    }
    (!text.is_empty()).then(|| Duration::try_from_secs_f64(total).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_like_go() {
        assert_eq!(format_like_go(0), "1970-01-01T00:00:00Z");
        assert_eq!(format_like_go(951_782_400_120_000_000), "2000-02-29T00:00:00.12Z");
        assert_eq!(
            format_like_go(1_767_225_599_000_000_001),
            "2025-12-31T23:59:59.000000001Z"
        );
    }

    #[test]
    fn parses_durations_like_go() {
        for (text, millis) in [
            ("500ms", 500),
            ("1m30s", 90_000),
            ("1.5s", 1500),
            ("2000us", 2),
            ("0s", 0),
        ] {
            assert_eq!(
                parse_duration(text),
                Some(Duration::from_millis(millis)),
                "{text}"
            );
        }
        for bad in ["", "5", "s", "1x", "-1s", "1s2", "1e9s", "1.2.3s"] {
            assert_eq!(parse_duration(bad), None, "{bad}");
        }
    }

    #[test]
    fn formats_durations_like_go() {
        for (nanos, text) in [
            (1_000_000, "1ms"),
            (1_500_000, "1.5ms"),
            (200_000_000, "200ms"),
            (1_500_000_000, "1.5s"),
            (30 * SECOND, "30s"),
            (90 * SECOND, "1m30s"),
            (3600 * SECOND, "1h0m0s"),
            (3661 * SECOND + 1, "1h1m1.000000001s"),
        ] {
            assert_eq!(span(nanos), text);
        }
    }

    #[test]
    fn formatted_times_parse_to_the_same_time() {
        for nanos in [
            0,
            1,
            951_782_400_000_000_000,
            1_795_555_555_123_456_789,
            4_102_444_799_999_999_999,
        ] {
            assert_eq!(parse_rfc3339(&rfc3339_nano(nanos)), Some(nanos));
        }
        assert_eq!(
            rfc3339_nano(1_709_210_096_000_000_007),
            "2024-02-29T12:34:56.000000007Z"
        );
        assert_eq!(
            parse_rfc3339("2024-02-29T14:34:56.5+02:00"),
            Some(1_709_210_096_500_000_000)
        );
        assert_eq!(parse_rfc3339("yesterday"), None);
    }
}
