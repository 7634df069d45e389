//! The findings of `clew fsck`, and the verdict on them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_catalog::{EvidenceKey, InvariantViolation, ObjectKey, ObjectMeta};
use clew_model::TenantId;
use clew_model::time::format_rfc3339;

use super::payloads::PayloadFindings;
use crate::blocks::QuarantineRow;

const INCONSISTENT: &str = "the catalog is inconsistent";
const QUARANTINED: &str = "some blocks are quarantined, so queries lack their spans: restore their \
                           objects, and run `clew fsck --verify --repair`";

const PAYLOADS_LOST: &str = "some payloads are lost: call /flush while the leaders of their shards still have \
                             the spans, or restore the objects";

/// What is wrong with an object or a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ObjectDamage {
    /// It exists, but its content is wrong.
    Damaged(String),
    /// It does not exist. If it is restored, queries read it again.
    Missing,
}

impl std::fmt::Display for ObjectDamage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ObjectDamage::Damaged(why) => f.write_str(why),
            ObjectDamage::Missing => f.write_str("missing from the bucket"),
        }
    }
}

/// A live object that does not match the catalog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BrokenObject {
    pub(super) key: ObjectKey,
    /// The tenant whose block is affected; `None` for all blocks of the object.
    pub(super) tenant: Option<TenantId>,
    pub(super) damage: ObjectDamage,
}

/// A quarantined block.
#[derive(Debug, Clone)]
pub(super) struct QuarantineFinding {
    pub(super) row: QuarantineRow,
    /// It was read and is intact.
    pub(super) is_intact: bool,
}

impl QuarantineFinding {
    pub(super) fn new(row: QuarantineRow) -> QuarantineFinding {
        QuarantineFinding { row, is_intact: false }
    }
}

/// The findings of one run of `clew fsck`.
#[derive(Debug, Default)]
pub(super) struct FsckReport {
    /// Live objects.
    pub(super) live: usize,
    /// Live objects and objects of quarantined blocks that are in the bucket.
    pub(super) present: usize,
    pub(super) listed: usize,
    pub(super) waiting: usize,
    pub(super) orphans: Vec<String>,
    pub(super) foreign: Vec<String>,
    pub(super) backups: usize,
    pub(super) broken: Vec<BrokenObject>,
    pub(super) broken_evidence: Vec<(EvidenceKey, ObjectDamage)>,
    pub(super) payloads: PayloadFindings,
    /// The blocks that are quarantined.
    pub(super) suspects: Vec<QuarantineFinding>,
    pub(super) ahead: Option<String>,
    /// Inconsistencies within the catalog.
    pub(super) violations: Vec<InvariantViolation>,
}

impl FsckReport {
    pub(super) fn is_suspect(&self, key: ObjectKey, tenant: &TenantId) -> bool {
        self.suspects.iter().any(|s| s.row.object == key && s.row.block.tenant == *tenant)
    }

    pub(super) fn has_suspect_in(&self, key: ObjectKey) -> bool {
        self.suspects.iter().any(|suspect| suspect.row.object == key)
    }

    /// Drops findings about blocks that are no longer live or no longer quarantined.
    pub(super) fn drop_stale_findings(
        &mut self,
        live: &BTreeMap<ObjectKey, Arc<ObjectMeta>>,
        quarantined: &BTreeSet<(ObjectKey, TenantId)>,
    ) {
        let has = |object: &ObjectMeta, tenant: &TenantId| {
            object.block(tenant).is_some() && !quarantined.contains(&(object.key, tenant.clone()))
        };
        self.broken.retain(|BrokenObject { key, tenant, .. }| {
            let object = live.get(key);
            object.is_some_and(|object| tenant.as_ref().is_none_or(|tenant| has(object, tenant)))
        });
        self.suspects.retain(|QuarantineFinding { row, .. }| {
            quarantined.contains(&(row.object, row.block.tenant.clone()))
        });
    }

    /// What to quarantine: the object, the tenant (`None` for all), and the reason.
    pub(super) fn damaged(&self) -> impl Iterator<Item = (ObjectKey, Option<&TenantId>, &str)> {
        self.broken.iter().filter_map(|BrokenObject { key, tenant, damage }| match damage {
            ObjectDamage::Damaged(why) => Some((*key, tenant.as_ref(), why.as_str())),
            ObjectDamage::Missing => None,
        })
    }

    fn missing(&self) -> usize {
        self.broken.iter().filter(|broken| broken.damage == ObjectDamage::Missing).count()
    }

