//! Records as 0.4.0 writes them, which has no states of faults.

use serde_json::Value;

use super::system::FaultEffect::Unheard;
use super::*;

const FAULT_FIELDS: [&str; 7] =
    ["service", "namespace", "caller", "symptom", "minutes", "requests_hit", "counted_until"];

fn as_released(incident: &Incident) -> Incident {
    let mut record = serde_json::to_value(incident).unwrap();
    record.as_object_mut().unwrap().remove("has_fault_states");
    let faults = record["faults"].as_array_mut().unwrap();
    faults.truncate(1);
    faults[0].as_object_mut().unwrap().retain(|name, _| FAULT_FIELDS.contains(&name.as_str()));
    for event in
        record["timeline"].as_array_mut().unwrap().iter_mut().filter_map(Value::as_object_mut)
    {
        event.remove("alerts");
    }
    Incident::decode(&[&[1], record.to_string().as_bytes()].concat()).unwrap()
}

#[test]
fn an_open_incident_carries_on_and_nobody_is_told_again() {
    for (services, effect) in [(1..2, Failing(0.5)), (1..2, Gone), (0..4, Unheard)] {
        let mut watched = WatchedSystem::new(4, &[(services, effect, 5..30)]);
        watched.system.environments.push("preview");
        watched.run_until(15).fail_over();
        watched.records.values_mut().for_each(|incident| *incident = as_released(incident));
        let [incident] = &watched.run_until(45).incidents()[..] else { panic!("{effect:?}") };
        let told = told(incident, 1, |_| true);
        assert_eq!(
            (incident.end, incident.severity, told),
            (Some(START + 30), Page, vec![Ended]),
            "{effect:?}"
        );
    }
}
