//! Whatever else is open, over, muted or accepted, a fault that would page alone reaches its receivers.

use clew_diagnose::{Cause, CauseKind};
use clew_workload::WorkloadRng;
use serde_json::json;

use super::*;

const SERVICES: u32 = 8;
const ONSET: Minute = 60;

fn below(rng: &mut WorkloadRng, end: u32) -> u32 {
    u32::try_from(rng.below(end.into())).unwrap()
}

/// When the owner of a service is first paged from `ONSET` on.
fn first_page(watched: &WatchedSystem, service: u32) -> Option<Minute> {
    let owner = Some(format!("service-{service}"));
    let pages = watched.pages(|alert| alert.owner == owner && alert.environment == "production");
    pages.into_iter().map(|(minute, _)| minute).find(|minute| *minute > ONSET)
}

/// Adds faults that begin before that of `victim` or with it. Its own earlier ones are harmless or over.
fn add_other_faults(rng: &mut WorkloadRng, system: &mut SimulatedSystem, victim: u32) {
    for _ in 0..=below(rng, 4) {
        let (first, onset) = (below(rng, SERVICES), *rng.pick(&[5, 20, 45, ONSET - 1, ONSET]));
        let (mut services, mut end) =
            (first..first + *rng.pick(&[1, 1, 3, 7]), onset + *rng.pick(&[8, 99]));
        let (environment, mut effect) = (
            below(rng, 4) as usize / 3,
            *rng.pick(&[SLOW, SlowerByMs(9_000.0), Failing(0.9), Gone]),
        );
        if environment == 0 && services.contains(&victim) {
            match onset {
                ..=20 if rng.chance(500) => end = onset + 8,
                ..=45 => (effect, services) = (SlowerByMs(60.0), victim..victim + 1),
                _ => services.start = victim + 1,
            }
        }
        system.faults.push(InjectedFault {
            services,
            effect,
            minutes: START + onset..START + end,
            environment,
        });
    }
}

#[test]
fn nothing_else_keeps_a_fault_from_paging() {
    let mut paged = 0;
    for seed in 0..parameter("SEEDS", 24) {
        let rng = &mut WorkloadRng::new(seed.into(), 0);
        let victim = below(rng, SERVICES);
        let fault =
            (victim..victim + 1, *rng.pick(&[Failing(1.0), SlowerByMs(8_000.0), Gone]), ONSET..99);
        let [mut alone, mut crowded] =
            [(); 2].map(|()| WatchedSystem::new(SERVICES, std::slice::from_ref(&fault)));
        alone.system.now += ONSET - 10;
        let Some(expected) = first_page(alone.run_until(ONSET + 8), victim) else { continue };
        crowded.system.environments.push("preview");
        add_other_faults(rng, &mut crowded.system, victim);
        for minute in [2, 15, 30, ONSET - 2] {
            let (open, now) = (crowded.run_until(minute).incidents().pop(), crowded.system.now());
            let other = format!("service-{}", (victim + 1 + below(rng, SERVICES - 1)) % SERVICES);
            let filter = match (below(rng, 4), open) {
                // That could be the victim's own mute, if its fault came back or grew.
                (0, Some(open)) if !open.names().contains(&format!("service-{victim}")) => {
                    json!({"incident": open.id.to_string()})
                }
                (1, Some(open)) => {
                    crowded.records.get_mut(&open.id).unwrap().accept("jo", now);
                    continue;
                }
                (2, _) => json!({"environment": "preview"}),
                _ => json!({"owner": other}),
            };
            crowded.mute(json!({"filter": filter, "duration": "9h"}));
        }
        let found = first_page(crowded.run_until(expected + 4), victim);
        let (faults, summary) = (&crowded.system.faults, crowded.summary());
        assert!(
            found.is_some(),
            "seed {seed}: no page by minute {expected}: {faults:?} {summary:?}"
        );
        paged += 1;
    }
    assert!(paged >= 12, "{paged}");
}

