# Values of the chart that the documentation of the release added to those of dd8f832, a document each.
---
# helm/clew/README.md
incidents:
  existingSecret: {name: clew-receivers}
  receivers:
    - name: checkout
      teamsUrlKey: checkout-teams
      owners: [checkout]
    - name: on-call
      pagerdutyRoutingKeyKey: pagerduty
      pagerdutyUrl: https://events.eu.pagerduty.com/v2/enqueue
      severities: [page]
---
# docs/guides/incidents.md
incidents:
  mutes:
    - filter: {service: importer, environment: production}
      start: "2027-03-06T22:00:00Z"
      end: "2027-04-06T00:00:00Z"
      recurrence: {start_time: "22:00", end_time: "02:00", weekdays: [saturday], time_zone: Europe/Berlin}
      author: platform
      comment: weekly maintenance
