//! The simulation's command line: runs many seeds, or replays one with its events.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::Parser;

use clew_sim::{ClusterLayout, INJECTED_BUGS, SimOptions, SimReport, minimize_faults, run};

// The allocator of production. Allocation takes a sixth of the time.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Simulates a whole cluster under many seeds, and checks every promise.
#[derive(Parser)]
struct SimArgs {
    /// How many seeds to run.
    #[arg(long, default_value_t = 50)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Runs this seed alone and prints what happens.
    #[arg(long)]
    seed: Option<u64>,
    /// Injects only the faults with these numbers, such as 3,17, or none.
    #[arg(long, value_name = "NUMBERS", value_parser = parse_fault_numbers)]
    only: Option<SelectedFaults>,
    /// Minimises the faults of a failing seed, as long as the same check still fails.
    #[arg(long, requires = "seed")]
    shrink: bool,
    /// How long things go wrong in each run, in virtual seconds.
    #[arg(long, default_value_t = 180)]
    seconds: u64,
    /// How the roles are spread over processes. By default, the seed decides.
    #[arg(long, value_enum)]
    layout: Option<ClusterLayout>,
    /// Four shards rather than sixteen.
    #[arg(long)]
    small: bool,
    /// How many seeds to run at the same time, each in a thread.
    #[arg(long, default_value_t = 1)]
    jobs: u64,
    /// Runs every seed twice and compares.
    #[arg(long)]
    twice: bool,
    /// A bug to inject, such as bug::ack_before_commit. The first seed that detects it ends the
    /// run.
    #[arg(long, value_name = "NAME")]
    inject_bug: Option<String>,
    /// Injects every bug in turn, and reports which seed detects it.
    #[arg(long)]
    table: bool,
    /// Prints the log of the simulated processes, too, from this level on.
    #[arg(long)]
    log: Option<tracing::Level>,
}

/// Numbers of faults.
#[derive(Debug, Clone)]
struct SelectedFaults(BTreeSet<u64>);

fn parse_fault_numbers(text: &str) -> Result<SelectedFaults, std::num::ParseIntError> {
    let numbers = text.split(',').filter(|number| *number != "none");
    Ok(SelectedFaults(numbers.map(|number| number.trim().parse()).collect::<Result<_, _>>()?))
}

fn main() -> ExitCode {
    let args = SimArgs::parse();
    if let Some(level) = args.log {
        tracing_subscriber::fmt()
            .with_max_level(level)
            .without_time()
            .with_writer(std::io::stderr)
            .init();
    }
    let options = |seed, print_events| SimOptions {
        bursts: SimOptions::for_seed(seed).bursts,
        seed,
        chaos: Duration::from_secs(args.seconds),
        layout: args.layout.unwrap_or(ClusterLayout::for_seed(seed)),
        shards: if args.small { 4 } else { 16 },
        print_events,
        injected_bug: args.inject_bug.clone(),
        only: args.only.clone().map(|only| only.0),
    };
    if args.table {
        return print_bug_table(&args, &options);
    }
    if let (Some(seed), true) = (args.seed, args.shrink) {
        return shrink(&options(seed, false));
    }
    if let Some(seed) = args.seed {
        return print_report(&run(&options(seed, true)), false);
    }
    if args.inject_bug.is_some() {
        return run_injected_bug(&args, &options);
    }
    let failed = AtomicU64::new(0);
    let next = AtomicU64::new(args.from);
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= args.from.saturating_add(args.seeds) {
                return;
            }
            let report = run(&options(seed, false));
            if args.twice && report.as_ref().ok() != run(&options(seed, false)).as_ref().ok() {
                print_line(&format!("seed {seed} is not deterministic"));
                failed.fetch_add(1, Ordering::Relaxed);
            }
            if print_report(&report, true) != ExitCode::SUCCESS {
                failed.fetch_add(1, Ordering::Relaxed);
            }
        }
    };
    std::thread::scope(|threads| (0..args.jobs.max(1)).for_each(|_| drop(threads.spawn(work))));
    match failed.into_inner() {
        0 => ExitCode::SUCCESS,
        count => {
            print_line(&format!("{count} seeds failed; replay one with: make sim SEED=…"));
            ExitCode::FAILURE
        }
    }
}

