//! From the parser's events to values.

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use libyaml_safer::{Event, EventData, Parser, STR_TAG, ScalarStyle};

use super::{DuplicateKey, YamlDocument, YamlError, YamlNode, YamlValue, hints};

/// Values nested deeper are refused, also through aliases: everything that reads them recurses.
const DEPTH_MAX: usize = 64;

/// The memory of a value in addition to its text, roughly.
const NODE_BYTES: usize = 64;

/// `bytes_max` limits the memory of all values with their aliases resolved: a few lines can stand
/// for billions of values.
pub(super) fn parse_documents(
    text: &str,
    bytes_max: usize,
) -> Result<Vec<YamlDocument>, YamlError> {
    // The parser relies on the end of the last line.
    let text = &format!("{text}\n");
    let mut parser = Parser::new();
    parser.set_input(text.as_bytes());
    let mut builder = YamlTreeBuilder {
        text,
        parser,
        line: 1,
        anchors: HashMap::new(),
        repeated: Vec::new(),
        bytes_left: bytes_max,
    };
    let mut documents = Vec::new();
    loop {
        match builder.next()?.data {
            EventData::StreamEnd => return Ok(documents),
            EventData::DocumentStart { .. } => {
                let first = builder.next()?;
                let root = builder.build_node(first, 0)?;
                let repeated = std::mem::take(&mut builder.repeated);
                documents.push(YamlDocument { root, repeated });
                builder.anchors.clear();
            }
            _ => {}
        }
    }
}

struct YamlTreeBuilder<'a> {
    text: &'a str,
    parser: Parser<&'a [u8]>,
    /// The line of the last event.
    line: usize,
    /// Anchored values, and the cost of expanding each.
    anchors: HashMap<String, (YamlNode, ExpansionCost)>,
    repeated: Vec<DuplicateKey>,
    bytes_left: usize,
}

impl YamlTreeBuilder<'_> {
    fn next(&mut self) -> Result<Event, YamlError> {
        // The parser panics on some tags, such as that in `[!a, b]`.
        let parsed = catch_unwind(AssertUnwindSafe(|| self.parser.parse())).map_err(|_| {
            YamlError::new(
                self.line,
                "cannot read what follows: put quotes around a value with `!`",
            )
        })?;
        let event = parsed.map_err(|error| hints::explain(self.text, &error))?;
        self.line = hints::line_number(&event.start_mark);
        Ok(event)
    }

    fn build_node(&mut self, event: Event, depth: usize) -> Result<YamlNode, YamlError> {
        let line = hints::line_number(&event.start_mark);
        // A `%TAG` directive makes a long tag of a short one, just as an alias does.
        self.take(NODE_BYTES + tag_len(&event.data), line)?;
        check_depth(depth, line)?;
        let (content, anchor) = match event.data {
            EventData::Scalar { anchor, tag, value, style, .. } => {
                self.take(value.len(), line)?;
                let is_text = is_text(tag.as_deref(), line)? || style != ScalarStyle::Plain;
                let is_null = !is_text && matches!(&*value, "" | "~" | "null" | "Null" | "NULL");
                (if is_null { YamlValue::Null } else { YamlValue::Text(value) }, anchor)
            }
            EventData::SequenceStart { anchor, tag, .. } => {
                is_text(tag.as_deref(), line)?;
                let mut items = Vec::new();
                loop {
                    let next = self.next()?;
                    if next.data == EventData::SequenceEnd {
                        break;
                    }
                    items.push(self.build_node(next, depth + 1)?);
                }
                (YamlValue::List(items), anchor)
            }
            EventData::MappingStart { anchor, tag, .. } => {
                is_text(tag.as_deref(), line)?;
                (YamlValue::Map(self.build_mapping(depth)?), anchor)
            }
            EventData::Alias { anchor } => return self.expand_alias(&anchor, depth, line),
            _ => (YamlValue::Null, None),
        };
        let node = YamlNode { line, content };
        if let Some(anchor) = anchor {
            // The copy counts, too: with nested anchors, there is one for each level.
            let size = ExpansionCost::measure(&node);
            self.take(size.bytes, line)?;
            self.anchors.insert(anchor, (node.clone(), size));
        }
        Ok(node)
    }

    fn take(&mut self, bytes: usize, line: usize) -> Result<(), YamlError> {
        self.bytes_left = self.bytes_left.checked_sub(bytes).ok_or_else(|| too_large(line))?;
        Ok(())
    }

    fn expand_alias(
        &mut self,
        anchor: &str,
        depth: usize,
        line: usize,
    ) -> Result<YamlNode, YamlError> {
        let Some((node, size)) = self.anchors.get(anchor) else {
            return Err(YamlError::new(
                line,
                format!("`*{anchor}` has no value `&{anchor}` before it"),
            ));
        };
        check_depth(depth + size.height, line)?;
        self.bytes_left = self.bytes_left.checked_sub(size.bytes).ok_or_else(|| too_large(line))?;
        Ok(YamlNode { line, content: node.content.clone() })
    }

    fn build_mapping(&mut self, depth: usize) -> Result<Vec<(String, YamlNode)>, YamlError> {
        let mut entries = MappingEntries::default();
        let mut merged = Vec::new();
        loop {
            let event = self.next()?;
            if event.data == EventData::MappingEnd {
                break;
            }
            let line = hints::line_number(&event.start_mark);
            let is_merge = is_merge(&event.data);
            let key = match self.build_node(event, depth + 1)?.content {
                YamlValue::Text(key) => key,
                YamlValue::Null => "null".to_owned(),
                YamlValue::List(_) | YamlValue::Map(_) => {
                    return Err(YamlError::new(line, hints::NOT_A_KEY));
                }
            };
            hints::check_key(&key, line)?;
            let first = self.next()?;
            let value = self.build_node(first, depth + 1)?;
            if is_merge {
                merged.extend(merge_key_entries(value)?);
            } else if let Some(first) = entries.put(key.clone(), line, value) {
                self.repeated.push(DuplicateKey { key, first, second: line });
            }
        }
        for (key, value) in merged {
            entries.put_if_absent(key, value);
        }
        Ok(entries.all)
    }
}

