//! The object that records which cluster owns a bucket. Nothing else can show that: the mount point
//! of an unmounted volume is as empty as the bucket of a new cluster.

use crate::ids::ClusterId;

/// The text before the cluster ID.
const HEAD: &str = "clew cluster 1 ";

/// A note for people who find the object. It also makes the object much longer than the part that
/// is read, which reveals stores that return whole objects instead of ranges.
const NOTE: &str = "\n\nThis bucket belongs to the Clew cluster with this id. Its nodes write to no \
                    other bucket, and those of other clusters do not write to this one.\nDo not delete \
                    this object.\n";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BucketMarker {
    pub cluster: ClusterId,
}

impl BucketMarker {
    /// The name of the object.
    pub const KEY: &'static str = "cluster/owner";

    /// The prefix of temporary objects with which nodes probe the capabilities of the store.
    pub const PROBE_PREFIX: &'static str = "cluster/trial";

    /// The prefix of the objects with which an operator accepts a bucket as it is.
    pub const ADOPTION_PREFIX: &'static str = "cluster/adopted";

    /// Number of leading bytes that are enough to decode the marker.
    pub const HEAD_BYTES: u64 = 47;

    /// The object's content: the same bytes for the same cluster, whoever writes them.
    pub fn encode(&self) -> Vec<u8> {
        format!("{HEAD}{}{NOTE}", self.cluster).into_bytes()
    }

    /// Decodes the marker from its first bytes. `None` if it is not a marker or has a later format.
    pub fn decode(head: &[u8]) -> Option<BucketMarker> {
        let id = std::str::from_utf8(head).ok()?.strip_prefix(HEAD)?.get(..32)?;
        ClusterId::parse(id).map(|cluster| BucketMarker { cluster })
    }

    /// The name of the object that says that the bucket may lack objects up to `revision`.
    pub fn adoption_key(revision: u64) -> String {
        format!("{}/{revision}", BucketMarker::ADOPTION_PREFIX)
    }

    /// The revision in a name from [`BucketMarker::adoption_key`].
    pub fn adopted_revision(name: &str) -> Option<u64> {
        name.strip_prefix(BucketMarker::ADOPTION_PREFIX)?.strip_prefix('/')?.parse().ok()
    }

    /// Whether `name` is the marker, a probe object, or the record of an adoption.
    pub fn is_reserved(name: &str) -> bool {
        let trial = name.strip_prefix(BucketMarker::PROBE_PREFIX);
        name == BucketMarker::KEY
            || trial.is_some_and(|rest| rest.starts_with('/'))
            || BucketMarker::adopted_revision(name).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_is_read_from_its_head() {
        let mark = BucketMarker { cluster: ClusterId([0xab; 16]) };
        let bytes = mark.encode();
        let head = &bytes[..usize::try_from(BucketMarker::HEAD_BYTES).unwrap()];
        assert_eq!(head, "clew cluster 1 abababababababababababababababab".as_bytes());
        assert_eq!(BucketMarker::decode(head), Some(mark));
        assert_eq!(BucketMarker::decode(&bytes), Some(mark));
        assert!(bytes.len() > 4 * head.len());
        for other in ["", "clew cluster 1 abab", "clew cluster 2 abababababababababababababababab"]
        {
            assert_eq!(BucketMarker::decode(other.as_bytes()), None, "{other}");
        }
    }

    #[test]
    fn the_same_cluster_writes_the_same_bytes() {
        // Nodes of different releases write the marker concurrently, so it must not change.
        let text =
            String::from_utf8(BucketMarker { cluster: ClusterId([1; 16]) }.encode()).unwrap();
        let note = "This bucket belongs to the Clew cluster with this id. Its nodes write to no other \
                    bucket, and those of other clusters do not write to this one.";
        let expected =
            format!("clew cluster 1 {}\n\n{note}\nDo not delete this object.\n", "01".repeat(16));
        assert_eq!(text, expected);
    }

    #[test]
    fn names_of_the_buckets_own_objects_are_known() {
        assert!(BucketMarker::is_reserved("cluster/owner"));
        assert!(BucketMarker::is_reserved("cluster/trial/00ff"));
        assert!(BucketMarker::is_reserved(&BucketMarker::adoption_key(7)));
        assert_eq!(BucketMarker::adopted_revision("cluster/adopted/7"), Some(7));
        for other in
            ["cluster/owners", "cluster/adopted/x", "cluster/trial", "cluster/trials/1", "flush/1"]
        {
            assert!(!BucketMarker::is_reserved(other), "{other}");
        }
    }
}
