//! Random conditions, printed in the styles of Lucene, Datadog and SQL, must select the same spans
//! as the conditions themselves.

use clew_traceql::{AttributeScope, Static};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use super::meanings::{TestSpan, finds};

const HOST: &str = "server.address";
const CODE: &str = "http.status_code";
const USER: &str = "db.user";
const HOSTS: [&str; 5] = ["cart", "cart-2", "db:5432", "o'neil (eu)", "a/b*"];
const CODES: [i64; 5] = [200, 404, 499, 500, 503];

#[derive(Debug, Clone)]
enum SpanPredicate {
    HostIn(Vec<&'static str>),
    HostNotIn(Vec<&'static str>),
    HostStartsWith(&'static str),
    CodeBetween(i64, i64),
    CodeClass(i64),
    HasUser(bool),
    Not(Box<SpanPredicate>),
    And(Box<[SpanPredicate; 2]>),
    Or(Box<[SpanPredicate; 2]>),
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum QueryDialect {
    Lucene,
    Datadog,
    Sql,
}

fn conditions() -> impl Strategy<Value = SpanPredicate> {
    let leaves = prop_oneof![
        subsequence(&HOSTS[..], 1..4).prop_map(SpanPredicate::HostIn),
        subsequence(&HOSTS[..], 1..4).prop_map(SpanPredicate::HostNotIn),
        select(&["cart", "db:", "a/"][..]).prop_map(SpanPredicate::HostStartsWith),
        subsequence(&CODES[..], 2).prop_map(|ends| SpanPredicate::CodeBetween(ends[0], ends[1])),
        (2i64..6).prop_map(SpanPredicate::CodeClass),
        any::<bool>().prop_map(SpanPredicate::HasUser),
    ];
    leaves.prop_recursive(3, 6, 2, |inner| {
        prop_oneof![
            inner.clone().prop_map(|inner| SpanPredicate::Not(inner.into())),
            [inner.clone(), inner.clone()].prop_map(|both| SpanPredicate::And(both.into())),
            [inner.clone(), inner].prop_map(|both| SpanPredicate::Or(both.into())),
        ]
    })
}

impl SpanPredicate {
    fn holds(&self, host: &str, code: i64, has_user: bool) -> bool {
        let holds = |inner: &SpanPredicate| inner.holds(host, code, has_user);
        match self {
            SpanPredicate::HostIn(hosts) => hosts.contains(&host),
            SpanPredicate::HostNotIn(hosts) => !hosts.contains(&host),
            SpanPredicate::HostStartsWith(prefix) => host.starts_with(prefix),
            SpanPredicate::CodeBetween(low, high) => (*low..=*high).contains(&code),
            SpanPredicate::CodeClass(class) => code / 100 == *class,
            SpanPredicate::HasUser(expected) => has_user == *expected,
            SpanPredicate::Not(inner) => !holds(inner),
            SpanPredicate::And(both) => both.iter().all(holds),
            SpanPredicate::Or(both) => both.iter().any(holds),
        }
    }
}

/// Prints conditions, and picks one of several spellings at each step.
struct QueryPrinter {
    dialect: QueryDialect,
    choices: std::vec::IntoIter<usize>,
}

fn escape(text: &str) -> String {
    let escape = |c: char| if " :()/*-".contains(c) { format!("\\{c}") } else { c.to_string() };
    text.chars().map(escape).collect()
}

impl QueryPrinter {
    fn pick<const N: usize>(&mut self, spellings: [String; N]) -> String {
        spellings[self.choices.next().unwrap_or(0) % N].clone()
    }

    fn list(&mut self, hosts: &[&str], separator: &str) -> String {
        let value = |host: &&str| match self.dialect {
            QueryDialect::Sql => format!("'{}'", host.replace('\'', "''")),
            _ => self.pick([format!("\"{host}\""), escape(host)]),
        };
        Vec::from_iter(hosts.iter().map(value)).join(separator)
    }

    fn print(&mut self, condition: &SpanPredicate) -> String {
        let is_sql = self.dialect == QueryDialect::Sql;
        match condition {
            SpanPredicate::Not(inner) => {
                let (inner, other) = (self.print(inner), if is_sql { "not " } else { "-" });
                self.pick([format!("NOT ({inner})"), format!("{other}({inner})")])
            }
            SpanPredicate::And(both) => {
                let [left, right] = both.each_ref().map(|inner| self.print(inner));
                let other =
                    if is_sql { format!("{left} and {right}") } else { format!("{left} {right}") };
                self.pick([format!("({left} AND {right})"), format!("({other})")])
            }
            SpanPredicate::Or(both) => {
                let [left, right] = both.each_ref().map(|inner| match inner {
                    // `AND` binds more tightly, so it needs no parentheses here.
                    SpanPredicate::And(_) => {
                        let text = self.print(inner);
                        text[1..text.len() - 1].to_owned()
                    }
                    _ => self.print(inner),
                });
                let other = if is_sql { "or" } else { "||" };
                self.pick([format!("({left} OR {right})"), format!("({left} {other} {right})")])
            }
            leaf if is_sql => self.print_sql(leaf),
            leaf => self.print_lucene(leaf),
        }
    }

    fn print_sql(&mut self, leaf: &SpanPredicate) -> String {
        match leaf {
            SpanPredicate::HostIn(hosts) | SpanPredicate::HostNotIn(hosts) => {
                let (list, is_in) =
                    (self.list(hosts, ", "), matches!(leaf, SpanPredicate::HostIn(_)));
                let (not, operator) = if is_in { ("", "=") } else { ("NOT ", "<>") };
                let other = match hosts.len() {
                    1 => format!("\"{HOST}\" {operator} {list}"),
                    _ => format!("{HOST} {}in({list})", not.to_lowercase()),
                };
                self.pick([format!("{HOST} {not}IN ({list})"), other])
            }
            SpanPredicate::HostStartsWith(prefix) => self.pick([
                format!("{HOST} LIKE '{prefix}%'"),
                format!("{HOST} STARTS WITH '{prefix}'"),
            ]),
            SpanPredicate::CodeBetween(low, high) => self.pick([
                format!("{CODE} BETWEEN {low} AND {high}"),
                format!("({CODE} >= {low} AND {CODE}<={high})"),
            ]),
            SpanPredicate::CodeClass(class) => {
                self.pick([format!("{CODE} LIKE '{class}%'"), format!("{CODE} like '{class}__'")])
            }
            _ => {
                let not = if matches!(leaf, SpanPredicate::HasUser(true)) { "NOT " } else { "" };
                let text = format!("{USER} IS {not}NULL");
                self.pick([text.to_lowercase(), text])
            }
        }
    }

    fn print_lucene(&mut self, leaf: &SpanPredicate) -> String {
        let at = if self.dialect == QueryDialect::Datadog { "@" } else { "" };
        match leaf {
            SpanPredicate::HostIn(hosts) => {
                let (any, spaced) = (self.list(hosts, " OR "), self.list(hosts, " "));
                let plain = if hosts.len() == 1 { any.clone() } else { format!("({spaced})") };
                self.pick([format!("{at}{HOST}:({any})"), format!("+{at}{HOST}:{plain}")])
            }
            SpanPredicate::HostNotIn(hosts) => {
                let (any, none) = (self.list(hosts, " OR "), self.list(hosts, " AND NOT "));
                self.pick([
                    format!("-{at}{HOST}:({any})"),
                    format!("{at}{HOST}!=({any})"),
                    format!("{at}{HOST}:(NOT {none})"),
                ])
            }
            SpanPredicate::HostStartsWith(prefix) => format!("{at}{HOST}:{}*", escape(prefix)),
            SpanPredicate::CodeBetween(low, high) => self.pick([
                format!("{at}{CODE}:[{low} TO {high}]"),
                format!("{at}{CODE}:(>={low} AND <={high})"),
                format!("{at}{CODE}:(+>={low} +<{})", high + 1),
            ]),
            SpanPredicate::CodeClass(class) => {
                self.pick([format!("{at}{CODE}:{class}*"), format!("{at}{CODE}:{class}??")])
            }
            _ => {
                let not = if matches!(leaf, SpanPredicate::HasUser(true)) { "" } else { "-" };
                self.pick([format!("{not}_exists_:{USER}"), format!("{not}{at}{USER}:*")])
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn every_dialect_selects_the_same_spans(
        condition in conditions(),
        dialect in select(&[QueryDialect::Lucene, QueryDialect::Datadog, QueryDialect::Sql][..]),
        choices in prop::collection::vec(0usize..6, 40),
        spans in prop::collection::vec((select(&HOSTS[..]), select(&CODES[..]), any::<[bool; 2]>()), 4),
    ) {
        let text = QueryPrinter { dialect, choices: choices.into_iter() }.print(&condition);
        for (host, code, [has_user, is_text]) in spans {
            let value = if is_text { Static::string(&code.to_string()) } else { Static::Int(code) };
            let user = has_user.then(|| (USER, Static::string("jo")));
            let attributes = [(HOST, Static::string(host)), (CODE, value)].into_iter().chain(user);
            let span = TestSpan(attributes.map(|(name, value)| (AttributeScope::Span, name, value)).collect());
            prop_assert_eq!(finds(&text, &span), condition.holds(host, code, has_user), "{}", text);
        }
    }
}
