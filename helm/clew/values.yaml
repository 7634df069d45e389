# Every value has a working default. Helm rejects unknown keys, invalid settings, and combinations
# that would lose data or never start; the error says what to do instead.

# -- `single`: one process with every role. `distributed`: a cluster with a workload per role.
# docs/operations/kubernetes-migrations.md says how to turn a running release from one into the other.
mode: single

# -- Default replicas, resources, disks and shards: `small` for up to 20,000 spans/s, `medium` for
# up to 100,000, `large` for up to 500,000. Rates above 20,000 are calculated, not measured
# (docs/operations/sizing.md).
preset: small

# -- Stop all pods except the collector's, and keep their volumes. Some changes need that
# (docs/operations/kubernetes-upgrades.md).
stopped: false

# -- Replaces the chart's name in the names of all objects. Cannot be changed later.
nameOverride: ""
# -- Replaces the whole prefix of the names of all objects. Cannot be changed later.
fullnameOverride: ""

global:
  # -- The registry of every image.
  imageRegistry: ""
  # -- Names of the secrets for pulling images.
  imagePullSecrets: []
  # -- The DNS domain of the Kubernetes cluster.
  clusterDomain: cluster.local
  # -- Listen on `[::]`, and advertise IPv6 addresses. For clusters whose pods have only IPv6
  # addresses, or IPv6 addresses first.
  ipv6: false
  # -- The storage class of volumes that do not name one.
  storageClass: ""
  # -- Labels of every object.
  commonLabels: {}
  # -- Annotations of every object.
  commonAnnotations: {}
  # -- Environment variables of every Clew container.
  extraEnv: []
  # -- Sources of environment variables of every Clew container.
  extraEnvFrom: []

# Defaults for every pod of Clew: all roles, the prober, the hooks, and `helm test`.
# A role's own value replaces the default. The collector runs on every node and ignores them.
podDefaults:
  # -- Used where a role sets none, like everything in `podDefaults`.
  nodeSelector: {}
  # -- Used where a role sets none.
  tolerations: []
  # -- A map, or a template that renders one. Pods of a role still spread over nodes, unless you
  # set `podAntiAffinity` here.
  affinity: {}
  # -- Used where a role sets none.
  priorityClassName: ""
  # -- Merged with the `podAnnotations` of the role, which win.
  podAnnotations: {}

image:
  # -- The registry that you pushed the image to. Leave it empty for an image that you loaded into
  # the nodes, for instance with `kind load`. `global.imageRegistry` takes precedence.
  registry: ""
  # -- No registry publishes the image yet: build it first (docs/operations/kubernetes.md).
  repository: clew
  # -- Empty for the chart's `appVersion`.
  tag: ""
  # -- `sha256:…`; takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent

# -- Settings of Clew, as in docs/reference/configuration.md. They override what the chart sets,
# except for addresses, roles, members and secrets. Changing a setting restarts only the roles that use it.
# `access.allowed_hosts` adds to the names of the release's services, ingresses and routes.
# `querier.link_patterns` has the links from the web UI to other tools (docs/guides/ui.md).
config: {}
# -- Where the chart stores `clew.yaml`: `ConfigMap` or `Secret`.
configStorageType: ConfigMap

# -- SLOs of your services, as in docs/guides/slos.md. With `multitenancy`, each needs a `tenant`.
# Clew applies changes without a restart.
slos: []

# Incidents, and who is notified of them (docs/guides/notifications.md). Links in notifications need
# `config.querier.slo.ui_url`.
incidents:
  # -- Watch all tenants for incidents.
  enabled: true
  # -- URLs of the Alertmanager that gets an alert for each incident, one for each of its members.
  alertmanagers: []
  # -- Each tenant's quota for pinned traces and incidents, such as `1GiB`. Empty: 256 MiB. 0: nothing can be pinned.
  pinnedBytesMax: ""
  # -- Receivers that are limited by `tenants`, `environments`, `owners` and `severities`. Each has a
  # `name`, and one of `alertmanagers`, `webhookUrlKey`, `slackUrlKey`, `teamsUrlKey` and
  # `pagerdutyRoutingKeyKey` (with `pagerdutyUrl` in the EU). These keys and `authorizationKey` are in
  # `existingSecret`. With `sloAlerts: true`, it also gets the alerts of SLOs.
  receivers: []
  # -- Maintenance windows and expected errors, each with a `filter`, an `author`, an `end` and maybe a
  # `recurrence` (docs/guides/incidents.md).
  mutes: []
  existingSecret:
    # -- The secret that holds the URLs of webhooks, and HTTP headers.
    name: ""
    # -- The secret's key for the URL of a webhook that takes JSON.
    webhookUrlKey: ""
    # -- The secret's key for the headers of that webhook, such as `Authorization=Bearer …`.
    webhookHeadersKey: ""
    # -- The secret's key for the URL of an incoming webhook of Slack.
    slackUrlKey: ""
    # -- The secret's key for the headers of requests to Alertmanager.
    alertmanagerHeadersKey: ""

