//! Message templates, such as `Order {OrderId} was declined`. .NET sends them as the body of a record,
//! and their values as attributes.

/// The longest text between braces that is taken for a placeholder.
const PLACEHOLDER_BYTES_MAX: usize = 128;

/// The message with the values that `value_of` has for its placeholders, or `None` if it has none. It
/// stops once it is longer than `bytes_max`.
pub fn render_template(
    template: &str,
    value_of: impl Fn(&str) -> Option<String>,
    bytes_max: usize,
) -> Option<String> {
    let (mut message, mut rest, mut has_value) = (String::new(), template, false);
    while let Some(at) = rest.find(['{', '}']).filter(|_| message.len() <= bytes_max) {
        message.push_str(&rest[..at]);
        let (brace, after) = rest[at..].split_at(1);
        if let Some(after) = after.strip_prefix(brace) {
            message.push_str(brace);
            rest = after;
        } else if brace == "{"
            && let Some(end) = after.bytes().take(PLACEHOLDER_BYTES_MAX).position(|b| b == b'}')
            && let Some(value) = placeholder_value(&after[..end], &value_of)
        {
            message.push_str(&value);
            (rest, has_value) = (&after[end + 1..], true);
        } else {
            message.push_str(brace);
            rest = after;
        }
    }
    has_value.then(|| message + rest)
}

/// `{@Order}` and `{Price,8:C}` are about `Order` and `Price`. Formats are not applied.
fn placeholder_value(inside: &str, value_of: impl Fn(&str) -> Option<String>) -> Option<String> {
    let name = inside.split([',', ':']).next()?;
    value_of(name).or_else(|| value_of(name.strip_prefix(['@', '$'])?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_placeholders_with_a_value_are_replaced() {
        let value_of = |name: &str| (name == "Id").then(|| "{Id} é".to_owned());
        let render = |template| render_template(template, value_of, 100);
        assert_eq!(render("a {Id}, {@Id:D4} {{Id}} {No}").unwrap(), "a {Id} é, {Id} é {Id} {No}");
        assert_eq!([r#"{"a": {"b": 1}}"#, "{", "{Id", ""].map(render), [None, None, None, None]);
    }
}
