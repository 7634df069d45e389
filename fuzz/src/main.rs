//! Runs the target that `FUZZ_TARGET` names under libFuzzer. `fuzz/run` builds and starts it.

#![cfg_attr(fuzzing, no_main)]

#[cfg(fuzzing)]
static TARGET: std::sync::LazyLock<&clew_fuzz::FuzzTarget> =
    std::sync::LazyLock::new(clew_fuzz::start);

#[cfg(fuzzing)]
libfuzzer_sys::fuzz_target!(
    init: {
        // libFuzzer's hook would abort even for panics that Clew contains. Others still end the
        // run.
        drop(std::panic::take_hook());
        std::sync::LazyLock::force(&TARGET);
    },
    |data: &[u8]| (TARGET.check)(data)
);

#[cfg(not(fuzzing))]
fn main() -> std::process::ExitCode {
    eprintln!("this build has no fuzzer: use `make fuzz`");
    std::process::ExitCode::FAILURE
}