# -- Mask tokens, and passwords in URLs, before spans are stored.
maskSecrets: true
# -- More rules that remove secrets from spans, such as `drop user.email` (docs/operations/security.md).
# Clew applies changes without a restart.
redaction: []

# -- Whether requests name their tenant in the header X-Scope-OrgID. Traces that were stored without it
# belong to the tenant `single-tenant`.
multitenancy: false

bucket:
  # -- `s3://bucket/prefix`, `gs://bucket/prefix`, `az://container/prefix`, or a directory that all
  # pods share. Empty for the local disk (`mode: single` only). To change it later, copy the
  # objects first (docs/operations/kubernetes-migrations.md).
  url: ""
  # -- The address of an S3-compatible store, or a private address of the provider, as
  # `https://host:port`.
  endpoint: ""
  # -- S3: the region.
  region: ""
  # -- S3: put the bucket's name in the path instead of the host name.
  pathStyle: true
  # -- Azure: the storage account.
  accountName: ""
  # -- A ReadWriteMany PVC to mount at `url`. Required if `url` is a directory and `mode` is
  # `distributed`.
  existingClaim: ""
  existingSecret:
    # -- The secret that holds the credentials. Empty for workload identity
    # (`serviceAccount.annotations`).
    name: ""
    # -- S3: the secret's key for the access key id.
    accessKeyIdKey: ""
    # -- S3: the secret's key for the secret access key.
    secretAccessKeyKey: ""
    # -- S3: the secret's key for the session token.
    sessionTokenKey: ""
    # -- Azure: the secret's key for the account key.
    accountKeyKey: ""
    # -- GCS: the secret's key for the JSON file of the service account.
    serviceAccountKey: ""
    # -- S3 with `config.bucket.sse: customer`: the secret's key for the encryption key, 32 bytes
    # in base64.
    sseCustomerKeyKey: ""

# Port 9095, the internal port between the pods of a cluster (docs/operations/kubernetes.md).
rpc:
  tls:
    # -- Take calls only from pods with the release's certificate. Turn it off only if something else, such as
    # a service mesh, authenticates the pods.
    enabled: true
    # -- Also take and make calls without TLS, while a running cluster gets or loses its certificates. `helm upgrade`
    # does so by itself while a pod has none; Argo CD and `helm template` need this value.
    allowPlaintext: false
    # -- The host name in the certificate of `existingSecret`. It is the same for all pods.
    serverName: clew
    existingSecret:
      # -- The secret that holds a client and server certificate for `serverName` and its
      # CA, in the form of cert-manager. The CA must not sign certificates for anyone
      # else. Empty: the chart generates both. To change from one to the other, a running
      # cluster has to stop.
      name: ""
      # -- The secret's key for the CA.
      caKey: ca.crt
      # -- The secret's key for the certificate.
      certKey: tls.crt
      # -- The secret's key for the private key.
      keyKey: tls.key

# Jaeger's protocols (docs/guides/jaeger-and-zipkin.md).
jaeger:
  # -- Receive spans on ports 14250 and 14268 of the distributors, and answer queries on port 16686
  # of the queriers.
  enabled: false
  # -- Also receive spans on the UDP ports 6831 and 6832, without acknowledgement, TLS or
  # credentials.
  udpEnabled: false
  # -- The tenant of those spans. Required with multitenancy or access control.
  udpTenant: ""

# Zipkin's API (docs/guides/jaeger-and-zipkin.md).
zipkin:
  # -- Receive spans and answer queries on port 9411 of the distributors. Queriers answer queries
  # on that port, too.
  enabled: false

