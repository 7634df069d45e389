//! How far a receiver has been told of an incident, and under which key PagerDuty knows it.

use clew_api::incidents::AlertSeverity;
use clew_incident::Incident;

/// What a receiver has of an incident. Both numbers only grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct IncidentDelivery {
    /// The last event, or 0.
    pub(super) sequence: u32,
    /// The event after which its alert in PagerDuty is named. Where this is not stored, as by
    /// release 0.5, it is the last event.
    pub(super) alert_sequence: Option<u32>,
}

/// The alerts that a notification concerns, by the events after which they are named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AlertKeys {
    /// The one that it triggers, updates or resolves.
    pub(super) current: u32,
    /// The ticket that is resolved because it has become a page.
    pub(super) replaced: Option<u32>,
}

/// The entry of `Incident::deliveries` for the alert. The name of a receiver has no dot.
fn alert_entry(receiver: &str) -> String {
    format!("{receiver}.alert")
}

impl IncidentDelivery {
    pub(super) fn read(incident: &Incident, receiver: &str) -> IncidentDelivery {
        IncidentDelivery {
            sequence: incident.deliveries.get(receiver).copied().unwrap_or(0),
            alert_sequence: incident.deliveries.get(&alert_entry(receiver)).copied(),
        }
    }

    /// Adds it to the incident, unless that has a later one.
    pub(super) fn store(self, incident: &mut Incident, receiver: &str) {
        let latest = self.max(IncidentDelivery::read(incident, receiver));
        incident.deliveries.insert(receiver.to_owned(), latest.sequence);
        if let Some(sequence) = latest.alert_sequence {
            incident.deliveries.insert(alert_entry(receiver), sequence);
        }
    }

    /// The keys for the notification of the event `sequence`. `before` and `after` are the severities
    /// at which the incident is open for the receiver.
    ///
    /// An incident keeps its key, and so its acknowledgement. Only a ticket that becomes a page gets a
    /// new one, because an update of an alert that somebody has acknowledged wakes nobody.
    pub(super) fn alert_keys(
        self,
        sequence: u32,
        before: Option<AlertSeverity>,
        after: Option<AlertSeverity>,
    ) -> AlertKeys {
        match self.alert_sequence.unwrap_or(self.sequence) {
            0 => AlertKeys { current: sequence, replaced: None },
            known if before.is_some() && after > before => {
                AlertKeys { current: sequence, replaced: Some(known) }
            }
            known => AlertKeys { current: known, replaced: None },
        }
    }
}

#[cfg(test)]
mod tests {
    use AlertSeverity::{Page, Ticket};

    use super::*;

    #[test]
    fn only_a_ticket_that_becomes_a_page_gets_a_new_key() {
        let (mut incident, mut before) = (Incident::default(), None);
        for (sequence, after, current, replaced) in [
            (1, Some(Ticket), 1, None),
            (2, Some(Ticket), 1, None),
            (3, Some(Page), 3, Some(1)),
            (4, Some(Page), 3, None),
            (5, Some(Ticket), 3, None),
            (6, Some(Page), 6, Some(3)),
            (7, None, 6, None),
            (8, Some(Page), 6, None),
        ] {
            let keys = IncidentDelivery::read(&incident, "a").alert_keys(sequence, before, after);
            assert_eq!(keys, AlertKeys { current, replaced }, "{sequence}");
            IncidentDelivery { sequence, alert_sequence: Some(current) }.store(&mut incident, "a");
            before = after;
        }
    }

    #[test]
    fn an_alert_of_an_earlier_release_keeps_its_key() {
        let mut incident = Incident::default();
        incident.deliveries.insert("a".to_owned(), 4);
        for after in [Some(Page), None] {
            let keys = IncidentDelivery::read(&incident, "a").alert_keys(5, Some(Page), after);
            assert_eq!(keys, AlertKeys { current: 4, replaced: None });
        }
    }
}
