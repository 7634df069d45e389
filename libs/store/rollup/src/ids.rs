//! Rollups remove IDs from the names of operations by the rules of TraceQL's `pattern`.

pub use clew_traceql::ids::{id_pattern, stands_for, stored_pattern, without_ids};

#[cfg(test)]
mod tests {
    use crate::{Rollup, RollupOptions, RollupSpan};

    /// Two requests of different users.
    fn counted(replaces_ids: bool) -> Rollup {
        let mut builder = crate::RollupBuilder::new(crate::RollupSelection::ALL)
            .with_options(RollupOptions { replace_ids: replaces_ids, ..RollupOptions::DEFAULT });
        for name in ["GET /user/8123", "GET /user/77"] {
            let (service, name) = (builder.service("shop 24", ""), builder.operation(name));
            let span =
                RollupSpan { kind: 2, start: 7, nanos: 1000, bytes: 100, ..Default::default() };
            builder.add_trace(&[RollupSpan { service, name, ..span }]);
        }
        builder.take()
    }

    #[test]
    fn it_does_not_matter_when_ids_are_replaced() {
        let (raw, plain) = (counted(false), counted(true));
        let names =
            |rollup: &Rollup| rollup.minutes().map(|(_, series)| series.len()).sum::<usize>();
        assert_eq!((names(&raw), names(&plain)), (8, 5));
        let mut later = raw.clone();
        later.replace_ids();
        assert_eq!(later, plain);
        // A sum has one kind of names, no matter which part had them.
        let mut sums = [raw.clone(), plain.clone()];
        sums[0].merge(plain.clone());
        sums[1].merge(raw.clone());
        assert_eq!(sums[0], sums[1]);
        sums[0].subtract(raw);
        assert_eq!(sums[0], plain);
        let stored = Rollup::decode(&plain.encode(), &crate::RollupSelection::ALL).unwrap();
        assert_eq!((&stored, stored.is_without_ids()), (&plain, true));
    }
}