# The public ports, such as 3200, 4317 and 4318 (docs/operations/kubernetes.md).
server:
  tls:
    existingSecret:
      # -- The secret that holds a server certificate for the full names of the services, and its
      # CA. With `clientSecret`, it also has to be for the address 127.0.0.1. Empty for plain
      # text.
      name: ""
      # -- The secret's key for the CA.
      caKey: ca.crt
      # -- The secret's key for the certificate.
      certKey: tls.crt
      # -- The secret's key for the private key.
      keyKey: tls.key
    clientSecret:
      # -- The secret that holds the CA of clients, and a certificate from it for readiness
      # probes, the prober, `helm test`, the collector and the ServiceMonitor. Empty: clients need no
      # certificate.
      name: ""
      # -- The secret's key for the CA.
      caKey: ca.crt
      # -- The secret's key for the certificate.
      certKey: tls.crt
      # -- The secret's key for the private key.
      keyKey: tls.key
      # -- The secret's key for both in one file, as cert-manager's format `CombinedPEM` has them.
      combinedKey: tls-combined.pem

# Who may send spans, query and delete (docs/operations/security.md).
access:
  adminSecret:
    # -- Without `existingSecret`: the secret that holds the admin token, which deletions, mutes and other
    # changes need. Empty: the chart generates one.
    name: ""
    # -- The secret's key for the token.
    tokenKey: token
  existingSecret:
    # -- The secret that holds the credentials. Empty: anybody who reaches the pods may send spans and
    # query.
    name: ""
    # -- The secret's key for the file that `clew token new` writes.
    fileKey: access.yaml
    # -- The secret's key for a token with the permissions `write` and `read`. The prober, `helm test`
    # and the collector use it.
    tokenKey: token
    # -- The secret's key for a token with the permission `monitor`, for the ServiceMonitor. Recommended.
    # Empty: Prometheus gets the token of `tokenKey`, which then needs `monitor` or `operate`, too.
    monitorTokenKey: ""

serviceAccount:
  create: true
  # -- Empty for the release's name, or for `default` if `create` is false.
  name: ""
  # -- For workload identity, such as `eks.amazonaws.com/role-arn`.
  annotations: {}
  labels: {}

# -- The `securityContext` of every pod. On OpenShift, which assigns users itself, set `runAsUser`,
# `runAsGroup` and `fsGroup` to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
# -- The `securityContext` of every container.
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  runAsNonRoot: true
  capabilities: {drop: [ALL]}
  seccompProfile: {type: RuntimeDefault}

# -- How long a pod keeps serving after SIGTERM, so that load balancers stop sending to it first.
shutdownDelay: 5s

# One process with every role (`mode: single`).
single:
  # -- Always 1. For more replicas use `mode: distributed`.
  replicas: 1
  # -- With `mode: distributed`: keep the pod of a release that ran as one process, as a member of
  # the cluster, until its data has moved (docs/operations/kubernetes-migrations.md).
  keep: false
  # -- Requests and limits. Empty for those of the preset.
  resources: {}
  persistence: &persistence
    # -- Store the data on a PVC. Without one it is lost with the pod.
    enabled: true
    # -- Empty for that of the preset.
    size: ""
    storageClass: ""
    accessModes: [ReadWriteOnce]
    annotations: {}
    labels: {}
    # -- What happens to the PVCs when the release is deleted: `Retain` or `Delete`.
    whenDeleted: Retain
    # -- Ingesters only: what happens to the PVCs of the pods that a smaller `replicas` removes. With
    # `Delete`, never use `kubectl scale`, which deletes PVCs without moving their data.
    whenScaled: Retain
  podDisruptionBudget: &pdbOne
    enabled: true
    # -- At most 1: if two pods are missing, there may be no majority.
    maxUnavailable: 1
    annotations: {}
  service: &service
    type: ClusterIP
    annotations: {}
    labels: {}
    clusterIP: ""
    loadBalancerIP: ""
    loadBalancerClass: ""
    # -- Node ports by the name of the port, such as `http`, `otlp-grpc` or `zipkin`. Kubernetes
    # chooses those that are not given.
    nodePorts: {}
    loadBalancerSourceRanges: []
    externalTrafficPolicy: ""
    sessionAffinity: ""
    # -- `PreferClose` keeps connections in the zone of the client if it has a ready pod, and `Any`
    # does not. Empty: the former for distributors, and the latter for other roles. Needs Kubernetes
    # 1.31; 1.34 also has `PreferSameZone` and `PreferSameNode`.
    trafficDistribution: ""
  autoscaling: &noScaling
    # -- Not supported for this role: its pods hold data. Change `replicas` instead.
    enabled: false
  # -- Replaces the whole default probe.
  livenessProbe: {}
  readinessProbe: {}
  startupProbe: {}
  # -- A map, or a template that renders one. Empty to spread the pods over nodes.
  affinity: {}
  # -- A list, or a template that renders one. Empty to spread the pods over zones.
  topologySpreadConstraints: []
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  schedulerName: ""
  podLabels: {}
  podAnnotations: {}
  annotations: {}
  extraArgs: []
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  extraContainers: []
  initContainers: []
  extraPorts: []
  # -- At least `shutdownDelay` plus 35 seconds.
  terminationGracePeriodSeconds: 90
  minReadySeconds: 0
  # -- Empty to replace one pod after the other.
  updateStrategy: {}
  # -- Empty for an `ndots` with which the full names of services skip the search domains.
  dnsConfig: {}
  hostAliases: []
  networkPolicy: &policy
    # -- Additional rules for connections to the role.
    extraIngress: []
    # -- Additional rules for connections from the role.
    extraEgress: []

