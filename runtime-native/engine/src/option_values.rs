//! Values of the options of log drivers and networks, in the forms that Docker accepts.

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_parsed_with_units() {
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
}
