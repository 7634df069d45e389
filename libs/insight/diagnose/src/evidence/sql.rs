//! Reads the little of a statement that a diagnosis needs.

use std::sync::Arc;

use clew_rollup::truncate_text;

const STATEMENT_CHARS_MAX: usize = 1_000;

pub(super) fn statement_start(statement: &str) -> Arc<str> {
    String::from_iter(statement.chars().take(STATEMENT_CHARS_MAX)).into()
}

/// The first few tables of a statement of SQL, without their quotes. This is no parser: instrumentations
/// cut statements and mask their values.
pub(super) fn table_names(statement: &str) -> Vec<Arc<str>> {
    let is_any =
        |word: &str, list: &str| list.split(' ').any(|known| known.eq_ignore_ascii_case(word));
    // Every other part is a string.
    let code = statement.split('\'').step_by(2);
    let words = Vec::from_iter(code.flat_map(str::split_whitespace));
    let mut tables: Vec<Arc<str>> = Vec::new();
    if !words.iter().any(|word| is_any(word, "select insert update delete merge lock truncate")) {
        return tables;
    }
    for (at, pair) in words.windows(2).enumerate() {
        let before = at.checked_sub(1).map_or("", |before| words[before]);
        // As in `FOR UPDATE OF`, `IS DISTINCT FROM` and `EXTRACT(year FROM`.
        let is_other_use = is_any(before, "for do key distinct")
            || (before.contains('(') && !before.contains(')'));
        let end = pair[1].find(['(', ')', ',', ';']).unwrap_or(pair[1].len());
        let name = pair[1][..end].replace(['"', '`', '[', ']'], "");
        let is_function = pair[1][end..].starts_with('(') && !is_any(pair[0], "into");
        if is_any(pair[0], "from join into update table")
            && !is_other_use
            && !is_function
            && name.starts_with(|first: char| first.is_alphabetic() || first == '_')
            && !is_any(&name, "lateral only set")
            && tables.len() < 8
            && tables.iter().all(|known| **known != *name)
        {
            tables.push(truncate_text(&name).into());
        }
    }
    tables
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_found_in_any_dialect() {
        for (statement, expected) in [
            (
                r#"insert into "orders" ("id") values ($1) on conflict do update set a = 1"#,
                "orders",
            ),
            ("INSERT INTO shop.orders(id) VALUES (?)", "shop.orders"),
            ("UPDATE `stock` SET n = n - 1 WHERE note = 'sent from home'", "stock"),
            ("SELECT count(*) FROM [a] JOIN b ON a.id = b.id FOR UPDATE OF a", "a b"),
            ("SELECT EXTRACT(year FROM born) FROM (SELECT born FROM users) u", "users"),
            ("SELECT pg_advisory_xact_lock(1)", ""),
            ("SELECT * FROM unnest($1)", ""),
            ("GET from cache", ""),
        ] {
            assert_eq!(table_names(statement).join(" "), expected, "{statement}");
        }
    }
}