# Stores the catalog: which nodes, shards and blocks there are (`mode: distributed`).
metastore:
  # -- 3 or 5. Cannot be changed later. Empty for that of the preset.
  replicas: null
  resources: {}
  persistence: *persistence
  podDisruptionBudget: *pdbOne
  service: *service
  autoscaling: *noScaling
  livenessProbe: {}
  readinessProbe: {}
  startupProbe: {}
  affinity: {}
  topologySpreadConstraints: []
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  schedulerName: ""
  podLabels: {}
  podAnnotations: {}
  annotations: {}
  extraArgs: []
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  extraContainers: []
  initContainers: []
  extraPorts: []
  terminationGracePeriodSeconds: 90
  minReadySeconds: 10
  updateStrategy: {}
  dnsConfig: {}
  hostAliases: []
  networkPolicy: *policy

# Keeps the replicated log and the recent spans (`mode: distributed`).
ingester:
  # -- At least 3, counted over all zones. Empty for that of the preset.
  replicas: null
  # -- Makes a StatefulSet per zone, such as `[eu-1a, eu-1b, eu-1c]`: at least three, and
  # `replicas` must be a multiple of their number. Empty for one StatefulSet.
  # docs/operations/kubernetes-migrations.md says how a running release changes from one to the other.
  zones: []
  # -- The node label that holds the zone.
  zoneLabel: topology.kubernetes.io/zone
  # -- With `zones`: the zones whose pods this upgrade replaces. The pods of other zones stay as
  # they are, because Kubernetes would restart all zones at the same time
  # (docs/operations/kubernetes-upgrades.md).
  rollZones: []
  scaleIn:
    # -- Run a hook that moves the data off pods before an upgrade or rollback removes them.
    enabled: true
    # -- Run it at every upgrade. For tools that render the chart without access to the cluster,
    # such as Argo CD, and so cannot tell whether pods will be removed.
    always: false
    # -- How long the hook may take.
    activeDeadlineSeconds: 3600
    # -- Requests and limits of the hook.
    resources:
      requests: {cpu: 10m, memory: 32Mi}
      limits: {cpu: 200m, memory: 64Mi}
  resources: {}
  persistence: *persistence
  podDisruptionBudget: *pdbOne
  service: *service
  autoscaling: *noScaling
  livenessProbe: {}
  readinessProbe: {}
  startupProbe: {}
  affinity: {}
  topologySpreadConstraints: []
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  schedulerName: ""
  podLabels: {}
  podAnnotations: {}
  annotations: {}
  extraArgs: []
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  extraContainers: []
  initContainers: []
  extraPorts: []
  terminationGracePeriodSeconds: 90
  minReadySeconds: 10
  updateStrategy: {}
  dnsConfig: {}
  hostAliases: []
  networkPolicy: *policy

