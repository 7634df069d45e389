//! The addresses of the web UI's pages, for notifications, commands, Markdown and MCP.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::figure::LinkedCount;

/// What is left means nothing in a URL, in Markdown or in a chat.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// The text as a segment of a path, or as the value of a parameter.
pub fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Where the web UI is, and whose data it should show.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UiAddress {
    pub url: String,
    pub tenant: Option<String>,
}

impl UiAddress {
    /// A link to a page, such as `trace/4bf9`.
    pub fn page(&self, page: &str, parameters: &[(&str, &str)]) -> String {
        let tenant = self.tenant.as_deref().map(|tenant| ("tenant", tenant));
        let mut link = format!("{}/#/{page}", self.url.trim_end_matches('/'));
        for (position, (name, value)) in parameters.iter().copied().chain(tenant).enumerate() {
            let separator = if position == 0 { '?' } else { '&' };
            link += &format!("{separator}{name}={}", escape(value));
        }
        link
    }

    pub fn spans(&self, figure: &LinkedCount) -> String {
        figure.link(|page, parameters| self.page(page, parameters))
    }
}

impl LinkedCount {
    /// A link to exactly its spans. `page` makes an address from a page and its parameters.
    pub fn link<T>(&self, page: impl FnOnce(&str, &[(&str, &str)]) -> T) -> T {
        let [start, end] = [self.start, self.end].map(|seconds| seconds.to_string());
        let own = [("q", self.q.as_str()), ("from", start.as_str()), ("to", end.as_str())];
        let mut parameters = own.to_vec();
        for (name, value) in self.scope.parameters() {
            parameters.push((name, value));
        }
        page("search", &parameters)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ScopeQuery;

    #[test]
    fn a_link_has_the_filter_the_range_and_the_scope_of_its_figure() {
        let ui = UiAddress { url: "http://ui/a/".to_owned(), tenant: Some("x|y".to_owned()) };
        let figure = LinkedCount {
            count: Some(3),
            q: "({})".to_owned(),
            scope: ScopeQuery { environment: Some("a&b".to_owned()), namespace: None },
            start: 1_767_232_841,
            end: 1_767_233_100,
        };
        assert_eq!(
            ui.spans(&figure),
            "http://ui/a/#/search?q=%28%7B%7D%29&from=1767232841&to=1767233100\
             &environment=a%26b&tenant=x%7Cy"
        );
        assert_eq!(UiAddress::default().page("pins", &[]), "/#/pins");
    }
}
