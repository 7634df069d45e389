//! The parameters `sort`, `order` and `cursor` of a search.
//!
//! A cursor has all that the next page needs, so any querier can continue a search at any time. It
//! grants nothing, so its checksums only have to detect mistakes.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clew_api::params::TimeExpr;
use clew_coordinator::request::SearchRequest;
use clew_engine::{SearchAfter, SearchPage, SortField, SortOrder};
use clew_model::{TraceId, UnixNanos};

use crate::http::error::ApiError;
use crate::http::query_string::QueryParams;

/// Starts every cursor, and names the version of its format.
const CURSOR_PREFIX: &str = "c1_";

/// The values of `sort`. The position of a field is its code in cursors.
const SORT_FIELDS: [(&str, SortField); 4] = [
    ("start", SortField::Start),
    ("duration", SortField::Duration),
    ("spans", SortField::Spans),
    ("span_duration", SortField::SpanDuration),
];

/// Where a search continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct SearchCursor {
    order: SortOrder,
    after: SearchAfter,
    /// The end of the time range, which keeps a relative range from moving between pages.
    range_end: UnixNanos,
    /// The [`fingerprint`] of the search.
    fingerprint: u32,
    /// See [`SearchRequest::searched_after`].
    searched_after: Option<UnixNanos>,
}

/// The page that a request asks for, before it is compared with the rest of the request.
#[derive(Debug, Clone, Copy)]
pub(super) struct PageParams {
    field: Option<SortField>,
    ascending: Option<bool>,
    cursor: Option<SearchCursor>,
}

impl PageParams {
    /// `is_tag` says whether a parameter is a tag of a legacy search instead.
    pub(super) fn parse(
        parameters: &QueryParams,
        is_tag: impl Fn(&str) -> bool,
    ) -> Result<PageParams, ApiError> {
        let get = |name| parameters.get(name).filter(|_| !is_tag(name));
        Ok(PageParams {
            field: get("sort").map(parse_field).transpose()?,
            ascending: get("order").map(parse_direction).transpose()?,
            cursor: get("cursor").map(SearchCursor::decode).transpose()?,
        })
    }

    /// The time that a range with this `end` counts back from: `now`, or that of the first page.
    pub(super) fn first_page_time(&self, end: Option<TimeExpr>, now: UnixNanos) -> UnixNanos {
        match (self.cursor, end) {
            (None, _) => now,
            (Some(cursor), Some(TimeExpr::Ago(age))) => cursor.range_end.saturating_add(age),
            (Some(cursor), _) => cursor.range_end,
        }
    }

    /// See [`SearchRequest::searched_after`].
    pub(super) fn searched_after(&self) -> Option<UnixNanos> {
        self.cursor?.searched_after
    }

    /// The page of `request`, or `None` if it has none of the parameters.
    pub(super) fn resolve(self, request: &SearchRequest) -> Result<Option<SearchPage>, ApiError> {
        let base = self.cursor.map(|cursor| cursor.order).unwrap_or_default();
        let order = SortOrder {
            field: self.field.unwrap_or(base.field),
            ascending: self.ascending.unwrap_or(base.ascending),
        };
        let Some(cursor) = self.cursor else {
            let is_sorted = self.field.is_some() || self.ascending.is_some();
            return Ok(is_sorted.then_some(SearchPage { order, after: None }));
        };
        if cursor.order != order {
            let (field, _) = SORT_FIELDS[field_code(base.field)];
            let direction = if base.ascending { "asc" } else { "desc" };
            return Err(invalid_cursor(&format!(
                "it belongs to a search in another order (sort={field}, order={direction})"
            )));
        }
        if cursor.fingerprint != fingerprint(request) {
            return Err(invalid_cursor(
                "it belongs to another query or time range; repeat the parameters of the first page",
            ));
        }
        Ok(Some(SearchPage { order, after: Some(cursor.after) }))
    }
}

/// Whether a parameter of a legacy search, where other names are tags, selects a page.
pub(super) fn is_page_parameter(name: &str, value: &str) -> bool {
    match name {
        "sort" => parse_field(value).is_ok(),
        "order" => parse_direction(value).is_ok(),
        "cursor" => value.starts_with(CURSOR_PREFIX),
        _ => false,
    }
}

/// The cursor for the page of `request` that starts after this trace.
pub(super) fn encode_cursor(request: &SearchRequest, after: SearchAfter) -> String {
    let cursor = SearchCursor {
        order: request.page.unwrap_or_default().order,
        after,
        range_end: request.range.map_or(UnixNanos(0), |range| range.end),
        fingerprint: fingerprint(request),
        searched_after: request.searched_after,
    };
    cursor.encode()
}