/// Runs seeds until one detects the injected bug.
fn run_injected_bug(args: &SimArgs, options: &impl Fn(u64, bool) -> SimOptions) -> ExitCode {
    for seed in args.from..args.from.saturating_add(args.seeds) {
        if print_report(&run(&options(seed, false)), true) != ExitCode::SUCCESS {
            return ExitCode::SUCCESS;
        }
    }
    print_line("the injected bug was not detected");
    ExitCode::FAILURE
}

/// Runs a seed that fails with fewer and fewer faults, and says which of them are needed.
fn shrink(options: &SimOptions) -> ExitCode {
    let report = run(options);
    let first = report.as_ref().ok().and_then(|report| {
        let rule = report.violations.first()?.split(' ').next()?.to_owned();
        let all = options.only.clone().unwrap_or_else(|| (0..report.faults).collect());
        Some((rule, all))
    });
    let Some((rule, all)) = first else {
        let _ = print_report(&report, false);
        print_line("nothing is broken: there is nothing to shrink");
        return ExitCode::FAILURE;
    };
    let with = |faults: &[u64]| SimOptions {
        only: Some(faults.iter().copied().collect()),
        ..options.clone()
    };
    let mut runs = 0;
    let left = minimize_faults(all.into_iter().collect(), |faults| {
        runs += 1;
        let report = run(&with(faults));
        let broken = report.iter().flat_map(|report| &report.violations);
        let still = broken.clone().any(|what| what.split(' ').next() == Some(rule.as_str()));
        print_line(&format!("{} faults: {}", faults.len(), if still { &rule } else { "ok" }));
        still
    });
    let _ = print_report(&run(&with(&left)), true);
    let left: Vec<String> = left.iter().map(u64::to_string).collect();
    let needed = if left.is_empty() { "none".to_owned() } else { left.join(",") };
    print_line(&format!("{rule} needs {} faults ({runs} runs): --only {needed}", left.len()));
    ExitCode::SUCCESS
}

/// A table in Markdown of the injected bugs.
fn print_bug_table(args: &SimArgs, options: &impl Fn(u64, bool) -> SimOptions) -> ExitCode {
    let mut missed = 0;
    print_line("| bug | found by | rule | seed |");
    print_line("|---|---|---|---|");
    for (name, what) in INJECTED_BUGS {
        let injected_bug = Some(name.to_owned());
        let mut seeds = args.from..args.from.saturating_add(args.seeds);
        let found = seeds.find_map(|seed| {
            let report =
                run(&SimOptions { injected_bug: injected_bug.clone(), ..options(seed, false) })
                    .ok()?;
            Some((seed, report.violations.first()?.clone()))
        });
        match found {
            Some((seed, violation)) => {
                let rule = violation.split(' ').next().unwrap_or_default();
                print_line(&format!("| {what} (`{name}`) | {violation} | {rule} | {seed} |"));
            }
            None => {
                missed += 1;
                print_line(&format!("| {what} (`{name}`) | not within {} seeds | | |", args.seeds));
            }
        }
    }
    if missed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

#[allow(clippy::print_stdout, reason = "the tool's output")]
fn print_line(text: &str) {
    println!("{text}");
}

fn print_report(report: &std::io::Result<SimReport>, with_events: bool) -> ExitCode {
    let report = match report {
        Ok(report) => report,
        Err(error) => {
            print_line(&format!("the simulation could not begin: {error}"));
            return ExitCode::FAILURE;
        }
    };
    let SimReport {
        seed, hash, events, clock, next_random, violations, last, done, faults, ..
    } = report;
    let clock = clock.as_secs_f64();
    print_line(&format!(
        "seed {seed}: {} in {clock:.3} s, {faults} faults, {events} events, hash {hash:016x}, next {next_random:016x}; {done}",
        if violations.is_empty() { "ok" } else { "FAILED" },
    ));
    if violations.is_empty() {
        return ExitCode::SUCCESS;
    }
    if with_events {
        last.iter().for_each(|line| print_line(line));
    }
    violations.iter().for_each(|line| print_line(line));
    ExitCode::FAILURE
}
