//! Counters that store their value only at the times that a query needs.

use std::ops::Range;

use crate::grid::EvalGrid;

/// Distinct times in milliseconds, in ascending order. There is a cell between any two of them.
#[derive(Debug, Default)]
pub(crate) struct TimePartition {
    edges: Vec<i64>,
}

/// The cells that a period overlaps, each with the share of the period that lies in it.
pub(crate) type CellOverlaps = Vec<(usize, f64)>;

impl TimePartition {
    /// An upper bound on the memory per edge, here and in derived data: the shares of a period, the
    /// running totals of two counters, and the list of rollups to read.
    const EDGE_BYTES: usize = 48;

    /// The edges are `origin`, and each time of `grid` minus each of `lookbacks`.
    pub(crate) fn new(grid: &EvalGrid, lookbacks: &[i64], origin: Option<i64>) -> TimePartition {
        let mut edges = Vec::with_capacity(grid.count() * lookbacks.len() + 1);
        edges.extend(origin);
        edges.extend(lookbacks.iter().flat_map(|lookback| grid.shift_back(*lookback).times()));
        // The stable sort merges the ascending runs in linear time.
        edges.sort();
        edges.dedup();
        edges.shrink_to_fit();
        TimePartition { edges }
    }

    /// An upper bound on the memory that [`TimePartition::new`] needs.
    pub(crate) const fn bytes_to_build(grid: &EvalGrid, lookbacks: &[i64]) -> usize {
        (grid.count() * lookbacks.len() + 1) * 2 * size_of::<i64>()
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.edges.len() * TimePartition::EDGE_BYTES
    }

    pub(crate) fn edges(&self) -> &[i64] {
        &self.edges
    }

    /// The position of a time that is an edge.
    pub(crate) fn position(&self, time: i64) -> usize {
        self.edges.partition_point(|edge| *edge < time)
    }

    pub(crate) fn overlaps(&self, Range { start, end }: Range<i64>) -> CellOverlaps {
        let mut next = self.edges.partition_point(|edge| *edge <= start).max(1);
        let mut shares = Vec::new();
        while next < self.edges.len() && self.edges[next - 1] < end {
            let inside = self.edges[next].min(end) - self.edges[next - 1].max(start);
            shares.push((next - 1, inside as f64 / (end - start) as f64));
            next += 1;
        }
        shares
    }
}

/// The increase of a counter in each cell of a timeline.
#[derive(Debug)]
pub(crate) struct CellIncreases {
    increases: Vec<f64>,
    /// Whether anything was counted, even if it was zero.
    is_active: Vec<bool>,
}

impl CellIncreases {
    pub(crate) fn new(timeline: &TimePartition) -> CellIncreases {
        let cells = timeline.edges.len().saturating_sub(1);
        CellIncreases { increases: vec![0.0; cells], is_active: vec![false; cells] }
    }

    pub(crate) const fn bytes(timeline: &TimePartition) -> usize {
        size_of::<CellIncreases>() + timeline.edges.len() * (size_of::<f64>() + size_of::<bool>())
    }

    /// Divides `value` among cells by their shares.
    pub(crate) fn add(&mut self, shares: &[(usize, f64)], value: f64) {
        for (cell, share) in shares {
            self.increases[*cell] += value * share;
            self.is_active[*cell] = true;
        }
    }

    /// The value at each edge, counted from the first.
    pub(crate) fn totals(&self) -> Vec<f64> {
        let totals = self.increases.iter().scan(0.0, |total, increase| {
            *total += increase;
            Some(*total)
        });
        let mut all = Vec::with_capacity(self.increases.len() + 1);
        all.extend([0.0].into_iter().chain(totals));
        all
    }

    /// For each edge, the position of the end of the last active cell before it, or 0.
    pub(crate) fn last_active(&self) -> Vec<usize> {
        let mut ends = vec![0; self.is_active.len() + 1];
        for (cell, is_active) in self.is_active.iter().enumerate() {
            ends[cell + 1] = if *is_active { cell + 1 } else { ends[cell] };
        }
        ends
    }
}
