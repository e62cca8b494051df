//! Values of the options of log drivers and networks, in the forms that Docker accepts.

use std::time::Duration;

/// Parses a truth value as Go does.
pub fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// Parses a size with a unit, where each unit is `base` times the one before. -1 stands for no limit, which is 0.
pub fn size(text: &str, base: u64) -> Option<u64> {
    let lower = text.to_ascii_lowercase();
    if lower == "-1" {
        return Some(0);
    }
    let lower = lower.trim_end_matches('b').trim_end_matches('i');
    let (digits, power) = match lower.chars().last() {
        Some(unit @ ('k' | 'm' | 'g' | 't')) => {
            let power = "kmgt".find(unit).unwrap_or(0) as u32 + 1;
            (&lower[..lower.len() - 1], power)
        }
        _ => (lower, 0),
    };
    let number: f64 = digits.parse().ok().filter(|number: &f64| number.is_finite())?;
    let size = number * (base.checked_pow(power)? as f64);
    (size >= 1.0 && size < (1u64 << 62) as f64).then_some(size as u64)
}

/// Parses a duration such as `500ms` or `1m30s`.
pub fn duration(text: &str) -> Option<Duration> {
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
    fn sizes() {
        for (text, bytes) in [
            ("10", 10),
            ("1k", 1000),
            ("2m", 2_000_000),
            ("1.5MiB", 1_500_000),
            ("1g", 1_000_000_000),
            ("-1", 0),
        ] {
            assert_eq!(size(text, 1000), Some(bytes), "{text}");
        }
        assert_eq!(size("4k", 1024), Some(4096));
        for bad in ["", "m", "x", "-2", "0", "nan", "inf", "9999999t"] {
            assert_eq!(size(bad, 1000), None, "{bad}");
        }
    }

    #[test]
    fn durations() {
        for (text, millis) in [("500ms", 500), ("1m30s", 90_000), ("1.5s", 1500), ("0s", 0)] {
            assert_eq!(duration(text), Some(Duration::from_millis(millis)), "{text}");
        }
        for bad in ["", "5", "s", "1x", "-1s", "1s2"] {
            assert_eq!(duration(bad), None, "{bad}");
        }
    }
}
