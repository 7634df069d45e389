openapi: 3.1.0
info:
  title: Clew
  version: 0.6.0
  summary: A trace store with the query API of Grafana Tempo.
  license: {name: Apache-2.0, identifier: Apache-2.0}
  description: |
    The HTTP routes on the ports of the API and of OTLP. The gRPC services (OTLP and `tempopb.StreamingQuerier`) and
    the ports of Jaeger and Zipkin are not described here.

    **Access control** is off by default. When it is on, `x-permission` of each operation says what it needs:
    `write`, `read`, `delete`, `monitor`, `mute`, `annotate` or `operate` (which includes the three before it);
    `authenticated` for any valid credentials; or `none`. With `access.anonymous_status`, the operations that need `monitor` are open to everybody.

    **Tenants.** With `multitenancy_enabled`, `X-Scope-OrgID` names the tenant.

    **Prefix.** `querier.http_api_prefix` goes before the paths of the web UI, `/api` and `/prometheus`. Only processes
    with the querier role serve these paths.

    **Methods.** As in Tempo, the routes that only read answer other methods as they answer GET.
servers:
  - {url: "http://localhost:3200", description: The API port}
security:
  - {}
  - bearer: []
  - basic: []
  - idToken: []
  - clientCertificate: []
tags:
  - {name: Ingest, description: OTLP over HTTP.}
  - {name: Traces, description: Traces by ID.}
  - {name: Search, description: "TraceQL searches, and tag names and values."}
  - {name: Metrics, description: TraceQL metrics and diagnoses.}
  - {name: Prometheus, description: Span metrics and SLOs through the HTTP API of Prometheus.}
  - {name: Incidents, description: The faults that Clew has noticed.}
  - {name: SLOs, description: Service level objectives.}
  - {name: Documents, description: "Alert rules, boards and markers, and the versions of these and of SLOs."}
  - {name: Data, description: Sampling and deletion.}
  - {name: Status, description: The process and the cluster.}
  - {name: UI, description: The web UI.}