/// The cursor with which `request` goes on after it has run out of time.
pub(super) fn encode_resuming_cursor(request: &SearchRequest, searched_after: UnixNanos) -> String {
    let after =
        SearchAfter { value: searched_after.0.saturating_add(1), id: TraceId([u8::MAX; 16]) };
    encode_cursor(&SearchRequest { searched_after: Some(searched_after), ..request.clone() }, after)
}

fn parse_field(text: &str) -> Result<SortField, ApiError> {
    let known = SORT_FIELDS.iter().find(|(name, _)| text.trim().eq_ignore_ascii_case(name));
    known.map(|(_, field)| *field).ok_or_else(|| {
        let text = text.escape_debug();
        ApiError::bad_request(format!(
            "invalid sort: \"{text}\"; use start, duration or spans for traces, or span_duration"
        ))
    })
}

/// Whether the order is ascending.
fn parse_direction(text: &str) -> Result<bool, ApiError> {
    match text.trim().to_ascii_lowercase().as_str() {
        "asc" | "ascending" => Ok(true),
        "desc" | "descending" => Ok(false),
        _ => {
            let text = text.escape_debug();
            Err(ApiError::bad_request(format!("invalid order: \"{text}\"; use asc or desc")))
        }
    }
}

fn field_code(field: SortField) -> usize {
    SORT_FIELDS.iter().position(|(_, known)| *known == field).unwrap_or_default()
}

/// A checksum of everything that decides which traces match. Limits may change between pages.
fn fingerprint(request: &SearchRequest) -> u32 {
    let (start, end) = request.range.map_or((0, 0), |range| (range.start.0, range.end.0));
    let numbers = [start, end, request.min_duration_nanos, request.max_duration_nanos];
    let tags = request.tags.iter().flat_map(|(key, value)| [key.as_str(), value.as_str()]);
    let sum = crc32c::crc32c(numbers.map(u64::to_be_bytes).as_flattened());
    [request.query.text().trim()].into_iter().chain(tags).fold(sum, |sum, text| {
        let sum = crc32c::crc32c_append(sum, &(text.len() as u64).to_be_bytes());
        crc32c::crc32c_append(sum, text.as_bytes())
    })
}

fn invalid_cursor(cause: &str) -> ApiError {
    ApiError::bad_request(format!("invalid cursor: {cause}"))
}

impl SearchCursor {
    fn encode(&self) -> String {
        let field = u8::try_from(field_code(self.order.field)).unwrap_or_default();
        let mut bytes = vec![field, u8::from(self.order.ascending)];
        bytes.extend(self.after.value.to_be_bytes());
        bytes.extend(self.after.id.0);
        bytes.extend(self.range_end.0.to_be_bytes());
        bytes.extend(self.fingerprint.to_be_bytes());
        bytes.extend(self.searched_after.iter().flat_map(|time| time.0.to_be_bytes()));
        bytes.extend(crc32c::crc32c(&bytes).to_be_bytes());
        format!("{CURSOR_PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes))
    }

    fn decode(text: &str) -> Result<SearchCursor, ApiError> {
        let encoded = text.trim().strip_prefix(CURSOR_PREFIX);
        let bytes = encoded.and_then(|encoded| URL_SAFE_NO_PAD.decode(encoded).ok());
        bytes.as_deref().and_then(SearchCursor::from_bytes).ok_or_else(|| {
            invalid_cursor("it is damaged; pass nextCursor of the previous page unchanged")
        })
    }

    fn from_bytes(bytes: &[u8]) -> Option<SearchCursor> {
        let (content, checksum) = bytes.split_last_chunk()?;
        if crc32c::crc32c(content) != u32::from_be_bytes(*checksum) {
            return None;
        }
        let ([field, ascending], rest) = content.split_first_chunk()?;
        let (value, rest) = rest.split_first_chunk()?;
        let (id, rest) = rest.split_first_chunk()?;
        let (range_end, rest) = rest.split_first_chunk()?;
        let (fingerprint, rest) = rest.split_first_chunk()?;
        let searched_after = match rest {
            [] => None,
            time => Some(UnixNanos(u64::from_be_bytes(time.try_into().ok()?))),
        };
        let (_, field) = *SORT_FIELDS.get(usize::from(*field))?;
        Some(SearchCursor {
            order: SortOrder { field, ascending: *ascending != 0 },
            after: SearchAfter { value: u64::from_be_bytes(*value), id: TraceId(*id) },
            range_end: UnixNanos(u64::from_be_bytes(*range_end)),
            fingerprint: u32::from_be_bytes(*fingerprint),
            searched_after,
        })
    }
}
