//! The declarations that ts-rs derives, as one module.

use std::any::TypeId;
use std::collections::{BTreeMap, BTreeSet};

use ts_rs::{Config, TS, TypeVisitor};

pub(super) struct TypeScriptModule {
    config: Config,
    visited: BTreeSet<TypeId>,
    declarations: BTreeMap<String, String>,
}

impl TypeScriptModule {
    pub(super) fn new() -> TypeScriptModule {
        // `JSON.parse` returns no `bigint`.
        let config = Config::new().with_large_int("number");
        TypeScriptModule { config, visited: BTreeSet::new(), declarations: BTreeMap::new() }
    }

    pub(super) fn add<T: TS + 'static>(&mut self) {
        self.visit::<T>();
    }

    pub(super) fn render(self) -> String {
        let declarations = Vec::from_iter(self.declarations.into_values()).join("\n");
        format!("// Written by `make generate` from libs/base/api. Do not edit.\n\n{declarations}")
    }
}

impl TypeVisitor for TypeScriptModule {
    fn visit<T: TS + 'static + ?Sized>(&mut self) {
        // Built-in types have no path.
        if T::output_path().is_none() || !self.visited.insert(TypeId::of::<T>()) {
            return;
        }
        let name = T::ident(&self.config);
        let text = format!("{}export {}", T::docs().unwrap_or_default(), T::decl(&self.config));
        let text = text.lines().flat_map(|line| [line.trim_end(), "\n"]).collect();
        assert!(
            self.declarations.insert(name.clone(), text).is_none(),
            "two types are named {name}"
        );
        T::visit_dependencies(self);
    }
}
