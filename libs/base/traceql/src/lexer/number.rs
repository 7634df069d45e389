//! Scans number and duration literals, with exact integer arithmetic where possible.

use super::Token;

/// Units in nanoseconds; of two that both fit, the longer comes first.
const UNITS: [(&str, u64); 11] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
    ("d", 86_400_000_000_000),
    ("w", 604_800_000_000_000),
    ("y", 365 * 86_400_000_000_000),
];

/// Reads a number or duration at the start of `text` and says how many bytes it took.
pub(crate) fn scan(text: &str) -> Result<(Token, usize), String> {
    let decimal = Decimal::scan(text, 0);
    if unit(text, decimal.end).is_some() {
        return duration(text);
    }
    if let Some(end) = exponent(text, decimal.end) {
        return float(text, end);
    }
    if decimal.has_point {
        return float(text, decimal.end);
    }
    match decimal.whole.parse() {
        Ok(value) => Ok((Token::Int(value), decimal.end)),
        Err(_) => Err(format!("integer is too large: {}", decimal.whole)),
    }
}

/// Digits, maybe with a point; `1.` and `.5` are complete.
struct Decimal<'a> {
    whole: &'a str,
    fraction: &'a str,
    has_point: bool,
    end: usize,
}

impl<'a> Decimal<'a> {
    fn scan(text: &'a str, start: usize) -> Decimal<'a> {
        let (whole, mut end) = digits(text, start);
        let has_point = text.as_bytes().get(end) == Some(&b'.');
        let mut fraction = "";
        if has_point {
            (fraction, end) = digits(text, end + 1);
        }
        Decimal { whole, fraction, has_point, end }
    }
}

fn digits(text: &str, start: usize) -> (&str, usize) {
    let rest = text.get(start..).unwrap_or_default();
    let length = rest.bytes().take_while(u8::is_ascii_digit).count();
    (rest.get(..length).unwrap_or_default(), start + length)
}

fn exponent(text: &str, at: usize) -> Option<usize> {
    let rest = text.get(at..)?.strip_prefix(['e', 'E'])?;
    let unsigned = rest.strip_prefix(['+', '-']).unwrap_or(rest);
    let start = text.len() - unsigned.len();
    let (digits, end) = digits(text, start);
    (!digits.is_empty()).then_some(end)
}

fn float(text: &str, end: usize) -> Result<(Token, usize), String> {
    let digits = text.get(..end).unwrap_or_default();
    match digits.parse::<f64>() {
        Ok(value) if value.is_finite() => Ok((Token::Float(value), end)),
        _ => Err(format!("float is out of range: {digits}")),
    }
}

fn unit(text: &str, at: usize) -> Option<(u64, usize)> {
    let rest = text.get(at..)?;
    let (name, nanos) = UNITS.iter().find(|(name, _)| rest.starts_with(name))?;
    Some((*nanos, at + name.len()))
}

/// A sum of numbers with units; each is rounded down to nanoseconds.
fn duration(text: &str) -> Result<(Token, usize), String> {
    let mut total = 0u64;
    let mut end = 0;
    loop {
        let decimal = Decimal::scan(text, end);
        let empty = decimal.whole.is_empty() && decimal.fraction.is_empty();
        let Some((nanos, after)) = unit(text, decimal.end).filter(|_| !empty) else {
            break;
        };
        let part = to_nanos(&decimal, nanos).and_then(|part| total.checked_add(part));
        end = after;
        total = part.ok_or_else(|| {
            format!("duration is too long: {}", text.get(..end).unwrap_or_default())
        })?;
    }
    Ok((Token::Duration(total), end))
}

fn to_nanos(decimal: &Decimal<'_>, nanos: u64) -> Option<u64> {
    let whole = if decimal.whole.is_empty() { 0 } else { decimal.whole.parse::<u64>().ok()? };
    let mut total = u128::from(whole) * u128::from(nanos);
    // Past 18 digits a fraction of a year is far below a nanosecond.
    let fraction = decimal.fraction.get(..18).unwrap_or(decimal.fraction);
    if !fraction.is_empty() {
        let scale = 10u128.pow(u32::try_from(fraction.len()).ok()?);
        total += u128::from(fraction.parse::<u64>().ok()?) * u128::from(nanos) / scale;
    }
    u64::try_from(total).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scan_whole(text: &str) -> Token {
        let (number, length) = scan(text).unwrap();
        assert_eq!(length, text.len(), "{text}");
        number
    }

    #[test]
    fn numbers() {
        assert_eq!(scan_whole("0"), Token::Int(0));
        assert_eq!(scan_whole("18446744073709551615"), Token::Int(u64::MAX));
        assert_eq!(scan_whole("1."), Token::Float(1.0));
        assert_eq!(scan_whole(".5"), Token::Float(0.5));
        assert_eq!(scan_whole("1.5e3"), Token::Float(1500.0));
        assert_eq!(scan_whole("1e-7"), Token::Float(1e-7));
        assert_eq!(scan("1-2").unwrap(), (Token::Int(1), 1));
        assert_eq!(scan("1e").unwrap(), (Token::Int(1), 1));
        assert!(scan("18446744073709551616").is_err());
        assert!(scan("1e999").is_err());
    }

    #[test]
    fn durations() {
        assert_eq!(scan_whole("1ns"), Token::Duration(1));
        assert_eq!(scan_whole("1us"), Token::Duration(1_000));
        assert_eq!(scan_whole("1µs"), scan_whole("1us"));
        assert_eq!(scan_whole("1μs"), scan_whole("1us"));
        assert_eq!(scan_whole("1ms"), Token::Duration(1_000_000));
        assert_eq!(scan_whole("1m"), scan_whole("60s"));
        assert_eq!(scan_whole("1h15m30.9s"), Token::Duration(4_530_900_000_000));
        assert_eq!(scan_whole("1.5h"), scan_whole("90m"));
        assert_eq!(scan_whole(".5s"), scan_whole("500ms"));
        assert_eq!(scan_whole("123.456us"), Token::Duration(123_456));
        assert_eq!(scan_whole("1d"), scan_whole("24h"));
        assert_eq!(scan_whole("1w"), scan_whole("7d"));
        assert_eq!(scan_whole("1y"), scan_whole("365d"));
        assert_eq!(scan_whole("0.3s"), Token::Duration(300_000_000));
        assert!(scan("99999999999y").is_err());
    }
}
