//! YAML, and the SLOs that are read from it.

use clew_config::yaml::{self, YamlNode, YamlValue};

use crate::seeds::from_texts;

pub(crate) fn check(data: &[u8]) {
    let Ok(text) = clew_config::read_text(data) else { return };
    let Ok(documents) = yaml::read_all(&text) else { return };
    documents.iter().for_each(|document| check_node(&document.root, 0));
    let values = Vec::from_iter(documents.iter().map(|document| document.root.to_json()));
    let _ = clew_slo::read_files(std::slice::from_ref(&values), true);
    if let Some(first) = values.first() {
        let _ = clew_slo::read_one("name", first);
    }
}

fn check_node(node: &YamlNode, depth: usize) {
    assert!(depth <= 64, "line {} is nested too deeply", node.line);
    match &node.content {
        YamlValue::Null => {}
        YamlValue::Text(text) => {
            let _ = (yaml::as_bool(text), yaml::as_number(text));
        }
        YamlValue::List(items) => items.iter().for_each(|item| check_node(item, depth + 1)),
        YamlValue::Map(entries) => {
            entries.iter().for_each(|(_, value)| check_node(value, depth + 1))
        }
    }
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let (open, close) = ("[".repeat(30), "]".repeat(30));
    from_texts(&[
        "base: &base {a: 1h30m, b: [5e5, 'x''y', \"\\u00e9\\n\"]}\nmore: {<<: [*base], c: 1.5GiB}\n",
        "%YAML 1.1\n%TAG !t! tag:yaml.org,2002:\n---\n? !t!str a\n: |+2\n   b\n\nc: >-\n  d\n...\n---\n- ~ # e\n",
        "slos:\n- name: shop\n  service: shop\n  target: 99.9%\n  faster_than: 300ms\n  window: 30d\n",
        "apiVersion: openslo/v1\nkind: SLO\nmetadata: {name: a}\nspec:\n  service: a\n  objectives: [{target: 0.9}]\n",
        &format!("a: &a {open}x{close}\nb: &b {open}*a{close}\nc: [*b]\n"),
    ])
}