/// What a copy of a value costs.
#[derive(Clone, Copy)]
struct ExpansionCost {
    bytes: usize,
    /// Levels of values inside it.
    height: usize,
}

impl ExpansionCost {
    fn measure(node: &YamlNode) -> ExpansionCost {
        let empty = ExpansionCost { bytes: NODE_BYTES, height: 0 };
        match &node.content {
            YamlValue::Null => empty,
            YamlValue::Text(text) => ExpansionCost { bytes: NODE_BYTES + text.len(), ..empty },
            YamlValue::List(items) => {
                items.iter().fold(empty, |size, item| size.add_child("", item))
            }
            YamlValue::Map(entries) => {
                entries.iter().fold(empty, |size, (key, value)| size.add_child(key, value))
            }
        }
    }

    fn add_child(self, key: &str, child: &YamlNode) -> ExpansionCost {
        let ExpansionCost { bytes, height } = ExpansionCost::measure(child);
        ExpansionCost { bytes: self.bytes + key.len() + bytes, height: self.height.max(height + 1) }
    }
}

fn check_depth(depth: usize, line: usize) -> Result<(), YamlError> {
    if depth > DEPTH_MAX {
        return Err(YamlError::new(line, format!("nested more than {DEPTH_MAX} levels deep")));
    }
    Ok(())
}

fn too_large(line: usize) -> YamlError {
    YamlError::new(line, "the document is too large with its aliases resolved")
}

fn tag_len(event: &EventData) -> usize {
    match event {
        EventData::Scalar { tag, .. }
        | EventData::SequenceStart { tag, .. }
        | EventData::MappingStart { tag, .. } => tag.as_ref().map_or(0, String::len),
        _ => 0,
    }
}

/// Whether the event is the merge key `<<`.
fn is_merge(event: &EventData) -> bool {
    matches!(event, EventData::Scalar { value, style: ScalarStyle::Plain, .. } if value == "<<")
}

/// The entries of a mapping, each key once.
#[derive(Default)]
struct MappingEntries {
    all: Vec<(String, YamlNode)>,
    /// Where in `all` a key is, and its line.
    positions: HashMap<String, (usize, usize)>,
}

impl MappingEntries {
    /// Sets a key. Returns the line of an earlier one that this replaces.
    fn put(&mut self, key: String, line: usize, value: YamlNode) -> Option<usize> {
        match self.positions.get_mut(&key) {
            Some((slot, known)) => {
                self.all[*slot].1 = value;
                Some(std::mem::replace(known, line))
            }
            None => {
                self.positions.insert(key.clone(), (self.all.len(), line));
                self.all.push((key, value));
                None
            }
        }
    }

    fn put_if_absent(&mut self, key: String, value: YamlNode) {
        if !self.positions.contains_key(&key) {
            self.put(key, value.line, value);
        }
    }
}

/// The entries that `<<` adds: those of one mapping, or of several, the first of which count most.
fn merge_key_entries(value: YamlNode) -> Result<Vec<(String, YamlNode)>, YamlError> {
    let line = value.line;
    match value.content {
        YamlValue::Map(entries) => Ok(entries),
        YamlValue::Null => Ok(Vec::new()),
        YamlValue::List(items)
            if items.iter().all(|item| matches!(item.content, YamlValue::Map(_))) =>
        {
            let all = items.into_iter().map(merge_key_entries).collect::<Result<Vec<_>, _>>()?;
            Ok(all.into_iter().flatten().collect())
        }
        _ => Err(YamlError::new(line, "`<<` takes a mapping or a list of mappings")),
    }
}

/// Whether a tag makes the value a text, whatever it looks like.
fn is_text(tag: Option<&str>, line: usize) -> Result<bool, YamlError> {
    match tag {
        None => Ok(false),
        Some("!" | STR_TAG) => Ok(true),
        Some(tag) if tag.starts_with("tag:yaml.org,") => Ok(false),
        Some(tag) => {
            let message = format!("the tag {tag} is not supported: write the value itself");
            Err(YamlError::new(line, message))
        }
    }
}