    /// Whether the bucket has none of the catalog's objects and is therefore probably the wrong
    /// one.
    fn is_wrong_bucket(&self) -> bool {
        self.present == 0 && self.live + self.suspects.len() > 0
    }

    /// Checks that repairs are safe.
    ///
    /// # Errors
    /// A message for users.
    pub(super) fn check_repairable(&self) -> Result<(), String> {
        if self.ahead.is_some() {
            return Err("the catalog is incomplete, so nothing is repaired".to_owned());
        }
        if self.is_wrong_bucket() {
            return Err(format!("{}; nothing is repaired", self.describe_foreign()));
        }
        Ok(())
    }

    fn describe_foreign(&self) -> String {
        let live = self.live;
        format!("none of the {live} objects in the catalog is in this bucket: is it the right one?")
    }

    /// Checks that the catalog and the bucket agree.
    ///
    /// # Errors
    /// A message for users.
    pub(super) fn verdict(&self) -> Result<(), String> {
        if !self.violations.is_empty() {
            return Err(INCONSISTENT.to_owned());
        }
        if self.is_wrong_bucket() {
            return Err(self.describe_foreign());
        }
        if !self.broken.is_empty() || !self.broken_evidence.is_empty() || self.ahead.is_some() {
            return Err("the catalog and the bucket differ".to_owned());
        }
        if !self.payloads.broken.is_empty() {
            return Err(PAYLOADS_LOST.to_owned());
        }
        if self.suspects.iter().any(|suspect| suspect.is_intact) {
            return Err("some quarantined blocks are intact: --repair releases them".to_owned());
        }
        if !self.suspects.is_empty() {
            return Err(QUARANTINED.to_owned());
        }
        Ok(())
    }

    /// Checks that the repair has left nothing wrong. A quarantine brings no spans back.
    ///
    /// # Errors
    /// A message for users.
    pub(super) fn verdict_after_repair(&self) -> Result<(), String> {
        if !self.violations.is_empty() {
            return Err(INCONSISTENT.to_owned());
        }
        let missing = self.missing();
        if missing > 0 {
            return Err(format!(
                "{missing} objects are missing from the bucket: once restored, queries read them again"
            ));
        }
        if !self.payloads.broken.is_empty() {
            return Err(PAYLOADS_LOST.to_owned());
        }
        if !self.broken_evidence.is_empty() {
            let advice = "restore its objects, or unpin or delete its traces";
            return Err(format!("some evidence is broken: {advice}"));
        }
        if !self.broken.is_empty() || self.suspects.iter().any(|suspect| !suspect.is_intact) {
            return Err(QUARANTINED.to_owned());
        }
        Ok(())
    }

    pub(super) fn report(&self, print: &mut dyn FnMut(&str)) {
        for violations in &self.violations {
            print(&format!("unsound: {violations}\n"));
        }
        for BrokenObject { key, tenant, damage } in &self.broken {
            let whose = tenant.as_ref().map_or(String::new(), |tenant| format!(" of {tenant}"));
            print(&format!("broken {key}{whose}: {damage}\n"));
        }
        for (key, damage) in &self.broken_evidence {
            print(&format!("broken {key} of {}: {damage}\n", key.tenant));
        }
        for payload in &self.payloads.broken {
            print(&format!("broken {payload}\n"));
        }
        for QuarantineFinding { row, is_intact } in &self.suspects {
            let (key, tenant, since) = (row.object, &row.block.tenant, format_rfc3339(row.at));
            let reason = row.reason.replace(['\n', '\t'], " ");
            let now = if *is_intact { "intact now; error was: " } else { "" };
            print(&format!("quarantined {key} of {tenant} since {since}: {now}{reason}\n"));
        }
        for name in &self.orphans {
            print(&format!("orphan {name}\n"));
        }
        for name in &self.foreign {
            print(&format!("foreign {name}\n"));
        }
        if let Some(name) = &self.ahead {
            print(&format!(
                "the catalog is older than the bucket, or still incomplete after a restore: {name}\n"
            ));
        }
        if self.payloads.listed > 0 {
            print(&format!("{} payloads with recent spans\n", self.payloads.listed));
            if let unchecked @ 1.. = self.payloads.unchecked {
                print(&format!(
                    "the payloads of {unchecked} shards are not checked, as their leaders do not answer\n"
                ));
            }
        }
        print(&format!(
            "{} objects in the bucket, {} live, {} pending or already replaced, {} orphans, {} \
             foreign, {} broken, {} backups of the catalog, {} quarantined blocks\n",
            self.listed,
            self.live,
            self.waiting,
            self.orphans.len(),
            self.foreign.len(),
            self.broken.len() + self.broken_evidence.len() + self.payloads.broken.len(),
            self.backups,
            self.suspects.len(),
        ));
    }
}

