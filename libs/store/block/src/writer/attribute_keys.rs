//! Tells which attributes the spans and records of a block have so far.

use clew_model::otlp::view::resource_attributes;
use clew_rollup::AttributeOwner;
use hashbrown::HashSet;

use super::BlockWriter;
use crate::term::KeyScope;

/// The keys of the attributes in a block that is being written.
pub struct AttributeKeys<'a> {
    writer: &'a BlockWriter,
    of_resources: HashSet<&'a str>,
}

impl BlockWriter {
    pub fn attribute_keys(&self) -> AttributeKeys<'_> {
        let writers = [Some(self), self.logs()].into_iter().flatten();
        let resources = writers.flat_map(|writer| writer.assembler.resources());
        let pairs = resources.flat_map(|it| resource_attributes(&it.bytes).map_while(Result::ok));
        AttributeKeys { writer: self, of_resources: pairs.map(|pair| pair.key).collect() }
    }

    fn has_key(&self, scope: KeyScope, key: &str) -> bool {
        let found = self.terms.find_key(scope, key.as_bytes());
        found.and_then(|at| self.terms.keys().get(at as usize)).is_some_and(|entry| entry.rows > 0)
    }
}

impl AttributeKeys<'_> {
    pub fn contains(&self, owner: AttributeOwner, key: &str) -> bool {
        let writer = self.writer;
        match owner {
            AttributeOwner::Resource => self.of_resources.contains(key),
            AttributeOwner::Span => writer.has_key(KeyScope::Span, key),
            AttributeOwner::Event => writer.has_key(KeyScope::Event, key),
            AttributeOwner::Link => writer.has_key(KeyScope::Link, key),
            AttributeOwner::Log => {
                writer.logs().is_some_and(|logs| logs.has_key(KeyScope::Event, key))
            }
        }
    }
}
