//! Derives parts of `openapi.yaml` and the web UI's types from this crate. The tests compare them
//! with the files in the repository or, for `make generate`, write them.

mod attributes;
mod openapi;
mod typescript;

use schemars::JsonSchema;
use ts_rs::TS;

use self::openapi::OpenApiParts;
use self::typescript::TypeScriptModule;
use crate::ApiQuery;

const OPENAPI: &str = "../../../docs/reference/openapi.yaml";
const TYPESCRIPT: &str = "../../../services/web/src/generated/api.ts";
const ATTRIBUTES: &str = "../../../services/web/src/generated/attributes.ts";

/// Collects the routes and types of all modules.
pub(crate) struct ApiDescription {
    openapi: OpenApiParts,
    typescript: TypeScriptModule,
}

impl ApiDescription {
    fn collect() -> ApiDescription {
        let mut api =
            ApiDescription { openapi: OpenApiParts::new(), typescript: TypeScriptModule::new() };
        for describe in crate::MODULES {
            describe(&mut api);
        }
        api
    }

    /// Adds a route with its parameters and its response.
    pub(crate) fn query<Q>(&mut self, operation_id: &str, tag: &str)
    where
        Q: ApiQuery<Response: JsonSchema + TS> + JsonSchema + TS + 'static,
    {
        self.openapi.add_query::<Q>(operation_id, tag);
        self.typescript.add::<Q>();
        self.body::<Q::Response>();
    }

    /// Adds the body of a request or a response, with all types in it.
    pub(crate) fn body<T: JsonSchema + TS + 'static>(&mut self) {
        self.openapi.add_schema::<T>();
        self.typescript.add::<T>();
    }
}

fn check_or_write(path: &str, generated: &str) {
    if std::fs::read_to_string(path).is_ok_and(|stored| stored == generated) {
        return;
    }
    assert!(std::env::var_os("CLEW_GENERATE").is_some(), "{path} is stale: run `make generate`");
    std::fs::write(path, generated).unwrap();
}

#[test]
fn openapi_is_up_to_date() {
    let stored = std::fs::read_to_string(OPENAPI).unwrap();
    check_or_write(OPENAPI, &ApiDescription::collect().openapi.insert_into(&stored));
}

#[test]
fn typescript_is_up_to_date() {
    check_or_write(TYPESCRIPT, &ApiDescription::collect().typescript.render());
    check_or_write(ATTRIBUTES, &attributes::render());
}