# Receives OTLP (`mode: distributed`).
distributor:
  # -- Empty for that of the preset. Ignored with autoscaling.
  replicas: null
  resources: {}
  autoscaling: &scaling
    # -- Scales the pods with their load.
    enabled: false
    # -- `hpa`, or `keda` for a ScaledObject.
    type: hpa
    minReplicas: 2
    maxReplicas: 10
    # -- Percentage of the requested CPU; 0 to ignore CPU.
    targetCPUUtilizationPercentage: 60
    # -- Percentage of the requested memory; 0 to ignore memory.
    targetMemoryUtilizationPercentage: 0
    # -- The `behavior` of the HorizontalPodAutoscaler.
    behavior: {}
    # -- KEDA: additional triggers.
    triggers: []
  podDisruptionBudget: &pdb
    enabled: true
    maxUnavailable: 1
    annotations: {}
  service: *service
  livenessProbe: {}
  readinessProbe: {}
  startupProbe: {}
  affinity: {}
  topologySpreadConstraints: []
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  schedulerName: ""
  podLabels: {}
  podAnnotations: {}
  annotations: {}
  extraArgs: []
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  extraContainers: []
  initContainers: []
  extraPorts: []
  terminationGracePeriodSeconds: 90
  minReadySeconds: 0
  updateStrategy: {}
  dnsConfig: {}
  hostAliases: []
  networkPolicy: *policy

# Merges blocks and deletes expired data (`mode: distributed`).
compactor:
  # -- Whether to run compactors.
  enabled: true
  replicas: null
  resources: {}
  autoscaling: *scaling
  podDisruptionBudget: *pdb
  service: *service
  livenessProbe: {}
  readinessProbe: {}
  startupProbe: {}
  affinity: {}
  topologySpreadConstraints: []
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  schedulerName: ""
  podLabels: {}
  podAnnotations: {}
  annotations: {}
  extraArgs: []
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  extraContainers: []
  initContainers: []
  extraPorts: []
  terminationGracePeriodSeconds: 90
  minReadySeconds: 0
  updateStrategy: {}
  dnsConfig: {}
  hostAliases: []
  networkPolicy: *policy

# Answers queries (`mode: distributed`).
querier:
  replicas: null
  resources: {}
  autoscaling: *scaling
  podDisruptionBudget: *pdb
  service: *service
  livenessProbe: {}
  readinessProbe: {}
  startupProbe: {}
  affinity: {}
  topologySpreadConstraints: []
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  schedulerName: ""
  podLabels: {}
  podAnnotations: {}
  annotations: {}
  extraArgs: []
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  extraContainers: []
  initContainers: []
  extraPorts: []
  terminationGracePeriodSeconds: 90
  minReadySeconds: 0
  updateStrategy: {}
  dnsConfig: {}
  hostAliases: []
  networkPolicy: *policy

# Checks the release from outside: sends known traces over OTLP and queries them.
prober:
  enabled: true
  # -- Where it sends traces. Empty for this release.
  otlpUrl: ""
  # -- Where it queries them. Empty for this release.
  queryUrl: ""
  # -- Its tenant, with `multitenancy`.
  tenant: clew-probe
  interval: 15s
  timeout: 10s
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 64Mi}
  livenessProbe: {}
  readinessProbe: {}
  startupProbe: {}
  # -- Empty to prefer nodes without other pods of the release.
  affinity: {}
  topologySpreadConstraints: []
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  schedulerName: ""
  podLabels: {}
  podAnnotations: {}
  annotations: {}
  extraArgs: []
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  extraContainers: []
  initContainers: []
  extraPorts: []
  dnsConfig: {}
  hostAliases: []
  networkPolicy: *policy

# An OpenTelemetry Collector on every node. It sends to this release.
collector:
  enabled: false
  image:
    registry: ""
    repository: otel/opentelemetry-collector-k8s
    tag: 0.140.0
    digest: ""
    pullPolicy: IfNotPresent
  # -- Also listen on ports of the node, which the restricted pod security standard forbids. The
  # service reaches the collector on the sender's node without them.
  hostPorts: false
  # -- Add the names of pods, namespaces and workloads to spans. Needs a ClusterRole, which the
  # chart creates.
  kubernetesAttributes: true
  # -- Its tenant, with `multitenancy`.
  tenant: ""
  # -- The volume of its queues, which hold 1 GiB each of spans and logs, such as `{hostPath: {path: …}}`.
  # Empty: an `emptyDir`, which outlasts a crash of the collector, but not its pod.
  queueVolume: {}
  # -- Overrides parts of the generated collector configuration.
  config: {}
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  extraEnv: []
  serviceAccount:
    annotations: {}