#[test]
fn each_owner_is_told_of_faults_that_begin_together() {
    let mut watched = WatchedSystem::new(4, &[(0..3, Failing(0.9), 5..15)]);
    watched.mute(json!({"filter": {"service": "service-0"}, "duration": "1h"}));
    let [incident] = &watched.run_until(10).incidents()[..] else {
        panic!("{:?}", watched.summary())
    };
    assert!(
        incident.mute.is_none() && !incident.headline().contains("service-0"),
        "{}",
        incident.headline()
    );
    let mut paged = Vec::from_iter(watched.pages(|_| true).into_iter().map(|(_, service)| service));
    paged.sort();
    assert_eq!(paged, ["service-1", "service-2"]);
}

#[test]
fn the_faults_of_one_endpoint_do_not_each_claim_all_of_its_failures() {
    let mut watched = WatchedSystem::new(4, &[(0..3, Failing(0.9), 5..40)]);
    let Incident { faults, .. } = watched.run_until(15).incidents().remove(0);
    let headlines = Vec::from_iter(faults.iter().map(|fault| &fault.description.headline));
    let percent = |headline: &&String| headline.split(' ').next().unwrap().parse::<f64>().unwrap();
    assert!(
        headlines.len() == 3 && headlines.iter().map(percent).sum::<f64>() < 100.0,
        "{headlines:?}"
    );
}

#[test]
fn an_owner_accepts_only_their_own_faults() {
    let mut watched = WatchedSystem::new(4, &[(0..3, Failing(0.9), 5..40)]);
    // By then, all three page.
    let mut incident = watched.run_until(15).incidents().remove(0);
    let (delivered, lead) = (incident.sequence(), incident.owner.clone());
    incident.accept_for(&lead, "jo", TriagePolicy::default(), watched.system.now());
    assert!(incident.is_open() && incident.open_owners().len() == 2 && incident.owner != lead);
    watched.records.insert(incident.id, incident);
    let [incident] = &watched.run_until(30).incidents()[..] else {
        panic!("{:?}", watched.summary())
    };
    let told = |is_own| told(incident, delivered, |alert| (alert.service == lead) == is_own);
    assert_eq!((told(true), told(false)), (vec![Ended], vec![]));
    assert_eq!(incident.open_owners().len(), 2);
}

#[test]
fn a_diagnosis_expects_what_is_muted_and_nothing_else() {
    let mut watched = WatchedSystem::new(4, &[(1..2, Failing(0.9), 5..40)]);
    watched.mute(json!({"filter": {"service": "service-3"}, "duration": "1h"}));
    let id = watched.run_until(10).incidents()[0].id;
    let expected = |watched: &WatchedSystem| {
        let policy = TriagePolicy { mutes: &watched.mutes, ..TriagePolicy::default() };
        ["service-1", "service-2", "service-3"].map(|service| {
            let mut cause = Cause::new(CauseKind::Error, service.into());
            (cause.environment, cause.minutes) = ("production".into(), START + 5..START + 10);
            policy.expects(&cause, &watched.incidents(), &watched.routines, watched.system.now())
        })
    };
    assert_eq!(expected(&watched), [false, false, true]);
    watched.mute(json!({"filter": {"incident": id.to_string()}, "duration": "1h"}));
    assert_eq!(expected(watched.run_until(11)), [true, false, true]);
}

#[test]
fn an_incident_that_is_muted_does_not_mute_the_faults_that_join_it() {
    let mut watched =
        WatchedSystem::new(1, &[(0..1, SlowerByMs(60.0), 2..90), (0..1, Failing(1.0), 30..40)]);
    let id = watched.run_until(10).incidents()[0].id;
    watched.mute(json!({"filter": {"incident": id.to_string()}, "duration": "9h"}));
    assert!(watched.run_until(20).incidents()[0].mute.is_some());
    assert_eq!((watched.run_until(60).page_minutes(), watched.records.len()), (vec![32], 1));
    assert!(watched.incidents()[0].headline().ends_with("slower"));
}

#[test]
fn muted_incidents_leave_room_for_a_page() {
    let mut watched =
        WatchedSystem::new(2, &[(0..1, Failing(0.9), 2..90), (1..2, Failing(0.9), 20..30)]);
    watched.mute(json!({"filter": {"service": "service-0"}, "duration": "9h"}));
    let muted = watched.run_until(10).incidents().remove(0);
    watched
        .records
        .extend((100..160).map(IncidentId).map(|id| (id, Incident { id, ..muted.clone() })));
    watched.system.now += 9;
    assert_eq!(watched.run_until(23).pages(|_| true), [(22, "service-1".to_owned())]);
}
