//! Shares equal resources between blocks. Every block of a busy tenant has nearly all of its pods.

use std::sync::Arc;

use bytes::Bytes;
use clew_model::trace::ResourceRecord;
use hashbrown::HashSet;

/// The allocations of a resource, and its slot in the pool.
const OVERHEAD_BYTES: usize = 128;

/// A full pool is swept whenever it has been offered 1/n of its capacity in vain.
const SWEEP_SHARE: usize = 8;

/// The approximate memory use of a resource.
pub(crate) fn resource_bytes(resource: &ResourceRecord) -> usize {
    resource.bytes.len() + resource.schema_url.len() + OVERHEAD_BYTES
}

/// A size-limited set of resources. Each stays at least as long as anything refers to it.
pub(super) struct ResourcePool {
    resources: HashSet<Arc<ResourceRecord>>,
    bytes: usize,
    bytes_max: usize,
    /// Since the last sweep.
    refused_bytes: usize,
}

impl ResourcePool {
    pub(super) fn new(bytes_max: usize) -> ResourcePool {
        ResourcePool { resources: HashSet::new(), bytes: 0, bytes_max, refused_bytes: 0 }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Replaces a resource by the pool's copy. If there is no room for one, returns its size.
    pub(super) fn share(&mut self, resource: &mut Arc<ResourceRecord>) -> usize {
        if let Some(shared) = self.resources.get(&*resource) {
            *resource = Arc::clone(shared);
            return 0;
        }
        // A slice would keep all resources of its block in memory.
        let message = Bytes::copy_from_slice(&resource.bytes);
        Arc::make_mut(resource).bytes = message;
        if self.refused_bytes > self.bytes_max / SWEEP_SHARE {
            self.sweep();
        }
        let bytes = resource_bytes(resource);
        if self.bytes + bytes > self.bytes_max {
            self.refused_bytes += bytes;
            return bytes;
        }
        self.bytes += bytes;
        self.resources.insert(Arc::clone(resource));
        0
    }

    fn sweep(&mut self) {
        self.resources.retain(|resource| Arc::strong_count(resource) > 1);
        self.bytes = self.resources.iter().map(|resource| resource_bytes(resource)).sum();
        self.refused_bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_pool_only_drops_unused_resources() {
        let pod =
            |name| Arc::new(ResourceRecord { bytes: vec![name].into(), schema_url: "".into() });
        let size = resource_bytes(&pod(0));
        let (mut pool, mut used, mut again) = (ResourcePool::new(2 * size), pod(1), pod(1));
        assert_eq!([pool.share(&mut used), pool.share(&mut pod(2))], [0, 0]);
        assert_eq!([pool.share(&mut pod(3)), pool.share(&mut pod(3))], [size, 0]);
        assert_eq!((pool.share(&mut again), pool.bytes()), (0, 2 * size));
        assert!(Arc::ptr_eq(&used, &again));
    }
}
