//! The memory allocator, and how soon it returns freed memory to the system.

use tikv_jemalloc_ctl::{Access, AsName};

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// What jemalloc does if nobody configures it, in milliseconds.
const DEFAULT_DECAY: isize = 10_000;

/// Short enough that the memory of a flushed head is free before the next one needs it.
const DECAY: isize = 1_000;

/// Applies the decay that `.cargo/config.toml` builds into the allocator, because `cargo install` does not
/// read that file. A value that comes from there or from the environment stays.
pub(crate) fn set_up() {
    let of_new_arenas = b"arenas.dirty_decay_ms\0".name();
    if of_new_arenas.read() != Ok(DEFAULT_DECAY) {
        return;
    }
    for key in [of_new_arenas, b"arena.0.dirty_decay_ms\0".name()] {
        if let Err(error) = key.write(DECAY) {
            // The process works all the same, with more memory.
            tracing::debug!(%error, "the allocator keeps its default");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_is_replaced() {
        let key = b"arenas.dirty_decay_ms\0".name();
        for (before, after) in [(DEFAULT_DECAY, DECAY), (5_000, 5_000)] {
            key.write(before).expect("jemalloc is the allocator");
            set_up();
            assert_eq!(key.read(), Ok(after));
        }
    }
}
