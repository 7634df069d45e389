//! Typed batches bring spans to a table unchanged, in fewer bytes than OTLP.

use bytes::Bytes;
use clew_block::{DefinitionSet, SpanBatch, SpanTable, TypeStore, TypeTable};
use clew_model::otlp::view::messages;
use clew_test_features::sampled_cases;
use proptest::collection::vec;
use proptest::prelude::*;

use crate::golden::repeated_batches;
use crate::round_trip::{OPTIONS, build_table, flush};
use crate::spans::{
    AttributeValue, Batch, TestSpan, bare_traces_data, batches, bytes_field, traces_data,
};
use crate::types::{request, shop_span, spans_that_repeat_nothing};

/// A sender whose receiver keeps all definitions.
struct Sender {
    table: TypeTable,
    received: DefinitionSet,
}

impl Sender {
    fn new(id: u64) -> Sender {
        Sender { table: TypeTable::new(id, id), received: DefinitionSet::default() }
    }

    fn send(&mut self, traces_data: &[u8]) -> Vec<u8> {
        let encoded = self.table.encode_otlp(traces_data, &self.received).unwrap();
        encoded.definitions.iter().for_each(|number| self.received.insert(*number));
        encoded.compress().unwrap()
    }
}

/// The table that gets the buffers from two senders in turn.
pub(crate) fn build_typed_table(buffers: &[Bytes]) -> SpanTable {
    let (mut senders, mut store) = ([1, 2].map(Sender::new), TypeStore::new(3));
    let mut table = SpanTable::new(42);
    for (at, buffer) in buffers.iter().enumerate() {
        let decoded = store.decode(&senders[at % 2].send(buffer)).unwrap();
        assert_eq!(table.push_batch(&SpanBatch::from_typed(&decoded)).unwrap().rejected, 0);
    }
    table
}

fn assert_arrives(buffers: &[Bytes]) {
    let (typed, plain) = (build_typed_table(buffers), build_table(buffers));
    assert_eq!(typed.row_count(), plain.row_count());
    for row in 0..plain.row_count() {
        let [typed, plain] = [&typed, &plain].map(|table| table.span(row).unwrap());
        assert_eq!(
            (typed.bytes, typed.resource, typed.scope),
            (plain.bytes, plain.resource, plain.scope)
        );
    }
    assert!(flush(&typed, &OPTIONS) == flush(&plain, &OPTIONS));
}

/// The spans of a request with one resource and scope, in batches of 170.
fn split(request: &[u8]) -> Vec<Bytes> {
    let first = |bytes, number| messages(bytes, number).next().unwrap().unwrap();
    let spans =
        Vec::from_iter(messages(first(first(request, 1), 2), 2).map(|it| it.unwrap().to_vec()));
    spans.chunks(170).map(bare_traces_data).collect()
}

/// The size of batches as typed ones, and as compressed OTLP.
fn sizes(batches: &[Bytes]) -> (usize, usize) {
    let mut sender = Sender::new(1);
    let otlp = batches.iter().map(|batch| zstd::bulk::compress(batch, 1).unwrap().len());
    (batches.iter().map(|batch| sender.send(batch).len()).sum(), otlp.sum())
}

