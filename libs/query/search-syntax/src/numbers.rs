//! Numbers that an attribute has as text, such as Envoy's status `"503"`.

/// Any number, as [`is_number`] accepts it.
pub(crate) const NUMBER_PATTERN: &str = r"-?(0|[1-9]\d*)(\.\d+)?";

/// The most digits of a whole number, which has 64 bits.
pub(crate) const DIGITS_MAX: usize = 19;

/// Whether TraceQL reads the text as the same number. `007` is a name.
pub(crate) fn is_number(text: &str) -> bool {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, "0"));
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    is_digits(whole)
        && is_digits(fraction)
        && (whole.parse::<i64>().is_ok() || text.parse::<i64>().is_ok())
        && (whole == "0" || !whole.starts_with('0'))
}

/// A regular expression for the numbers above `bound`. `None` if that is negative or very long.
pub(crate) fn above_pattern(bound: &str, is_inclusive: bool) -> Option<String> {
    if !is_number(bound) || bound.starts_with('-') || bound.len() > 2 * DIGITS_MAX {
        return None;
    }
    let (whole, fraction) = bound.split_once('.').unwrap_or((bound, ""));
    let fraction = fraction.trim_end_matches('0');
    // A number is greater if it is longer, or if the first digit that differs is greater.
    let greater_at = |digits: &str| {
        let places = digits.bytes().enumerate().filter(|(_, digit)| *digit < b'9');
        let prefix = |(at, digit): (usize, u8)| {
            (at, format!("{}[{}-9]", &digits[..at], char::from(digit + 1)))
        };
        Vec::from_iter(places.map(prefix))
    };
    let mut wholes = vec![format!(r"[1-9]\d{{{},}}", whole.len())];
    let same_length = |(at, prefix): (usize, String)| prefix + &r"\d".repeat(whole.len() - at - 1);
    wholes.extend(greater_at(whole).into_iter().map(same_length));
    let mut close = Vec::new();
    if is_inclusive && fraction.is_empty() {
        wholes.push(whole.to_owned());
    } else {
        let further = if is_inclusive { "" } else { "0*[1-9]" };
        let fractions = greater_at(fraction).into_iter().map(|(_, prefix)| prefix);
        let fractions = fractions.chain([format!("{fraction}{further}")]);
        close.extend(fractions.map(|prefix| format!(r"|{whole}\.{prefix}\d*")));
    }
    Some(format!(r"({})(\.\d+)?{}", wholes.join("|"), close.concat()))
}

/// The half-open ranges of the whole numbers that start with some digits, by their length.
pub(crate) fn ranges_with_prefix(prefix: &str, digits_max: usize) -> Vec<(u64, u64)> {
    let first = prefix.parse::<u64>().ok().filter(|first| *first > 0 && is_number(prefix));
    let scales =
        (0..).map(|zeros| 10u64.pow(zeros)).take((digits_max + 1).saturating_sub(prefix.len()));
    first.map_or_else(Vec::new, |first| {
        let ranges = scales.map(|scale| (first * scale, (first + 1) * scale));
        ranges.filter(|(_, end)| i64::try_from(*end).is_ok()).collect()
    })
}
