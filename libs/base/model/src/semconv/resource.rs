//! What a resource says about a service: its name, environment, version and host.

use super::{AttributeList, to_text};
use crate::otlp::view::{array_elements, resource_attributes};
use crate::otlp::{AnyValueView, SpanView};

pub const SERVICE_NAME: &str = "service.name";
pub const SERVICE_NAMESPACE: &str = "service.namespace";
pub const SERVICE_VERSION: &str = "service.version";

/// Rollups store these as dimensions, so a further one needs new
/// [`CountingRules`](super::CountingRules).
pub const ENVIRONMENT_ATTRIBUTES: [&str; 2] =
    ["deployment.environment.name", "deployment.environment"];

const ISTIO_REVISION: &str = "istio.canonical_revision";

pub const VERSION_ATTRIBUTES: &[VersionAttribute] = &[
    VersionAttribute::SERVICE_VERSION,
    VersionAttribute::Plain("container.image.tag"),
    VersionAttribute::Plain("container.image.tags"),
    VersionAttribute::Image("container.image.name"),
    VersionAttribute::Plain(ISTIO_REVISION),
    VersionAttribute::SpanTag(SERVICE_VERSION),
    VersionAttribute::SpanTag(ISTIO_REVISION),
];

/// The attributes that tell the clock of a resource from others, the most readable first.
pub const HOST_ATTRIBUTES: &[&str] = &[
    "host.name",
    "k8s.node.name",
    "host.id",
    "k8s.pod.name",
    "service.instance.id",
    "container.id",
    "ip",
];

/// An attribute that tells the version of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VersionAttribute {
    /// Its value is the version, or a list of tags.
    Plain(&'static str),
    /// Its value names an image, whose tag is the version.
    Image(&'static str),
    /// It is on the span instead of the resource, which Zipkin's format does not have.
    SpanTag(&'static str),
}

impl VersionAttribute {
    pub const SERVICE_VERSION: VersionAttribute = VersionAttribute::Plain(SERVICE_VERSION);

    /// The name without its scope.
    pub const fn name(self) -> &'static str {
        let (VersionAttribute::Plain(name)
        | VersionAttribute::Image(name)
        | VersionAttribute::SpanTag(name)) = self;
        name
    }

    /// The name in TraceQL.
    pub fn field(self) -> String {
        match self {
            VersionAttribute::SpanTag(name) => format!("span.{name}"),
            _ => format!("resource.{}", self.name()),
        }
    }

    /// The version in a value of this attribute, which is given as its elements.
    pub fn parse_version(self, elements: &[impl AsRef<str>]) -> Option<&str> {
        // Of several tags, `latest` and `2` move from image to image, and `2.3.1` does not.
        let precision = |tag: &str| (tag.contains(|c: char| c.is_ascii_digit()), tag.len());
        let value = elements.iter().map(AsRef::as_ref).max_by_key(|tag| (precision(tag), *tag))?;
        let version = match self {
            VersionAttribute::Plain(_) | VersionAttribute::SpanTag(_) => value,
            // In `registry:5000/shop/cart:2.3@sha256:…`, the other colons do not start a tag.
            VersionAttribute::Image(_) => {
                value.split('@').next()?.rsplit('/').next()?.split_once(':')?.1
            }
        };
        (!version.is_empty()).then_some(version)
    }
}

/// The attributes of a resource. If a key is repeated, the first one counts.
#[derive(Debug)]
pub struct ResourceAttributes<'a>(AttributeList<'a>);

impl<'a> ResourceAttributes<'a> {
    /// Reads an encoded `Resource`, without its damaged attributes.
    pub fn read(resource: &'a [u8]) -> ResourceAttributes<'a> {
        ResourceAttributes(AttributeList::new(resource_attributes(resource).filter(Result::is_ok)))
    }

    pub fn get(&self, name: &str) -> Option<AnyValueView<'a>> {
        self.0.get(name)
    }

    /// Empty if the resource names none.
    pub fn service(&self) -> &'a str {
        self.0.first_string(&[SERVICE_NAME]).unwrap_or_default()
    }

    /// Empty if the resource names none.
    pub fn namespace(&self) -> &'a str {
        self.0.first_string(&[SERVICE_NAMESPACE]).unwrap_or_default()
    }

    pub fn environment(&self) -> Option<&'a str> {
        self.0.first_string(&ENVIRONMENT_ATTRIBUTES)
    }

    /// The host, or else the pod or the instance.
    pub fn host(&self) -> Option<&'a str> {
        self.0.first_string(HOST_ATTRIBUTES)
    }

    pub fn version(&self) -> Option<String> {
        self.version_with(&AttributeList::default())
    }

    fn version_with(&self, tags: &AttributeList<'a>) -> Option<String> {
        VERSION_ATTRIBUTES.iter().find_map(|attribute| {
            let list =
                if matches!(attribute, VersionAttribute::SpanTag(_)) { tags } else { &self.0 };
            let elements = match list.get(attribute.name())? {
                AnyValueView::Array(array) => {
                    array_elements(array).map_while(Result::ok).filter_map(to_text).collect()
                }
                value => Vec::from_iter(to_text(value)),
            };
            attribute.parse_version(&elements).map(str::to_owned)
        })
    }
}

/// The version of the service that reported a span.
pub fn version<'a>(resource: &ResourceAttributes<'a>, span: &SpanView<'a>) -> Option<String> {
    resource.version_with(&AttributeList::new(span.attributes()))
}