fn fingerprints(store: &mut TypeStore, stored: &[u8]) -> Vec<u128> {
    let (decoded, mut all) = (store.decode(stored).unwrap(), Vec::new());
    SpanBatch::from_typed(&decoded).remove_by_fingerprint(5, "tenant", |fingerprint| {
        all.push(fingerprint);
        false
    });
    all
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(256)))]

    #[test]
    fn any_spans_arrive_as_they_were_sent(batches in batches(), times in 1..5usize) {
        // Values that come again become constants.
        let again = batches.iter().cycle().take(times * batches.len());
        assert_arrives(&Vec::from_iter(again.map(|batch| traces_data(std::slice::from_ref(batch)))));
    }

    #[test]
    fn texts_that_look_like_ids_arrive(
        texts in vec(prop_oneof![
            "[0-9a-f]{0,70}",
            "[0-9a-fA-Fg-]{8}",
            "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{11}[0-9a-fA-]",
            "[0-9a-f]{8}-[0-9a-f-]{27}",
        ], 1..8),
    ) {
        let attributes = |text: &String| vec![("id".to_owned(), AttributeValue::Text(text.clone()))];
        let span = |text| TestSpan { start: 1, attributes: attributes(text), ..TestSpan::default() };
        let spans = texts.iter().chain(&texts).map(span).collect();
        assert_arrives(&[traces_data(&[Batch { spans, ..Batch::default() }])]);
    }

    #[test]
    fn fingerprints_tell_spans_apart_whatever_their_senders_have_learned(batches in batches(), others in batches()) {
        let (request, mut store) = (traces_data(&batches), TypeStore::new(3));
        let [mut fresh, mut taught] = [1, 2].map(Sender::new);
        fingerprints(&mut store, &taught.send(&traces_data(&others)));
        let expected = fingerprints(&mut store, &fresh.send(&request));
        for _ in 0..4 {
            prop_assert_eq!(&fingerprints(&mut store, &taught.send(&request)), &expected);
        }
        let table = build_table(&[request]);
        let spans = Vec::from_iter((0..table.row_count()).map(|row| table.span(row).unwrap()));
        for (a, b) in (0..spans.len()).flat_map(|a| (0..a).map(move |b| (a, b))) {
            let [one, other] = [&spans[a], &spans[b]].map(|it| (&it.bytes, &it.resource, &it.scope));
            prop_assert_eq!(expected[a] == expected[b], one == other);
        }
    }

    #[test]
    fn damage_is_noticed_and_a_forged_batch_is_harmless(
        batches in batches(),
        at: prop::sample::Index,
        change in 1u8..,
    ) {
        let mut stored = Sender::new(1).send(&traces_data(&batches));
        *at.get_mut(&mut stored) ^= change;
        prop_assert!(TypeStore::new(3).decode(&stored).is_err());
        let (content, checksum) = stored.split_last_chunk_mut().unwrap();
        *checksum = crc32c::crc32c(content).to_le_bytes();
        if let Ok(decoded) = TypeStore::new(3).decode(&stored) {
            let mut table = SpanTable::new(1);
            let pushed = table.push_batch(&SpanBatch::from_typed(&decoded)).unwrap();
            prop_assert!(pushed.rows.into_iter().all(|row| table.trace_of_row(row).is_some()));
        }
    }
}

#[test]
fn a_batch_needs_the_definitions_that_it_leaves_out() {
    let (mut sender, batch) = (Sender::new(1), request(20, shop_span));
    let stored = [(); 2].map(|()| sender.send(&batch));
    let mut store = TypeStore::new(3);
    assert!(store.decode(&stored[1]).is_err());
    for stored in &stored {
        assert_eq!(store.decode(stored).unwrap().to_otlp().unwrap(), batch);
    }
}

#[test]
fn spans_that_repeat_take_far_fewer_bytes() {
    let batches = split(&request(10_000, shop_span));
    let (typed, otlp) = sizes(&batches);
    assert!(100 * typed < 90 * otlp, "{typed} bytes against {otlp}");
    assert_arrives(&batches);
}

#[test]
fn spans_that_repeat_nothing_take_hardly_more_bytes() {
    for (case, spans, describe) in spans_that_repeat_nothing() {
        let (typed, otlp) = sizes(&split(&request(spans, describe)));
        assert!(100 * typed < 120 * otlp, "{case}: {typed} bytes against {otlp}");
    }
}

/// A log outlives an upgrade. If the compressor changes its bytes, the file stays.
#[test]
fn batches_of_feature_level_9_are_read() {
    let text = |key: &str, text: String| (key.to_owned(), AttributeValue::Text(text));
    let mut batches = repeated_batches();
    for (at, span) in (0u32..).zip(batches.iter_mut().flat_map(|batch| &mut batch.spans)) {
        span.attributes.extend([
            text("hex", format!("{:08x}", at / 2)),
            text("uuid", format!("{at:08x}-0123-4567-89ab-cdef01234567")),
            ("double".to_owned(), AttributeValue::Double(f64::from(at) / 3.0)),
        ]);
    }
    let requests = Vec::from_iter(batches.chunks(3).map(traces_data));
    let (mut sender, mut store) = (Sender::new(1), TypeStore::new(3));
    let written = requests.iter().flat_map(|request| bytes_field(1, &sender.send(request)));
    std::fs::write(concat!(env!("CARGO_TARGET_TMPDIR"), "/typed.batches"), Vec::from_iter(written))
        .unwrap();
    let stored = messages(include_bytes!("../golden/typed.batches"), 1);
    let read =
        stored.map(|stored| store.decode(stored.unwrap()).unwrap().to_otlp().unwrap().into());
    assert!(
        flush(&build_table(&Vec::from_iter(read)), &OPTIONS)
            == flush(&build_table(&requests), &OPTIONS)
    );
}