# Restricts who may connect to the pods, and where they may connect to.
networkPolicy:
  enabled: true
  # -- Peers that may send spans (`namespaceSelector`, `podSelector` or `ipBlock`). Empty for all.
  otlpFrom: []
  # -- Peers that may query. Empty for all. Requires `metricsFrom`.
  queryFrom: []
  # -- Peers that may scrape metrics. Empty for all. They can also query, because both use port
  # 3200.
  metricsFrom: []
  # -- Ports of the bucket and of the service that provides its credentials, in addition to that of
  # `bucket.endpoint`. For a bucket inside the cluster, the port that its pods listen on. Add 80
  # for credentials of the node or of EKS Pod Identity.
  bucketPorts: [443]
  # -- Where the bucket is. Empty for anywhere.
  bucketTo: []
  # -- Where Clew may send its own traces, at the port of `config.telemetry.otlp_endpoint`. Empty
  # for anywhere.
  telemetryTo: []
  # -- Ports of the webhooks in `incidents.existingSecret`, whose URLs the chart cannot read.
  webhookPorts: [443]

ingress:
  # Routes OTLP over HTTP (`POST /v1/traces` and `/v1/logs`).
  otlp: &ingress
    enabled: false
    className: ""
    annotations: {}
    # -- Host names.
    hosts: []
    # -- The `tls` section of the Ingress.
    tls: []
  # Routes the query API.
  query: *ingress

# Routes of the Gateway API, whose resource definitions have to be installed.
gateway:
  # OTLP over HTTP: an HTTPRoute.
  otlpHttp: &route
    enabled: false
    # -- The Gateways that the route is attached to.
    parentRefs: []
    hostnames: []
    annotations: {}
  # OTLP over gRPC: a GRPCRoute.
  otlpGrpc: *route
  # The query API: an HTTPRoute.
  query: *route

monitoring:
  serviceMonitor:
    # -- Create a ServiceMonitor. Needs the Prometheus operator.
    enabled: false
    namespace: ""
    labels: {}
    interval: 15s
    scrapeTimeout: 10s
    relabelings: []
    metricRelabelings: []
  prometheusRule:
    # -- Create a PrometheusRule with recording rules and alerts. Needs the Prometheus operator.
    enabled: false
    namespace: ""
    labels: {}
    # -- Additional labels for every alert.
    alertLabels: {}
    # -- The page that alerts link to: the address of your copy of `docs/runbooks.md`.
    runbookUrl: docs/runbooks.md
    # -- Names of alerts to leave out.
    disabledAlerts: []
  dashboards:
    # -- Create a ConfigMap per dashboard, for the sidecar of Grafana. They show all releases:
    # enable them for one release per Grafana.
    enabled: false
    namespace: ""
    labels:
      grafana_dashboard: "1"
    annotations: {}
  datasource:
    # -- Create a ConfigMap with the data source, for the sidecar of Grafana.
    enabled: false
    namespace: ""
    labels:
      grafana_datasource: "1"
    annotations: {}
    # -- Its name in Grafana. Empty for one that contains namespace and release.
    name: ""
    # -- Its UID in Grafana, unique among all releases. Empty for one made of namespace and
    # release, or for that of the data source that a running release has.
    uid: ""
    isDefault: false
    # -- The tenant whose traces it shows, with `multitenancy`.
    tenant: ""
    # -- With `access`: the environment variable of Grafana that holds its token.
    tokenVariable: CLEW_TOKEN
    # -- With `config.access.jwt`: Grafana sends the tokens of its signed-in user instead of its own.
    # This turns streaming off, because Grafana sends no user token on streams.
    oauthPassThru: false
    # -- With `server.tls`: the directory in Grafana's pod with the CA of the server (`ca.crt`)
    # and, if clients need one, Grafana's certificate (`tls.crt`, `tls.key`).
    tlsFolder: /etc/clew-tls
    # -- UID of a Prometheus that has the metrics of a collector's connectors, for the service map and
    # for links from traces to metrics. Empty to use Clew's own.
    prometheusUid: ""
    # -- UIDs of other data sources to link to. Empty for no link.
    lokiUid: ""
    pyroscopeUid: ""

rollbackCheck:
  # -- Run a hook that fails a rollback across a migration (docs/operations/kubernetes-upgrades.md).
  enabled: true
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {cpu: 200m, memory: 64Mi}

tests:
  # -- Whether `helm test` sends a trace and queries it.
  enabled: true
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {cpu: 200m, memory: 64Mi}

# -- Additional objects, as maps or templates.
extraObjects: []
