//! Durations and sizes as people write them.

mod auto;

use clew_model::time::parse_duration;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use self::auto::AutoBytes;

/// A duration written as `90s`, `1m30s`, `250ms`, `2h`, `14d` or `30 days`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HumanDuration(pub std::time::Duration);

impl HumanDuration {
    /// A whole number of seconds.
    pub const fn seconds(seconds: u64) -> HumanDuration {
        HumanDuration(std::time::Duration::from_secs(seconds))
    }

    /// A whole number of milliseconds.
    pub const fn millis(millis: u64) -> HumanDuration {
        HumanDuration(std::time::Duration::from_millis(millis))
    }
}

impl std::fmt::Display for HumanDuration {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut millis = self.0.as_millis();
        if millis == 0 {
            return f.write_str("0s");
        }
        for (unit, size) in [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000)] {
            if millis >= size {
                write!(f, "{}{unit}", millis / size)?;
                millis %= size;
            }
        }
        if millis > 0 {
            write!(f, "{millis}ms")?;
        }
        Ok(())
    }
}

impl<'de> Deserialize<'de> for HumanDuration {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let parsed = parse_duration(&value_text(&Value::deserialize(deserializer)?));
        parsed.map(HumanDuration).map_err(serde::de::Error::custom)
    }
}

impl Serialize for HumanDuration {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A size written as `64MiB`, `1Gi`, `500kB`, `1.5 GiB` or a plain number of bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ByteSize(pub u64);

impl ByteSize {
    /// A whole number of mebibytes.
    pub const fn mebi(count: u64) -> ByteSize {
        ByteSize(count << 20)
    }

    /// The size as a number of bytes in memory.
    pub fn as_usize(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }
}

impl std::fmt::Display for ByteSize {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (unit, size) in [("GiB", 1u64 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)] {
            if self.0 >= size && self.0.is_multiple_of(size) {
                return write!(f, "{}{unit}", self.0 / size);
            }
        }
        write!(f, "{}", self.0)
    }
}

/// Parses a size such as `64MiB`, `512M` or `1000`.
///
/// # Errors
/// What is wrong with it and what to write instead.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = &text[number.len()..];
    let number = number.trim_end().replace('_', "");
    // `m` is a thousandth to Kubernetes and a mebibyte to Docker.
    if let "m" | "g" | "t" = unit {
        let unit = unit.to_uppercase();
        return Err(format!(
            "ambiguous size {text:?}: write {number}{unit}iB (powers of 1024) or {number}{unit}B \
             (powers of 1000)"
        ));
    }
    let size = unit_bytes(unit).and_then(|size| scale_exact(&number, size));
    size.ok_or_else(|| format!("invalid size {text:?}: use a form like 64MiB or 1000"))
}

fn unit_bytes(unit: &str) -> Option<u64> {
    Some(match unit.to_lowercase().as_str() {
        "" | "b" | "byte" | "bytes" => 1,
        "k" | "kb" => 1_000,
        "m" | "mb" => 1_000_000,
        "g" | "gb" => 1_000_000_000,
        "t" | "tb" => 1_000_000_000_000,
        "ki" | "kib" => 1 << 10,
        "mi" | "mib" => 1 << 20,
        "gi" | "gib" => 1 << 30,
        "ti" | "tib" => 1 << 40,
        _ => return None,
    })
}

/// `number` times `size`, if that is a whole number of bytes.
fn scale_exact(number: &str, size: u64) -> Option<u64> {
    if let Ok(whole) = number.parse::<u64>() {
        return whole.checked_mul(size);
    }
    /// 2^53: doubles represent every integer up to this one.
    const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
    #[allow(clippy::cast_precision_loss, reason = "units are small")]
    let bytes = number.parse::<f64>().ok()? * size as f64;
    let is_exact = bytes.fract() == 0.0 && (0.0..=EXACT_MAX).contains(&bytes);
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "it is whole and fits"
    )]
    is_exact.then_some(bytes as u64)
}

impl<'de> Deserialize<'de> for ByteSize {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let parsed = parse_bytes(&value_text(&Value::deserialize(deserializer)?));
        parsed.map(ByteSize).map_err(serde::de::Error::custom)
    }
}

impl Serialize for ByteSize {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

fn value_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_print_as_they_parse() {
        for text in ["0s", "250ms", "1m30s", "14d", "2h"] {
            assert_eq!(HumanDuration(parse_duration(text).unwrap()).to_string(), text);
        }
    }

    #[test]
    fn sizes_have_many_spellings() {
        for (text, bytes) in [
            ("1000", 1_000),
            ("1_000", 1_000),
            ("1e3", 1_000),
            ("64MiB", 64 << 20),
            ("1Gi", 1 << 30),
            ("512M", 512_000_000),
            ("500kB", 500_000),
            ("1.5 GiB", 3 << 29),
            ("10 mb", 10_000_000),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(parse_bytes(text), Ok(bytes), "{text}");
        }
        assert_eq!(ByteSize(3 << 20).to_string(), "3MiB");
        assert!(parse_bytes("512m").unwrap_err().contains("write 512MiB"));
        for text in ["", "-1", "much", "1.5", "1XB", "inf", "18446744073709551615GiB", "MiB"] {
            assert!(parse_bytes(text).unwrap_err().contains("64MiB"), "{text}");
        }
    }
}