#[cfg(test)]
mod tests {
    use clew_catalog::{Incarnation, LogPosition, ShardId, TenantBlock};
    use clew_model::UnixNanos;

    use super::*;

    fn key(through: u64) -> ObjectKey {
        ObjectKey::flush(ShardId(1), Incarnation(1), through, 7)
    }

    fn tenant(name: &str) -> TenantId {
        TenantId::parse(name).unwrap()
    }

    fn block(name: &str) -> TenantBlock {
        TenantBlock {
            tenant: tenant(name),
            offset: 0,
            length: 10,
            tail_length: 5,
            min_time: UnixNanos(1),
            max_time: UnixNanos(2),
            spans: 3,
            traces: 1,
            splits: 0,
            ids: None,
            logs: None,
        }
    }

    fn object(through: u64, tenants: &[&str]) -> (ObjectKey, Arc<ObjectMeta>) {
        let meta = ObjectMeta {
            key: key(through),
            size: 100,
            from: through - 1,
            through: LogPosition { term: 1, leader: 1, index: through },
            level: 0,
            created_at: UnixNanos(0),
            data_at: UnixNanos(0),
            revision: 0,
            tenants: tenants.iter().map(|name| block(name)).collect(),
        };
        (meta.key, Arc::new(meta))
    }

    fn broken(through: u64, whose: Option<&str>, damage: ObjectDamage) -> BrokenObject {
        BrokenObject { key: key(through), tenant: whose.map(tenant), damage }
    }

    fn suspect(through: u64, name: &str) -> QuarantineFinding {
        QuarantineFinding {
            row: QuarantineRow {
                object: key(through),
                size: 100,
                block: block(name),
                reason: "checksum".to_owned(),
                at: UnixNanos(0),
            },
            is_intact: true,
        }
    }

    #[test]
    fn what_was_compacted_or_quarantined_meanwhile_is_not_broken() {
        let damaged = || ObjectDamage::Damaged("checksum".to_owned());
        let mut report = FsckReport {
            live: 5,
            present: 4,
            broken: vec![
                broken(1, None, ObjectDamage::Missing),
                broken(2, Some("a"), damaged()),
                broken(2, Some("b"), damaged()),
                broken(3, Some("a"), damaged()),
                broken(4, None, ObjectDamage::Missing),
            ],
            suspects: vec![suspect(5, "a"), suspect(6, "a")],
            ..FsckReport::default()
        };
        // Object 1 was merged, 2 lost its block of tenant b, and a querier quarantined the block in
        // 3.
        let live = BTreeMap::from([object(2, &["a"]), object(3, &["a"]), object(4, &["a"])]);
        let quarantined = BTreeSet::from([(key(3), tenant("a")), (key(5), tenant("a"))]);
        report.drop_stale_findings(&live, &quarantined);
        let left = [broken(2, Some("a"), damaged()), broken(4, None, ObjectDamage::Missing)];
        assert_eq!(report.broken, left);
        assert_eq!(report.suspects.len(), 1);
        let of_a = tenant("a");
        let damaged: Vec<_> = report.damaged().collect();
        assert_eq!(damaged, [(key(2), Some(&of_a), "checksum")], "what is missing may come back");
        assert!(report.verdict().is_err() && report.verdict_after_repair().is_err());
        report.broken.pop();
        assert_eq!(report.verdict_after_repair(), Err(QUARANTINED.to_owned()));
        report.broken.clear();
        assert!(report.verdict().is_err(), "a block that is whole is left out");
        assert!(report.verdict_after_repair().is_ok());
        report.suspects[0].is_intact = false;
        assert!(report.verdict().is_err(), "a quarantined block is still damaged");
        assert_eq!(report.verdict_after_repair(), Err(QUARANTINED.to_owned()));
        report.suspects.clear();
        assert!(report.verdict().is_ok());
    }

    #[test]
    fn nothing_is_repaired_by_a_bucket_without_any_live_object() {
        let mut report = FsckReport { live: 3, ..FsckReport::default() };
        report.orphans.push("somebody else's".to_owned());
        assert!(report.check_repairable().is_err() && report.verdict().is_err());
        report.present = 1;
        assert!(report.check_repairable().is_ok());
        // The same holds if all blocks are quarantined.
        let all = vec![suspect(1, "a")];
        let report = FsckReport { suspects: all, ..FsckReport::default() };
        assert!(report.check_repairable().is_err());
        assert!(FsckReport::default().check_repairable().is_ok(), "an empty cluster");
    }
}
