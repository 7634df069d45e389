//! Gives plain names to the reasons that programs report as codes, or each in their own words.

/// A reason that an engineer knows what to do about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct KnownReason {
    pub(super) name: String,
    /// The part of the text that gives it away.
    pub(super) marker: String,
}

/// Looks at the type, the code or the message of an error. Other databases have other codes of five
/// digits, so one that the text does not call an SQLSTATE only counts for PostgreSQL.
pub(super) fn find_reason(text: &str, is_postgres: bool) -> Option<KnownReason> {
    let lower = text.to_ascii_lowercase();
    let refusals = ["connrefused", "connection refused", "connectionrefused", "actively refused"];
    if let Some((at, words)) = refusals.iter().find_map(|of| Some((lower.find(of)?, of))) {
        let marker = text[at..at + words.len()].to_owned();
        return Some(KnownReason { name: "connection refused".to_owned(), marker });
    }
    let is_postgres = is_postgres || lower.contains("postgres");
    let mut previous = String::new();
    for word in text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()) {
        let is_code = match &*previous {
            "sqlstate" => true,
            "state" => lower.contains("sql state"),
            "" | "code" => is_postgres,
            _ => false,
        };
        if let Some(name) = sqlstate_name(word).filter(|_| is_code) {
            let name = format!("{name} (SQLSTATE {word})");
            return Some(KnownReason { name, marker: word.to_owned() });
        }
        previous = word.to_ascii_lowercase();
    }
    None
}

/// The name of a common code, or else that of its class. The classes are those of the SQL standard and
/// of PostgreSQL.
fn sqlstate_name(code: &str) -> Option<&'static str> {
    Some(match code {
        _ if code.len() != 5 => return None,
        "08001" => "cannot connect",
        "08004" => "connection rejected",
        "08006" => "connection failure",
        "22001" => "value too long",
        "22003" => "number out of range",
        "22012" => "division by zero",
        "22P02" => "invalid input syntax",
        "23502" => "not-null violation",
        "23503" => "foreign key violation",
        "23505" => "unique violation",
        "23514" => "check violation",
        "25006" => "read-only transaction",
        "25P02" => "transaction already failed",
        "28P01" => "invalid password",
        "40001" => "serialization failure",
        "40P01" => "deadlock",
        "42501" => "insufficient privilege",
        "42601" => "syntax error",
        "42703" | "42S22" => "undefined column",
        "42883" => "undefined function",
        "42P01" | "42S02" => "undefined table",
        "53100" => "disk full",
        "53200" => "out of memory",
        "53300" => "too many connections",
        "55P03" => "lock not available",
        "57014" => "query cancelled",
        "57P01" => "database shut down",
        "57P03" => "cannot connect now",
        _ => match code.get(..2)? {
            "08" => "connection error",
            "0A" => "feature not supported",
            "21" => "cardinality violation",
            "22" => "invalid data",
            "23" => "constraint violation",
            "24" | "34" => "invalid cursor",
            "25" => "invalid transaction state",
            "26" => "unknown prepared statement",
            "28" => "invalid authorization",
            "3D" => "unknown database",
            "3F" => "unknown schema",
            "40" => "transaction rolled back",
            "42" => "invalid query or access",
            "53" => "insufficient resources",
            "54" => "limit exceeded",
            "55" => "object not ready",
            "57" => "operator intervention",
            "58" => "system error",
            "P0" => "error in a procedure",
            "XX" => "internal error",
            _ => return None,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_and_refusals_get_plain_names() {
        let read_only = "read-only transaction (SQLSTATE 25006)";
        for (text, is_postgres, expected) in [
            ("PostgreSQL error of type 'error' occurred (code: 25006)", false, read_only),
            ("ERROR: cannot execute INSERT (SQLSTATE 25006)", false, read_only),
            ("25006", true, read_only),
            ("SQLSTATE[23000]: Duplicate entry", false, "constraint violation (SQLSTATE 23000)"),
            ("connect ECONNREFUSED 10.0.0.7:6379", false, "connection refused"),
            ("finishConnect(..) failed: Connection refused", false, "connection refused"),
            ("25006", false, ""),
            ("payment failed (code: 40001)", false, ""),
            ("order 25006 is missing", true, ""),
            ("SQLSTATE[HY000]: General error", false, ""),
        ] {
            let name = find_reason(text, is_postgres).map(|reason| reason.name);
            assert_eq!(name.unwrap_or_default(), expected, "{text}");
        }
    }
}
