//! Targets, which people write as percentages and as ratios.

/// How a key interprets a number without a percent sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TargetUnit {
    /// A percentage, unless it is below 1, because no real target is that low.
    PercentOrRatio,
    /// A ratio, unless it is above 1.
    RatioOrPercent,
    /// A percentage, as the name of the key says.
    Percent,
}

/// Parses a target as a ratio. The second result says how it was read, if its author may have
/// expected something else.
pub(crate) fn parse_target(text: &str, unit: TargetUnit) -> Result<(f64, Option<String>), String> {
    let text = text.trim();
    let (digits, has_sign) = (text.trim_end_matches('%').trim_end(), text.ends_with('%'));
    // A target is below 100, so a comma cannot separate thousands.
    let number = digits.replace(',', ".").parse::<f64>();
    let number = number.map_err(|_| format!("invalid number {text:?}"))?;
    let is_ratio = match unit {
        TargetUnit::PercentOrRatio => !has_sign && number < 1.0,
        TargetUnit::RatioOrPercent => !has_sign && number <= 1.0,
        TargetUnit::Percent => false,
    };
    let ratio = if is_ratio { number } else { rounded(number / 100.0) };
    if !(ratio > 0.0 && ratio < 1.0) {
        return Err(match unit {
            TargetUnit::RatioOrPercent => "use a ratio above 0 and below 1, such as 0.999",
            _ => "use a percentage above 0 and below 100, such as 99.9",
        }
        .to_owned());
    }
    let percent = to_percent(ratio);
    let note = match unit {
        TargetUnit::PercentOrRatio if is_ratio => {
            Some(format!("target {text} is read as a ratio, which is {percent} %"))
        }
        TargetUnit::RatioOrPercent if is_ratio => None,
        _ if has_sign => None,
        TargetUnit::RatioOrPercent => Some(format!("target {text} is read as {percent} %")),
        _ => {
            (number <= 1.0).then(|| format!("target {text} is read as {percent} %, not as a ratio"))
        }
    };
    Ok((ratio, note))
}

pub(crate) fn to_percent(ratio: f64) -> f64 {
    rounded(ratio * 100.0)
}

/// Removes the error of a division or multiplication, so that 99.9 % is exactly 0.999.
fn rounded(number: f64) -> f64 {
    (number * 1e12).round() / 1e12
}

#[cfg(test)]
mod tests {
    use super::TargetUnit::{Percent, PercentOrRatio, RatioOrPercent};
    use super::*;

    #[test]
    fn targets_are_read_as_they_were_meant() {
        for (text, unit, ratio, note) in [
            ("99.9", PercentOrRatio, 0.999, None),
            ("99,95 %", PercentOrRatio, 0.9995, None),
            ("0.5%", PercentOrRatio, 0.005, None),
            ("0.999", PercentOrRatio, 0.999, Some("read as a ratio, which is 99.9 %")),
            ("1", PercentOrRatio, 0.01, Some("read as 1 %, not as a ratio")),
            (".98", RatioOrPercent, 0.98, None),
            ("98%", RatioOrPercent, 0.98, None),
            ("99.5", RatioOrPercent, 0.995, Some("read as 99.5 %")),
            ("0.99", Percent, 0.0099, Some("read as 0.99 %, not as a ratio")),
        ] {
            let note = note.map(|note| format!("target {text} is {note}"));
            assert_eq!(parse_target(text, unit), Ok((ratio, note)));
        }
        for text in ["0", "100", "-1", "NaN", "inf", "", "high"] {
            assert!(parse_target(text, PercentOrRatio).is_err(), "{text}");
        }
        assert!(parse_target("1", RatioOrPercent).is_err());
    }
}
