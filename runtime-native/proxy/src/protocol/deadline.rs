//! The deadline of a gRPC call. Its client chooses it, so a call that passes it is no error of the service.

use hyper::header::HeaderMap;
use std::time::Duration;
use tokio::time::Instant;

/// A task that leaves a call unanswered for this long, until its deadline, may hang.
pub const SUSPICIOUS_WAIT: Duration = with_allowance(Duration::from_secs(1));

/// The client's timer has started before its request arrived.
const fn with_allowance(timeout: Duration) -> Duration {
    Duration::from_millis(timeout.as_millis() as u64 / 10 * 9)
}

/// From when on the call counts as expired; none without a valid `grpc-timeout`.
pub fn of(fields: &HeaderMap, arrived: Instant) -> Option<Instant> {
    let text = fields.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at(text.len().checked_sub(1)?);
    let unit = match unit {
        "H" => Duration::from_secs(3600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    arrived.checked_add(with_allowance(unit.checked_mul(digits.parse().ok()?)?))
}

pub fn has_passed(deadline: Option<Instant>) -> bool {
    deadline.is_some_and(|at| at <= Instant::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_is_digits_and_a_unit() {
        let now = Instant::now();
        let millis = |text: &str| {
            let mut fields = HeaderMap::new();
            fields.insert("grpc-timeout", text.parse().unwrap());
            of(&fields, now).map(|at| (at - now).as_millis())
        };
        for text in ["2S", "2000m", "2000000u"] {
            assert_eq!(millis(text), Some(1800), "{text}");
        }
        assert_eq!(millis("1M"), Some(54_000));
        for text in ["", "S", "5", "5s", "-1S", "99999999999H"] {
            assert_eq!(millis(text), None, "{text}");
        }
    }
}
