//! Long texts for the workload: SQL statements with literals, and the messages of calls to an LLM.
//!
//! They are added to a finished trace from a random stream of their own, so everything else stays
//! as it is without them.

use super::rng::WorkloadRng;
use super::span::{GeneratedSpan, GeneratedTrace, GeneratedValue};
use super::topology::uuid;
use super::vocabulary::NOUNS;

/// Per mille of the `SELECT` statements that become long.
const LONG_STATEMENTS_PER_MILLE: u64 = 200;
/// Per mille of the calls to external services that go to an LLM.
const LLM_CALLS_PER_MILLE: u64 = 500;
/// The number of different words in prose.
const VOCABULARY_SIZE: f64 = 100_000.0;
/// The number of different system prompts.
const SYSTEM_PROMPTS: u64 = 5;

/// The most frequent words of prose. The others are made of [`SYLLABLES`].
const FREQUENT_WORDS: [&str; 48] = [
    "the", "of", "and", "to", "a", "in", "is", "that", "for", "it", "with", "was", "as", "on",
    "you", "not", "this", "be", "have", "from", "or", "by", "my", "but", "what", "when", "please",
    "order", "customer", "would", "there", "about", "which", "delivery", "answer", "because",
    "should", "after", "account", "could", "before", "parcel", "price", "again", "never",
    "question", "address", "week",
];
const SYLLABLES: [&str; 32] = [
    "ba", "cor", "den", "el", "fi", "gan", "ho", "ist", "ju", "kel", "lo", "men", "na", "or",
    "pre", "ri", "sa", "tion", "un", "ver", "wi", "al", "bre", "co", "dis", "ent", "ly", "ma",
    "ner", "po", "ste", "tu",
];

/// Lengthens some statements of the trace, and turns some of its external calls into LLM calls.
pub(super) fn add_long_texts(trace: &mut GeneratedTrace<'_>) {
    let seed = trace.id.0.iter().fold(0, |seed, byte| seed << 8 | u64::from(*byte));
    let mut rng = WorkloadRng::new(seed, 0);
    for span in &mut trace.spans {
        if span.attribute("db.operation") == Some(&"SELECT".into()) {
            if rng.chance(LONG_STATEMENTS_PER_MILLE) {
                lengthen_statement(&mut rng, span);
            }
        } else if span.attribute("peer.service").is_some() && rng.chance(LLM_CALLS_PER_MILLE) {
            add_llm_attributes(&mut rng, span);
        }
    }
}

/// Replaces the statement by one with joins and literals, as an ORM writes it.
fn lengthen_statement(rng: &mut WorkloadRng, span: &mut GeneratedSpan<'_>) {
    const COLUMNS: [&str; 8] =
        ["id", "owner", "status", "total", "currency", "region", "created_at", "updated_at"];
    let Some(GeneratedValue::Text(table)) = span.attribute("db.sql.table") else { return };
    let joined: Vec<&str> =
        (0..rng.between(1, 3)).map(|_| NOUNS[rng.skewed(NOUNS.len())]).collect();
    let columns: Vec<String> = (0..=joined.len())
        .flat_map(|alias| COLUMNS.map(|column| format!("t{alias}.{column} AS {column}_{alias}")))
        .collect();
    let joins: String = (1..)
        .zip(&joined)
        .map(|(alias, noun)| format!(" LEFT JOIN {noun} t{alias} ON t{alias}.id = t0.{noun}_id"))
        .collect();
    let ids: Vec<String> =
        (0..rng.between(1, 40)).map(|_| rng.below(100_000_000).to_string()).collect();
    let statement = format!(
        "SELECT {} FROM {table} t0{joins} WHERE t0.owner = '{}' AND t0.id IN ({}) \
         ORDER BY t0.{} DESC LIMIT {}{}",
        columns.join(", "),
        uuid(rng),
        ids.join(", "),
        rng.pick(&COLUMNS),
        rng.pick(&[10, 50, 100]),
        if rng.chance(20) { " FOR UPDATE SKIP LOCKED" } else { "" },
    );
    if let Some((_, value)) = span.attributes.iter_mut().find(|(key, _)| *key == "db.statement") {
        *value = statement.into();
    }
}

