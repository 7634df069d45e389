# Values of the chart that the documentation of the release added to those of 06a1f13, a document each.
---
# docs/guides/notifications.md
incidents:
  existingSecret: {name: clew-receivers}
  receivers:
    - name: checkout
      slackUrlKey: checkout-slack
      owners: [checkout]
      severities: [page]
      sloAlerts: true
    - name: on-call
      alertmanagers: [http://alertmanager:9093]
      environments: [production]
---
# docs/guides/incidents.md
incidents:
  mutes:
    - filter: {service: importer, environment: production}
      start: "2027-03-06T22:00:00Z"
      end: "2027-03-07T01:00:00Z"
      author: platform
      comment: moving the database
---
# docs/guides/ui.md
config:
  querier:
    link_patterns:
      - key: k8s.pod.name
        url: "https://grafana.example/d/pods?var-pod=#{k8s.pod.name}&from=#{from}&to=#{to}"
        text: Dashboard
      - type: frame
        prefix: /app/
        url: "https://git.example/#{service.name}/blob/#{service.version}/#{frame.path}#L#{frame.line}"
        text: Source
