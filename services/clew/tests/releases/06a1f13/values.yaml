# Values of the chart that the documentation of the release added to those of d964a46, a document each.
---
# docs/guides/notifications.md
incidents:
  alertmanagers: [http://alertmanager.monitoring.svc:9093]
  existingSecret:
    name: clew-receivers
    slackUrlKey: slack-url
    webhookUrlKey: webhook-url
    webhookHeadersKey: webhook-headers
    alertmanagerHeadersKey: alertmanager-headers
config: {querier: {slo: {ui_url: https://clew.example}}}
networkPolicy: {enabled: true, webhookPorts: [443, 8443]}
---
# docs/guides/pins.md
incidents: {pinnedBytesMax: 1GiB}
---
# docs/guides/logs.md
config: {distributor: {logs: {enabled: true}}}
---
# docs/operations/kubernetes.md
collector: {enabled: true, queueVolume: {hostPath: {path: /var/lib/clew-collector}}}
---
# docs/operations/upgrade.md
monitoring: {prometheusRule: {enabled: true, runbookUrl: https://wiki.example/clew/runbooks}}
