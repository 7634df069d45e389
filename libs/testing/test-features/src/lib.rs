//! What the tests of all crates share. Most of that is dependencies: see `Cargo.toml`.

/// How many of `all` cases a slow test tries: a quarter, except in `make test-long`.
pub fn sampled_cases(all: u32) -> u32 {
    let is_thorough = std::env::var_os("THOROUGH").is_some_and(|value| !value.is_empty());
    if is_thorough { all } else { all.div_ceil(4) }
}