/// Adds the attributes of a chat completion. Its prompt starts with one of a few system prompts.
fn add_llm_attributes(rng: &mut WorkloadRng, span: &mut GeneratedSpan<'_>) {
    let system = generate_prose(&mut WorkloadRng::new(0, rng.below(SYSTEM_PROMPTS)), 150);
    let (question_words, answer_words) = (rng.between(100, 700), rng.between(30, 300));
    let question = generate_prose(rng, question_words);
    let answer = generate_prose(rng, answer_words);
    let message = |role: &str, text: &str| {
        format!(r#"{{"role":"{role}","parts":[{{"type":"text","content":"{text}"}}]}}"#)
    };
    let input = format!("[{},{}]", message("system", &system), message("user", &question));
    let output = format!("[{}]", message("assistant", &answer));
    // A token is about four bytes.
    let tokens = |text: &str| GeneratedValue::Int(i64::try_from(text.len() / 4).unwrap_or(0));
    span.attributes.extend([
        ("gen_ai.operation.name", "chat".into()),
        ("gen_ai.request.model", (*rng.pick(&["helpdesk-small", "helpdesk-large"])).into()),
        ("gen_ai.usage.input_tokens", tokens(&input)),
        ("gen_ai.usage.output_tokens", tokens(&output)),
        ("gen_ai.input.messages", input.into()),
        ("gen_ai.output.messages", output.into()),
    ]);
}

/// Sentences with `words` words in all, whose frequencies follow Zipf's law.
fn generate_prose(rng: &mut WorkloadRng, words: u64) -> String {
    let mut text = String::new();
    let mut starts_sentence = true;
    for _ in 0..words {
        let start = text.len();
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a small rank")]
        push_word(&mut text, VOCABULARY_SIZE.powf(rng.unit()) as usize - 1);
        if starts_sentence {
            text[start..=start].make_ascii_uppercase();
        }
        starts_sentence = rng.chance(70);
        text.push_str(match starts_sentence {
            true => ". ",
            false if rng.chance(60) => ", ",
            false => " ",
        });
    }
    format!("{}.", text.trim_end_matches([' ', ',', '.']))
}

/// Appends the word at `rank` in the order of frequency. Rarer words are longer.
fn push_word(text: &mut String, mut rank: usize) {
    if let Some(word) = FREQUENT_WORDS.get(rank) {
        return text.push_str(word);
    }
    while rank > 0 {
        text.push_str(SYLLABLES[rank % SYLLABLES.len()]);
        rank /= SYLLABLES.len();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{DataSet, TraceWave};

    fn text_of<'s>(span: &'s GeneratedSpan<'_>, key: &str) -> Option<&'s str> {
        match span.attribute(key)? {
            GeneratedValue::Text(text) => Some(text),
            _ => None,
        }
    }

    #[test]
    fn only_statements_and_llm_attributes_differ_from_the_default_workload() {
        let (plain, long) =
            (DataSet::reference(640), DataSet { long_texts: true, ..DataSet::reference(640) });
        let topology = plain.topology();
        let (mut statements, mut prompts) = (Vec::new(), Vec::new());
        for number in 0..plain.waves() {
            let [plain, mut long] =
                [&plain, &long].map(|data_set| TraceWave::new(&topology, data_set, number));
            assert_eq!(plain.requests, long.requests);
            let before = plain.traces.iter().flat_map(|trace| &trace.spans);
            for (before, after) in before.zip(long.traces.iter_mut().flat_map(|t| &mut t.spans)) {
                prompts.extend(text_of(after, "gen_ai.input.messages").map(str::to_owned));
                after.attributes.retain(|(key, _)| !key.starts_with("gen_ai."));
                if before != after {
                    statements.push(text_of(after, "db.statement").unwrap().to_owned());
                    let differing = before.attributes.iter().zip(&after.attributes);
                    assert_eq!(differing.filter(|(before, after)| before != after).count(), 1);
                }
            }
        }
        assert!(statements.len() > 100 && prompts.len() > 20);
        assert!(statements.iter().all(|statement| (400..2000).contains(&statement.len())));
        for prompt in &prompts {
            assert!((1000..8000).contains(&prompt.len()), "{}", prompt.len());
            let messages: serde_json::Value = serde_json::from_str(prompt).unwrap();
            assert_eq!(messages[1]["role"], "user");
        }
        let words: BTreeSet<&str> = prompts.iter().flat_map(|text| text.split(' ')).collect();
        assert!(words.len() > 50 * prompts.len(), "{} words", words.len());
    }

    #[test]
    fn ledgers_of_the_default_workload_do_not_name_the_option() {
        let json = serde_json::to_string(&DataSet::reference(10)).unwrap();
        assert!(!json.contains("long_texts"), "{json}");
        assert_eq!(serde_json::from_str::<DataSet>(&json).unwrap(), DataSet::reference(10));
    }
}