paths:
  /v1/traces:
    description: Served on the OTLP ports. On the API port, this path answers 404 with the addresses of these ports.
    servers:
      - {url: "http://localhost:4318", description: An OTLP port}
      - {url: "http://localhost:4317", description: "The other OTLP port, which accepts HTTP as well"}
    post:
      operationId: exportTraces
      summary: Store spans
      tags: [Ingest]
      x-permission: write
      description: A successful response means that the spans are on disk. It is safe to repeat a request.
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - name: Content-Encoding
          in: header
          schema: {enum: [identity, gzip, zstd, deflate, zlib, snappy, x-snappy-framed, lz4]}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/ResourceSpansList"}}
          application/x-protobuf: {}
      responses:
        "200":
          description: All spans are stored, except those that `partialSuccess` counts.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ExportResponse"}}
            application/x-protobuf: {}
        "400": {$ref: "#/components/responses/OtlpError", description: The body is not valid OTLP. Do not retry.}
        "401": {$ref: "#/components/responses/OtlpError", description: The credentials or the tenant are missing or invalid.}
        "403": {$ref: "#/components/responses/OtlpError", description: The credentials lack the permission or the tenant.}
        "413": {$ref: "#/components/responses/OtlpError", description: "The body is too large, as sent or after decompression."}
        "415": {$ref: "#/components/responses/OtlpError", description: The content type or compression is not supported.}
        "429": {$ref: "#/components/responses/OtlpError", description: A rate or memory limit was reached. Retry after the given delay.}
        "503": {$ref: "#/components/responses/OtlpError", description: "A shard is unavailable, or the body arrived too slowly. Retry after the given delay."}
        default: {$ref: "#/components/responses/OtlpError"}
    options:
      operationId: preflightExport
      summary: CORS preflight for the origins in `distributor.cors_origins`
      tags: [Ingest]
      x-permission: none
      security: []
      responses:
        "200": {description: The CORS headers say whether the origin may send spans.}

  /v1/logs:
    description: Served on the OTLP ports. On the API port, this path answers 404 with the addresses of these ports.
    servers:
      - {url: "http://localhost:4318", description: An OTLP port}
      - {url: "http://localhost:4317", description: "The other OTLP port, which accepts HTTP as well"}
    post:
      operationId: exportLogs
      summary: Store log records
      tags: [Ingest]
      x-permission: write
      description: A successful response means that the log records are on disk. It is safe to repeat a request.
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - name: Content-Encoding
          in: header
          schema: {enum: [identity, gzip, zstd, deflate, zlib, snappy, x-snappy-framed, lz4]}
      requestBody:
        required: true
        content:
          application/json: {schema: {type: object, properties: {resourceLogs: {type: array, items: {type: object}}}}}
          application/x-protobuf: {}
      responses:
        "200":
          description: All log records are stored, except those that `partialSuccess` counts.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ExportResponse"}}
            application/x-protobuf: {}
        "400": {$ref: "#/components/responses/OtlpError", description: The body is not valid OTLP. Do not retry.}
        "401": {$ref: "#/components/responses/OtlpError", description: The credentials or the tenant are missing or invalid.}
        "403": {$ref: "#/components/responses/OtlpError", description: The credentials lack the permission or the tenant.}
        "404": {$ref: "#/components/responses/OtlpError", description: Logs are turned off (`distributor.logs.enabled`).}
        "413": {$ref: "#/components/responses/OtlpError", description: "The body is too large, as sent or after decompression."}
        "415": {$ref: "#/components/responses/OtlpError", description: The content type or compression is not supported.}
        "429": {$ref: "#/components/responses/OtlpError", description: A rate or memory limit was reached. Retry after the given delay.}
        "503": {$ref: "#/components/responses/OtlpError", description: "A shard is unavailable, or the body arrived too slowly. Retry after the given delay."}
        default: {$ref: "#/components/responses/OtlpError"}
    options:
      operationId: preflightExportLogs
      summary: CORS preflight for the origins in `distributor.cors_origins`
      tags: [Ingest]
      x-permission: none
      security: []
      responses:
        "200": {description: The CORS headers say whether the origin may send log records.}

  /api/traces/{id}:
    get:
      operationId: getTraceV1
      summary: Get a trace
      tags: [Traces]
      x-permission: read
      parameters:
        - $ref: "#/components/parameters/TraceId"
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
      responses:
        "200":
          description: The trace.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
            X-Clew-Weight: {$ref: "#/components/headers/Weight"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/TraceV1"}}
            application/protobuf: {}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: There is no such trace.}
        "422": {$ref: "#/components/responses/Error", description: "The trace is larger than `querier.query.trace_bytes_max`, or may have spans that are lost."}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/v2/traces/{id}:
    get:
      operationId: getTrace
      summary: Get a trace, or the spans of it that match a filter
      tags: [Traces]
      x-permission: read
      parameters:
        - $ref: "#/components/parameters/TraceId"
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/Fields"
        - name: q
          in: query
          description: A single TraceQL filter. Only matching spans are returned.
          schema: {type: string}
        - name: keep_hierarchy
          in: query
          description: Also return the ancestors of matching spans.
          schema: {type: boolean, default: false}
        - name: ancestor_depth
          in: query
          description: With `keep_hierarchy`, the levels of ancestors; -1 for all.
          schema: {type: integer, minimum: -1, default: -1}
        - name: match_depth
          in: query
          description: The levels of descendants of matching spans; -1 for all.
          schema: {type: integer, minimum: -1, default: 0}
      responses:
        "200":
          description: The trace, which is empty if the ID is unknown.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
            X-Clew-Weight: {$ref: "#/components/headers/Weight"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/TraceResponse"}}
            application/protobuf: {}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/v2/traces/{id}/outline:
    get:
      operationId: getTraceOutline
      summary: Get the spans of a trace without attributes, as columns
      tags: [Traces]
      x-permission: read
      parameters:
        - $ref: "#/components/parameters/TraceId"
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - name: limit
          in: query
          description: The maximum number of spans. Those nearest to the root are returned.
          schema: {type: integer, minimum: 1, maximum: 1000000, default: 200000}
        - name: below
          in: query
          description: Return only the span with this ID and its descendants.
          schema: {type: string, pattern: "^[0-9a-fA-F]{16}$"}
        - name: logs
          in: query
          description: Also list the log records of the trace or, with `below`, those of the returned spans.
          schema: {type: boolean, default: false}
        - name: errors
          in: query
          description: Also list the exceptions and error messages of the returned spans, and say where the failure of the trace began.
          schema: {type: boolean, default: false}
        - name: criticalPath
          in: query
          description: Also list the parts of the returned spans that the trace waited for.
          schema: {type: boolean, default: false}
      responses:
        "200":
          description: The outline.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
            X-Clew-Weight: {$ref: "#/components/headers/Weight"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/OutlineResponse"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: There is no such trace.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/v2/traces/diff:
    post:
      operationId: diffTraces
      summary: Compare two traces
      tags: [Traces]
      x-permission: read
      parameters:
        - $ref: "#/components/parameters/Tenant"
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/DiffRequest"}}
      responses:
        "200":
          description: The changes that turn `base` into `compare`.
          content:
            application/json: {schema: {$ref: "#/components/schemas/TracePatch"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: One of the traces does not exist.}
        "422": {$ref: "#/components/responses/Error", description: One of the traces cannot be read completely.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/search:
    get:
      operationId: search
      summary: Find the traces that match a query
      tags: [Search]
      x-permission: read
      description: Give both `start` and `end`, or `since`. Without them, the search covers all data.
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/Environment"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/Fields"
        - $ref: "#/components/parameters/Explain"
        - name: q
          in: query
          description: A TraceQL query. `query` is an alias.
          schema: {type: string}
        - name: tags
          in: query
          description: Attributes in logfmt, instead of `q`.
          schema: {type: string}
        - name: since
          in: query
          description: Search this far back from `end`, or from now. With `start`, it overrides both.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: minDuration
          in: query
          description: The shortest duration of a trace.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: maxDuration
          in: query
          description: The longest duration of a trace.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: limit
          in: query
          description: The maximum number of traces; by default, `querier.query.default_limit`.
          schema: {type: integer, minimum: 1}
        - name: spss
          in: query
          description: The spans to show per spanset; 0 for the default.
          schema: {type: integer, minimum: 0}
        - name: sort
          in: query
          description: What to sort whole traces by. `span_duration` is that of the matching spans. Ties go to the smaller trace ID.
          schema: {type: string, enum: [start, duration, spans, span_duration], default: start}
        - name: order
          in: query
          description: The direction of `sort`.
          schema: {type: string, enum: [asc, desc], default: desc}
        - name: cursor
          in: query
          description: "`nextCursor` of the previous page. The query and the time range must be the same."
          schema: {type: string}
      responses:
        "200":
          description: The traces, by default latest start first.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/SearchResponse"}}
            application/protobuf: {}
            text/event-stream:
              schema:
                type: string
                description: Each event is a search response with new or changed traces. A failure ends the stream with the event `error`.
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "422": {$ref: "#/components/responses/Error", description: "Partial results are not allowed, and a retry cannot help."}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/export:
    get:
      operationId: exportSpans
      summary: Stream all spans that match a query as a file
      tags: [Search]
      x-permission: read
      description: Give both `start` and `end`, or `since`. Spans must start in this range, without its end. Unknown parameters are refused.
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/Environment"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - name: q
          in: query
          required: true
          description: A TraceQL search. Fields in `select()` become columns. `query` is an alias.
          schema: {type: string}
        - name: since
          in: query
          description: Export this far back from `end`, or from now. With `start`, it overrides both.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: minDuration
          in: query
          description: The shortest duration of a trace.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: maxDuration
          in: query
          description: The longest duration of a trace.
          schema: {$ref: "#/components/schemas/Duration"}
        - name: format
          in: query
          description: The format of the file.
          schema: {type: string, enum: [jsonl, parquet, csv, otlp-json, otlp-proto], default: jsonl}
        - name: whole_traces
          in: query
          description: Export all spans of the matching traces.
          schema: {type: boolean, default: false}
        - name: timestamp_unit
          in: query
          description: The precision of the column `start`. Spark needs `us`.
          schema: {type: string, enum: [ns, us, ms], default: ns}
        - name: bom
          in: query
          description: Begin CSV with a byte order mark, for Excel.
          schema: {type: boolean, default: false}
        - name: column_type
          in: query
          description: "`TYPE` for all selected fields, or `FIELD=TYPE` for one: `string`, `int`, `double`, `bool` or `json`."
          schema: {type: array, items: {type: string}}
      responses:
        "200":
          description: Every span once, in no particular order. If the export fails later, the response is aborted.
          content:
            application/x-ndjson: {}
            application/vnd.apache.parquet: {}
            text/csv: {}
            application/octet-stream: {}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/import:
    post:
      operationId: importFile
      summary: Store the spans of a file
      tags: [Ingest]
      x-permission: write
      description: >-
        The format is recognised by content: OTLP, the collector's files, or a download from Tempo, Grafana, Jaeger or
        Zipkin, also with gzip or zstd. The limit is 64 MiB. A request with an `Origin` header must have the content type
        `application/octet-stream`. After an error, some spans may be stored. Unknown parameters are refused.
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - name: shift_to_now
          in: query
          description: Move all timestamps by the same amount, so that the latest span ends now.
          schema: {type: boolean, default: false}
      requestBody:
        content:
          application/octet-stream: {}
          application/json: {schema: {}}
      responses:
        "200":
          description: What was stored, and what was skipped.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ImportResponse"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/search/tags:
    get:
      operationId: listTagNamesV1
      summary: List attribute names
      tags: [Search]
      x-permission: read
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/TagScope"
        - $ref: "#/components/parameters/TagFilter"
        - $ref: "#/components/parameters/Environment"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/TagLimit"
        - $ref: "#/components/parameters/Fields"
      responses:
        "200":
          description: The names.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/TagNamesV1"}}
            application/protobuf: {}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/v2/search/tags:
    get:
      operationId: listTagNames
      summary: List attribute names by scope
      tags: [Search]
      x-permission: read
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/TagScope"
        - $ref: "#/components/parameters/TagFilter"
        - $ref: "#/components/parameters/Environment"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/TagLimit"
        - name: sample
          in: query
          description: If the range has more than `querier.estimate_above_spans` spans, reads only six blocks. Rare names may be missing.
          schema: {type: boolean, default: false}
        - $ref: "#/components/parameters/Fields"
      responses:
        "200":
          description: The names of each scope.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/TagNamesV2"}}
            application/protobuf: {}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/search/tag/{tag}/values:
    get:
      operationId: listTagValuesV1
      summary: List the values of an attribute
      tags: [Search]
      x-permission: read
      parameters:
        - {name: tag, in: path, required: true, description: A name without a scope., schema: {type: string}, example: service.name}
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/TagFilter"
        - $ref: "#/components/parameters/Environment"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/TagLimit"
        - $ref: "#/components/parameters/Fields"
      responses:
        "200":
          description: The values.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/TagValuesV1"}}
            application/protobuf: {}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/v2/search/tag/{tag}/values:
    get:
      operationId: listTagValues
      summary: List the values of an attribute with their types
      tags: [Search]
      x-permission: read
      parameters:
        - {name: tag, in: path, required: true, description: A name in TraceQL syntax., schema: {type: string}, example: resource.service.name}
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/TagFilter"
        - $ref: "#/components/parameters/Environment"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/TagLimit"
        - $ref: "#/components/parameters/Fields"
      responses:
        "200":
          description: The values.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/TagValuesV2"}}
            application/protobuf: {}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/metrics/query_range:
    get:
      operationId: queryMetricsRange
      summary: Evaluate a TraceQL metrics query over time
      tags: [Metrics]
      x-permission: read
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/MaxAge"
        - $ref: "#/components/parameters/MaxAgeHeader"
        - $ref: "#/components/parameters/MetricsQuery"
        - $ref: "#/components/parameters/Environment"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/Since"
        - $ref: "#/components/parameters/MaxSeries"
        - $ref: "#/components/parameters/Estimate"
        - $ref: "#/components/parameters/Explain"
        - $ref: "#/components/parameters/Fields"
        - name: step
          in: query
          description: At most 10,000 steps fit into the range; by default, there are about 240.
          schema: {$ref: "#/components/schemas/Step"}
        - name: exemplars
          in: query
          description: The number of exemplars, at most 100; 0 for the default, which is 100.
          schema: {type: integer, minimum: 0}
      responses:
        "200":
          description: The series.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/MetricsRangeResponse"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/metrics/query:
    get:
      operationId: queryMetricsInstant
      summary: Evaluate a TraceQL metrics query over a whole time range
      tags: [Metrics]
      x-permission: read
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/MaxAge"
        - $ref: "#/components/parameters/MaxAgeHeader"
        - $ref: "#/components/parameters/MetricsQuery"
        - $ref: "#/components/parameters/Environment"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/Since"
        - $ref: "#/components/parameters/MaxSeries"
        - $ref: "#/components/parameters/Estimate"
        - $ref: "#/components/parameters/Explain"
        - $ref: "#/components/parameters/Fields"
      responses:
        "200":
          description: One value for each series.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/MetricsInstantResponse"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  # Begin of the paths that `make generate` writes from libs/base/api.
  /api/alert-rules:
    get:
      operationId: "listAlertRules"
      summary: "Get the state of all alert rules"
      description: ""
      tags: ["Documents"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"name","in":"query","required":false,"description":"Only the rule with this name.","schema":{"type":"string"}}
      responses:
        "200": {"description":"The rules, those that need attention first.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/AlertRulesResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/alert-rule-preview:
    get:
      operationId: "previewAlertRule"
      summary: "Show when an alert rule would have fired in the last day, without saving it"
      description: "The preview evaluates the query once per window, and a rule does so once a minute. So a rule may also fire for a peak that the preview divides between two windows."
      tags: ["Documents"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"query","in":"query","required":true,"description":"A TraceQL metrics query.","schema":{"type":"string"}}
        - {"name":"window","in":"query","required":false,"description":"By default, `5m`.","schema":{"type":"string"}}
        - {"name":"for","in":"query","required":false,"description":"By default, `0m`.","schema":{"type":"string"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
      responses:
        "200": {"description":"The times at which the rule would have fired.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/AlertRulePreview"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/release-check:
    get:
      operationId: "checkRelease"
      summary: "Check whether a version is worse than another"
      description: "It compares the errors and the latency of each operation that both versions have served: at the same time if they run side by side, and otherwise one after the other."
      tags: ["Metrics"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"service","in":"query","required":true,"description":"The name of the service.","schema":{"type":"string"}}
        - {"name":"version","in":"query","required":true,"description":"The version to check. It must have requests in the time range.","schema":{"type":"string"}}
        - {"name":"against","in":"query","required":false,"description":"The version to compare with; by default, the one that it has replaced, or else the busiest other one.","schema":{"type":"string"}}
        - {"name":"requests_min","in":"query","required":false,"description":"To pass, both versions need so many requests to the same operations. By default, 100.","schema":{"type":"integer","format":"int64","minimum":0}}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"baseline_start","in":"query","required":false,"description":"The start of a normal time to compare with; by default, at least the hour before the range.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"baseline_end","in":"query","required":false,"description":"Its end. Required with `baseline_start`.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
      responses:
        "200": {"description":"The verdict on a version.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/ReleaseCheck"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/changes:
    get:
      operationId: "listChanges"
      summary: "List releases, and what appeared or vanished"
      description: "The time range and the baseline can each be up to 31 days long."
      tags: ["Metrics"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"baseline_start","in":"query","required":false,"description":"The start of a normal time to compare with; by default, at least the hour before the range.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"baseline_end","in":"query","required":false,"description":"Its end. Required with `baseline_start`.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"service","in":"query","required":false,"description":"Only this service, and its dependencies in both directions.","schema":{"type":"string"}}
        - {"name":"releases_only","in":"query","required":false,"description":"Leaves the other lists empty, which is much quicker.","schema":{"type":"boolean"}}
        - {"name":"hourly","in":"query","required":false,"description":"Compares whole hours, which is much quicker for a long range.","schema":{"type":"boolean"}}
      responses:
        "200": {"description":"The changes within a time range. Each `_total` is the length of a list before it was cut.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/ChangesResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/diagnose:
    get:
      operationId: "diagnose"
      summary: "Find out why requests are slow or fail"
      description: "A range of more than six hours is compared in steps of several minutes."
      tags: ["Metrics"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"baseline_start","in":"query","required":false,"description":"The start of a normal time to compare with; by default, at least the hour before the range.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"baseline_end","in":"query","required":false,"description":"Its end. Required with `baseline_start`.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"service","in":"query","required":false,"description":"Only calls of this service, and what they lead to.","schema":{"type":"string"}}
        - {"name":"q","in":"query","required":false,"description":"A TraceQL filter for the affected requests, instead of `service`.","schema":{"type":"string"}}
        - {"name":"slo","in":"query","required":false,"description":"The name of an SLO, to explain its bad requests. `service` then selects among SLOs of this name.","schema":{"type":"string"}}
        - {"name":"about","in":"query","required":false,"description":"By default, whatever got worse.","schema":{"$ref":"#/components/schemas/Symptom"}}
        - {"name":"quantile","in":"query","required":false,"description":"The quantile of the durations in `changed`: more than 0, and less than 1.","schema":{"type":"number","format":"double","default":0.99}}
        - {"name":"quick","in":"query","required":false,"description":"If the time range has many spans, reads about a fifth as many traces for each cause. It may then miss an attribute that the affected requests share.","schema":{"type":"boolean"}}
      responses:
        "200": {"description":"What changed, and why.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/DiagnoseResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/documents:
    get:
      operationId: "listDocuments"
      summary: "List SLOs, alert rules, boards, markers and failure rules as they were written"
      description: "SLOs from the files in `querier.slo.path` are not among them."
      tags: ["Documents"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"kind","in":"query","required":false,"description":"By default, all kinds.","schema":{"$ref":"#/components/schemas/DocumentKind"}}
        - {"name":"name","in":"query","required":false,"description":"Only the documents with this name, with their earlier versions.","schema":{"type":"string"}}
      responses:
        "200": {"description":"The documents, sorted by kind and name.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/DocumentsResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/errors:
    get:
      operationId: "listErrors"
      summary: "List failures, grouped by where they began"
      description: "The time range and the baseline can each be up to 31 days long."
      tags: ["Metrics"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"baseline_start","in":"query","required":false,"description":"The start of a normal time to compare with; by default, at least the hour before the range.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"baseline_end","in":"query","required":false,"description":"Its end. Required with `baseline_start`.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"service","in":"query","required":false,"description":"Only failures that began in this service.","schema":{"type":"string"}}
        - {"name":"peer","in":"query","required":false,"description":"Only failed calls to this database, host or queue.","schema":{"type":"string"}}
        - {"name":"q","in":"query","required":false,"description":"Only failures in traces that match this TraceQL filter.","schema":{"type":"string"}}
        - {"name":"limit","in":"query","required":false,"description":"The maximum number of groups.","schema":{"type":"integer","format":"int64","minimum":1,"maximum":1000,"default":100}}
        - {"name":"hourly","in":"query","required":false,"description":"Counts whole hours, which is much quicker for a long range.","schema":{"type":"boolean"}}
        - {"name":"brief","in":"query","required":false,"description":"Leaves out the versions and entry points of groups, which is quicker.","schema":{"type":"boolean"}}
        - {"name":"growing_only","in":"query","required":false,"description":"Lists only the groups that are new or rising. The totals still count all.","schema":{"type":"boolean"}}
      responses:
        "200": {"description":"The failures within a time range.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/ErrorsResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/incidents:
    get:
      operationId: "listIncidents"
      summary: "List incidents"
      description: "With a time range, only those that overlap it. Unlike in other routes, the range has no default."
      tags: ["Incidents"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"service","in":"query","required":false,"description":"Only those with this service as a cause, as its caller, or among the affected endpoints.","schema":{"type":"string"}}
        - {"name":"slo","in":"query","required":false,"description":"Only those that involve this SLO: `NAME`, or `SERVICE/NAME`.","schema":{"type":"string"}}
        - {"name":"state","in":"query","required":false,"description":"Only those in this state.","schema":{"$ref":"#/components/schemas/IncidentState"}}
        - {"name":"owner","in":"query","required":false,"description":"Only those with a fault of this owner. `<none>` selects those without one.","schema":{"type":"string"}}
        - {"name":"severity","in":"query","required":false,"description":"Only those of this severity.","schema":{"$ref":"#/components/schemas/AlertSeverity"}}
        - {"name":"muted","in":"query","required":false,"description":"Only those that are muted, or only the others.","schema":{"type":"boolean"}}
        - {"name":"limit","in":"query","required":false,"description":"The number of incidents to return.","schema":{"type":"integer","format":"int64","minimum":1,"maximum":1000,"default":50}}
      responses:
        "200": {"description":"The incidents that match. Those after the first 20 come without texts from spans.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/IncidentsResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/markers:
    get:
      operationId: "listMarkers"
      summary: "List the markers of a time range"
      description: ""
      tags: ["Documents"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"service","in":"query","required":false,"description":"Leaves out the markers of other services.","schema":{"type":"string"}}
      responses:
        "200": {"description":"The markers, the oldest first.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/MarkersResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/llm-usage:
    get:
      operationId: "getLlmUsage"
      summary: "Count the tokens and the cost of calls to language models"
      description: "Each call counts once, however many spans report it."
      tags: ["Metrics"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"service","in":"query","required":false,"description":"Only the calls that this service makes, passes on or leads to.","schema":{"type":"string"}}
        - {"name":"trace_id","in":"query","required":false,"description":"Only the calls in this trace. It needs no time range.","schema":{"type":"string"}}
        - {"name":"q","in":"query","required":false,"description":"Only the calls at or below the spans that match this TraceQL filter.","schema":{"type":"string"}}
        - {"name":"by","in":"query","required":false,"description":"Up to five keys or fields, with commas, such as `model,customer.id`. By default, `model`.","schema":{"type":"string"}}
      responses:
        "200": {"description":"The fields with which a response says that it is incomplete.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/LlmUsageResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/operation-tree:
    get:
      operationId: "getOperationTree"
      summary: "Show where the requests to an endpoint spend their time"
      description: "All figures are those of a sample of at most 200 traces from each period."
      tags: ["Metrics"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"baseline_start","in":"query","required":false,"description":"The start of a normal time to compare with; by default, at least the hour before the range.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"baseline_end","in":"query","required":false,"description":"Its end. Required with `baseline_start`.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"service","in":"query","required":true,"description":"The service that handles the requests. `<none>` selects the spans without one.","schema":{"type":"string"}}
        - {"name":"operation","in":"query","required":false,"description":"The name of its spans. By default, that of the requests which take most time in all.","schema":{"type":"string"}}
        - {"name":"slowest","in":"query","required":false,"description":"Only the slowest 5 % of the requests of each period.","schema":{"type":"boolean"}}
        - {"name":"compare","in":"query","required":false,"description":"Whether to add the period of the same length before. A baseline implies this.","schema":{"type":"boolean"}}
      responses:
        "200": {"description":"The operations of an endpoint.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/OperationTreeResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/search/translate:
    get:
      operationId: "translateSearch"
      summary: "Translate the search syntax to TraceQL"
      description: "TraceQL is returned as it is, unchecked. The time range decides which attributes a key in `by (…)` or `select(…)` stands for, and what is suggested."
      tags: ["Search"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"q","in":"query","required":false,"description":"Words, phrases and conditions, such as `timeout service=cart -status=4xx`.","schema":{"type":"string"}}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"suggest","in":"query","required":false,"description":"Whether to look for reasons why the search finds nothing.","schema":{"type":"boolean"}}
      responses:
        "200": {"description":"What a text in the search syntax means.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/TranslateResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/service-health:
    get:
      operationId: "listServiceHealth"
      summary: "List services with their requests, errors, latency and health"
      description: "The time range is widened to whole minutes."
      tags: ["Metrics"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"service","in":"query","required":false,"description":"Only this service, with its operations. `<none>` selects the spans without one.","schema":{"type":"string"}}
        - {"name":"owner","in":"query","required":false,"description":"Only the services of this owner. `<none>` selects those without one.","schema":{"type":"string"}}
      responses:
        "200": {"description":"The fields with which a response says that it is incomplete.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/ServiceHealthResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/service-graph:
    get:
      operationId: "getServiceGraph"
      summary: "Get services, databases, queues and hosts, and the calls between them"
      description: "The time range is widened to whole minutes."
      tags: ["Metrics"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"name","in":"query","required":false,"description":"Only the nodes of this name, with all their edges.","schema":{"type":"string"}}
        - {"name":"kind","in":"query","required":false,"description":"Only the nodes of this kind, with all their edges.","schema":{"$ref":"#/components/schemas/NodeKind"}}
        - {"name":"details","in":"query","required":false,"description":"Adds percentiles and operations. It needs `name`.","schema":{"type":"boolean"}}
        - {"name":"overview","in":"query","required":false,"description":"Of a large graph, only an excerpt to draw: what is unhealthy, the main entry points, and the paths between them. The following parameters add to it.","schema":{"type":"boolean"}}
        - {"name":"include","in":"query","required":false,"description":"Puts the nodes of these names into the overview, as if they were unhealthy.","schema":{"type":"array","items":{"type":"string"}}}
        - {"name":"expand","in":"query","required":false,"description":"Adds the nodes of these names, and twelve more neighbours each time that one is given.","schema":{"type":"array","items":{"type":"string"}}}
        - {"name":"select","in":"query","required":false,"description":"Adds the nodes of this name, with all their edges and neighbours.","schema":{"type":"string"}}
        - {"name":"find","in":"query","required":false,"description":"Adds up to 50 nodes that have all these words in their name, namespace or environment.","schema":{"type":"string"}}
      responses:
        "200": {"description":"The fields with which a response says that it is incomplete.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/ServiceGraphResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/service-history:
    get:
      operationId: "getServiceHistory"
      summary: "Get the requests, errors and latency of some nodes of the service graph over time"
      description: "The time range is widened to whole minutes."
      tags: ["Metrics"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"name","in":"query","required":false,"description":"The name of a node. Repeat it for several. By default, all services.","schema":{"type":"array","items":{"type":"string"},"maxItems":50}}
        - {"name":"kind","in":"query","required":false,"description":"By default, `service`.","schema":{"$ref":"#/components/schemas/NodeKind"}}
        - {"name":"steps","in":"query","required":false,"description":"About how many steps there are at most.","schema":{"type":"integer","format":"int64","minimum":1,"maximum":360,"default":90}}
      responses:
        "200": {"description":"The fields with which a response says that it is incomplete.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/ServiceHistoryResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/scopes:
    get:
      operationId: "listScopes"
      summary: "List the environments and namespaces that have spans"
      description: ""
      tags: ["Metrics"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
      responses:
        "200": {"description":"The fields with which a response says that it is incomplete.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/ScopesResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/slos:
    get:
      operationId: "listSlos"
      summary: "Get the state of all SLOs"
      description: ""
      tags: ["SLOs"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
      responses:
        "200": {"description":"The SLOs from files and those set by API.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/SlosResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/slo-preview:
    get:
      operationId: "previewSlo"
      summary: "Show how an SLO would have done lately, without saving it"
      description: "The parameters are those of an SLO's definition. The preview covers seven days, or an hour if rollups lack a field of the filter."
      tags: ["SLOs"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"service","in":"query","required":false,"description":"The service whose server and consumer spans count.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Its namespace.","schema":{"type":"string"}}
        - {"name":"environment","in":"query","required":false,"description":"Counts only spans of this deployment environment.","schema":{"type":"string"}}
        - {"name":"operation","in":"query","required":false,"description":"The name of the spans. `*` stands for any text.","schema":{"type":"string"}}
        - {"name":"filter","in":"query","required":false,"description":"A TraceQL filter that selects the requests instead.","schema":{"type":"string"}}
        - {"name":"good","in":"query","required":false,"description":"A TraceQL filter for the good requests. By default, those that did not fail.","schema":{"type":"string"}}
        - {"name":"bad","in":"query","required":false,"description":"A TraceQL filter for the bad requests, instead of `good`.","schema":{"type":"string"}}
        - {"name":"faster_than","in":"query","required":false,"description":"The longest duration of a good request, such as `500ms`.","schema":{"type":"string"}}
        - {"name":"target","in":"query","required":true,"description":"The percentage of good requests.","schema":{"type":"string"}}
      responses:
        "200": {"description":"The requests of an SLO in each step. The last step is not over yet.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/SloPreview"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  /api/usage:
    get:
      operationId: "getUsage"
      summary: "Show the spans, logs and bytes that services send, and their broken instrumentation"
      description: "Bytes are those of the accepted spans and log records as uncompressed OTLP protobuf, after redaction, with their resources and scopes each time that these were sent. The time range is widened to whole minutes."
      tags: ["Metrics"]
      x-permission: "read"
      parameters:
        - {"$ref":"#/components/parameters/Tenant"}
        - {"$ref":"#/components/parameters/AllowPartial"}
        - {"$ref":"#/components/parameters/MaxAge"}
        - {"$ref":"#/components/parameters/MaxAgeHeader"}
        - {"name":"start","in":"query","required":false,"description":"The start of the time range; by default, an hour before its end.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"end","in":"query","required":false,"description":"The end of the time range; by default, now.","schema":{"$ref":"#/components/schemas/Time"}}
        - {"name":"since","in":"query","required":false,"description":"The length: from `start`, or else up to `end` or now. It is ignored if both ends are given.","schema":{"type":"string"}}
        - {"name":"environment","in":"query","required":false,"description":"Only this deployment environment. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"namespace","in":"query","required":false,"description":"Only this `service.namespace`. `<none>` selects the services without one.","schema":{"type":"string"}}
        - {"name":"service","in":"query","required":false,"description":"Only this service. `<none>` selects the spans without one.","schema":{"type":"string"}}
        - {"name":"limit","in":"query","required":false,"description":"The maximum length of each list.","schema":{"type":"integer","format":"int64","minimum":1,"maximum":10000,"default":100}}
        - {"name":"quick","in":"query","required":false,"description":"If the range has many spans, inspects only a small sample, and does not look for rare services.","schema":{"type":"boolean"}}
      responses:
        "200": {"description":"Services, operations and attributes are listed with the most bytes first.","headers":{"X-Clew-Partial":{"$ref":"#/components/headers/Partial"},"X-Clew-Complete-Until":{"$ref":"#/components/headers/CompleteUntil"}},"content":{"application/json":{"schema":{"$ref":"#/components/schemas/UsageResponse"}}}}
        "400": {"$ref":"#/components/responses/BadRequest"}
        "401": {"$ref":"#/components/responses/Unauthorized"}
        "403": {"$ref":"#/components/responses/Forbidden"}
        "429": {"$ref":"#/components/responses/TooManyRequests"}
        "503": {"$ref":"#/components/responses/Unavailable"}
        default: {"$ref":"#/components/responses/Error"}
  # End of the generated paths.

  /api/mcp:
    post:
      operationId: callMcp
      summary: List and call tools for assistants
      tags: [Search]
      x-permission: read
      description: The Model Context Protocol over streamable HTTP, without sessions. `tools/list` describes the tools. With an identity provider, a 401 points to the metadata of RFC 9728.
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, description: A JSON-RPC request or notification.}
            example: {jsonrpc: "2.0", id: 1, method: tools/list}
      responses:
        "200":
          description: The JSON-RPC response. A tool that fails sets `isError` in its result.
          content:
            application/json: {schema: {type: object}}
        "202": {description: A notification was accepted.}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden", description: "A permission is missing, or `Origin` is not allowed."}
        default:
          description: The request is not valid in the protocol.
          content:
            application/json: {schema: {type: object}}
            text/plain: {schema: {type: string}}

  /api/incidents/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: getIncident
      summary: Get an incident with its texts from spans
      tags: [Incidents]
      x-permission: read
      parameters:
        - {name: format, in: query, description: Markdown is for post-mortems., schema: {type: string, enum: [json, markdown], default: json}}
      responses:
        "200":
          description: The incident.
          content:
            application/json: {schema: {$ref: "#/components/schemas/IncidentReport"}}
            text/markdown: {schema: {type: string}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such incident.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/incidents/{id}/accept:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
      - $ref: "#/components/parameters/Tenant"
    post:
      operationId: acceptIncident
      summary: Accept a change as the new normal
      tags: [Incidents]
      x-permission: operate
      description: This ends an open incident, or the faults of one owner. It is safe to repeat the request.
      parameters:
        - name: owner
          in: query
          description: Only the faults of this owner, or `<none>`. It is required if the open faults have several.
          schema: {type: string}
      responses:
        "204": {description: The incident is accepted.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such incident.}
        "409": {$ref: "#/components/responses/Error", description: "The incident has ended by itself, or `owner` is missing or has no fault in it."}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/mutes:
    parameters:
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: listMutes
      summary: List the mute rules that are in effect, or will be
      tags: [Incidents]
      x-permission: read
      responses:
        "200":
          description: The rules.
          content:
            application/json: {schema: {$ref: "#/components/schemas/MuteList"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: addMute
      summary: Mute an incident, an error group or a service
      tags: [Incidents]
      x-permission: mute
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/MuteRequest"}}
      responses:
        "200":
          description: The new rule.
          content:
            application/json: {schema: {$ref: "#/components/schemas/MuteReport"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such incident.}
        "409": {$ref: "#/components/responses/Error", description: Some node is too old for a recurring rule.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/mutes/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
      - $ref: "#/components/parameters/Tenant"
    delete:
      operationId: deleteMute
      summary: Remove a mute rule
      tags: [Incidents]
      x-permission: mute
      responses:
        "204": {description: The rule is removed.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such rule.}
        "409": {$ref: "#/components/responses/Error", description: The rule is in the settings.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/receivers:
    parameters:
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: listReceivers
      summary: List the receivers of notifications, with warnings about their filters
      tags: [Incidents]
      x-permission: read
      responses:
        "200":
          description: The receivers, without their URLs and secrets.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ReceiverList"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/receivers/test:
    parameters:
      - $ref: "#/components/parameters/Tenant"
    post:
      operationId: testReceivers
      summary: Send a test notification to one receiver, or to all
      tags: [Incidents]
      x-permission: operate
      requestBody:
        content:
          application/json: {schema: {$ref: "#/components/schemas/ReceiverTestRequest"}}
      responses:
        "200":
          description: Whether each receiver has accepted it.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ReceiverTestResponse"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such receiver.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/slos/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: getSlo
      summary: Get an SLO that was set by API
      tags: [SLOs]
      x-permission: read
      responses:
        "200":
          description: The definition.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/SloDefinition"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: No SLO of this name was set by API.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putSlo
      summary: Create or replace an SLO
      tags: [SLOs]
      x-permission: operate
      description: A tenant can have 200 SLOs with up to 4 KiB each. The body may also be an SLO in OpenSLO v1, or a list of objects that has one.
      parameters:
        - $ref: "#/components/parameters/DryRun"
        - $ref: "#/components/parameters/Author"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/SloDefinition"}
            example: {service: shop, faster_than: 500ms, target: 99.5}
          application/yaml: {schema: {$ref: "#/components/schemas/SloDefinition"}}
      responses:
        "200":
          description: The stored definition.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/SloDefinition"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Error", description: A file in `querier.slo.path` has an SLO with this service and name.}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "413": {$ref: "#/components/responses/Error", description: The body is larger than 64 KiB.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteSlo
      summary: Remove an SLO that was set by API
      tags: [SLOs]
      x-permission: operate
      parameters:
        - $ref: "#/components/parameters/DryRun"
        - $ref: "#/components/parameters/Author"
        - $ref: "#/components/parameters/IfMatch"
      responses:
        "200":
          description: The removed definition.
          content:
            application/json: {schema: {$ref: "#/components/schemas/SloDefinition"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: No SLO of this name was set by API.}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/alert-rules/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: getAlertRule
      summary: Get an alert rule
      tags: [Documents]
      x-permission: read
      responses:
        "200":
          description: The alert rule.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/AlertRuleDefinition"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such alert rule.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putAlertRule
      summary: Create or replace an alert rule
      tags: [Documents]
      x-permission: operate
      description: A tenant can have 500 alert rules with up to 4 KiB each.
      parameters:
        - $ref: "#/components/parameters/DryRun"
        - $ref: "#/components/parameters/Author"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/AlertRuleDefinition"}
            example: {query: "{ status = error } | count_over_time() > 5", for: 2m}
          application/yaml: {schema: {$ref: "#/components/schemas/AlertRuleDefinition"}}
      responses:
        "200":
          description: The stored alert rule.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/AlertRuleDefinition"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "413": {$ref: "#/components/responses/Error", description: The body is larger than 64 KiB.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteAlertRule
      summary: Remove an alert rule with its earlier versions
      tags: [Documents]
      x-permission: operate
      parameters:
        - $ref: "#/components/parameters/DryRun"
        - $ref: "#/components/parameters/Author"
        - $ref: "#/components/parameters/IfMatch"
      responses:
        "200":
          description: The removed alert rule.
          content:
            application/json: {schema: {$ref: "#/components/schemas/AlertRuleDefinition"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such alert rule.}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/boards/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: getBoard
      summary: Get a board
      tags: [Documents]
      x-permission: read
      responses:
        "200":
          description: The board.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Board"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such board.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putBoard
      summary: Create or replace a board
      tags: [Documents]
      x-permission: annotate
      description: A tenant can have 200 boards with up to 16 KiB each.
      parameters:
        - $ref: "#/components/parameters/DryRun"
        - $ref: "#/components/parameters/Author"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Board"}
            example: {panels: [{title: Requests, query: "{ } | rate()"}]}
          application/yaml: {schema: {$ref: "#/components/schemas/Board"}}
      responses:
        "200":
          description: The stored board.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Board"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "413": {$ref: "#/components/responses/Error", description: The body is larger than 64 KiB.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteBoard
      summary: Remove a board with its earlier versions
      tags: [Documents]
      x-permission: annotate
      parameters:
        - $ref: "#/components/parameters/DryRun"
        - $ref: "#/components/parameters/Author"
        - $ref: "#/components/parameters/IfMatch"
      responses:
        "200":
          description: The removed board.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Board"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such board.}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/failure-rules/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: getFailureRule
      summary: Get a failure rule
      tags: [Documents]
      x-permission: read
      responses:
        "200":
          description: The failure rule.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/FailureRuleDefinition"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such failure rule.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putFailureRule
      summary: Create or replace a failure rule
      tags: [Documents]
      x-permission: operate
      description: A tenant can have 50 failure rules with up to 1 KiB each. They apply to the spans that arrive from then on.
      parameters:
        - $ref: "#/components/parameters/DryRun"
        - $ref: "#/components/parameters/Author"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/FailureRuleDefinition"}
            example: {filter: "{ span.http.response.status_code = 409 }", status: error}
          application/yaml: {schema: {$ref: "#/components/schemas/FailureRuleDefinition"}}
      responses:
        "200":
          description: The stored failure rule.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/FailureRuleDefinition"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "413": {$ref: "#/components/responses/Error", description: The body is larger than 64 KiB.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteFailureRule
      summary: Remove a failure rule with its earlier versions
      tags: [Documents]
      x-permission: operate
      parameters:
        - $ref: "#/components/parameters/DryRun"
        - $ref: "#/components/parameters/Author"
        - $ref: "#/components/parameters/IfMatch"
      responses:
        "200":
          description: The removed failure rule.
          content:
            application/json: {schema: {$ref: "#/components/schemas/FailureRuleDefinition"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such failure rule.}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/markers/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: getMarker
      summary: Get a marker
      tags: [Documents]
      x-permission: read
      responses:
        "200":
          description: The marker.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Marker"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such marker.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putMarker
      summary: Create or replace a marker
      tags: [Documents]
      x-permission: annotate
      description: A tenant keeps its latest 1,000 markers, with up to 2 KiB each.
      parameters:
        - $ref: "#/components/parameters/DryRun"
        - $ref: "#/components/parameters/Author"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Marker"}
            example: {text: Version 2.1, service: shop}
          application/yaml: {schema: {$ref: "#/components/schemas/Marker"}}
      responses:
        "200":
          description: The stored marker.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Marker"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "413": {$ref: "#/components/responses/Error", description: The body is larger than 64 KiB.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteMarker
      summary: Remove a marker with its earlier versions
      tags: [Documents]
      x-permission: annotate
      parameters:
        - $ref: "#/components/parameters/DryRun"
        - $ref: "#/components/parameters/Author"
        - $ref: "#/components/parameters/IfMatch"
      responses:
        "200":
          description: The removed marker.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Marker"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: The tenant has no such marker.}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /api/pins:
    parameters:
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: listPins
      summary: List the traces and incidents that are kept beyond retention
      tags: [Data]
      x-permission: read
      responses:
        "200":
          description: All pins, and the quota.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PinList"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/pins/{kind}/{id}:
    parameters:
      - $ref: "#/components/parameters/Tenant"
      - {name: kind, in: path, required: true, description: What the ID stands for., schema: {type: string, enum: [traces, incidents]}}
      - {name: id, in: path, required: true, description: The ID in hexadecimal digits., schema: {type: string}}
    get:
      operationId: getPin
      summary: Get the pin of a trace or an incident
      tags: [Data]
      x-permission: read
      responses:
        "200":
          description: This pin or none, and the quota.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PinList"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putPin
      summary: Keep a trace or an incident beyond retention
      tags: [Data]
      x-permission: operate
      responses:
        "200":
          description: This pin or none, and the quota.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PinList"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: There is no such trace or incident.}
        "409": {$ref: "#/components/responses/Error", description: The quota has too little left.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deletePin
      summary: Remove a pin
      tags: [Data]
      x-permission: operate
      responses:
        "200":
          description: This pin or none, and the quota.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PinList"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/sampling:
    parameters:
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: getSamplingRules
      summary: Get the sampling rules that were set by API
      tags: [Data]
      x-permission: read
      responses:
        "200":
          description: The rules.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/SamplingRules"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: "No rules were set by API, so those in the settings apply."}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putSamplingRules
      summary: Set the sampling rules of a tenant
      tags: [Data]
      x-permission: operate
      description: "They also apply to stored traces. With `querier.deletions_enabled: false`, rules that remove traces get 403."
      parameters:
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/SamplingRules"}
            example: {rules: ["keep all when { status = error }", "keep 10% after 6h"]}
          application/yaml: {schema: {$ref: "#/components/schemas/SamplingRules"}}
      responses:
        "200":
          description: The stored rules.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/SamplingRules"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "413": {$ref: "#/components/responses/Error", description: The body is larger than 64 KiB.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteSamplingRules
      summary: Remove the rules, so that those in the settings apply again
      tags: [Data]
      x-permission: operate
      description: "With `querier.deletions_enabled: false`, this gets 403."
      parameters:
        - $ref: "#/components/parameters/IfMatch"
      responses:
        "200":
          description: The removed rules.
          content:
            application/json: {schema: {$ref: "#/components/schemas/SamplingRules"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: No rules were set by API.}
        "412": {$ref: "#/components/responses/Error", description: Someone else has changed it.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/sampling/forecast:
    parameters:
      - $ref: "#/components/parameters/Tenant"
      - $ref: "#/components/parameters/AllowPartial"
      - $ref: "#/components/parameters/Start"
      - $ref: "#/components/parameters/End"
      - $ref: "#/components/parameters/Since"
    get:
      operationId: getSamplingForecast
      summary: Show what the current sampling rules keep, or propose rules for a target
      tags: [Data]
      x-permission: read
      parameters:
        - name: target_percent
          in: query
          description: Proposes rules that keep this percentage of the stored bytes. They are not applied.
          schema: {type: integer, minimum: 1, maximum: 99}
      responses:
        "200":
          description: What the rules would keep.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/SamplingForecast"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: trySamplingRules
      summary: Show what sampling rules would keep, without applying them
      tags: [Data]
      x-permission: read
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/SamplingRules"}
            example: {rules: ["keep all when { status = error }", "keep 10% after 6h"]}
          application/yaml: {schema: {$ref: "#/components/schemas/SamplingRules"}}
      responses:
        "200":
          description: What the rules would keep.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/SamplingForecast"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/Error", description: The body is larger than 64 KiB.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/deletions:
    parameters:
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: listDeletions
      summary: List deletions
      tags: [Data]
      x-permission: read
      responses:
        "200":
          description: Pending and finished deletions.
          content:
            application/json: {schema: {$ref: "#/components/schemas/DeletionList"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: createDeletion
      summary: Delete traces, or names in span metrics
      tags: [Data]
      x-permission: delete
      description: >-
        Give one of `traceID`, `q` and `series`, in the URL or as a form, which keeps them out of the logs of proxies.
        Unknown parameters are errors. With `querier.deletions_enabled: false`, this gets 403.
      parameters:
        - name: traceID
          in: query
          description: The traces to delete.
          schema: {type: array, maxItems: 1000, items: {$ref: "#/components/schemas/TraceId"}}
        - name: q
          in: query
          description: Delete all traces that match this TraceQL query, optionally between `start` and `end`.
          schema: {type: string}
        - $ref: "#/components/parameters/Environment"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - name: series
          in: query
          description: The names of spans, services, namespaces or servers to delete from span metrics.
          schema: {type: array, maxItems: 100, items: {type: string}}
        - name: withTraces
          in: query
          description: With `series`, also delete the traces that have these names.
          schema: {type: boolean, default: false}
        - name: dryRun
          in: query
          description: Only show what would be deleted.
          schema: {type: boolean, default: false}
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              additionalProperties: false
              properties:
                traceID: {type: array, maxItems: 1000, items: {$ref: "#/components/schemas/TraceId"}}
                q: {type: string}
                environment: {type: string}
                namespace: {type: string}
                start: {$ref: "#/components/schemas/Time"}
                end: {$ref: "#/components/schemas/Time"}
                series: {type: array, maxItems: 100, items: {type: string}}
                withTraces: {type: boolean}
                dryRun: {type: boolean}
      responses:
        "200":
          description: Queries no longer find the data. Its bytes are deleted later.
          content:
            application/json: {schema: {$ref: "#/components/schemas/DeletionResponse"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Error", description: "Stored traces have one of the names, and `withTraces` is not set."}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/tenant:
    delete:
      operationId: deleteTenant
      summary: Delete all data of a tenant
      tags: [Data]
      x-permission: delete
      description: "With `querier.deletions_enabled: false`, this gets 403."
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - name: name
          in: query
          required: true
          description: The tenant of the request again, as a confirmation; `single-tenant` without multitenancy.
          schema: {type: string}
      responses:
        "200":
          description: Queries no longer find the data. Its bytes are deleted later.
          content:
            application/json: {schema: {$ref: "#/components/schemas/TenantDeletion"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /prometheus/api/v1/query:
    parameters:
      - $ref: "#/components/parameters/Tenant"
      - $ref: "#/components/parameters/AllowPartial"
      - $ref: "#/components/parameters/MaxAge"
      - $ref: "#/components/parameters/MaxAgeHeader"
    get:
      operationId: promQuery
      summary: Evaluate PromQL at one time
      tags: [Prometheus]
      x-permission: read
      parameters:
        - name: query
          in: query
          required: true
          description: A PromQL query.
          schema: {type: string}
        - name: time
          in: query
          description: By default, now.
          schema: {$ref: "#/components/schemas/Time"}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromQueryResult"}}
        default: {$ref: "#/components/responses/PromError"}
    post:
      operationId: promQueryForm
      summary: Evaluate PromQL at one time (as a form)
      tags: [Prometheus]
      x-permission: read
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [query]
              properties:
                query: {type: string}
                time: {$ref: "#/components/schemas/Time"}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromQueryResult"}}
        default: {$ref: "#/components/responses/PromError"}
  /prometheus/api/v1/query_range:
    parameters:
      - $ref: "#/components/parameters/Tenant"
      - $ref: "#/components/parameters/AllowPartial"
      - $ref: "#/components/parameters/MaxAge"
      - $ref: "#/components/parameters/MaxAgeHeader"
    get:
      operationId: promQueryRange
      summary: Evaluate PromQL over time, in at most 11,000 steps
      tags: [Prometheus]
      x-permission: read
      parameters:
        - name: query
          in: query
          required: true
          description: A PromQL query.
          schema: {type: string}
        - name: start
          in: query
          required: true
          schema: {$ref: "#/components/schemas/Time"}
        - name: end
          in: query
          required: true
          schema: {$ref: "#/components/schemas/Time"}
        - name: step
          in: query
          required: true
          schema: {$ref: "#/components/schemas/Step"}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromQueryResult"}}
        default: {$ref: "#/components/responses/PromError"}
    post:
      operationId: promQueryRangeForm
      summary: Evaluate PromQL over time, in at most 11,000 steps (as a form)
      tags: [Prometheus]
      x-permission: read
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [query, start, end, step]
              properties:
                query: {type: string}
                start: {$ref: "#/components/schemas/Time"}
                end: {$ref: "#/components/schemas/Time"}
                step: {$ref: "#/components/schemas/Step"}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromQueryResult"}}
        default: {$ref: "#/components/responses/PromError"}
  /prometheus/api/v1/query_exemplars:
    parameters:
      - $ref: "#/components/parameters/Tenant"
      - $ref: "#/components/parameters/AllowPartial"
    get:
      operationId: promExemplars
      summary: Get exemplars for the series of a query
      tags: [Prometheus]
      x-permission: read
      parameters:
        - name: query
          in: query
          required: true
          description: A PromQL query.
          schema: {type: string}
        - name: start
          in: query
          description: By default, an hour before `end`.
          schema: {$ref: "#/components/schemas/Time"}
        - name: end
          in: query
          description: By default, now.
          schema: {$ref: "#/components/schemas/Time"}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromExemplars"}}
        default: {$ref: "#/components/responses/PromError"}
    post:
      operationId: promExemplarsForm
      summary: Get exemplars for the series of a query (as a form)
      tags: [Prometheus]
      x-permission: read
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [query]
              properties:
                query: {type: string}
                start: {$ref: "#/components/schemas/Time"}
                end: {$ref: "#/components/schemas/Time"}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromExemplars"}}
        default: {$ref: "#/components/responses/PromError"}
  /prometheus/api/v1/series:
    parameters:
      - $ref: "#/components/parameters/Tenant"
      - $ref: "#/components/parameters/AllowPartial"
      - $ref: "#/components/parameters/MaxAge"
      - $ref: "#/components/parameters/MaxAgeHeader"
    get:
      operationId: promSeries
      summary: List series
      tags: [Prometheus]
      x-permission: read
      parameters:
        - name: match[]
          in: query
          required: true
          description: Series selectors.
          schema: {type: array, maxItems: 100, items: {type: string}}
        - name: start
          in: query
          description: By default, an hour before `end`.
          schema: {$ref: "#/components/schemas/Time"}
        - name: end
          in: query
          description: By default, now.
          schema: {$ref: "#/components/schemas/Time"}
        - name: limit
          in: query
          description: The maximum number of entries; 0 for no limit.
          schema: {type: integer, minimum: 0}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromSeries"}}
        default: {$ref: "#/components/responses/PromError"}
    post:
      operationId: promSeriesForm
      summary: List series (as a form)
      tags: [Prometheus]
      x-permission: read
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: ["match[]"]
              properties:
                match[]: {type: array, maxItems: 100, items: {type: string}}
                start: {$ref: "#/components/schemas/Time"}
                end: {$ref: "#/components/schemas/Time"}
                limit: {type: integer, minimum: 0}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromSeries"}}
        default: {$ref: "#/components/responses/PromError"}
  /prometheus/api/v1/labels:
    parameters:
      - $ref: "#/components/parameters/Tenant"
      - $ref: "#/components/parameters/AllowPartial"
      - $ref: "#/components/parameters/MaxAge"
      - $ref: "#/components/parameters/MaxAgeHeader"
    get:
      operationId: promLabels
      summary: List label names
      tags: [Prometheus]
      x-permission: read
      parameters:
        - name: match[]
          in: query
          description: Series selectors.
          schema: {type: array, maxItems: 100, items: {type: string}}
        - name: start
          in: query
          description: By default, an hour before `end`.
          schema: {$ref: "#/components/schemas/Time"}
        - name: end
          in: query
          description: By default, now.
          schema: {$ref: "#/components/schemas/Time"}
        - name: limit
          in: query
          description: The maximum number of entries; 0 for no limit.
          schema: {type: integer, minimum: 0}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromStrings"}}
        default: {$ref: "#/components/responses/PromError"}
    post:
      operationId: promLabelsForm
      summary: List label names (as a form)
      tags: [Prometheus]
      x-permission: read
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                match[]: {type: array, maxItems: 100, items: {type: string}}
                start: {$ref: "#/components/schemas/Time"}
                end: {$ref: "#/components/schemas/Time"}
                limit: {type: integer, minimum: 0}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromStrings"}}
        default: {$ref: "#/components/responses/PromError"}
  /prometheus/api/v1/label/{name}/values:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
      - $ref: "#/components/parameters/Tenant"
      - $ref: "#/components/parameters/AllowPartial"
      - $ref: "#/components/parameters/MaxAge"
      - $ref: "#/components/parameters/MaxAgeHeader"
    get:
      operationId: promLabelValues
      summary: List the values of a label
      tags: [Prometheus]
      x-permission: read
      parameters:
        - name: match[]
          in: query
          description: Series selectors.
          schema: {type: array, maxItems: 100, items: {type: string}}
        - name: start
          in: query
          description: By default, an hour before `end`.
          schema: {$ref: "#/components/schemas/Time"}
        - name: end
          in: query
          description: By default, now.
          schema: {$ref: "#/components/schemas/Time"}
        - name: limit
          in: query
          description: The maximum number of entries; 0 for no limit.
          schema: {type: integer, minimum: 0}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromStrings"}}
        default: {$ref: "#/components/responses/PromError"}
    post:
      operationId: promLabelValuesForm
      summary: List the values of a label (as a form)
      tags: [Prometheus]
      x-permission: read
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                match[]: {type: array, maxItems: 100, items: {type: string}}
                start: {$ref: "#/components/schemas/Time"}
                end: {$ref: "#/components/schemas/Time"}
                limit: {type: integer, minimum: 0}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromStrings"}}
        default: {$ref: "#/components/responses/PromError"}
  /prometheus/api/v1/format_query:
    parameters:
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: promFormatQuery
      summary: Format a query
      tags: [Prometheus]
      x-permission: read
      parameters:
        - name: query
          in: query
          required: true
          description: A PromQL query.
          schema: {type: string}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromString"}}
        default: {$ref: "#/components/responses/PromError"}
    post:
      operationId: promFormatQueryForm
      summary: Format a query (as a form)
      tags: [Prometheus]
      x-permission: read
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [query]
              properties:
                query: {type: string}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromString"}}
        default: {$ref: "#/components/responses/PromError"}
  /prometheus/api/v1/metadata:
    parameters:
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: promMetadata
      summary: Describe the metrics
      tags: [Prometheus]
      x-permission: read
      parameters:
        - name: metric
          in: query
          description: Only this metric.
          schema: {type: string}
        - name: limit
          in: query
          description: The maximum number of entries; 0 for no limit.
          schema: {type: integer, minimum: 0}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromMetadata"}}
        default: {$ref: "#/components/responses/PromError"}
    post:
      operationId: promMetadataForm
      summary: Describe the metrics (as a form)
      tags: [Prometheus]
      x-permission: read
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                metric: {type: string}
                limit: {type: integer, minimum: 0}
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromMetadata"}}
        default: {$ref: "#/components/responses/PromError"}
  /prometheus/api/v1/rules:
    parameters:
      - $ref: "#/components/parameters/Tenant"
      - $ref: "#/components/parameters/AllowPartial"
    get:
      operationId: promRules
      summary: List rule groups, of which there are none
      tags: [Prometheus]
      x-permission: read
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromRules"}}
        default: {$ref: "#/components/responses/PromError"}
  /prometheus/api/v1/alerts:
    parameters:
      - $ref: "#/components/parameters/Tenant"
      - $ref: "#/components/parameters/AllowPartial"
    get:
      operationId: promAlerts
      summary: List the alerts of SLOs that fire now
      tags: [Prometheus]
      x-permission: read
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromAlerts"}}
        default: {$ref: "#/components/responses/PromError"}
  /prometheus/api/v1/status/buildinfo:
    parameters:
      - $ref: "#/components/parameters/Tenant"
    get:
      operationId: promBuildInfo
      summary: Get the version of Prometheus whose API Clew has
      tags: [Prometheus]
      x-permission: read
      responses:
        "200":
          description: The result. If it is incomplete, `warnings` says what is missing.
          content:
            application/json: {schema: {$ref: "#/components/schemas/PromBuildInfo"}}
        default: {$ref: "#/components/responses/PromError"}

  /api/echo:
    get:
      operationId: echo
      summary: The health check of Grafana's data source
      description: With multitenancy, Grafana has to name its tenant here, too. Other clients need none.
      tags: [Status]
      x-permission: read
      responses:
        "200":
          description: The word `echo`.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
  /api/status/buildinfo:
    get:
      operationId: getBuildInfo
      summary: Get the version of Tempo whose API Clew has
      tags: [Status]
      x-permission: read
      responses:
        "200":
          description: The versions.
          content:
            application/json: {schema: {$ref: "#/components/schemas/BuildInfo"}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
  /api/openapi.yaml:
    get:
      operationId: getOpenApi
      summary: Get this description
      tags: [Status]
      x-permission: read
      responses:
        "200":
          description: The OpenAPI document.
          content: {application/yaml: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
  /ready:
    get:
      operationId: getReadiness
      summary: Check whether the process can serve
      tags: [Status]
      x-permission: none
      security: []
      responses:
        "200":
          description: It is ready.
          content: {text/plain: {schema: {type: string}}}
        "503": {$ref: "#/components/responses/Error", description: It is starting or stopping.}
  /metrics:
    get:
      operationId: getProcessMetrics
      summary: Get the metrics of the process
      tags: [Status]
      x-permission: monitor
      responses:
        "200":
          description: Metrics in the text format of Prometheus.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
  /status:
    get:
      operationId: getStatus
      summary: Get the roles and addresses of the process
      tags: [Status]
      x-permission: monitor
      responses:
        "200":
          description: The process.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ProcessInfo"}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
  /status/version:
    get:
      operationId: getVersion
      summary: Get the version of Clew
      tags: [Status]
      x-permission: none
      security: []
      responses:
        "200":
          description: The word `clew` and the version.
          content: {text/plain: {schema: {type: string}}}
  /status/config:
    get:
      operationId: getConfig
      summary: Get the settings in effect
      tags: [Status]
      x-permission: monitor
      responses:
        "200":
          description: The settings, without secrets.
          content: {application/yaml: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
  /status/services:
    get:
      operationId: getServices
      summary: Get the state of each role
      tags: [Status]
      x-permission: monitor
      responses:
        "200":
          description: A table. The status is 200 even if the process is not ready.
          content: {text/plain: {schema: {type: string}}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        default: {$ref: "#/components/responses/Error"}
  /status/cluster:
    get:
      operationId: getClusterStatus
      summary: Get the nodes and shards of the cluster
      tags: [Status]
      x-permission: monitor
      responses:
        "200":
          description: JSON, or a page if the request accepts HTML.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ClusterStatus"}}
            text/html: {schema: {type: string}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /status/health:
    get:
      operationId: getClusterHealth
      summary: Get the verdict on the cluster
      tags: [Status]
      x-permission: monitor
      responses:
        "200":
          description: The verdict, even if it is bad, the metastore has no leader, or the process is starting.
          content:
            application/json: {schema: {$ref: "#/components/schemas/HealthResponse"}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /status/tenants:
    get:
      operationId: listTenants
      summary: Get what each tenant has in the bucket
      tags: [Status]
      x-permission: monitor
      responses:
        "200":
          description: The tenants.
          content:
            application/json: {schema: {$ref: "#/components/schemas/TenantList"}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /flush:
    post:
      operationId: flush
      summary: Write the recent spans of all nodes to the bucket
      tags: [Status]
      x-permission: operate
      responses:
        "204": {description: The spans are in the bucket.}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

  /:
    get:
      operationId: getUi
      summary: Get the page of the web UI
      tags: [UI]
      x-permission: authenticated
      responses:
        "200":
          description: The page.
          content: {text/html: {schema: {type: string}}}
        "307": {description: "With `querier.http_api_prefix`, a redirect to the page below the prefix."}
        "401": {$ref: "#/components/responses/Unauthorized"}
  /api/session:
    get:
      operationId: getSession
      summary: Get the caller's name and tenants, and the settings of the web UI
      tags: [UI]
      x-permission: authenticated
      responses:
        "200":
          description: The caller.
          content:
            application/json: {schema: {$ref: "#/components/schemas/SessionResponse"}}
        "401": {$ref: "#/components/responses/Unauthorized"}
  /api/login:
    get:
      operationId: beginSignIn
      summary: Send a browser to the identity provider
      tags: [UI]
      x-permission: none
      security: []
      parameters:
        - {name: state, in: query, description: "Only from `clew login`: its port, a dot, and a random text.", schema: {type: string}}
        - {name: code_challenge, in: query, description: "Only from `clew login`: its PKCE challenge (S256).", schema: {type: string}}
      responses:
        "303": {description: A redirect to the provider.}
        "404": {$ref: "#/components/responses/Error", description: The server has no sign-in.}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: renewSignIn
      summary: Renew the cookies of a sign-in
      tags: [UI]
      x-permission: none
      security: []
      responses:
        "204": {description: The cookies are set.}
        "404": {$ref: "#/components/responses/Error", description: The server has no sign-in.}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: signOut
      summary: Remove the cookies of a sign-in, and revoke its refresh token
      tags: [UI]
      x-permission: none
      security: []
      responses:
        "204": {description: The cookies are removed.}
        "404": {$ref: "#/components/responses/Error", description: The server has no sign-in.}
        default: {$ref: "#/components/responses/Error"}
  /api/login/callback:
    get:
      operationId: finishSignIn
      summary: Receive a browser that returns from the identity provider
      tags: [UI]
      x-permission: none
      security: []
      parameters:
        - {name: state, in: query, description: "As it was sent to the provider.", schema: {type: string}}
        - {name: code, in: query, description: "The authorization code.", schema: {type: string}}
      responses:
        "303": {description: "A redirect to the web UI, or to `clew login`."}
        "404": {$ref: "#/components/responses/Error", description: The server has no sign-in.}
        default: {$ref: "#/components/responses/Error"}
  /api/login/token:
    post:
      operationId: getLoginTokens
      summary: Exchange a code or a refresh token for tokens
      tags: [UI]
      x-permission: none
      security: []
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/LoginGrant"}}
      responses:
        "200":
          description: The tokens.
          content:
            application/json: {schema: {$ref: "#/components/schemas/LoginTokens"}}
        "404": {$ref: "#/components/responses/Error", description: The server has no sign-in.}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: revokeLoginToken
      summary: Revoke a refresh token
      tags: [UI]
      x-permission: none
      security: []
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/LoginGrant"}}
      responses:
        "204": {description: "It is revoked, if the provider supports that."}
        "404": {$ref: "#/components/responses/Error", description: The server has no sign-in.}
        default: {$ref: "#/components/responses/Error"}
  /ui/{build}/{file}:
    get:
      operationId: getUiFile
      summary: Get a file of the web UI
      tags: [UI]
      x-permission: authenticated
      parameters:
        - {name: build, in: path, required: true, description: The hash that the page names., schema: {type: string}}
        - {name: file, in: path, required: true, schema: {type: string}, example: app.js}
      responses:
        "200":
          description: The file, which can be cached for ever.
          content: {text/javascript: {}, text/css: {}, image/svg+xml: {}}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "404": {$ref: "#/components/responses/Error", description: The file belongs to another release.}

components:
  securitySchemes:
    bearer: {type: http, scheme: bearer, description: "A token from `clew token new`, or a JWT of the issuer in `access.jwt`."}
    basic: {type: http, scheme: basic, description: "The name of a token as the user, and the token as the password."}
    idToken: {type: apiKey, in: header, name: X-Id-Token, description: The ID token that Grafana forwards.}
    clientCertificate: {type: mutualTLS, description: A certificate whose name is in `access.file`.}

  parameters:
    Tenant:
      name: X-Scope-OrgID
      in: header
      description: >-
        The tenant. Required with `multitenancy_enabled`, unless the credentials are for a single tenant. Queries accept
        several, as in `a|b`; exports, sampling rules, deletions and single SLOs do not.
      schema: {type: string}
    IfMatch:
      name: If-Match
      in: header
      description: The `ETag` of the version that the change replaces. If that is no longer the current one, nothing changes.
      schema: {type: string}
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: With `*`, nothing that exists is replaced.
      schema: {type: string}
    DryRun:
      name: dry_run
      in: query
      description: Checks the request, and changes nothing.
      schema: {type: boolean}
    Author:
      name: author
      in: query
      description: Who makes the change. With access control, it is always the name of the credentials.
      schema: {type: string}
    AllowPartial:
      name: X-Clew-Allow-Partial
      in: header
      description: >-
        With `true`, the response may be partial. With `false`, the request fails with 503 or 422 instead, which is the
        default for Grafana's alert rules, and for searches with `querier.partial_search_enabled=false`. Without the
        header, it also fails if something cannot be read and the client would not show that: for Grafana, and where
        the body has no status. The error begins with the cause.
      schema: {type: boolean}
    MaxAge:
      name: max_age
      in: query
      description: >-
        Accepts a response that lacks the spans of up to this long; at most `1m`. It can then come from sums that requests
        share. The header `X-Clew-Complete-Until` says up to when it is complete.
      schema: {type: string, examples: [30s]}
    MaxAgeHeader:
      name: X-Clew-Max-Age
      in: header
      description: The same as `max_age`, which takes precedence.
      schema: {type: string, examples: [30s]}
    Environment:
      name: environment
      in: query
      description: Limits the spans that `q` matches to this deployment environment, or with `<none>` to those without one.
      schema: {type: string}
    Namespace:
      name: namespace
      in: query
      description: The same for `service.namespace`.
      schema: {type: string}
    Fields:
      name: X-Clew-Fields
      in: header
      description: With `tempo`, the JSON has only the fields that Grafana can decode. This is the default for requests from Grafana, and on Tempo's gRPC service.
      schema: {enum: [tempo, all]}
    TraceId: {name: id, in: path, required: true, schema: {$ref: "#/components/schemas/TraceId"}}
    Start: {name: start, in: query, description: The start of the time range., schema: {$ref: "#/components/schemas/Time"}}
    End: {name: end, in: query, description: The end of the time range., schema: {$ref: "#/components/schemas/Time"}}
    Since: {name: since, in: query, description: "Without `start`, the length of the time range; an hour by default.", schema: {$ref: "#/components/schemas/Duration"}}
    Explain: {name: explain, in: query, description: Add the plan and the cost of each step., schema: {type: boolean, default: false}}
    Estimate:
      name: estimate
      in: query
      description: >-
        Allows an estimate if the range has more than `querier.estimate_above_spans` spans. It comes from span metrics or
        from some of the blocks, has no exemplars, and may miss rare values. The response then has `estimated`.
      schema: {type: boolean, default: false}
    MetricsQuery:
      name: q
      in: query
      required: true
      description: A TraceQL metrics query. `query` is an alias.
      schema: {type: string}
      example: "{} | rate() by (resource.service.name)"
    MaxSeries: {name: maxSeries, in: query, description: The maximum number of series; 0 for all., schema: {type: integer, minimum: 0}}
    TagScope: {name: scope, in: query, schema: {enum: [none, resource, span, event, link, instrumentation, intrinsic, trace]}}
    TagFilter: {name: q, in: query, description: Only look at spans that match this TraceQL query., schema: {type: string}}
    TagLimit: {name: limit, in: query, description: The maximum number of entries; 0 for no limit., schema: {type: integer, minimum: 0}}

  headers:
    ETag:
      description: The version, for `If-Match`.
      schema: {type: string}
    Partial: {description: "Only in incomplete responses: what is missing.", schema: {type: string}}
    CompleteUntil: {description: "Only with `max_age`: the response has all spans that were acknowledged before this time, in Unix seconds.", schema: {type: number}}
    Weight: {description: "Only for sampled traces: how many traces this one stands for.", schema: {type: integer}}
    RetryAfter: {description: The seconds to wait before a retry., schema: {type: integer}}

  responses:
    Error:
      description: An error. The text says what went wrong; 504 means that the query timed out.
      content: {text/plain: {schema: {type: string}}}
    BadRequest:
      description: The request is invalid or exceeds a limit. The text names the parameter or the limit.
      content: {text/plain: {schema: {type: string}}}
    Unauthorized:
      description: The credentials or the tenant are missing or invalid.
      content: {text/plain: {schema: {type: string}}}
    Forbidden:
      description: The credentials lack the permission or the tenant, or the operation is turned off.
      content: {text/plain: {schema: {type: string}}}
    TooManyRequests:
      description: Other queries use the capacity. Retry later.
      headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}
      content: {text/plain: {schema: {type: string}}}
    Unavailable:
      description: The process is starting, or cannot reach the nodes or data that it needs. Retry later.
      headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}
      content: {text/plain: {schema: {type: string}}}
    OtlpError:
      description: An error, as a `google.rpc.Status` in the encoding of the request, or as text.
      headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}
      content:
        application/json:
          schema:
            type: object
            required: [code, message]
            properties: {code: {type: integer}, message: {type: string}, details: {type: array}}
        application/x-protobuf: {}
        text/plain: {schema: {type: string}}
    PromError:
      description: >-
        400 for an invalid request, 422 for a query that cannot be evaluated, 429 or 503 if a retry can help, and 504
        for a timeout. Access control and a starting process answer with text.
      headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}
      content:
        application/json:
          schema:
            type: object
            required: [status, errorType, error]
            properties:
              status: {const: error}
              errorType: {enum: [bad_data, execution, timeout, unavailable, too_many_requests, internal]}
              error: {type: string}
        text/plain: {schema: {type: string}}

  schemas:
    # The formats of OTLP and Prometheus, and of parameters.
    Duration: {type: string, examples: [500ms, 1m30s, 30d]}
    Step: {type: string, description: A duration or a number of seconds., examples: [1m, "60"]}
    TraceId: {type: string, pattern: "^[0-9a-fA-F]{1,32}$", description: Hexadecimal; leading zeros may be missing.}
    Strings: {type: array, items: {type: string}}

    Attributes: {type: array, items: {$ref: "#/components/schemas/KeyValue"}}
    OtlpId: {type: string, description: "Base64 in responses, as in Tempo. Requests may use hexadecimal, as in OTLP/JSON."}
    OtlpEnum: {type: [string, integer], description: A name in responses; a name or a number in requests.}
    OtlpTime: {type: [string, integer], description: Unix nanoseconds. A string in responses.}
    Span:
      type: object
      required: [traceId, spanId]
      properties:
        traceId: {$ref: "#/components/schemas/OtlpId"}
        spanId: {$ref: "#/components/schemas/OtlpId"}
        parentSpanId: {$ref: "#/components/schemas/OtlpId"}
        traceState: {type: string}
        flags: {type: integer}
        name: {type: string}
        kind: {$ref: "#/components/schemas/OtlpEnum"}
        startTimeUnixNano: {$ref: "#/components/schemas/OtlpTime"}
        endTimeUnixNano: {$ref: "#/components/schemas/OtlpTime"}
        attributes: {$ref: "#/components/schemas/Attributes"}
        events: {type: array, items: {$ref: "#/components/schemas/SpanEvent"}}
        links: {type: array, items: {$ref: "#/components/schemas/SpanLink"}}
        status: {type: object, properties: {code: {$ref: "#/components/schemas/OtlpEnum"}, message: {type: string}}}
        droppedAttributesCount: {type: integer}
        droppedEventsCount: {type: integer}
        droppedLinksCount: {type: integer}
    SpanEvent:
      type: object
      properties:
        timeUnixNano: {$ref: "#/components/schemas/OtlpTime"}
        name: {type: string}
        attributes: {$ref: "#/components/schemas/Attributes"}
        droppedAttributesCount: {type: integer}
    SpanLink:
      type: object
      properties:
        traceId: {$ref: "#/components/schemas/OtlpId"}
        spanId: {$ref: "#/components/schemas/OtlpId"}
        traceState: {type: string}
        flags: {type: integer}
        attributes: {$ref: "#/components/schemas/Attributes"}
        droppedAttributesCount: {type: integer}
    Resource:
      type: object
      properties:
        attributes: {$ref: "#/components/schemas/Attributes"}
        droppedAttributesCount: {type: integer}
    InstrumentationScope:
      type: object
      properties:
        name: {type: string}
        version: {type: string}
        attributes: {$ref: "#/components/schemas/Attributes"}
        droppedAttributesCount: {type: integer}
    ScopeSpans:
      type: object
      properties:
        scope: {$ref: "#/components/schemas/InstrumentationScope"}
        spans: {type: array, items: {$ref: "#/components/schemas/Span"}}
        schemaUrl: {type: string}
    ResourceSpans:
      type: object
      properties:
        resource: {$ref: "#/components/schemas/Resource"}
        scopeSpans: {type: array, items: {$ref: "#/components/schemas/ScopeSpans"}}
        schemaUrl: {type: string}
    ResourceSpansList:
      type: object
      properties:
        resourceSpans: {type: array, items: {$ref: "#/components/schemas/ResourceSpans"}}
    ExportResponse:
      type: object
      properties:
        partialSuccess: {type: object, properties: {rejectedSpans: {$ref: "#/components/schemas/Int64"}, rejectedLogRecords: {$ref: "#/components/schemas/Int64"}, errorMessage: {type: string}}}

    TraceV1:
      type: object
      required: [batches]
      properties:
        batches: {type: array, items: {$ref: "#/components/schemas/ResourceSpans"}}

    PromLabelSet: {type: object, additionalProperties: {type: string}}
    PromSample:
      description: Unix seconds and a value.
      type: array
      prefixItems: [{type: number}, {type: string}]
      minItems: 2
      maxItems: 2
    PromVector:
      type: object
      required: [resultType, result]
      properties:
        resultType: {const: vector}
        result: {type: array, items: {$ref: "#/components/schemas/PromInstantSeries"}}
    PromInstantSeries:
      type: object
      required: [metric, value]
      properties:
        metric: {$ref: "#/components/schemas/PromLabelSet"}
        value: {$ref: "#/components/schemas/PromSample"}
    PromMatrix:
      type: object
      required: [resultType, result]
      properties:
        resultType: {const: matrix}
        result: {type: array, items: {$ref: "#/components/schemas/PromRangeSeries"}}
    PromRangeSeries:
      type: object
      required: [metric, values]
      properties:
        metric: {$ref: "#/components/schemas/PromLabelSet"}
        values: {type: array, items: {$ref: "#/components/schemas/PromSample"}}
    PromScalar:
      type: object
      required: [resultType, result]
      properties:
        resultType: {enum: [scalar, string]}
        result: {$ref: "#/components/schemas/PromSample"}
    PromExemplarSeries:
      type: object
      required: [seriesLabels, exemplars]
      properties:
        seriesLabels: {$ref: "#/components/schemas/PromLabelSet"}
        exemplars: {type: array, items: {$ref: "#/components/schemas/PromExemplar"}}
    PromExemplar:
      type: object
      required: [labels, value, timestamp]
      properties:
        labels: {$ref: "#/components/schemas/PromLabelSet"}
        value: {type: string}
        timestamp: {type: number}
    PromMetricMetadata:
      type: object
      required: [type, help, unit]
      properties:
        type: {type: string}
        help: {type: string}
        unit: {type: string}
    PromAlert:
      type: object
      required: [labels, annotations, state, activeAt, value]
      properties:
        labels: {$ref: "#/components/schemas/PromLabelSet"}
        annotations: {$ref: "#/components/schemas/PromLabelSet"}
        state: {enum: [firing, pending]}
        activeAt: {type: string, format: date-time}
        value: {type: string, description: "The burn rate of an SLO, or the value of a rule's series."}
    PromQueryResult:
      type: object
      required: [status, data]
      properties:
        status: {const: success}
        warnings: {$ref: "#/components/schemas/Strings"}
        data: {oneOf: [{$ref: "#/components/schemas/PromVector"}, {$ref: "#/components/schemas/PromMatrix"}, {$ref: "#/components/schemas/PromScalar"}]}
    PromExemplars:
      type: object
      required: [status, data]
      properties:
        status: {const: success}
        warnings: {$ref: "#/components/schemas/Strings"}
        data: {type: array, items: {$ref: "#/components/schemas/PromExemplarSeries"}}
    PromSeries:
      type: object
      required: [status, data]
      properties:
        status: {const: success}
        warnings: {$ref: "#/components/schemas/Strings"}
        data: {type: array, items: {$ref: "#/components/schemas/PromLabelSet"}}
    PromStrings:
      type: object
      required: [status, data]
      properties:
        status: {const: success}
        warnings: {$ref: "#/components/schemas/Strings"}
        data: {$ref: "#/components/schemas/Strings"}
    PromString:
      type: object
      required: [status, data]
      properties:
        status: {const: success}
        warnings: {$ref: "#/components/schemas/Strings"}
        data: {type: string}
    PromMetadata:
      type: object
      required: [status, data]
      properties:
        status: {const: success}
        warnings: {$ref: "#/components/schemas/Strings"}
        data: {type: object, additionalProperties: {type: array, items: {$ref: "#/components/schemas/PromMetricMetadata"}}}
    PromRules:
      type: object
      required: [status, data]
      properties:
        status: {const: success}
        warnings: {$ref: "#/components/schemas/Strings"}
        data: {type: object, properties: {groups: {type: array, maxItems: 0}}}
    PromAlerts:
      type: object
      required: [status, data]
      properties:
        status: {const: success}
        warnings: {$ref: "#/components/schemas/Strings"}
        data: {type: object, properties: {alerts: {type: array, items: {$ref: "#/components/schemas/PromAlert"}}}}
    PromBuildInfo:
      type: object
      required: [status, data]
      properties:
        status: {const: success}
        warnings: {$ref: "#/components/schemas/Strings"}
        data: {$ref: "#/components/schemas/BuildInfo"}

    TenantList: {type: array, items: {$ref: "#/components/schemas/TenantStatus"}}

    # Begin of the schemas that `make generate` writes from libs/base/api.
    AddedOrRemovedSpan:
      type: "object"
      properties:
        target: {"$ref":"#/components/schemas/PatchTarget"}
        span: {"$ref":"#/components/schemas/PatchSpan"}
      required: ["target","span"]
    AlertRuleDefinition:
      type: "object"
      additionalProperties: false
      properties:
        query: {"type":"string","description":"A TraceQL metrics query, such as `{ status = error } | count_over_time() > 5`. Each series that it returns is an alert."}
        window: {"type":"string","description":"The whole minutes that an evaluation covers, up to `1d`. By default, `5m`."}
        for: {"type":"string","description":"How long the query must keep returning a series before it fires, up to `1h`. By default, `0m`."}
        severity: {"description":"By default, `ticket`.","$ref":"#/components/schemas/AlertSeverity"}
        owner: {"type":"string","description":"By default, the owner of the service that the query or the series names."}
        description: {"type":"string"}
        environment: {"type":"string","description":"Counts only spans of this deployment environment."}
        namespace: {"type":"string","description":"Counts only spans of this `service.namespace`."}
        no_data: {"type":"boolean","description":"Also fires if no span in the window matches the filters of the query."}
      required: ["query"]
      description: "The body of `/api/alert-rules/{name}`."
    AlertRulePreview:
      type: "object"
      properties:
        periods: {"type":"array","items":{"$ref":"#/components/schemas/FiringPeriod"},"description":"The latest first.","maxItems":100}
        periods_total: {"type":"integer","format":"int64","minimum":0}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["periods","periods_total"]
      description: "The times at which the rule would have fired."
    AlertRuleReport:
      type: "object"
      properties:
        name: {"type":"string"}
        definition: {"$ref":"#/components/schemas/AlertRuleDefinition"}
        state: {"$ref":"#/components/schemas/AlertRuleState"}
        problem: {"type":"string","description":"Why the last evaluation has failed, or is partial. No alert ends until that is over."}
        alerts: {"type":"array","items":{"$ref":"#/components/schemas/RuleAlert"}}
      required: ["name","definition","state","alerts"]
    AlertRuleState:
      oneOf:
        - {"type":"string","enum":["firing","inactive"]}
        - {"type":"string","const":"unknown","description":"Its last evaluation has failed, or is partial."}
        - {"type":"string","const":"pending","description":"The query returns a series, but not yet for as long as `for` says."}
      description: "How a rule is doing: the first of these that applies."
    AlertRulesResponse:
      type: "object"
      properties:
        rules: {"type":"array","items":{"$ref":"#/components/schemas/AlertRuleReport"}}
      required: ["rules"]
      description: "The rules, those that need attention first."
    AlertSeverity:
      oneOf:
        - {"type":"string","const":"ticket","description":"It can wait for working hours."}
        - {"type":"string","const":"page","description":"Somebody has to look now."}
      description: "How urgent an incident or the alert of an SLO is."
    AnyValue:
      type: "object"
      properties:
        stringValue: {"type":"string"}
        boolValue: {"type":"boolean"}
        intValue: {"$ref":"#/components/schemas/Int64"}
        doubleValue: {"$ref":"#/components/schemas/Double"}
        bytesValue: {"type":"string","contentEncoding":"base64"}
        arrayValue: {"$ref":"#/components/schemas/ArrayValue"}
        kvlistValue: {"$ref":"#/components/schemas/KeyValueList"}
      description: "A value of OTLP. At most one of the properties is set."
    ArrayValue:
      type: "object"
      properties:
        values: {"type":"array","items":{"$ref":"#/components/schemas/AnyValue"}}
    AttributeOwner:
      oneOf:
        - {"type":"string","const":"span","description":"The slow or failed span, or its resource."}
        - {"type":"string","const":"request","description":"The root span, or its resource."}
        - {"type":"string","const":"trace","description":"Another span nearby, such as a look-up in a cache."}
      description: "Which span of an affected request has an attribute."
    AttributeUsage:
      type: "object"
      properties:
        scope: {"type":"string","description":"`resource`, `span`, `event`, `link` or `log`. The body of a log record is its `message`."}
        key: {"type":"string"}
        count: {"type":"integer","format":"int64","minimum":0,"description":"About how often it was sent."}
        bytes: {"type":"integer","format":"int64","minimum":0}
        estimated: {"type":"boolean","description":"Whether the bytes are an estimate. Those of attributes always are."}
        series: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"The bytes in each step."}
        previous_bytes: {"type":"integer","format":"int64","minimum":0,"description":"The bytes in a range of the same length just before, if that is known."}
        services: {"type":"array","items":{"type":"string"},"description":"Up to three services that each send at least a tenth of its bytes."}
        rule: {"$ref":"#/components/schemas/SuggestedRule"}
      required: ["scope","key","count","bytes","estimated","series","services"]
      description: "The keys and values of one attribute."
    Availability:
      type: "string"
      enum: ["full","partial","none"]
      description: "Whether all requests of a kind succeed, some, or none."
    Board:
      type: "object"
      additionalProperties: false
      properties:
        description: {"type":"string"}
        since: {"type":"string","description":"The time range with which the board opens, such as `6h`."}
        panels: {"type":"array","items":{"$ref":"#/components/schemas/BoardPanel"},"maxItems":30}
      required: ["panels"]
      description: "The body of `/api/boards/{name}`: titled queries in an order."
    BoardPanel:
      type: "object"
      additionalProperties: false
      properties:
        title: {"type":"string"}
        query: {"type":"string","description":"TraceQL. A metrics query is shown as a chart, and a search as a list of traces."}
      required: ["title","query"]
    BuildInfo:
      type: "object"
      properties:
        version: {"type":"string","description":"The version of Tempo or Prometheus whose API Clew has."}
        revision: {"type":"string"}
        branch: {"type":"string","description":"`clew-` and the version of Clew."}
        buildDate: {"type":"string"}
        buildUser: {"type":"string"}
        goVersion: {"type":"string"}
      required: ["version","revision","branch","buildDate","buildUser","goVersion"]
    CauseExamples:
      type: "object"
      properties:
        bad: {"$ref":"#/components/schemas/SpanReference"}
        normal: {"$ref":"#/components/schemas/SpanReference"}
      description: "An affected and a normal request of the same kind, each with the span to look at."
    CauseImpact:
      type: "object"
      properties:
        service: {"type":"string","description":"The service in which they enter or, if no whole request shows the cause, the cause's service."}
        operation: {"type":"string","description":"Empty for all requests of the service."}
        figure: {"$ref":"#/components/schemas/RequestMetric"}
        unit: {"$ref":"#/components/schemas/CauseUnit"}
        from: {"type":"number","format":"double"}
        to: {"type":"number","format":"double"}
        requests: {"type":"integer","format":"int64","minimum":0,"description":"Their number while the cause lasted, including those that went well."}
        failed: {"type":"integer","format":"int64","minimum":0,"description":"For `error_rate`, how many of them failed."}
        spans: {"description":"The spans of which `to` is the figure. Absent if no query selects them, as in a sample.","$ref":"#/components/schemas/LinkedCount"}
        bad_spans: {"description":"For a rate, those of them that failed or were rejected.","$ref":"#/components/schemas/LinkedCount"}
      required: ["service","operation","figure","unit","from","to","requests"]
      description: "The requests that suffer most from a cause, and a figure of theirs that moved."
    CauseKind:
      oneOf:
        - {"type":"string","const":"own_time","description":"The service itself is slower."}
        - {"type":"string","const":"call","description":"Calls take longer outside of the called service: in the network, in queues, or while waiting for a connection."}
        - {"type":"string","const":"more_calls","description":"The service is called more often per visit of its caller."}
        - {"type":"string","const":"mix","description":"A larger share of the requests is of an expensive kind."}
        - {"type":"string","const":"error","description":"Failures start here, or far more requests are rejected than usual."}
        - {"type":"string","const":"queue","description":"Messages wait in `queue` for the service, which consumes them."}
        - {"type":"string","const":"wait","description":"The service waits before its calls to `callee`, as with an exhausted pool."}
        - {"type":"string","const":"traffic","description":"The service or one of its endpoints gets fewer requests, or has vanished."}
        - {"type":"string","const":"more_tokens","description":"A release uses far more tokens of language models for each request."}
      description: "How a cause made requests slower, or fail."
    CauseReport:
      type: "object"
      properties:
        service: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        kind: {"$ref":"#/components/schemas/CauseKind"}
        operation: {"type":"string"}
        caller: {"type":"string","description":"The caller if calls are the problem, or the producer of a queue. Otherwise empty."}
        about: {"$ref":"#/components/schemas/Symptom"}
        since: {"type":"string","format":"date-time"}
        until: {"type":"string","format":"date-time"}
        ended: {"type":"boolean","description":"True if it ended at `until`, before the end of the time range."}
        expected: {"type":"boolean","description":"Only in a diagnosis: true if a rule mutes it, or if it is a routine. Nobody is notified of it."}
        headline: {"type":"string","description":"This cause in at most 100 characters."}
        summary: {"type":"string","description":"This cause and its evidence in one sentence."}
        advice: {"type":"string","description":"Where to look for the reason, such as `its exporter and the collector`, if the evidence tells."}
        callee: {"type":"string","description":"For `wait`, the service whose calls are waited for."}
        queue: {"type":"string","description":"For `queue`, its name."}
        ms_per_request: {"type":"number","format":"double","description":"The mean time that the cause adds to a request."}
        exclusive_ms_per_request: {"type":"number","format":"double","description":"The part of `ms_per_request` that belongs to no other cause."}
        requests_hit: {"type":"integer","format":"int64","minimum":0,"description":"An estimate of the requests that were slower, failed, late or missing because of it."}
        spans_missing: {"type":"boolean","description":"For `traffic`, true if the calls to the service still succeed, and only its spans are missing."}
        rejected: {"type":"boolean","description":"For `error`, true if the service rejects requests: with a 4xx, or the like in gRPC, Connect or JSON-RPC."}
        endpoint: {"type":"string","description":"Set if the `from_` and `to_` figures are only those of the requests to this endpoint."}
        share: {"type":"number","format":"double","description":"The share of the total change."}
        exclusive_share: {"type":"number","format":"double","description":"The part of `share` that belongs to no other cause. Those of one `about` add up to at most 1."}
        affected: {"$ref":"#/components/schemas/CauseImpact"}
        series: {"$ref":"#/components/schemas/FigureSeries"}
        from_ms: {"type":"number","format":"double"}
        to_ms: {"type":"number","format":"double"}
        from_calls: {"type":"number","format":"double"}
        to_calls: {"type":"number","format":"double"}
        from_share: {"type":"number","format":"double"}
        to_share: {"type":"number","format":"double"}
        from_rate: {"type":"number","format":"double"}
        to_rate: {"type":"number","format":"double"}
        from_per_minute: {"type":"number","format":"double"}
        to_per_minute: {"type":"number","format":"double"}
        change: {"type":"string","description":"The pair of `from_` and `to_` as text."}
        release: {"$ref":"#/components/schemas/Release"}
        exception: {"type":"string"}
        status: {"type":"string"}
        message: {"type":"string","description":"The message of the exception in a typical failure."}
        root_cause: {"type":"string","description":"The innermost exception that `exception` wraps, with its message."}
        frame: {"type":"string","description":"Where that failure began: the top frame of the application, with its file and line."}
        retried: {"type":"boolean","description":"Whether the calls are repeated after they have failed."}
        timeout_ms: {"type":"number","format":"double","description":"The duration after which the failed spans give up, if they time out."}
        slow_span: {"type":"string","description":"The name of a span within the visit or call that has most of the added time."}
        statement: {"type":"string","description":"The database query that has most of the added time, calls or failures."}
        waits_for_server: {"type":"boolean","description":"For `call`, true if the added time passes before the service starts on a request."}
        only: {"type":"array","items":{"$ref":"#/components/schemas/DistinctiveValue"}}
        combination: {"type":"boolean","description":"Whether the first two values of `only` are needed together."}
        query: {"type":"string","description":"TraceQL that finds the affected spans."}
        spans: {"description":"These spans, from the second at which the cause began.","$ref":"#/components/schemas/LinkedCount"}
        harmed_requests: {"description":"The failed, rejected or slow requests whose share `headline` gives to this cause.","$ref":"#/components/schemas/LinkedCount"}
        examples: {"$ref":"#/components/schemas/CauseExamples"}
        slow_traces: {"type":"array","items":{"type":"string"}}
        normal_traces: {"type":"array","items":{"type":"string"}}
      required: ["service","kind","operation","caller","since","until","headline","summary","share","change","only","combination","query","examples","slow_traces","normal_traces"]
      description: "A cause with its evidence. One pair of `from_` and `to_` has the value before and now, where it is worst."
    CauseUnit:
      oneOf:
        - {"type":"string","const":"ms","description":"Milliseconds per visit or call."}
        - {"type":"string","const":"calls","description":"Calls per visit of the caller."}
        - {"type":"string","const":"share","description":"Share of the requests."}
        - {"type":"string","const":"rate","description":"Share of the visits or calls that fail."}
        - {"type":"string","const":"per_minute","description":"Requests per minute."}
        - {"type":"string","const":"tokens","description":"Tokens per request."}
      description: "The unit of a figure that has changed."
    ChangeBreakdown:
      type: "object"
      properties:
        services: {"type":"array","items":{"$ref":"#/components/schemas/ServiceShare"},"description":"The largest first."}
        unplaced: {"type":"number","format":"double","description":"The share that none of them has."}
      required: ["services","unplaced"]
      description: "Divides the added time or failures of requests among services. Unlike a cause, a share need not be significant."
    ChangesResponse:
      type: "object"
      properties:
        start: {"type":"string","format":"date-time"}
        end: {"type":"string","format":"date-time"}
        baseline_start: {"type":"string","format":"date-time"}
        baseline_end: {"type":"string","format":"date-time"}
        step_seconds: {"type":"integer","format":"int64","minimum":0}
        releases: {"type":"array","items":{"$ref":"#/components/schemas/ComparedRelease"},"description":"The newest first. One that began before the range is listed while it is a canary, or is worse.","maxItems":100}
        releases_total: {"type":"integer","format":"int64","minimum":0}
        services: {"type":"array","items":{"$ref":"#/components/schemas/PresenceEvent"},"maxItems":200}
        services_total: {"type":"integer","format":"int64","minimum":0}
        dependencies: {"type":"array","items":{"$ref":"#/components/schemas/PresenceEvent"},"maxItems":200}
        dependencies_total: {"type":"integer","format":"int64","minimum":0}
        operations: {"type":"array","items":{"$ref":"#/components/schemas/PresenceEvent"},"maxItems":200}
        operations_total: {"type":"integer","format":"int64","minimum":0}
        estimated: {"type":"boolean","description":"Whether some figures are extrapolated from sampling weights."}
        suggestion: {"type":"string","description":"Set if the service, namespace, environment or tenant has no spans: what may have been meant."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["start","end","baseline_start","baseline_end","step_seconds","releases","releases_total","services","services_total","dependencies","dependencies_total","operations","operations_total","estimated"]
      description: "The changes within a time range. Each `_total` is the length of a list before it was cut."
    ClusterClocks:
      type: "object"
      properties:
        agreed: {"type":"boolean","description":"Whether the clocks of most nodes agree."}
        alone: {"type":"boolean","description":"Whether there is only the clock of the metastore's leader."}
        uncounted_seconds: {"type":"integer","format":"int64","minimum":0,"description":"The time in which no node was running, which retention does not count."}
        held: {"type":"integer","format":"int64","minimum":0,"description":"The blocks that retention holds back."}
        bucket_ahead_seconds: {"type":["number","null"],"format":"double"}
      required: ["agreed","alone","uncounted_seconds","held","bucket_ahead_seconds"]
    ClusterHealth:
      oneOf:
        - {"type":"string","enum":["healthy"]}
        - {"type":"string","const":"degraded","description":"Spans are accepted, but there is a problem."}
        - {"type":"string","const":"down","description":"Some or all spans are refused, or no querier runs."}
    ClusterNode:
      type: "object"
      properties:
        node: {"type":"string"}
        addr: {"type":"string"}
        zone: {"type":"string"}
        capacity: {"type":"integer","format":"int64","minimum":0}
        state: {"type":"string","description":"`active` or `draining`."}
        alive: {"type":"boolean"}
        leaving: {"type":"boolean"}
        silent_ms: {"type":["integer","null"],"format":"int64","minimum":0}
        replica: {"type":["integer","null"],"format":"int64","minimum":0}
        clock_ahead_seconds: {"type":["number","null"],"format":"double"}
        disk: {"anyOf":[{"$ref":"#/components/schemas/NodeDisk"},{"type":"null"}]}
        feature_levels: {"anyOf":[{"$ref":"#/components/schemas/NodeFeatureLevels"},{"type":"null"}]}
      required: ["node","addr","zone","capacity","state","alive","leaving","silent_ms","replica","clock_ahead_seconds","disk","feature_levels"]
    ClusterProblem:
      type: "object"
      properties:
        summary: {"type":"string","description":"A clause, without a capital or a full stop."}
        advice: {"type":"string","description":"What to do. Commands and settings are in backticks."}
        runbook: {"type":"string","description":"The name of the alert whose section in `docs/runbooks.md` applies."}
        error: {"type":["string","null"],"description":"The message of the system that has failed."}
      required: ["summary","advice","runbook","error"]
    ClusterReplica:
      type: "object"
      properties:
        replica: {"type":"integer","format":"int64","minimum":0}
        node: {"type":"string"}
        role: {"type":"string","description":"`leader`, `voter`, `joining` or `leaving`."}
        last_index: {"type":["integer","null"],"format":"int64","minimum":0}
        applied_index: {"type":["integer","null"],"format":"int64","minimum":0}
      required: ["replica","node","role","last_index","applied_index"]
    ClusterShard:
      type: "object"
      properties:
        shard: {"type":"integer","format":"int64","minimum":0}
        incarnation: {"type":"integer","format":"int64","minimum":0}
        term: {"type":["integer","null"],"format":"int64","minimum":0}
        watermark: {"type":"integer","format":"int64","minimum":0}
        healthy: {"type":"boolean"}
        health: {"description":"Absent if the shard is healthy.","$ref":"#/components/schemas/ShardHealth"}
        settled: {"type":"boolean"}
        lag: {"type":["integer","null"],"format":"int64","minimum":0,"description":"The number of entries that the slowest replica lacks."}
        replicas: {"type":"array","items":{"$ref":"#/components/schemas/ClusterReplica"}}
      required: ["shard","incarnation","term","watermark","healthy","settled","lag","replicas"]
    ClusterStatus:
      type: "object"
      properties:
        cluster: {"type":["string","null"]}
        revision: {"type":"integer","format":"int64","minimum":0}
        metastore: {"$ref":"#/components/schemas/MetastoreStatus"}
        feature_level: {"$ref":"#/components/schemas/FeatureLevelStatus"}
        clocks: {"anyOf":[{"$ref":"#/components/schemas/ClusterClocks"},{"type":"null"}]}
        retention: {"$ref":"#/components/schemas/RetentionStatus"}
        generations: {"type":"array","items":{"$ref":"#/components/schemas/GenerationStatus"}}
        nodes: {"type":"array","items":{"$ref":"#/components/schemas/ClusterNode"}}
        shards: {"type":"array","items":{"$ref":"#/components/schemas/ClusterShard"}}
      required: ["cluster","revision","metastore","feature_level","clocks","retention","generations","nodes","shards"]
    ClusterVerdict:
      type: "object"
      properties:
        health: {"$ref":"#/components/schemas/ClusterHealth"}
        headline: {"type":"string","description":"The health and the first problem, as a sentence."}
        writes: {"$ref":"#/components/schemas/Availability"}
        queries: {"$ref":"#/components/schemas/Availability"}
        durability: {"$ref":"#/components/schemas/Durability"}
        failures_tolerated: {"type":"integer","format":"int64","minimum":0,"description":"How many more nodes may fail, whichever they are, before writes or queries do."}
        effects: {"type":"array","items":{"type":"string"},"description":"The four fields above and the age of the topology, as sentences."}
        problems: {"type":"array","items":{"$ref":"#/components/schemas/ClusterProblem"},"description":"The most urgent comes first."}
        observer: {"type":"string","description":"The node that has asked the others. One that is cut off from them sees an outage."}
        checked_at: {"type":"string","format":"date-time"}
        topology_age_seconds: {"type":["integer","null"],"format":"int64","minimum":0,"description":"If the metastore has no leader, how long ago it last confirmed the nodes and shards."}
      required: ["health","headline","writes","queries","durability","failures_tolerated","effects","problems","observer","checked_at","topology_age_seconds"]
      description: "Whether a cluster works, and what to do if it does not."
    ComparedOperation:
      type: "object"
      properties:
        operation: {"type":"string"}
        verdict: {"$ref":"#/components/schemas/ReleaseVerdict"}
        old: {"$ref":"#/components/schemas/VersionStats"}
        new: {"$ref":"#/components/schemas/VersionStats"}
        spans: {"description":"The requests of the new version. Absent if it had none, or if no query can find them.","$ref":"#/components/schemas/LinkedCount"}
      required: ["operation","verdict","old","new"]
    ComparedRelease:
      type: "object"
      properties:
        service: {"type":"string"}
        namespace: {"type":"string"}
        environment: {"type":"string","description":"Empty if the spans name none."}
        version: {"type":"string"}
        previous_version: {"type":"string","description":"The version that it replaced. Empty if the spans had no version before."}
        attribute: {"type":"string","description":"The attribute with the version, in TraceQL syntax."}
        rollback: {"type":"boolean","description":"Whether the version was seen before the previous one."}
        since: {"type":"string","format":"date-time"}
        share: {"type":"number","format":"double","description":"Its share of the latest traffic of the service in this environment."}
        series: {"type":"array","items":{"type":["number","null"],"format":"double"},"description":"Its share in each step from `start`. Null without traffic."}
        verdict: {"$ref":"#/components/schemas/ReleaseVerdict"}
        verdict_text: {"type":"string","description":"The verdict in words, such as `no clear difference`."}
        operations: {"type":"array","items":{"$ref":"#/components/schemas/ComparedOperation"},"description":"Those that differ first, then the busiest.","maxItems":50}
        operations_total: {"type":"integer","format":"int64","minimum":0}
        llm_usage: {"description":"Only if the new version calls language models.","$ref":"#/components/schemas/ComparedUsage"}
      required: ["service","environment","version","previous_version","attribute","rollback","since","share","series","verdict","verdict_text","operations","operations_total"]
      description: "A release, with the new version compared to the old one."
    ComparedUsage:
      type: "object"
      properties:
        old: {"$ref":"#/components/schemas/VersionUsage"}
        new: {"$ref":"#/components/schemas/VersionUsage"}
      required: ["old","new"]
    ConsumerLag:
      type: "object"
      properties:
        kind: {"$ref":"#/components/schemas/NodeKind"}
        name: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        mean_ms: {"type":["number","null"],"format":"double","description":"Over the whole range."}
        series_ms: {"type":"array","items":{"type":["number","null"],"format":"double"},"description":"The mean in each step."}
        sampled: {"type":"boolean","description":"Whether it is estimated from a sample, as for producers in other traces."}
      required: ["kind","name","mean_ms","series_ms","sampled"]
      description: "How long messages waited, from the end of the producer's span to the start of the consumer's."
    CurrentSamplingRules:
      type: "object"
      properties:
        source: {"$ref":"#/components/schemas/SamplingRulesSource"}
        rules: {"type":"array","items":{"type":"string"}}
        bytes_per_day: {"$ref":"#/components/schemas/NumberOrText"}
        etag: {"type":"string","description":"For rules that were set by API: their version, for `If-Match`."}
        overridden_rules: {"type":"array","items":{"type":"string"},"description":"For rules that were set by API: those in the settings, which apply again once they are removed."}
      required: ["source","rules"]
      description: "The rules that apply to a tenant now."
    DeletionList:
      type: "object"
      properties:
        deletions: {"type":"array","items":{"$ref":"#/components/schemas/DeletionStatus"}}
      required: ["deletions"]
    DeletionResponse:
      type: "object"
      properties:
        dryRun: {"type":"boolean"}
        traces: {"type":"integer","format":"int64","minimum":0}
        more: {"type":"boolean","description":"Whether more traces match than `traces` says."}
        traceIDs: {"type":"array","items":{"type":"string"},"description":"Some of the traces."}
        deletions: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"The IDs of the deletions that were recorded."}
        series: {"type":"integer","format":"int64","minimum":0,"description":"Only in a dry run for `series`."}
        moreSeries: {"type":"boolean","description":"Whether there may be more series."}
        warnings: {"type":"array","items":{"type":"string"},"description":"The sampling rules, mute rules and documents that still contain a deleted value."}
      required: ["dryRun","traces","more","traceIDs","deletions"]
      description: "What was deleted or, in a dry run, would be."
    DeletionStatus:
      type: "object"
      properties:
        id: {"type":"integer","format":"int64","minimum":0}
        query: {"type":"string","description":"The query with `?` in place of its values."}
        wholeTenant: {"type":"boolean"}
        tracesNamed: {"type":"integer","format":"int64","minimum":0}
        seriesNames: {"type":"integer","format":"int64","minimum":0,"description":"0 unless it deletes series."}
        requestedUnixNano: {"$ref":"#/components/schemas/Uint64"}
        done: {"type":"boolean"}
        doneUnixNano: {"$ref":"#/components/schemas/Uint64"}
        tracesRemoved: {"type":"integer","format":"int64","minimum":0}
        spansRemoved: {"type":"integer","format":"int64","minimum":0}
      required: ["id","query","wholeTenant","tracesNamed","seriesNames","requestedUnixNano","done","doneUnixNano","tracesRemoved","spansRemoved"]
      description: "A pending or finished deletion."
    DiagnoseResponse:
      type: "object"
      properties:
        start: {"type":"string","format":"date-time"}
        end: {"type":"string","format":"date-time"}
        changed: {"$ref":"#/components/schemas/RequestChange"}
        causes: {"type":"array","items":{"$ref":"#/components/schemas/CauseReport"},"description":"The most harmful first, and those that are over last. Empty if nothing stands out."}
        causes_left_out: {"type":"integer","format":"int64","minimum":0,"description":"The number of lesser causes that `causes` has no room for."}
        explained: {"type":"number","format":"double","description":"The share of the change that the causes explain."}
        headline: {"type":"string","description":"The result as an engineer would say it, in at most 100 characters."}
        verdict: {"type":"string","description":"The result in one sentence, with its most telling details and a second fault."}
        breakdown: {"description":"Where the change in `changed` is, if requests got slower or failed more often.","$ref":"#/components/schemas/ChangeBreakdown"}
        environment: {"type":"string","description":"The one that `verdict` and `changed` are about, if there are several."}
        suggestion: {"type":"string","description":"What may have been meant, if the service, the scope or the tenant has no spans."}
        estimated: {"type":"boolean","description":"True if counts are estimates, because senders sample."}
        affected: {"description":"That of the first cause.","$ref":"#/components/schemas/CauseImpact"}
        series: {"description":"That of the first cause or, without causes, of all requests.","$ref":"#/components/schemas/FigureSeries"}
        silent_since: {"type":"string","description":"Only if all traffic has stopped.","format":"date-time"}
        markers: {"type":"array","items":{"$ref":"#/components/schemas/MarkerReport"},"description":"The latest markers from half an hour before `start` to `end`, the oldest first."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["start","end","changed","causes","explained","headline","verdict"]
      description: "What changed, and why."
    DiffRequest:
      type: "object"
      properties:
        base: {"$ref":"#/components/schemas/DiffTarget"}
        compare: {"$ref":"#/components/schemas/DiffTarget"}
        format: {"type":"string","const":"trace-patch-v0"}
      required: ["base","compare"]
    DiffTarget:
      type: "object"
      properties:
        traceId: {"type":"string"}
        start: {"$ref":"#/components/schemas/NumberOrText"}
        end: {"$ref":"#/components/schemas/NumberOrText"}
      required: ["traceId"]
      description: "A trace. The time range is validated, and otherwise ignored."
    DistinctiveValue:
      type: "object"
      properties:
        attribute: {"type":"string"}
        value: {"type":"string"}
        lift: {"type":"number","format":"double","description":"Its share of the affected requests, minus its share of the others."}
        "on": {"$ref":"#/components/schemas/AttributeOwner"}
        service: {"type":"string","description":"The service of the span that has it."}
        from_share: {"type":"number","format":"double","description":"Its share of the requests in the baseline. Absent unless that has changed."}
        to_share: {"type":"number","format":"double"}
        spans: {"description":"The affected spans that go with this value.","$ref":"#/components/schemas/LinkedCount"}
      required: ["attribute","value","lift","on","service"]
      description: "An attribute value that affected requests have, and others don't."
    DocumentKind:
      type: "string"
      enum: ["slo","alert_rule","board","marker","failure_rule"]
    DocumentReport:
      type: "object"
      properties:
        kind: {"$ref":"#/components/schemas/DocumentKind"}
        name: {"type":"string"}
        versions: {"type":"array","items":{"$ref":"#/components/schemas/DocumentVersionReport"},"description":"The current one first. Without the parameter `name`, it is the only one."}
      required: ["kind","name","versions"]
    DocumentVersionReport:
      type: "object"
      properties:
        content: {"type":"object","additionalProperties":true}
        etag: {"type":"string","description":"For the header `If-Match`."}
        author: {"type":"string"}
        time: {"type":"string","description":"Absent for an SLO from before the upgrade to release 0.6.","format":"date-time"}
      required: ["content","etag"]
    DocumentsResponse:
      type: "object"
      properties:
        documents: {"type":"array","items":{"$ref":"#/components/schemas/DocumentReport"}}
      required: ["documents"]
      description: "The documents, sorted by kind and name."
    Double:
      anyOf:
        - {"type":"number"}
        - {"type":"string"}
      description: "A number, or `NaN`, `Infinity` or `-Infinity` as a string."
    Durability:
      oneOf:
        - {"type":"string","const":"replicated","description":"On several disks, of which at least one is in a node that answers."}
        - {"type":"string","const":"single_copy","description":"On one disk."}
        - {"type":"string","const":"unconfirmed","description":"Some may only be on the disks of nodes that do not answer."}
      description: "Where the accepted spans are that have not reached the bucket yet."
    EntryPointCount:
      type: "object"
      properties:
        service: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        operation: {"type":"string"}
        count: {"type":"integer","format":"int64","minimum":0}
      required: ["service","operation","count"]
      description: "What tells a service from others of its name."
    ErrorGroupSummary:
      type: "object"
      properties:
        id: {"type":"string","description":"The same in every response."}
        service: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        operation: {"type":"string"}
        exception_type: {"type":"string","description":"Empty if the spans have none."}
        message: {"type":"string","description":"The start of the message, with `*` for the parts that vary."}
        example_message: {"type":"string","description":"The message of the first example, up to 1,000 characters."}
        frames: {"type":"array","items":{"type":"string"},"description":"The top frames of the application, the innermost first."}
        unavailable: {"type":"boolean","description":"Whether the type and the message are unknown, because no span of the group could be read."}
        count: {"type":"integer","format":"int64","minimum":0}
        baseline_count: {"type":"integer","format":"int64","minimum":0}
        sampled: {"type":"boolean","description":"Whether the counts of this group are estimates."}
        new: {"type":"boolean","description":"Not seen for a week or, if the request chose a baseline, not seen in that."}
        trend: {"$ref":"#/components/schemas/ErrorTrend"}
        series: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"The count in each step, from `start`."}
        first_seen: {"type":"string","description":"In the time range or the baseline.","format":"date-time"}
        last_seen: {"type":"string","format":"date-time"}
        versions: {"type":"array","items":{"$ref":"#/components/schemas/VersionCount"},"description":"The ten most frequent."}
        entry_points: {"type":"array","items":{"$ref":"#/components/schemas/EntryPointCount"},"description":"The ten most frequent endpoints of the requests that had the failures."}
        examples: {"type":"array","items":{"$ref":"#/components/schemas/SpanReference"},"description":"The newest failures from up to three traces."}
        query: {"type":"string","description":"TraceQL that finds the failed spans."}
        spans: {"description":"Those of them that `count` has: in the time range, and not only passing a failure on.","$ref":"#/components/schemas/LinkedCount"}
        peer: {"type":"string","description":"The server without spans that the failed call went to."}
        ordinary: {"type":"boolean","description":"True for occasional rejections, such as 404s, that only the client takes for failures, and that are neither new nor rising."}
        mute: {"description":"The rule that mutes it.","$ref":"#/components/schemas/MuteReport"}
      required: ["id","service","operation","exception_type","message","example_message","frames","unavailable","count","baseline_count","sampled","new","trend","series","first_seen","last_seen","versions","entry_points","examples","query"]
      description: "Failures that began in the same operation, with the same exception, frames and message."
    ErrorTrend:
      oneOf:
        - {"type":"string","enum":["new","rising","steady","falling"]}
        - {"type":"string","const":"rare","description":"Not seen before the time range, but too few to tell whether it is new."}
      description: "How the frequency of a group has changed."
    ErrorsResponse:
      type: "object"
      properties:
        start: {"type":"string","format":"date-time"}
        end: {"type":"string","format":"date-time"}
        baseline_start: {"type":"string","format":"date-time"}
        baseline_end: {"type":"string","format":"date-time"}
        step_seconds: {"type":"integer","format":"int64","minimum":0}
        total: {"type":"integer","format":"int64","minimum":0,"description":"The failures in all groups, including those beyond `limit`."}
        groups_total: {"type":"integer","format":"int64","minimum":0}
        sampled: {"type":"boolean","description":"Whether some counts are estimates, because not all failures could be read."}
        estimated: {"type":"boolean","description":"Whether counts use the weights of senders that sample."}
        suggestion: {"type":"string","description":"What to try instead, if the service, the scope or the tenant has no spans at all."}
        groups: {"type":"array","items":{"$ref":"#/components/schemas/ErrorGroupSummary"},"description":"New and rising groups first, then the most frequent, then ordinary and muted ones."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["start","end","baseline_start","baseline_end","step_seconds","total","groups_total","sampled","estimated","groups"]
      description: "The failures within a time range."
    ExplainedQuery:
      type: "object"
      properties:
        query: {"type":"string","description":"The query as it was parsed."}
        plan: {"type":"array","items":{"type":"string"}}
        steps: {"type":"array","items":{"$ref":"#/components/schemas/ExplainedStep"}}
      required: ["query","plan","steps"]
      description: "The plan of a query, and the cost of each step."
    ExplainedStep:
      type: "object"
      properties:
        step: {"type":"string"}
        places: {"type":"integer","format":"int64","minimum":0,"description":"The number of sources (heads or blocks) that were read."}
        candidates: {"type":"integer","format":"int64","minimum":0}
        kept: {"type":"integer","format":"int64","minimum":0}
        inspectedTraces: {"type":"integer","format":"int64","minimum":0}
        inspectedSpans: {"type":"integer","format":"int64","minimum":0}
        inspectedBytes: {"type":"integer","format":"int64","minimum":0}
        reads: {"type":"integer","format":"int64","minimum":0}
        readBytes: {"type":"integer","format":"int64","minimum":0}
        micros: {"type":"integer","format":"int64","minimum":0}
      required: ["step","places","candidates","kept","inspectedTraces","inspectedSpans","inspectedBytes","reads","readBytes","micros"]
    FailureRuleDefinition:
      type: "object"
      additionalProperties: false
      properties:
        filter: {"type":"string","description":"A TraceQL filter on the fields of one span."}
        status: {"$ref":"#/components/schemas/FailureRuleStatus"}
        description: {"type":"string"}
      required: ["filter","status"]
      description: "The body of `/api/failure-rules/{name}`: the status that some spans get when they arrive."
    FailureRuleStatus:
      type: "string"
      enum: ["error","ok"]
      description: "`error` makes a span a failure, and `ok` makes it none."
    FaultReport:
      type: "object"
      properties:
        service: {"type":"string","description":"Empty if all traffic has stopped."}
        namespace: {"type":"string"}
        environment: {"type":"string"}
        symptom: {"$ref":"#/components/schemas/Symptom"}
        state: {"$ref":"#/components/schemas/FaultState"}
        severity: {"$ref":"#/components/schemas/AlertSeverity"}
        owner: {"type":"string","description":"The owner of its service. For a database or a host, that of the caller."}
        mute: {"type":"string","description":"The ID of the rule that mutes it, or did at its end."}
        muted_by: {"type":"string","description":"What that rule says, as long as it exists. Lists of incidents leave it out."}
        headline: {"type":"string"}
        onset: {"type":"string","format":"date-time"}
        end: {"type":"string","description":"Absent while it is open.","format":"date-time"}
      required: ["service","namespace","environment","symptom","state","severity","headline","onset"]
      description: "One symptom of one service, or the silence of an environment. Receivers and mute rules go by faults."
    FaultState:
      oneOf:
        - {"type":"string","enum":["open","ended"]}
        - {"type":"string","const":"accepted","description":"It is the new normal."}
        - {"type":"string","const":"retracted","description":"Traffic seemed to be missing, but its spans have arrived since."}
    FeatureLevelStatus:
      type: "object"
      properties:
        level: {"type":"integer","format":"int64","minimum":0}
        next: {"type":"integer","format":"int64","minimum":0}
        held_by: {"type":"array","items":{"type":"string"},"description":"The nodes that keep the level from rising."}
      required: ["level","next","held_by"]
    FigureSeries:
      type: "object"
      properties:
        figure: {"$ref":"#/components/schemas/RequestMetric"}
        unit: {"$ref":"#/components/schemas/CauseUnit"}
        start: {"type":"string","format":"date-time"}
        step_seconds: {"type":"integer","format":"int64","minimum":0}
        values: {"type":"array","items":{"type":["number","null"],"format":"double"},"description":"Null where there is no data."}
        baseline: {"type":"number","format":"double","description":"The normal value."}
        onset: {"type":["string","null"],"format":"date-time"}
      required: ["figure","unit","start","step_seconds","values","baseline","onset"]
      description: "A figure over time."
    FiringPeriod:
      type: "object"
      properties:
        labels: {"type":"object","additionalProperties":{"type":"string"}}
        start: {"type":"string","description":"The first evaluation at which it fires.","format":"date-time"}
        end: {"type":"string","description":"The first at which it no longer does. Absent if it still fires.","format":"date-time"}
      required: ["labels","start"]
    GenerationStatus:
      type: "object"
      properties:
        generation: {"type":"integer","format":"int64","minimum":0}
        shards: {"type":"integer","format":"int64","minimum":0}
      required: ["generation","shards"]
      description: "A generation of the shard map."
    Health:
      type: "string"
      enum: ["failing","lagging","slower","healthy"]
      description: "The first of these that applies."
    HealthResponse:
      type: "object"
      properties:
        verdict: {"$ref":"#/components/schemas/ClusterVerdict"}
        cluster: {"$ref":"#/components/schemas/ClusterStatus","description":"As the same node sees it. `metastore.leader` is empty if there is none."}
      required: ["verdict","cluster"]
    HexSpanId:
      type: "string"
      description: "The ID of a span, as 16 hexadecimal digits."
    ImportProblem:
      type: "object"
      properties:
        reason: {"type":"string","description":"A stable name, such as `invalid_trace_id`, `truncated` or `unknown_format`."}
        count: {"type":"integer","format":"int64","minimum":0,"description":"How often it occurred."}
        spans: {"type":"integer","format":"int64","minimum":0,"description":"The spans that are lost. 0 if they cannot be counted."}
        message: {"type":"string","description":"Describes the first occurrence."}
      required: ["reason","count","spans","message"]
      description: "All occurrences of one kind of problem."
    ImportResponse:
      type: "object"
      properties:
        spans: {"type":"integer","format":"int64","minimum":0,"description":"The spans that were stored."}
        log_records: {"type":"integer","format":"int64","minimum":0,"description":"The log records that were stored."}
        traces: {"type":"integer","format":"int64","minimum":0}
        traces_exact: {"type":"boolean","description":"False if there are more traces than were counted."}
        start: {"type":["string","null"],"format":"date-time"}
        end: {"type":["string","null"],"format":"date-time"}
        shift_ms: {"type":"integer","format":"int64","description":"What was added to every timestamp."}
        first_traces: {"type":"array","items":{"$ref":"#/components/schemas/TracePreview"},"maxItems":20}
        formats: {"type":"array","items":{"type":"string"}}
        skipped: {"type":"array","items":{"$ref":"#/components/schemas/ImportProblem"},"description":"What is lost."}
        warnings: {"type":"array","items":{"$ref":"#/components/schemas/ImportProblem"}}
      required: ["spans","log_records","traces","traces_exact","start","end","shift_ms","first_traces","formats","skipped","warnings"]
      description: "What was stored, and what was skipped."
    IncidentReport:
      type: "object"
      properties:
        id: {"type":"string","description":"16 hexadecimal digits."}
        tenant: {"type":"string","description":"Only with multitenancy."}
        environment: {"type":"string","description":"Empty if the spans name none."}
        state: {"$ref":"#/components/schemas/IncidentState"}
        severity: {"$ref":"#/components/schemas/AlertSeverity","description":"That of its most urgent open fault. After its end, the highest that it had."}
        owner: {"type":"string","description":"The owner of its most urgent fault."}
        mute: {"description":"Only if all of its open faults are muted, or were at its end: the rule of the most urgent.","$ref":"#/components/schemas/MuteReport"}
        silent_environments: {"type":"array","items":{"type":"string"},"description":"Only if all traffic has stopped: in which environments. Such an incident has no causes."}
        headline: {"type":"string","description":"What is wrong now or, after its end, what happened. It has at most 100 characters."}
        verdict: {"type":"string","description":"What happened, in one sentence."}
        onset: {"type":"string","format":"date-time"}
        end: {"type":"string","description":"Absent while it is open.","format":"date-time"}
        duration_seconds: {"type":"integer","format":"int64","minimum":0,"description":"From the onset to the end, or to the current minute."}
        baseline_start: {"type":"string","description":"The normal time that it is compared with for as long as it lasts.","format":"date-time"}
        baseline_end: {"type":"string","format":"date-time"}
        faults: {"type":"array","items":{"$ref":"#/components/schemas/FaultReport"},"description":"In the order in which they were noticed."}
        causes: {"type":"array","items":{"$ref":"#/components/schemas/CauseReport"},"description":"The most urgent first. Its `series` is the chart of the incident."}
        endpoints: {"type":"array","items":{"$ref":"#/components/schemas/CauseImpact"},"description":"The endpoints that are affected most."}
        requests_hit: {"type":"integer","format":"int64","minimum":0,"description":"An estimate of the requests that were slower, failed, late or missing."}
        release: {"description":"The release with which it began.","$ref":"#/components/schemas/Release"}
        slos: {"type":"array","items":{"type":"string"},"description":"The SLOs that are involved, each as `SERVICE/NAME`."}
        timeline: {"type":"array","items":{"$ref":"#/components/schemas/IncidentTimelineEntry"},"description":"The earliest first."}
        notes: {"type":"array","items":{"type":"string"},"description":"What is missing from this report, as sentences."}
      required: ["id","environment","state","severity","headline","verdict","onset","duration_seconds","baseline_start","baseline_end","faults","causes","endpoints","requests_hit","slos","timeline","notes"]
      description: "Faults that belong together, with their causes and their impact."
    IncidentState:
      oneOf:
        - {"type":"string","enum":["open","ended"]}
        - {"type":"string","const":"accepted","description":"Somebody has accepted the change as the new normal, or it was harmless for a day."}
    IncidentTimelineEntry:
      type: "object"
      properties:
        at: {"type":"string","format":"date-time"}
        kind: {"type":"string","description":"What the spans show: `release`, `onset` or `recovery`. Or what Clew or a user did, such as `opened`, `cause_changed`, `worsened`, `muted`, `unmuted`, `ended`, `reopened` or `accepted`. Or the type of a marker: `deploy`, `flag` or `note`."}
        text: {"type":"string"}
      required: ["at","kind","text"]
      description: "Something that happened in an incident."
    IncidentsResponse:
      type: "object"
      properties:
        incidents: {"type":"array","items":{"$ref":"#/components/schemas/IncidentReport"},"description":"The open ones by their severity and harm, with the muted ones last. Then the others, those that ended last first."}
        total: {"type":"integer","format":"int64","minimum":0,"description":"How many match, including those beyond the limit."}
        muted: {"type":"integer","format":"int64","minimum":0,"description":"How many of these are open and muted."}
        routines: {"type":"array","items":{"$ref":"#/components/schemas/RoutineReport"},"description":"The changes that recur, and so opened no incident: the last time of each, the latest first. Only the time range, the scope and `service` select among them."}
        warning: {"type":"string","description":"Why incidents may be missing or out of date at present."}
      required: ["incidents","total","muted","routines"]
      description: "The incidents that match. Those after the first 20 come without texts from spans."
    InstantSeries:
      type: "object"
      properties:
        labels: {"type":"array","items":{"$ref":"#/components/schemas/KeyValue"}}
        value: {"$ref":"#/components/schemas/Double"}
      required: ["labels","value"]
    InstrumentationFault:
      type: "string"
      enum: ["secret","missing_error_status","span_id_conflict","lost_context","missing_server_span","missing_parent","unknown_service","clock_skew","ids_in_names","traced_twice"]
      description: "From the most to the least urgent."
    InstrumentationFinding:
      type: "object"
      properties:
        service: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        kind: {"$ref":"#/components/schemas/InstrumentationFault"}
        summary: {"type":"string","description":"It names operations, libraries and attributes, but never their values."}
        remedy: {"type":"string"}
        spans: {"type":"integer","format":"int64","minimum":0,"description":"The number of spans with the fault."}
        sampled: {"type":"boolean","description":"Whether only a sample of the service's spans was read, so that there may be more."}
        example: {"$ref":"#/components/schemas/SpanReference"}
        rule: {"$ref":"#/components/schemas/SuggestedRule"}
      required: ["service","kind","summary","remedy","spans","sampled","example"]
      description: "A fault in the instrumentation of a service."
    Int64:
      type: "string"
      description: "A signed 64-bit integer as a string."
      pattern: "^-?[0-9]+$"
    KeyValue:
      type: "object"
      properties:
        key: {"type":"string"}
        value: {"$ref":"#/components/schemas/AnyValue"}
      required: ["key","value"]
      description: "An attribute of OTLP."
    KeyValueList:
      type: "object"
      properties:
        values: {"type":"array","items":{"$ref":"#/components/schemas/KeyValue"}}
    LatencyPercentiles:
      type: "object"
      properties:
        p50_ms: {"type":"number","format":"double"}
        p99_ms: {"type":"number","format":"double"}
      required: ["p50_ms","p99_ms"]
      description: "Of the whole range, and accurate to 1 %."
    LatencyShift:
      type: "object"
      properties:
        before_ms: {"type":"number","format":"double"}
        after_ms: {"type":"number","format":"double"}
        compared_days_ago: {"type":"integer","format":"int64","minimum":0,"description":"If set, `after_ms` is the p90 of the whole range, and `before_ms` that of the same time so many days earlier: 1 or 7."}
      required: ["before_ms","after_ms"]
      description: "The p90 in the first half of the range, and in its last quarter."
    LinkOrigin:
      type: "string"
      enum: ["attribute","frame"]
      description: "What a link leads away from."
    LinkPattern:
      type: "object"
      additionalProperties: false
      properties:
        type: {"$ref":"#/components/schemas/LinkOrigin"}
        key: {"type":"string","description":"The attribute that gets the link."}
        prefix: {"type":"string","description":"Only frames whose path begins with this get the link. It is no part of `#{frame.path}`."}
        url: {"type":"string","description":"With placeholders such as `#{k8s.pod.name}`."}
        text: {"type":"string","description":"The label of the link, with the same placeholders. Empty: the host of the URL."}
      required: ["type","key","prefix","url","text"]
      description: "A template for links from an attribute or a stack frame to another tool."
    LinkedCount:
      type: "object"
      properties:
        count: {"type":"integer","format":"int64","minimum":0,"description":"Each span counts with its weight. Absent if they were not counted."}
        q: {"type":"string","description":"In TraceQL."}
        environment: {"type":"string","description":"Only this deployment environment. `<none>` selects the services without one."}
        namespace: {"type":"string","description":"Only this `service.namespace`. `<none>` selects the services without one."}
        start: {"type":"integer","format":"int64","minimum":0,"description":"The spans start after this time, in seconds since 1970."}
        end: {"type":"integer","format":"int64","minimum":0,"description":"They start no later than this."}
      required: ["q","start","end"]
      description: "A number of spans, and the query that finds exactly these.\n\nIts other fields are parameters of `/api/search` and of `/api/metrics/query`."
    ListenAddresses:
      type: "object"
      properties:
        http: {"type":"string"}
        otlp_grpc: {"type":"string"}
        otlp_http: {"type":"string"}
        rpc: {"type":"string"}
      required: ["http","otlp_grpc","otlp_http","rpc"]
    LlmUsage:
      type: "object"
      properties:
        calls: {"type":"integer","format":"int64","minimum":0}
        input_tokens: {"type":"integer","format":"int64","minimum":0}
        output_tokens: {"type":"integer","format":"int64","minimum":0}
        tokens: {"type":"integer","format":"int64","minimum":0,"description":"Both together, and those of calls that only report a total."}
        cost: {"type":["number","null"],"format":"double","description":"The sum of what the senders report, in their currency. Null if no call has a cost."}
        calls_without_cost: {"type":"integer","format":"int64","minimum":0}
      required: ["calls","input_tokens","output_tokens","tokens","cost","calls_without_cost"]
      description: "What some calls to language models have used."
    LlmUsageGroup:
      type: "object"
      properties:
        values: {"type":"array","items":{"type":["string","null"]},"description":"One for each field in `by`. Null where the calls have none."}
        calls: {"type":"integer","format":"int64","minimum":0}
        input_tokens: {"type":"integer","format":"int64","minimum":0}
        output_tokens: {"type":"integer","format":"int64","minimum":0}
        tokens: {"type":"integer","format":"int64","minimum":0,"description":"Both together, and those of calls that only report a total."}
        cost: {"type":["number","null"],"format":"double","description":"The sum of what the senders report, in their currency. Null if no call has a cost."}
        calls_without_cost: {"type":"integer","format":"int64","minimum":0}
      required: ["values","calls","input_tokens","output_tokens","tokens","cost","calls_without_cost"]
      description: "What some calls to language models have used."
    LlmUsageResponse:
      type: "object"
      properties:
        by: {"type":"array","items":{"type":"string"},"description":"The fields of the groups, in TraceQL."}
        total: {"$ref":"#/components/schemas/LlmUsage"}
        groups: {"type":"array","items":{"$ref":"#/components/schemas/LlmUsageGroup"},"description":"Those with the most tokens first.","maxItems":1000}
        groups_total: {"type":"integer","format":"int64","minimum":0,"description":"The length of `groups` before it was cut."}
        query: {"type":"string","description":"TraceQL that finds one span for each call."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["by","total","groups","groups_total","query"]
      description: "The fields with which a response says that it is incomplete."
    LoginGrant:
      anyOf:
        - {"type":"object","properties":{"code":{"type":"string"},"code_verifier":{"type":"string"}},"required":["code","code_verifier"]}
        - {"type":"object","properties":{"refresh_token":{"type":"string"}},"required":["refresh_token"]}
      description: "What is exchanged for tokens."
    LoginTokens:
      type: "object"
      properties:
        user: {"type":"string"}
        id_token: {"type":"string","description":"For the header `Authorization: Bearer`."}
        expires: {"type":"integer","format":"int64","minimum":0,"description":"The Unix time at which the ID token expires."}
        refresh_token: {"type":"string"}
      required: ["user","id_token","expires"]
      description: "The tokens of somebody who has signed in."
    Marker:
      type: "object"
      additionalProperties: false
      properties:
        text: {"type":"string"}
        time: {"type":"string","description":"Such as `2026-01-31T12:00:00Z` or `now-5m`. By default, the time that the marker already has, or now."}
        type: {"description":"By default, `note` with an incident, and otherwise `deploy`.","$ref":"#/components/schemas/MarkerType"}
        service: {"type":"string","description":"Without it, the marker concerns all services. The same goes for `environment` and `namespace`."}
        environment: {"type":"string"}
        namespace: {"type":"string"}
        incident: {"type":"string","description":"The ID of the incident on which it is a note."}
      required: ["text"]
      description: "The body of `/api/markers/{name}`: something that happened at a moment."
    MarkerReport:
      type: "object"
      properties:
        name: {"type":"string"}
        time: {"type":"string","format":"date-time"}
        type: {"$ref":"#/components/schemas/MarkerType"}
        text: {"type":"string"}
        service: {"type":"string"}
        environment: {"type":"string"}
        namespace: {"type":"string"}
        incident: {"type":"string"}
        author: {"type":"string"}
      required: ["name","time","type","text"]
    MarkerType:
      type: "string"
      enum: ["deploy","flag","note"]
    MarkersResponse:
      type: "object"
      properties:
        markers: {"type":"array","items":{"$ref":"#/components/schemas/MarkerReport"}}
      required: ["markers"]
      description: "The markers, the oldest first."
    MatchedSpan:
      type: "object"
      properties:
        spanID: {"type":"string"}
        name: {"type":"string"}
        startTimeUnixNano: {"$ref":"#/components/schemas/Uint64"}
        durationNanos: {"$ref":"#/components/schemas/Uint64"}
        attributes: {"type":"array","items":{"$ref":"#/components/schemas/KeyValue"}}
      required: ["spanID","startTimeUnixNano","durationNanos"]
    MatchedSpanSet:
      type: "object"
      properties:
        spans: {"type":"array","items":{"$ref":"#/components/schemas/MatchedSpan"}}
        matched: {"type":"integer","format":"int64","minimum":0}
        attributes: {"type":"array","items":{"$ref":"#/components/schemas/KeyValue"}}
      required: ["spans","matched"]
    MatchedTrace:
      type: "object"
      properties:
        traceID: {"type":"string","description":"Hexadecimal; leading zeros may be missing."}
        rootServiceName: {"type":"string"}
        rootTraceName: {"type":"string"}
        startTimeUnixNano: {"$ref":"#/components/schemas/Uint64"}
        durationMs: {"type":"integer","format":"int64","minimum":0}
        spanSet: {"description":"The first of `spanSets`, for older clients.","$ref":"#/components/schemas/MatchedSpanSet"}
        spanSets: {"type":"array","items":{"$ref":"#/components/schemas/MatchedSpanSet"}}
        serviceStats: {"type":"object","additionalProperties":{"$ref":"#/components/schemas/ServiceSpanCounts"}}
        weight: {"type":"integer","format":"int64","minimum":0,"description":"Only for sampled traces: how many traces this one stands for."}
      required: ["traceID","startTimeUnixNano"]
    MetastoreStatus:
      type: "object"
      properties:
        leader: {"type":"string"}
        term: {"type":"integer","format":"int64","minimum":0}
        voters: {"type":"array","items":{"type":"string"}}
      required: ["leader","term","voters"]
    MetricsInstantResponse:
      type: "object"
      properties:
        series: {"type":"array","items":{"$ref":"#/components/schemas/InstantSeries"}}
        metrics: {"$ref":"#/components/schemas/QueryStats"}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
        estimated: {"type":"boolean","description":"Set if `estimate` was given, and the values are estimates."}
        explain: {"$ref":"#/components/schemas/ExplainedQuery"}
      required: ["series","metrics"]
      description: "One value for each series."
    MetricsRangeResponse:
      type: "object"
      properties:
        series: {"type":"array","items":{"$ref":"#/components/schemas/RangeSeries"}}
        metrics: {"$ref":"#/components/schemas/QueryStats"}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
        estimated: {"type":"boolean","description":"Set if `estimate` was given, and the values are estimates."}
        explain: {"$ref":"#/components/schemas/ExplainedQuery"}
      required: ["series","metrics"]
      description: "Series over time."
    ModifiedSpan:
      type: "object"
      properties:
        span: {"$ref":"#/components/schemas/PatchSpan"}
        changes: {"type":"array","items":{"$ref":"#/components/schemas/PatchChange"}}
      required: ["span","changes"]
    MuteFilter:
      type: "object"
      additionalProperties: false
      properties:
        incident: {"type":"string","description":"The ID of an incident."}
        error_group: {"type":"string","description":"The ID of an error group."}
        service: {"type":"string","description":"The service of an incident's first cause, of an error group, or of an SLO."}
        operation: {"type":"string","description":"The operation of that cause or error group."}
        namespace: {"type":"string","description":"`<none>` selects the services without one, as for `environment` and `owner`."}
        environment: {"type":"string"}
        owner: {"type":"string"}
      description: "What a rule mutes. All given fields must match, so `{}` mutes the whole tenant. No field may be null or empty. `service`, `namespace`, `environment` and `owner` ignore letter case, and `*` in them stands for any text."
    MuteList:
      type: "object"
      properties:
        mutes: {"type":"array","items":{"$ref":"#/components/schemas/MuteReport"}}
      required: ["mutes"]
      description: "The rules that are in effect or will be, those that end first at the top."
    MutePeriod:
      type: "object"
      properties:
        start: {"type":"string","format":"date-time"}
        end: {"type":"string","format":"date-time"}
      required: ["start","end"]
      description: "A time during which a recurring rule applies."
    MuteRecurrence:
      type: "object"
      additionalProperties: false
      properties:
        start_time: {"type":"string","description":"A time of day, such as `22:00`."}
        end_time: {"type":"string","description":"At most `24:00`. If it is before `start_time`, it is on the next day."}
        weekdays: {"type":"array","items":{"type":"string"},"description":"The days on which the range begins, such as `saturday` or `monday:friday`. By default, all."}
        time_zone: {"type":"string","description":"An IANA name, such as `Europe/Berlin`. By default, UTC."}
      required: ["start_time","end_time"]
      description: "The times between its start and its end at which a rule applies."
    MuteReport:
      type: "object"
      properties:
        id: {"type":"string"}
        filter: {"$ref":"#/components/schemas/MuteFilter"}
        start: {"type":"string","format":"date-time"}
        end: {"type":"string","format":"date-time"}
        recurrence: {"$ref":"#/components/schemas/MuteRecurrence"}
        next_period: {"description":"Only in `/api/mutes`: the present or next period of a recurring rule, if one is left.","$ref":"#/components/schemas/MutePeriod"}
        until_worse: {"type":"boolean"}
        author: {"type":"string","description":"Empty if it is not known."}
        comment: {"type":"string"}
        configured: {"type":"boolean","description":"Whether it comes from the settings, so that only an operator can remove it."}
        warnings: {"type":"array","items":{"type":"string"},"description":"Only when a rule is added: why it may not do what was meant."}
      required: ["id","filter","start","end","until_worse","author","comment","configured"]
      description: "A rule by which nobody is notified of something."
    MuteRequest:
      type: "object"
      additionalProperties: false
      properties:
        filter: {"$ref":"#/components/schemas/MuteFilter"}
        start: {"type":"string","description":"In RFC 3339, like `end`. By default, now."}
        end: {"type":"string","description":"At most a year from now."}
        duration: {"type":"string","description":"The time from `start`, such as `2h`, instead of `end`."}
        time_zone: {"type":"string","description":"The zone of a `start` or `end` without an offset. By default, that of `recurrence`, or UTC."}
        recurrence: {"$ref":"#/components/schemas/MuteRecurrence"}
        until_worse: {"type":"boolean","description":"Leaves out incidents that do twice the harm of the worst matching one of the last day. Without `end` and `duration`, the rule lasts a week."}
        author: {"type":"string","description":"Only used without access control. Otherwise the author is the caller."}
        comment: {"type":"string"}
      required: ["filter"]
      description: "A new rule. It needs `end`, `duration` or `until_worse`."
    NodeDisk:
      type: "object"
      properties:
        size_bytes: {"type":"integer","format":"int64","minimum":0}
        available_bytes: {"type":"integer","format":"int64","minimum":0}
      required: ["size_bytes","available_bytes"]
    NodeFeatureLevels:
      type: "object"
      properties:
        oldest: {"type":"integer","format":"int64","minimum":0}
        newest: {"type":"integer","format":"int64","minimum":0}
      required: ["oldest","newest"]
      description: "The feature levels that a node supports."
    NodeHistory:
      type: "object"
      properties:
        kind: {"$ref":"#/components/schemas/NodeKind"}
        name: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        requests: {"type":"array","items":{"type":"number","format":"double"}}
        failures: {"type":"array","items":{"type":"number","format":"double"}}
        p50_ms: {"type":"array","items":{"type":["number","null"],"format":"double"}}
        p99_ms: {"type":"array","items":{"type":["number","null"],"format":"double"}}
        consumers: {"type":"array","items":{"$ref":"#/components/schemas/ConsumerLag"},"description":"Only queues have any. The busiest come first."}
      required: ["kind","name","requests","failures","p50_ms","p99_ms","consumers"]
      description: "The figures of a node in each step. Durations are null without requests."
    NodeKind:
      type: "string"
      enum: ["service","database","queue","host"]
    NodePlacement:
      type: "object"
      properties:
        in_overview: {"type":"boolean","description":"Whether it is drawn before anything is expanded."}
        neighbours: {"type":"integer","format":"int64","minimum":0,"description":"The number of its callers and dependencies in the whole graph."}
      required: ["in_overview","neighbours"]
      description: "The place of a node in an excerpt of the graph."
    NumberOrText:
      anyOf:
        - {"type":"number"}
        - {"type":"string"}
      description: "A number or a string."
    OperationFigures:
      type: "object"
      properties:
        calls_per_request: {"type":"number","format":"double"}
        mean_ms: {"type":"number","format":"double","description":"The mean duration of one of these spans."}
        error_rate: {"type":"number","format":"double","description":"The share of these spans that failed."}
        critical_ms: {"type":"number","format":"double","description":"The time for which a request waits for these spans themselves, and not for those below."}
        critical_share: {"type":"number","format":"double","description":"The same as a share of the time of the requests. Those of all nodes add up to 1."}
        subtree_share: {"type":"number","format":"double","description":"Their share of the critical path together with the spans below them."}
      required: ["calls_per_request","mean_ms","error_rate","critical_ms","critical_share","subtree_share"]
      description: "Means over the requests of a sample."
    OperationNode:
      type: "object"
      properties:
        depth: {"type":"integer","format":"int64","minimum":0,"description":"0 for the endpoint."}
        service: {"type":"string"}
        operation: {"type":"string","description":"`*` stands for IDs."}
        callee: {"type":"string","description":"Where these spans call, if they do. Their own time is then spent on the way, or in a server that sends no spans."}
        calls_per_request: {"type":"number","format":"double"}
        mean_ms: {"type":"number","format":"double","description":"The mean duration of one of these spans."}
        error_rate: {"type":"number","format":"double","description":"The share of these spans that failed."}
        critical_ms: {"type":"number","format":"double","description":"The time for which a request waits for these spans themselves, and not for those below."}
        critical_share: {"type":"number","format":"double","description":"The same as a share of the time of the requests. Those of all nodes add up to 1."}
        subtree_share: {"type":"number","format":"double","description":"Their share of the critical path together with the spans below them."}
        baseline: {"$ref":"#/components/schemas/OperationFigures"}
      required: ["depth","service","operation","calls_per_request","mean_ms","error_rate","critical_ms","critical_share","subtree_share"]
      description: "The spans with the same service and name, below the same operations."
    OperationTreeResponse:
      type: "object"
      properties:
        service: {"type":"string"}
        operation: {"type":"string"}
        sample: {"$ref":"#/components/schemas/RequestSample"}
        baseline: {"$ref":"#/components/schemas/RequestSample"}
        nodes: {"type":"array","items":{"$ref":"#/components/schemas/OperationNode"},"description":"Depth first, and siblings in the order in which they usually start."}
        truncated: {"type":"boolean","description":"True if there were too many operations, so that the time of some counts for their parents."}
        suggestion: {"type":"string","description":"What may have been meant, if there are no such requests."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["service","operation","sample","nodes"]
      description: "The operations of an endpoint."
    OperationUsage:
      type: "object"
      properties:
        service: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        operation: {"type":"string","description":"With `*` for IDs."}
        spans: {"type":"integer","format":"int64","minimum":0}
        bytes: {"type":"integer","format":"int64","minimum":0}
        estimated: {"type":"boolean","description":"Whether the bytes are an estimate. Those of attributes always are."}
        series: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"The bytes in each step."}
        previous_bytes: {"type":"integer","format":"int64","minimum":0,"description":"The bytes in a range of the same length just before, if that is known."}
        rule: {"$ref":"#/components/schemas/SuggestedRule"}
      required: ["service","operation","spans","bytes","estimated","series"]
      description: "The spans of one name, without their resources, scopes and log records."
    OutlineError:
      type: "object"
      properties:
        span: {"$ref":"#/components/schemas/HexSpanId"}
        errorType: {"type":"string","description":"The class of the exception, a status such as `HTTP 503`, or empty."}
        message: {"type":"string"}
        frames: {"type":"array","items":{"type":"string"},"description":"The top frames of the application, the innermost first."}
      required: ["span","errorType","message","frames"]
      description: "What went wrong in a span, with long texts cut."
    OutlineEvents:
      type: "object"
      properties:
        span: {"type":"array","items":{"type":"integer","format":"int64","minimum":0}}
        name: {"type":"array","items":{"type":"integer","format":"int64","minimum":0}}
        time: {"type":"array","items":{"type":"integer","format":"int64","minimum":0}}
        severity: {"type":"array","items":{"type":"integer","format":"int32"},"description":"The severity number of a log record, or -1 for another event. Only if there are records."}
      required: ["span","name","time"]
      description: "One list for each property, as for spans."
    OutlinePath:
      type: "object"
      properties:
        span: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"Indices of spans, in the order of time."}
        offset: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"Nanoseconds since the start of that span."}
        duration: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"Nanoseconds."}
      required: ["span","offset","duration"]
      description: "The parts of spans that the trace waited for, with one list for each property. They add up to the duration of its longest root."
    OutlineResponse:
      type: "object"
      properties:
        traceID: {"type":"string"}
        startTimeUnixNano: {"$ref":"#/components/schemas/Uint64"}
        durationNanos: {"type":"integer","format":"int64","minimum":0}
        spanCount: {"type":"integer","format":"int64","minimum":0}
        services: {"type":"array","items":{"type":"string"}}
        names: {"type":"array","items":{"type":"string"}}
        spans: {"$ref":"#/components/schemas/OutlineSpans"}
        events: {"$ref":"#/components/schemas/OutlineEvents"}
        links: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"The indices of the spans with links to other traces."}
        conflicts: {"type":"array","items":{"$ref":"#/components/schemas/HexSpanId"},"description":"The spans of the outline that have displaced a different span with the same ID and kind, if any."}
        logs: {"description":"Only with `logs=true`.","$ref":"#/components/schemas/TraceLogs"}
        errors: {"type":"array","items":{"$ref":"#/components/schemas/OutlineError"},"description":"Only with `errors=true`: the first 1,000 spans that have an exception or say why they failed."}
        origin: {"description":"Only with `errors=true`, and if a span has failed: where the failure of the trace began.","$ref":"#/components/schemas/OutlineError"}
        criticalPath: {"description":"Only with `criticalPath=true`.","$ref":"#/components/schemas/OutlinePath"}
        weight: {"type":"integer","format":"int64","minimum":0,"description":"Only for sampled traces: how many traces this one stands for."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["traceID","startTimeUnixNano","durationNanos","spanCount","services","names","spans","events","links"]
      description: "The spans of a trace without attributes. Columns take a fifth of the size of a list of objects."
    OutlineSpans:
      type: "object"
      properties:
        id: {"type":"array","items":{"$ref":"#/components/schemas/HexSpanId"}}
        parent: {"type":"array","items":{"type":"integer","format":"int64"},"description":"The index of the parent: -1 for a root, -2 if it is not in the outline."}
        hidden: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"The number of descendants that `limit` left out."}
        service: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"Indices into `services`."}
        name: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"Indices into `names`."}
        peer: {"type":"array","items":{"type":"integer","format":"int64"},"description":"What a client, producer or consumer span talks to: an index into `names`, or -1."}
        host: {"type":"array","items":{"type":"integer","format":"int64"},"description":"The host, pod or instance that reported the span: an index into `names`, or -1."}
        kind: {"type":"array","items":{"type":"integer","format":"int32"}}
        status: {"type":"array","items":{"type":"integer","format":"int32"}}
        start: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"Nanoseconds since `startTimeUnixNano`."}
        duration: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"Nanoseconds."}
      required: ["id","parent","hidden","service","name","peer","host","kind","status","start","duration"]
      description: "One list for each property. Spans are in depth-first order, and siblings are sorted by start."
    PartialStatus:
      type: "string"
      enum: ["PARTIAL"]
    PastedTrace:
      type: "object"
      properties:
        traceId: {"type":"string","description":"32 hexadecimal digits."}
        spanId: {"type":"string","description":"The span that the text names along with it."}
        isCertain: {"type":"boolean","description":"False if it may just as well be another ID, such as that of a request."}
      required: ["traceId","isCertain"]
      description: "A trace ID in a pasted text, such as a `traceparent`, a link or a line of a log."
    PatchChange:
      type: "object"
      properties:
        op: {"$ref":"#/components/schemas/PatchOperation"}
        target: {"$ref":"#/components/schemas/PatchTarget"}
        before: true
        after: true
      required: ["op","target","before","after"]
    PatchOperation:
      type: "string"
      enum: ["add","remove","modify"]
    PatchSpan:
      type: "object"
      properties:
        path: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"The position of each ancestor and of the span among its siblings."}
        service: {"type":"string"}
        name: {"type":"string"}
        kind: {"type":"string"}
        duration_nanos: {"type":"integer","format":"int64","minimum":0,"description":"Only for added and removed spans."}
        status: {"type":"string","description":"Only for added and removed spans."}
      required: ["path","service","name","kind"]
    PatchStats:
      type: "object"
      properties:
        spanCountA: {"type":"integer","format":"int64","minimum":0}
        spanCountB: {"type":"integer","format":"int64","minimum":0}
        matchedSpans: {"type":"integer","format":"int64","minimum":0}
        modifiedSpans: {"type":"integer","format":"int64","minimum":0}
        addedSpans: {"type":"integer","format":"int64","minimum":0}
        removedSpans: {"type":"integer","format":"int64","minimum":0}
        fieldChanges: {"type":"integer","format":"int64","minimum":0}
        attributeChanges: {"type":"integer","format":"int64","minimum":0}
        eventChanges: {"type":"integer","format":"int64","minimum":0}
        truncated: {"type":"boolean"}
      required: ["spanCountA","spanCountB","matchedSpans","modifiedSpans","addedSpans","removedSpans","fieldChanges","attributeChanges","eventChanges","truncated"]
    PatchTarget:
      type: "object"
      properties:
        type: {"$ref":"#/components/schemas/PatchTargetKind"}
        path: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"For a removed span."}
        parentPath: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"For an added span."}
        index: {"type":"integer","format":"int64","minimum":0,"description":"For an added span, its position among its siblings."}
        name: {"type":"string","description":"For a field."}
        scope: {"type":"string","description":"For an attribute."}
        key: {"type":"string","description":"For an attribute."}
      required: ["type"]
      description: "What a change applies to."
    PatchTargetKind:
      type: "string"
      enum: ["span","field","attribute"]
    PatchTrace:
      type: "object"
      properties:
        traceId: {"type":"string"}
        spanCount: {"type":"integer","format":"int64","minimum":0}
      required: ["traceId","spanCount"]
    PinKind:
      type: "string"
      enum: ["trace","incident"]
    PinList:
      type: "object"
      properties:
        pins: {"type":"array","items":{"$ref":"#/components/schemas/PinSummary"}}
        usedBytes: {"type":"integer","format":"int64","minimum":0,"description":"The size of all pins of the tenant."}
        quotaBytes: {"type":"integer","format":"int64","minimum":0,"description":"0 if nothing can be pinned."}
      required: ["pins","usedBytes","quotaBytes"]
      description: "Pins, the latest first, and the quota of their tenant."
    PinSummary:
      type: "object"
      properties:
        kind: {"$ref":"#/components/schemas/PinKind"}
        id: {"type":"string"}
        title: {"type":"string","description":"The root of the trace, or the verdict of the incident. Only the list of all pins has it."}
        pinnedUnixNano: {"$ref":"#/components/schemas/Uint64"}
        traces: {"type":"integer","format":"int64","minimum":0,"description":"The number of traces that it keeps."}
        bytes: {"type":"integer","format":"int64","minimum":0,"description":"What it takes of the quota."}
      required: ["kind","id","title","pinnedUnixNano","traces","bytes"]
      description: "A trace or an incident that is kept beyond retention."
    PresenceEvent:
      type: "object"
      properties:
        caller: {"type":"string","description":"Only for dependencies."}
        caller_namespace: {"type":"string"}
        service: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        operation: {"type":"string","description":"Only for operations."}
        change: {"$ref":"#/components/schemas/PresenceTransition"}
        at: {"type":"string","format":"date-time"}
        per_minute: {"type":"number","format":"double","description":"Its rate while it was there."}
      required: ["service","change","at","per_minute"]
      description: "A service, dependency or operation that appeared or vanished. The busiest come first."
    PresenceTransition:
      type: "string"
      enum: ["appeared","vanished"]
    ProcessInfo:
      type: "object"
      properties:
        version: {"type":"string"}
        ready: {"type":"boolean"}
        node: {"type":"string"}
        roles: {"type":"array","items":{"type":"string"},"description":"Of `distributor`, `ingester`, `metastore`, `compactor` and `querier`."}
        addresses: {"$ref":"#/components/schemas/ListenAddresses"}
        bucket: {"type":"string"}
        multitenancy_enabled: {"type":"boolean"}
      required: ["version","ready","node","roles","addresses","bucket","multitenancy_enabled"]
      description: "The roles and addresses of a process."
    QueryStats:
      type: "object"
      properties:
        inspectedTraces: {"type":"integer","format":"int64","minimum":0}
        totalBlocks: {"type":"integer","format":"int64","minimum":0}
        completedJobs: {"type":"integer","format":"int64","minimum":0}
        totalJobs: {"type":"integer","format":"int64","minimum":0}
        inspectedBytes: {"$ref":"#/components/schemas/Uint64"}
        totalBlockBytes: {"$ref":"#/components/schemas/Uint64"}
        inspectedSpans: {"$ref":"#/components/schemas/Uint64"}
        backendReads: {"$ref":"#/components/schemas/Uint64"}
        backendBytes: {"$ref":"#/components/schemas/Uint64"}
      description: "How much a query read. Zeros are left out."
    RangeSeries:
      type: "object"
      properties:
        labels: {"type":"array","items":{"$ref":"#/components/schemas/KeyValue"}}
        samples: {"type":"array","items":{"$ref":"#/components/schemas/SeriesSample"}}
        exemplars: {"type":"array","items":{"$ref":"#/components/schemas/SeriesExemplar"}}
      required: ["labels","samples"]
    ReceiverKind:
      type: "string"
      enum: ["alertmanager","webhook","slack","teams","pagerduty"]
      description: "The protocol of a receiver."
    ReceiverList:
      type: "object"
      properties:
        receivers: {"type":"array","items":{"$ref":"#/components/schemas/ReceiverReport"}}
        warnings: {"type":"array","items":{"type":"string"},"description":"Filters of receivers and of configured mute rules that match no service of the last day, and pages that no receiver would take."}
      required: ["receivers","warnings"]
      description: "The receivers that may get the notifications of a tenant."
    ReceiverReport:
      type: "object"
      properties:
        name: {"type":"string"}
        kind: {"$ref":"#/components/schemas/ReceiverKind"}
        environments: {"type":"array","items":{"type":"string"}}
        owners: {"type":"array","items":{"type":"string"}}
        severities: {"type":"array","items":{"$ref":"#/components/schemas/AlertSeverity"}}
        incidents: {"type":"boolean","description":"Whether it is notified of incidents."}
        slo_alerts: {"type":"boolean","description":"Whether it gets the alerts of SLOs."}
      required: ["name","kind","environments","owners","severities","incidents","slo_alerts"]
      description: "A destination of notifications, and which of them it gets. An empty list does not limit these."
    ReceiverTestRequest:
      type: "object"
      additionalProperties: false
      properties:
        name: {"type":"string","description":"The name of a receiver. Without it, all receivers of the tenant get one."}
      description: "Who gets a test notification."
    ReceiverTestResponse:
      type: "object"
      properties:
        results: {"type":"array","items":{"$ref":"#/components/schemas/ReceiverTestResult"}}
      required: ["results"]
      description: "One result for each receiver that was tested."
    ReceiverTestResult:
      type: "object"
      properties:
        name: {"type":"string"}
        accepted: {"type":"boolean"}
        reason: {"type":"string","description":"Why it was not accepted."}
      required: ["name","accepted"]
      description: "What became of the test notification for one receiver."
    Release:
      type: "object"
      properties:
        service: {"type":"string"}
        namespace: {"type":"string"}
        environment: {"type":"string","description":"Empty if the spans name none."}
        version: {"type":"string"}
        previous_version: {"type":"string","description":"The version that it replaced. Empty if the spans had no version before."}
        attribute: {"type":"string","description":"The attribute with the version, in TraceQL syntax."}
        rollback: {"type":"boolean","description":"Whether the version was seen before the previous one."}
        since: {"type":"string","format":"date-time"}
      required: ["service","environment","version","previous_version","attribute","rollback","since"]
      description: "A version that began to get traffic."
    ReleaseCheck:
      type: "object"
      properties:
        result: {"$ref":"#/components/schemas/ReleaseCheckResult"}
        reason: {"type":"string","description":"Why, in one sentence."}
        releases: {"type":"array","items":{"$ref":"#/components/schemas/ComparedRelease"},"description":"One for each environment and namespace in which the version runs."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["result","reason","releases"]
      description: "The verdict on a version."
    ReleaseCheckResult:
      oneOf:
        - {"type":"string","enum":["passed"]}
        - {"type":"string","const":"failed","description":"It has more errors, is slower, or uses far more tokens."}
        - {"type":"string","const":"unknown","description":"There are too few requests, or some could not be read."}
    ReleaseVerdict:
      type: "string"
      enum: ["more_errors","slower","more_tokens","fewer_errors","faster","same","too_few_requests"]
    RequestChange:
      type: "object"
      properties:
        about: {"$ref":"#/components/schemas/Symptom"}
        since: {"type":"string","format":"date-time"}
        until: {"type":"string","format":"date-time"}
        from_ms: {"type":["number","null"],"format":"double"}
        to_ms: {"type":["number","null"],"format":"double"}
        from_rate: {"type":["number","null"],"format":"double"}
        to_rate: {"type":["number","null"],"format":"double"}
        from_per_minute: {"type":["number","null"],"format":"double"}
        to_per_minute: {"type":["number","null"],"format":"double"}
        quantile: {"type":"number","format":"double"}
        requests: {"type":"integer","format":"int64","minimum":0}
      required: ["about","since","until","quantile","requests"]
      description: "How requests changed. It has the pair of `from_` and `to_` that fits `about`, with null for a time without requests."
    RequestHealth:
      type: "object"
      properties:
        name: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        unit: {"$ref":"#/components/schemas/TrafficUnit"}
        requests: {"type":"number","format":"double"}
        failures: {"type":"number","format":"double"}
        mean_ms: {"type":["number","null"],"format":"double","description":"Null without requests."}
        p50_ms: {"type":["number","null"],"format":"double","description":"Of the whole range and accurate to 1 %, like `p99_ms`."}
        p99_ms: {"type":["number","null"],"format":"double"}
        health: {"$ref":"#/components/schemas/Health","description":"An operation is never `lagging`."}
        slowdown: {"anyOf":[{"$ref":"#/components/schemas/LatencyShift"},{"type":"null"}],"description":"Set if it is slower, even if it is also failing."}
      required: ["name","unit","requests","failures","mean_ms","p50_ms","p99_ms","health","slowdown"]
      description: "The requests of a service or an operation."
    RequestMetric:
      oneOf:
        - {"type":"string","enum":["p50","p90","p99","mean","error_rate"]}
        - {"type":"string","const":"rejected_rate","description":"The share of requests that got a 4xx, or the like in gRPC, Connect or JSON-RPC, and did not fail."}
        - {"type":"string","const":"lag","description":"How long messages wait for their consumer."}
        - {"type":"string","const":"per_minute","description":"The number of requests per minute."}
      description: "A number that describes requests."
    RequestSample:
      type: "object"
      properties:
        start: {"type":"string","format":"date-time"}
        end: {"type":"string","format":"date-time"}
        requests: {"type":"integer","format":"int64","minimum":0,"description":"Their number."}
        total_requests: {"type":"integer","format":"int64","minimum":0,"description":"The number of all requests to the endpoint in the period."}
        mean_ms: {"type":"number","format":"double"}
        min_ms: {"type":"number","format":"double","description":"The least duration of a request that counts among the slowest, if only those were read."}
      required: ["start","end","requests","total_requests","mean_ms"]
      description: "The requests that were read from one period."
    RequestUsage:
      type: "object"
      properties:
        total: {"type":"integer","format":"int64","minimum":0}
        background: {"type":"integer","format":"int64","minimum":0,"description":"Health checks and polling."}
      required: ["total","background"]
      description: "The requests to the endpoints of the selected services, including those that senders left out by sampling."
    RetentionStatus:
      type: "object"
      properties:
        paused: {"type":"boolean"}
        paused_since: {"type":["string","null"],"format":"date-time"}
      required: ["paused","paused_since"]
    RoutinePeriod:
      type: "string"
      enum: ["hour","day","week"]
    RoutineReport:
      type: "object"
      properties:
        tenant: {"type":"string","description":"Only with multitenancy."}
        service: {"type":"string","description":"Empty for a pause of all traffic."}
        namespace: {"type":"string"}
        environment: {"type":"string"}
        symptom: {"$ref":"#/components/schemas/Symptom"}
        headline: {"type":"string"}
        period: {"description":"Absent for a pause of which history knows too little.","$ref":"#/components/schemas/RoutinePeriod"}
        reason: {"type":"string","description":"Why it is no incident."}
        onset: {"type":"string","description":"When it last began.","format":"date-time"}
        ongoing: {"type":"boolean","description":"Whether Clew is still waiting for it to end in time."}
      required: ["service","namespace","environment","symptom","headline","reason","onset","ongoing"]
      description: "A change that opened no incident, because it recurs."
    RuleAlert:
      type: "object"
      properties:
        labels: {"type":"object","additionalProperties":{"type":"string"},"description":"Those of the series, by the fields that it is grouped by."}
        value: {"type":"number","format":"double","description":"Absent in the alert for no data."}
        firing: {"type":"boolean","description":"Otherwise it is pending."}
        since: {"type":"string","description":"The first evaluation that is known to have returned it.","format":"date-time"}
        traces: {"type":"array","items":{"type":"string"},"description":"The IDs of some traces that count for it."}
      required: ["labels","firing","since","traces"]
      description: "A series that the query of a rule returns."
    SamplingForecast:
      type: "object"
      properties:
        start: {"type":"string","format":"date-time"}
        end: {"type":"string","format":"date-time"}
        current: {"$ref":"#/components/schemas/CurrentSamplingRules"}
        rules: {"type":"array","items":{"type":"string"},"description":"The rules that were tried: the current, the given or the proposed ones."}
        keeps_failed_traces: {"type":"boolean","description":"Whether they keep every trace with an error. This follows from the rules, not from the sample."}
        spans: {"type":"integer","format":"int64","minimum":0,"description":"All spans of the range."}
        sample: {"$ref":"#/components/schemas/TraceCounts"}
        stages: {"type":"array","items":{"$ref":"#/components/schemas/SamplingStage"},"description":"One for each age at which the rules remove traces, ascending."}
        services: {"type":"array","items":{"$ref":"#/components/schemas/ServiceSpans"},"description":"Up to ten services that lose the most spans of the sample."}
        stored_bytes: {"type":"integer","format":"int64","minimum":0,"description":"About how many bytes the range has in the bucket now."}
        kept_bytes: {"type":"integer","format":"int64","minimum":0,"description":"About how many of them stay at the highest age."}
        retention_seconds: {"type":"integer","format":"int64","minimum":0,"description":"Absent if spans never expire by age, or if the metastore does not answer."}
        bytes_at_retention: {"type":"integer","format":"int64","minimum":0,"description":"An estimate of the bytes at which the bucket levels off without sampling, if that is known."}
        kept_bytes_at_retention: {"type":"integer","format":"int64","minimum":0,"description":"The same with these rules."}
        warnings: {"type":"array","items":{"type":"string"}}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["start","end","current","rules","keeps_failed_traces","spans","sample","stages","services","stored_bytes","kept_bytes","warnings"]
      description: "What sampling rules would keep, judged by a uniform sample of the traces of a time range."
    SamplingRules:
      type: "object"
      additionalProperties: false
      properties:
        rules: {"type":"array","items":{"type":"string"},"description":"Each is `keep SHARE [after AGE] [when QUERY]`. The first that applies decides."}
        bytes_per_day: {"description":"The budget for rules with `keep some`, such as `50GiB`.","$ref":"#/components/schemas/NumberOrText"}
        warnings: {"type":"array","items":{"type":"string"},"description":"Ignored in requests, so that a response can be edited and sent back.","readOnly":true}
      required: ["rules"]
      description: "The rules of a tenant, with the same keys as in the settings."
    SamplingRulesSource:
      type: "string"
      enum: ["api","settings"]
      description: "Rules that were set by API take the place of those in the settings."
    SamplingStage:
      type: "object"
      properties:
        after_seconds: {"type":"integer","format":"int64","minimum":0}
        kept: {"$ref":"#/components/schemas/TraceCounts"}
        stored_share: {"type":"number","format":"double","description":"An estimate of the share of the bytes in the bucket, from 0 to 1."}
      required: ["after_seconds","kept","stored_share"]
      description: "What stays from some age on."
    ScopeLabels:
      type: "object"
      properties:
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
      description: "What tells a service from others of its name."
    ScopeTags:
      type: "object"
      properties:
        name: {"type":"string"}
        tags: {"type":"array","items":{"type":"string"}}
      required: ["name","tags"]
    ScopesResponse:
      type: "object"
      properties:
        scopes: {"type":"array","items":{"$ref":"#/components/schemas/ScopeLabels"},"description":"Each combination once."}
        expired_until: {"type":"string","description":"Up to when spans of the range have expired, and left only their hourly sums.","format":"date-time"}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["scopes"]
      description: "The fields with which a response says that it is incomplete."
    SearchClause:
      type: "object"
      properties:
        text: {"type":"string","description":"As it was written. Alternatives get parentheses, so that clauses can be joined with spaces."}
        expression: {"type":"string","description":"In TraceQL, as an operand of `&&`."}
        condition: {"description":"For `key=value`: its most likely reading.","$ref":"#/components/schemas/SearchCondition"}
      required: ["text","expression"]
    SearchCondition:
      type: "object"
      properties:
        field: {"type":"string"}
        operator: {"type":"string"}
        value: {"type":"string"}
      required: ["field","operator","value"]
      description: "The parts of a comparison in TraceQL."
    SearchErrorEvent:
      type: "object"
      properties:
        status: {"type":"integer","format":"int64","minimum":0,"maximum":65535,"description":"An HTTP status code."}
        message: {"type":"string"}
      required: ["status","message"]
      description: "The event `error`, which ends the stream of a search that has failed."
    SearchResponse:
      type: "object"
      properties:
        traces: {"type":"array","items":{"$ref":"#/components/schemas/MatchedTrace"}}
        metrics: {"$ref":"#/components/schemas/QueryStats"}
        nextCursor: {"type":"string","description":"Where the next page starts, if the request has `sort`, `order` or `cursor`, and more traces match. Also where a search that ran out of time goes on."}
        searchedAfterUnixNano: {"description":"If the search ran out of time: it has covered the traces that start after this time.","$ref":"#/components/schemas/Uint64"}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
        explain: {"$ref":"#/components/schemas/ExplainedQuery"}
      required: ["traces","metrics"]
      description: "The traces that match a query."
    SeriesExemplar:
      type: "object"
      properties:
        labels: {"type":"array","items":{"$ref":"#/components/schemas/KeyValue"}}
        value: {"$ref":"#/components/schemas/Double"}
        timestampMs: {"$ref":"#/components/schemas/Int64"}
      required: ["labels","value","timestampMs"]
    SeriesSample:
      type: "object"
      properties:
        timestampMs: {"$ref":"#/components/schemas/Int64"}
        value: {"$ref":"#/components/schemas/Double"}
      required: ["timestampMs","value"]
    ServiceEdge:
      type: "object"
      properties:
        from: {"$ref":"#/components/schemas/ServiceNodeId"}
        to: {"$ref":"#/components/schemas/ServiceNodeId"}
        requests: {"type":"number","format":"double"}
        failures: {"type":"number","format":"double"}
        mean_ms: {"type":["number","null"],"format":"double","description":"Null without requests."}
        percentiles: {"description":"Only with `details`.","$ref":"#/components/schemas/LatencyPercentiles"}
        health: {"$ref":"#/components/schemas/Health","description":"`failing` or `healthy`. The usual share of rejections, such as 404s, counts as failures, but leaves it healthy."}
        messaging: {"type":"boolean","description":"Whether all of the calls are messages."}
        filter: {"type":"string","description":"The TraceQL condition for the calls: for the server's spans, where there are any."}
      required: ["from","to","requests","failures","mean_ms","health","messaging","filter"]
      description: "Calls from one node to another. Their mean is the server's, if that sends spans."
    ServiceGraphResponse:
      type: "object"
      properties:
        seconds: {"type":"number","format":"double","description":"How much of the widened range has passed. Divide by it to get rates."}
        nodes: {"type":"array","items":{"$ref":"#/components/schemas/ServiceNode"},"description":"Those with the most failed or slowed requests come first, then the busiest."}
        edges: {"type":"array","items":{"$ref":"#/components/schemas/ServiceEdge"},"description":"Failing ones come first, then the busiest. A service's calls to itself are left out. One end of an edge may be outside the scope, and is then not among the nodes."}
        totals: {"description":"The size of the whole graph, if `overview` has left a part of it out.","$ref":"#/components/schemas/ServiceGraphTotals"}
        estimated: {"type":"boolean","description":"Whether some figures are extrapolated from sampling weights."}
        suggestion: {"type":"string","description":"Set if the service, namespace, environment or tenant has no spans: what may have been meant."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["seconds","nodes","edges","estimated"]
      description: "The fields with which a response says that it is incomplete."
    ServiceGraphTotals:
      type: "object"
      properties:
        service: {"type":"integer","format":"int64","minimum":0}
        database: {"type":"integer","format":"int64","minimum":0}
        queue: {"type":"integer","format":"int64","minimum":0}
        host: {"type":"integer","format":"int64","minimum":0}
        unhealthy: {"type":"integer","format":"int64","minimum":0}
      required: ["service","database","queue","host","unhealthy"]
      description: "The number of nodes of each kind, and of those that are not healthy."
    ServiceHealth:
      type: "object"
      properties:
        name: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        unit: {"$ref":"#/components/schemas/TrafficUnit"}
        requests: {"type":"number","format":"double"}
        failures: {"type":"number","format":"double"}
        mean_ms: {"type":["number","null"],"format":"double","description":"Null without requests."}
        p50_ms: {"type":["number","null"],"format":"double","description":"Of the whole range and accurate to 1 %, like `p99_ms`."}
        p99_ms: {"type":["number","null"],"format":"double"}
        health: {"$ref":"#/components/schemas/Health","description":"An operation is never `lagging`."}
        slowdown: {"anyOf":[{"$ref":"#/components/schemas/LatencyShift"},{"type":"null"}],"description":"Set if it is slower, even if it is also failing."}
        filter: {"type":"string","description":"The TraceQL condition for the counted spans."}
        owner: {"type":"string","description":"The value of the resource attribute in `querier.incidents.owner_attribute`."}
      required: ["name","unit","requests","failures","mean_ms","p50_ms","p99_ms","health","slowdown","filter"]
      description: "The requests of a service or an operation."
    ServiceHealthResponse:
      type: "object"
      properties:
        seconds: {"type":"number","format":"double","description":"How much of the widened range has passed. Divide by it to get rates."}
        services: {"type":"array","items":{"$ref":"#/components/schemas/ServiceHealth"},"description":"Those whose failures and delays do the most harm come first, then the busiest."}
        operations: {"type":"array","items":{"$ref":"#/components/schemas/RequestHealth"},"description":"Those of `service`, in the same order. Empty without that parameter."}
        environments: {"type":"array","items":{"type":"string"},"description":"The values that `environment` can have."}
        estimated: {"type":"boolean","description":"Whether some figures are extrapolated from sampling weights."}
        suggestion: {"type":"string","description":"Set if the service, namespace, environment or tenant has no spans: what may have been meant."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["seconds","services","operations","environments","estimated"]
      description: "The fields with which a response says that it is incomplete."
    ServiceHistoryResponse:
      type: "object"
      properties:
        times: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"The start of the first step, and then the end of each, in Unix seconds. The first and the last step may be shorter than the others."}
        nodes: {"type":"array","items":{"$ref":"#/components/schemas/NodeHistory"}}
        estimated: {"type":"boolean","description":"Whether some figures are extrapolated from sampling weights."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["times","nodes","estimated"]
      description: "The fields with which a response says that it is incomplete."
    ServiceNode:
      type: "object"
      properties:
        kind: {"$ref":"#/components/schemas/NodeKind"}
        name: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        unit: {"$ref":"#/components/schemas/TrafficUnit"}
        requests: {"type":"number","format":"double"}
        failures: {"type":"number","format":"double"}
        mean_ms: {"type":["number","null"],"format":"double","description":"Null without requests."}
        percentiles: {"description":"Only with `details`.","$ref":"#/components/schemas/LatencyPercentiles"}
        health: {"$ref":"#/components/schemas/Health"}
        lag: {"description":"How the p90 of the time that its messages wait has risen, if it has.","$ref":"#/components/schemas/LatencyShift"}
        entry_requests: {"type":"number","format":"double","description":"The requests from outside the traced system, without health checks."}
        filter: {"type":"string","description":"The TraceQL condition for its requests."}
        consumer_filter: {"type":"string","description":"For a queue, the condition for the spans that consume from it."}
        placement: {"description":"Only if the response has `totals`.","$ref":"#/components/schemas/NodePlacement"}
        operations: {"type":"array","items":{"$ref":"#/components/schemas/RequestHealth"},"description":"Only with `details`: its requests by the names of their spans. A queue has none."}
      required: ["kind","name","unit","requests","failures","mean_ms","health","entry_requests","filter"]
      description: "A service, or a peer as its callers see it."
    ServiceNodeId:
      type: "object"
      properties:
        kind: {"$ref":"#/components/schemas/NodeKind"}
        name: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
      required: ["kind","name"]
      description: "A queue or a database may have the name of a service. It is in the environment of those that use it, and has no namespace."
    ServiceShare:
      type: "object"
      properties:
        service: {"type":"string"}
        share: {"type":"number","format":"double"}
      required: ["service","share"]
      description: "The share of a change that is in a service, or on the way to it."
    ServiceSpanCounts:
      type: "object"
      properties:
        spanCount: {"type":"integer","format":"int64","minimum":0}
        errorCount: {"type":"integer","format":"int64","minimum":0}
      required: ["spanCount"]
    ServiceSpans:
      type: "object"
      properties:
        service: {"type":"string"}
        spans: {"type":"integer","format":"int64","minimum":0}
        kept_spans: {"type":"integer","format":"int64","minimum":0,"description":"Those that stay at the highest age."}
      required: ["service","spans","kept_spans"]
      description: "The spans of a service in a sample."
    ServiceUsage:
      type: "object"
      properties:
        service: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        spans: {"type":"integer","format":"int64","minimum":0}
        logs: {"type":"integer","format":"int64","minimum":0}
        filtered_logs: {"type":"integer","format":"int64","minimum":0,"description":"About so many more records were dropped, for lack of a trace ID or for their severity."}
        bytes: {"type":"integer","format":"int64","minimum":0}
        estimated: {"type":"boolean","description":"Whether the bytes are an estimate. Those of attributes always are."}
        series: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"The bytes in each step."}
        previous_bytes: {"type":"integer","format":"int64","minimum":0,"description":"The bytes in a range of the same length just before, if that is known."}
        span_bytes: {"type":"integer","format":"int64","minimum":0,"description":"The part of `bytes` that is the spans themselves, without their resources and scopes."}
        log_bytes: {"type":"integer","format":"int64","minimum":0,"description":"The part that is log records, with their resources and scopes."}
        stored_bytes: {"type":"integer","format":"int64","minimum":0,"description":"An estimate of its part of `stored.bytes`."}
        rule: {"$ref":"#/components/schemas/SuggestedRule"}
      required: ["service","spans","logs","filtered_logs","bytes","estimated","series","span_bytes","log_bytes"]
      description: "What tells a service from others of its name."
    SessionResponse:
      type: "object"
      properties:
        user: {"type":["string","null"],"description":"The name of the credentials. Null without access control."}
        can_sign_out: {"type":"boolean","description":"True if the credentials are the cookies of a sign-in, and otherwise absent."}
        multitenancy_enabled: {"type":"boolean"}
        tenant: {"type":["string","null"],"description":"`X-Scope-OrgID` as it arrived, which a proxy may have set."}
        tenants: {"type":["array","null"],"items":{"type":"string"},"description":"The tenants that the credentials may read. Null if they may read all."}
        logs_url: {"type":"string","description":"The setting `querier.logs_url`."}
        link_patterns: {"type":"array","items":{"$ref":"#/components/schemas/LinkPattern"},"description":"The setting `querier.link_patterns`. Absent if it is empty."}
      required: ["user","multitenancy_enabled","tenant","tenants","logs_url"]
      description: "The caller, and the settings that the web UI needs."
    ShardHealth:
      oneOf:
        - {"type":"string","enum":["ok"]}
        - {"type":"string","const":"starting","description":"It is new, its nodes run, and it has yet to elect its first leader."}
        - {"type":"string","const":"moving","description":"Its replicas are not all in place, but it can lose one."}
        - {"type":"string","const":"at_risk","description":"It stops if it loses one more replica."}
        - {"type":"string","const":"lost","description":"It has no leader or no majority, and accepts no spans."}
      description: "The health of a shard, which is also the label `health` of `clew_cluster_shards`."
    SloDefinition:
      type: "object"
      properties:
        name: {"type":"string","description":"If given, it must equal the name in the path."}
        description: {"type":"string"}
        service: {"type":"string"}
        namespace: {"type":"string"}
        environment: {"type":"string","description":"Counts only spans of this deployment environment."}
        operation: {"type":"string","description":"`*` stands for any text."}
        filter: {"type":"string","description":"A TraceQL filter that selects the requests instead."}
        good: {"type":"string","description":"A TraceQL filter for the good requests. By default, those that did not fail."}
        bad: {"type":"string","description":"A TraceQL filter for the bad requests, instead of `good`."}
        faster_than: {"type":"string","description":"The longest duration of a good request, such as `500ms`."}
        target: {"$ref":"#/components/schemas/NumberOrText","description":"The percentage of good requests. A number below 1 is a ratio."}
        window: {"type":"string","description":"A duration of up to `90d`; by default, `30d`."}
        requests_min: {"description":"No alert fires with fewer requests in its long window. By default, 100.","$ref":"#/components/schemas/NumberOrText"}
        warnings: {"type":"array","items":{"type":"string"},"readOnly":true}
      required: ["target"]
      description: "The body of `/api/slos/{name}`, with the same keys as in a file of SLOs."
    SloFilters:
      type: "object"
      properties:
        total: {"type":"string"}
        good: {"type":"string"}
        bad: {"type":"string"}
      required: ["total","good","bad"]
      description: "TraceQL filters for all requests, the good ones, and the others."
    SloHealth:
      oneOf:
        - {"type":"string","enum":["fine"]}
        - {"type":"string","const":"burns_fast","description":"The alert with the severity `page` fires."}
        - {"type":"string","const":"silent","description":"Its requests have stopped."}
        - {"type":"string","const":"burns_slowly","description":"The alert with the severity `ticket` fires."}
        - {"type":"string","const":"missed","description":"The error budget is used up."}
        - {"type":"string","const":"unknown","description":"Some requests could not be counted."}
        - {"type":"string","const":"no_requests","description":"There was no request in its window."}
        - {"type":"string","const":"idle","description":"There was none in the last 30 minutes, which may be a usual pause."}
      description: "How an SLO is doing: the first of these that applies."
    SloPreview:
      type: "object"
      properties:
        target: {"type":"number","format":"double","description":"A ratio."}
        start: {"type":"integer","format":"int64","minimum":0,"description":"The Unix time at which the first step begins."}
        step_seconds: {"type":"integer","format":"int64","minimum":0}
        good: {"type":"array","items":{"type":"number","format":"double"}}
        total: {"type":"array","items":{"type":"number","format":"double"}}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["target","start","step_seconds","good","total"]
      description: "The requests of an SLO in each step. The last step is not over yet."
    SloReport:
      type: "object"
      properties:
        name: {"type":"string"}
        service: {"type":"string"}
        namespace: {"type":"string","description":"Left out if there is none, like `environment`."}
        environment: {"type":"string"}
        description: {"type":"string"}
        target: {"type":"number","format":"double","description":"A ratio."}
        windowSeconds: {"type":"integer","format":"int64","minimum":0}
        since: {"type":["integer","null"],"format":"int64","minimum":0,"description":"Unix time of the earliest requests that count."}
        source: {"$ref":"#/components/schemas/SloSource"}
        good: {"type":"integer","format":"int64","minimum":0}
        total: {"type":"integer","format":"int64","minimum":0}
        sli: {"type":["number","null"],"format":"double"}
        budgetLeft: {"type":"number","format":"double","description":"The share of the error budget that is left, or below 0."}
        health: {"$ref":"#/components/schemas/SloHealth"}
        page: {"type":"boolean"}
        ticket: {"type":"boolean"}
        absent: {"type":"boolean","description":"Whether the requests have stopped."}
        incomplete: {"type":"boolean","description":"Whether requests are missing from the counts."}
        windows: {"type":"array","items":{"$ref":"#/components/schemas/SloWindow"}}
        query: {"$ref":"#/components/schemas/SloFilters"}
        tenant: {"type":"string"}
        recordedSince: {"type":"integer","format":"int64","minimum":0}
        backfilling: {"type":"boolean"}
        absentSince: {"type":"integer","format":"int64","minimum":0}
        effectiveThresholdSeconds: {"type":"number","format":"double","description":"Only if it differs from the written one."}
        note: {"type":["string","null"]}
      required: ["name","service","description","target","windowSeconds","since","source","good","total","sli","budgetLeft","health","page","ticket","absent","incomplete","windows","query"]
      description: "The current state of an SLO."
    SloSource:
      type: "string"
      enum: ["rollups","spans"]
      description: "What the requests of an SLO are counted from."
    SloWindow:
      type: "object"
      properties:
        window: {"type":"string","description":"`5m`, `30m`, `1h`, `2h`, `6h`, `1d`, `3d` or `30d`."}
        good: {"type":"integer","format":"int64","minimum":0}
        total: {"type":"integer","format":"int64","minimum":0}
        burnRate: {"type":"number","format":"double"}
      required: ["window","good","total","burnRate"]
    SlosResponse:
      type: "object"
      properties:
        slos: {"type":"array","items":{"$ref":"#/components/schemas/SloReport"}}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
        problem: {"type":"string","description":"Why SLOs cannot be read. Their last version stays in effect."}
        warnings: {"type":"array","items":{"type":"string"}}
      required: ["slos"]
      description: "The SLOs from files and those set by API."
    SpanReference:
      type: "object"
      properties:
        trace_id: {"type":"string"}
        span_id: {"type":"string"}
      required: ["trace_id","span_id"]
      description: "The IDs of a span, in hexadecimal. Leading zeros of the trace ID may be missing."
    StoredUsage:
      type: "object"
      properties:
        total_bytes: {"type":"integer","format":"int64","minimum":0,"description":"Of all services and all times. Only this number is exact."}
        bytes: {"type":"integer","format":"int64","minimum":0,"description":"Of the selected services in the range, by their share of the received bytes."}
        bytes_per_day: {"type":"integer","format":"int64","minimum":0,"description":"What these services add in a day at the rate of the range, before sampling. Absent until the first flush."}
        retention_seconds: {"type":"integer","format":"int64","minimum":0,"description":"Absent if spans never expire by age, for several tenants, or if the metastore does not answer."}
        bytes_at_retention: {"type":"integer","format":"int64","minimum":0,"description":"Where that growth levels off without sampling, if that is known."}
      required: ["total_bytes","bytes"]
      description: "The compressed bytes of blocks in the bucket. Spans that are not flushed yet have none."
    SuggestedRule:
      type: "object"
      properties:
        setting: {"type":"string","description":"The list in the configuration to add it to."}
        text: {"type":"string"}
        yaml: {"type":"string","description":"A configuration with nothing but this rule."}
        effect: {"type":"string","description":"What the rule does."}
      required: ["setting","text","yaml","effect"]
      description: "A sampling or redaction rule."
    Symptom:
      oneOf:
        - {"type":"string","const":"latency","description":"Requests are slow."}
        - {"type":"string","const":"errors","description":"Requests fail."}
        - {"type":"string","const":"traffic","description":"Requests no longer arrive."}
        - {"type":"string","const":"tokens","description":"Requests use more tokens of language models. Only a cause has this symptom."}
      description: "The symptom to explain."
    TagNamesV1:
      type: "object"
      properties:
        tagNames: {"type":"array","items":{"type":"string"}}
        metrics: {"$ref":"#/components/schemas/QueryStats"}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["tagNames","metrics"]
      description: "Names without their scopes."
    TagNamesV2:
      type: "object"
      properties:
        scopes: {"type":"array","items":{"$ref":"#/components/schemas/ScopeTags"}}
        metrics: {"$ref":"#/components/schemas/QueryStats"}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["scopes","metrics"]
      description: "Names by scope."
    TagValuesV1:
      type: "object"
      properties:
        tagValues: {"type":"array","items":{"type":"string"}}
        metrics: {"$ref":"#/components/schemas/QueryStats"}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["tagValues","metrics"]
      description: "Values without their types."
    TagValuesV2:
      type: "object"
      properties:
        tagValues: {"type":"array","items":{"$ref":"#/components/schemas/TypedValue"}}
        metrics: {"$ref":"#/components/schemas/QueryStats"}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["tagValues","metrics"]
      description: "Values with their types."
    TenantDeletion:
      type: "object"
      properties:
        tenant: {"type":"string"}
        deletions: {"type":"array","items":{"type":"integer","format":"int64","minimum":0}}
      required: ["tenant","deletions"]
    TenantStatus:
      type: "object"
      properties:
        tenant: {"type":"string"}
        blocks: {"type":"integer","format":"int64","minimum":0}
        spans: {"type":"integer","format":"int64","minimum":0}
        bytes: {"type":"integer","format":"int64","minimum":0}
        startUnixNano: {"anyOf":[{"$ref":"#/components/schemas/Uint64"},{"type":"null"}]}
        endUnixNano: {"anyOf":[{"$ref":"#/components/schemas/Uint64"},{"type":"null"}]}
        retentionSeconds: {"type":["integer","null"],"format":"int64","minimum":0,"description":"Null if the settings apply."}
        retentionBytes: {"type":["integer","null"],"format":"int64","minimum":0,"description":"Null if the settings apply."}
        limits: {"type":"object","additionalProperties":{"type":"string"},"description":"The limits that `clew tenant limit` has set, by the names of its options."}
      required: ["tenant","blocks","spans","bytes","startUnixNano","endUnixNano","retentionSeconds","retentionBytes","limits"]
      description: "What a tenant has in the bucket, and its own settings."
    Time:
      type: "string"
      description: "Unix seconds, milliseconds, microseconds or nanoseconds, RFC 3339, a time of day in UTC, or a duration before now."
      examples: ["1767225600","2026-01-01T00:00:00Z","02:40","now-1h"]
    TraceCounts:
      type: "object"
      properties:
        traces: {"type":"integer","format":"int64","minimum":0}
        spans: {"type":"integer","format":"int64","minimum":0}
        bytes: {"type":"integer","format":"int64","minimum":0,"description":"Of their spans and log records as uncompressed OTLP, without resources and scopes."}
        failed_traces: {"type":"integer","format":"int64","minimum":0,"description":"Those with a failed span."}
        slow_traces: {"type":"integer","format":"int64","minimum":0,"description":"Those that took longer than the 95th percentile of their endpoint."}
        rare_traces: {"type":"integer","format":"int64","minimum":0,"description":"Those of endpoints with fewer than ten traces in the sample."}
        background_traces: {"type":"integer","format":"int64","minimum":0,"description":"Health checks and polling, which count as neither slow nor rare."}
      required: ["traces","spans","bytes","failed_traces","slow_traces","rare_traces","background_traces"]
      description: "Some traces of a sample."
    TraceLogRecord:
      type: "object"
      properties:
        span: {"$ref":"#/components/schemas/HexSpanId"}
        service: {"type":"string"}
        time: {"type":"integer","format":"int64","description":"Nanoseconds since `startTimeUnixNano`; negative if the record is earlier."}
        severity: {"type":"integer","format":"int32","description":"As OTLP numbers it: warnings from 13, errors from 17, and 0 if it is unknown."}
        level: {"type":"string"}
        logger: {"type":"string"}
        message: {"type":"string","description":"The body or, without one, the name of the event."}
        exception: {"type":"string","description":"The type and the message of its exception."}
      required: ["span","service","time","severity","message"]
      description: "A log record, with long texts cut. The event of its span has them in full."
    TraceLogs:
      type: "object"
      properties:
        records: {"type":"array","items":{"$ref":"#/components/schemas/TraceLogRecord"},"description":"The first 10,000."}
        total: {"type":"integer","format":"int64","minimum":0}
      required: ["records","total"]
      description: "The log records of a trace, in the order of time."
    TracePatch:
      type: "object"
      properties:
        version: {"type":"string","const":"trace-patch-v0"}
        base: {"$ref":"#/components/schemas/PatchTrace"}
        compare: {"$ref":"#/components/schemas/PatchTrace"}
        modified: {"type":"array","items":{"$ref":"#/components/schemas/ModifiedSpan"}}
        added: {"type":"array","items":{"$ref":"#/components/schemas/AddedOrRemovedSpan"}}
        removed: {"type":"array","items":{"$ref":"#/components/schemas/AddedOrRemovedSpan"}}
        stats: {"$ref":"#/components/schemas/PatchStats"}
        warnings: {"type":"array","items":{"type":"string"}}
      required: ["version","base","compare","modified","added","removed","stats","warnings"]
      description: "The changes that turn `base` into `compare`."
    TracePreview:
      type: "object"
      properties:
        trace_id: {"type":"string"}
        name: {"type":"string"}
        start: {"type":["string","null"],"format":"date-time"}
        end: {"type":["string","null"],"format":"date-time"}
      required: ["trace_id","name","start","end"]
    TraceResponse:
      type: "object"
      properties:
        trace: {"description":"OTLP as JSON.","$ref":"#/components/schemas/ResourceSpansList"}
        metrics: {"$ref":"#/components/schemas/QueryStats"}
        weight: {"type":"integer","format":"int64","minimum":0,"description":"Only for sampled traces: how many traces this one stands for."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["trace","metrics"]
      description: "A trace, which is empty if the ID is unknown."
    TrafficUnit:
      type: "string"
      enum: ["requests","spans","calls","messages_sent","messages_consumed"]
      description: "What counts as a request. A service that handles none is judged by all its `spans`."
    TranslateResponse:
      type: "object"
      properties:
        query: {"type":"string","description":"The whole text in TraceQL."}
        clauses: {"type":"array","items":{"$ref":"#/components/schemas/SearchClause"},"description":"The parts of the text that must all hold. Empty for TraceQL."}
        stages: {"type":"string","description":"The stages after the clauses, from the `|` on, in TraceQL."}
        field: {"type":"string","description":"If the text is a single key, such as `service`: the field to group by or to select."}
        note: {"type":"string","description":"Says what was left out."}
        suggestions: {"type":"array","items":{"type":"string"},"description":"With `suggest`: the keys, services and environments that no span has, and similar ones."}
        trace: {"description":"The trace that the text names, or may name.","$ref":"#/components/schemas/PastedTrace"}
        spanId: {"type":"string","description":"If the text is the ID of a span, or may be one: its 16 hexadecimal digits."}
      required: ["query","clauses","stages"]
      description: "What a text in the search syntax means."
    TypedValue:
      type: "object"
      properties:
        type: {"type":"string"}
        value: {"type":"string"}
      required: ["type","value"]
    Uint64:
      type: "string"
      description: "An unsigned 64-bit integer as a string."
      pattern: "^[0-9]+$"
    UsageResponse:
      type: "object"
      properties:
        start: {"type":"string","format":"date-time"}
        end: {"type":"string","format":"date-time"}
        step_seconds: {"type":"integer","format":"int64","minimum":0,"description":"Steps begin at multiples of this since 1970, so the range may cut the first and the last one."}
        spans: {"type":"integer","format":"int64","minimum":0}
        logs: {"type":"integer","format":"int64","minimum":0}
        filtered_logs: {"type":"integer","format":"int64","minimum":0,"description":"About so many more records were dropped, for lack of a trace ID or for their severity."}
        bytes: {"type":"integer","format":"int64","minimum":0}
        estimated: {"type":"boolean","description":"Whether the bytes are an estimate. Those of attributes always are."}
        series: {"type":"array","items":{"type":"integer","format":"int64","minimum":0},"description":"The bytes in each step."}
        previous_bytes: {"type":"integer","format":"int64","minimum":0,"description":"The bytes in a range of the same length just before, if that is known."}
        stored: {"$ref":"#/components/schemas/StoredUsage"}
        requests: {"description":"Absent if there are no requests of a known kind.","$ref":"#/components/schemas/RequestUsage"}
        services: {"type":"array","items":{"$ref":"#/components/schemas/ServiceUsage"}}
        services_total: {"type":"integer","format":"int64","minimum":0}
        operations: {"type":"array","items":{"$ref":"#/components/schemas/OperationUsage"}}
        attributes: {"type":"array","items":{"$ref":"#/components/schemas/AttributeUsage"}}
        findings: {"type":"array","items":{"$ref":"#/components/schemas/InstrumentationFinding"},"description":"The first of each kind of fault come first, so that `limit` hides no kind."}
        findings_total: {"type":"integer","format":"int64","minimum":0}
        inspected_spans: {"type":"integer","format":"int64","minimum":0,"description":"How many of the spans were read to find them."}
        quick: {"type":"boolean","description":"Set if more would be read without the parameter `quick`."}
        suggestion: {"type":"string","description":"What to try instead, if the service, the scope or the tenant has no spans at all."}
        status: {"description":"Only in incomplete responses.","$ref":"#/components/schemas/PartialStatus"}
        message: {"type":"string","description":"What is missing or estimated, and why."}
      required: ["start","end","step_seconds","spans","logs","filtered_logs","bytes","estimated","series","stored","services","services_total","operations","attributes","findings","findings_total","inspected_spans"]
      description: "Services, operations and attributes are listed with the most bytes first."
    VersionCount:
      type: "object"
      properties:
        version: {"type":"string"}
        count: {"type":"integer","format":"int64","minimum":0}
      required: ["version","count"]
    VersionStats:
      type: "object"
      properties:
        requests: {"type":"integer","format":"int64","minimum":0}
        errors: {"type":"integer","format":"int64","minimum":0}
        p50_ms: {"type":["number","null"],"format":"double"}
        p99_ms: {"type":["number","null"],"format":"double"}
      required: ["requests","errors","p50_ms","p99_ms"]
      description: "The requests that one version handled."
    VersionUsage:
      type: "object"
      properties:
        calls: {"type":"integer","format":"int64","minimum":0}
        input_tokens: {"type":"integer","format":"int64","minimum":0}
        output_tokens: {"type":"integer","format":"int64","minimum":0}
        tokens: {"type":"integer","format":"int64","minimum":0,"description":"Both together, and those of calls that only report a total."}
        cost: {"type":["number","null"],"format":"double","description":"The sum of what the senders report, in their currency. Null if no call has a cost."}
        calls_without_cost: {"type":"integer","format":"int64","minimum":0}
        requests: {"type":"integer","format":"int64","minimum":0,"description":"The number of requests that called a model. If there are none, the number of calls."}
        call_tokens_max: {"type":"integer","format":"int64","minimum":0,"description":"The tokens of its largest call."}
      required: ["calls","input_tokens","output_tokens","tokens","cost","calls_without_cost","requests","call_tokens_max"]
      description: "What a version has used, in up to an hour of the time in which it is compared."
    # End of the generated schemas.
