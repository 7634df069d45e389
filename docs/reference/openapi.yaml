openapi: 3.1.0
info:
  title: Clew
  version: 0.3.0
  summary: A trace store with the query API of Grafana Tempo.
  license: {name: Apache-2.0, identifier: Apache-2.0}
  description: |
    The HTTP routes on the ports of the API and of OTLP. The gRPC services (OTLP and `tempopb.StreamingQuerier`) and
    the ports of Jaeger and Zipkin are not described here.

    **Access control** is off by default. When it is on, `x-permission` of each operation says what it needs:
    `write`, `read`, `delete`, `monitor` or `operate` (which includes `monitor`); `authenticated` for any valid
    credentials; or `none`. With `access.anonymous_status`, the operations that need `monitor` are open to everybody.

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
  - {name: SLOs, description: Service level objectives.}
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
        "422": {$ref: "#/components/responses/Error", description: The trace is larger than `querier.query.trace_bytes_max`.}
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
            application/json: {schema: {$ref: "#/components/schemas/TraceV2"}}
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
      responses:
        "200":
          description: The outline.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
            X-Clew-Weight: {$ref: "#/components/headers/Weight"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Outline"}}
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
          description: Search this far back from now. Overrides `start` and `end`.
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
          description: What to sort whole traces by. Ties go to the smaller trace ID.
          schema: {type: string, enum: [start, duration, spans], default: start}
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
        "409": {$ref: "#/components/responses/Error", description: "`sort`, `order` and `cursor` need feature level 5."}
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
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - name: q
          in: query
          required: true
          description: A TraceQL search. Fields in `select()` become columns. `query` is an alias.
          schema: {type: string}
        - name: since
          in: query
          description: Export this far back from now. Overrides `start` and `end`.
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
            application/json: {schema: {$ref: "#/components/schemas/ImportReport"}}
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
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/TagLimit"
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
        - $ref: "#/components/parameters/MetricsQuery"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/Since"
        - $ref: "#/components/parameters/MaxSeries"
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
            application/json: {schema: {$ref: "#/components/schemas/MetricsRange"}}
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
        - $ref: "#/components/parameters/MetricsQuery"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/Since"
        - $ref: "#/components/parameters/MaxSeries"
        - $ref: "#/components/parameters/Explain"
        - $ref: "#/components/parameters/Fields"
      responses:
        "200":
          description: One value for each series.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/MetricsInstant"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/errors:
    get:
      operationId: listErrors
      summary: List failures, grouped by where they began
      tags: [Metrics]
      x-permission: read
      description: The time range and the baseline can each be up to two days long.
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/Since"
        - name: service
          in: query
          description: Only failures that began in this service.
          schema: {type: string}
        - name: q
          in: query
          description: Only failures in traces that match this TraceQL filter.
          schema: {type: string}
        - name: baseline_start
          in: query
          description: The start of the time to compare with; by default, as long before the range as that lasts, and at least an hour.
          schema: {$ref: "#/components/schemas/Time"}
        - name: baseline_end
          in: query
          description: Its end. Required with `baseline_start`.
          schema: {$ref: "#/components/schemas/Time"}
        - name: limit
          in: query
          description: The maximum number of groups.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        "200":
          description: New and rising groups first, then the most frequent.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/ErrorGroupList"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/changes:
    get:
      operationId: listChanges
      summary: List releases, and what appeared or vanished
      tags: [Metrics]
      x-permission: read
      description: The time range and the baseline can each be up to two days long.
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/Since"
        - name: service
          in: query
          description: Only this service, and its dependencies in both directions.
          schema: {type: string}
        - name: baseline_start
          in: query
          description: The start of the time to compare with; by default, as long as the range, at least an hour, and just before it.
          schema: {$ref: "#/components/schemas/Time"}
        - name: baseline_end
          in: query
          description: Its end. Required with `baseline_start`.
          schema: {$ref: "#/components/schemas/Time"}
      responses:
        "200":
          description: The changes within the time range.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/ChangeReport"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
  /api/diagnose:
    get:
      operationId: diagnose
      summary: Find out why requests are slow or fail
      tags: [Metrics]
      x-permission: read
      description: The time range and the baseline can each be up to two days long.
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
        - $ref: "#/components/parameters/Start"
        - $ref: "#/components/parameters/End"
        - $ref: "#/components/parameters/Since"
        - name: service
          in: query
          description: Only calls of this service, and what they lead to.
          schema: {type: string}
        - name: q
          in: query
          description: A TraceQL filter for the affected requests, instead of `service`.
          schema: {type: string}
        - name: baseline_start
          in: query
          description: The start of a time without the problem; by default, the hour before.
          schema: {$ref: "#/components/schemas/Time"}
        - name: baseline_end
          in: query
          description: Its end. Required with `baseline_start`.
          schema: {$ref: "#/components/schemas/Time"}
        - name: about
          in: query
          description: By default, whatever got worse.
          schema: {enum: [latency, errors, traffic]}
        - name: quantile
          in: query
          description: The quantile of the durations in `changed`.
          schema: {type: number, exclusiveMinimum: 0, exclusiveMaximum: 1, default: 0.99}
      responses:
        "200":
          description: What changed, and why.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/Diagnosis"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}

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

  /api/slos:
    get:
      operationId: listSlos
      summary: Get the state of all SLOs
      tags: [SLOs]
      x-permission: read
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/AllowPartial"
      responses:
        "200":
          description: The SLOs from files and those set by API.
          headers:
            X-Clew-Partial: {$ref: "#/components/headers/Partial"}
          content:
            application/json: {schema: {$ref: "#/components/schemas/SloList"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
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
      description: A tenant can have 200 SLOs with up to 4 KiB each.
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
          content:
            application/json: {schema: {$ref: "#/components/schemas/SloDefinition"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Error", description: A file in `querier.slo.path` has an SLO with this service and name.}
        "413": {$ref: "#/components/responses/Error", description: The body is larger than 64 KiB.}
        "429": {$ref: "#/components/responses/TooManyRequests"}
        "503": {$ref: "#/components/responses/Unavailable"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteSlo
      summary: Remove an SLO that was set by API
      tags: [SLOs]
      x-permission: operate
      responses:
        "200":
          description: The removed definition.
          content:
            application/json: {schema: {$ref: "#/components/schemas/SloDefinition"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: No SLO of this name was set by API.}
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
          content:
            application/json: {schema: {$ref: "#/components/schemas/SamplingRules"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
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
      responses:
        "200":
          description: The removed rules.
          content:
            application/json: {schema: {$ref: "#/components/schemas/SamplingRules"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthorized"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/Error", description: No rules were set by API.}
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
                start: {$ref: "#/components/schemas/Time"}
                end: {$ref: "#/components/schemas/Time"}
                series: {type: array, maxItems: 100, items: {type: string}}
                withTraces: {type: boolean}
                dryRun: {type: boolean}
      responses:
        "200":
          description: Queries no longer find the data. Its bytes are deleted later.
          content:
            application/json: {schema: {$ref: "#/components/schemas/DeletionResult"}}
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
            application/json: {schema: {$ref: "#/components/schemas/ProcessStatus"}}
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
            application/json:
              schema:
                type: object
                required: [user, multitenancy_enabled, tenant, tenants, logs_url]
                properties:
                  user: {type: [string, "null"], description: The name of the credentials. Null without access control.}
                  multitenancy_enabled: {type: boolean}
                  tenant: {type: [string, "null"], description: "`X-Scope-OrgID` as it arrived, which a proxy may have set."}
                  tenants:
                    type: [array, "null"]
                    items: {type: string}
                    description: The tenants that the credentials may read. Null if they may read all.
                  logs_url: {type: string, description: The setting `querier.logs_url`.}
        "401": {$ref: "#/components/responses/Unauthorized"}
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
    AllowPartial:
      name: X-Clew-Allow-Partial
      in: header
      description: >-
        With `false`, the request fails with 503 or 422 if its response would be partial. That is the default for
        Grafana's alert rules, and for searches with `querier.partial_search_enabled=false`.
      schema: {type: boolean}
    Fields:
      name: X-Clew-Fields
      in: header
      description: With `tempo`, the JSON has only the fields that Grafana can decode. This is the default for requests from Grafana.
      schema: {enum: [tempo, all]}
    TraceId: {name: id, in: path, required: true, schema: {$ref: "#/components/schemas/TraceId"}}
    Start: {name: start, in: query, description: The start of the time range., schema: {$ref: "#/components/schemas/Time"}}
    End: {name: end, in: query, description: The end of the time range., schema: {$ref: "#/components/schemas/Time"}}
    Since: {name: since, in: query, description: "Without `start`, the length of the time range; an hour by default.", schema: {$ref: "#/components/schemas/Duration"}}
    Explain: {name: explain, in: query, description: Add the plan and the cost of each step., schema: {type: boolean, default: false}}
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
    Partial: {description: "Only in incomplete responses: what is missing.", schema: {type: string}}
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
    ImportReport:
      type: object
      required: [spans, traces, traces_exact, start, end, shift_ms, first_traces, formats, skipped, warnings]
      properties:
        spans: {type: integer, description: The spans that were stored.}
        traces: {type: integer}
        traces_exact: {type: boolean, description: False if there are more traces than were counted.}
        start: {type: [string, "null"], format: date-time}
        end: {type: [string, "null"], format: date-time}
        shift_ms: {type: integer, description: What was added to every timestamp.}
        first_traces:
          type: array
          maxItems: 20
          items:
            type: object
            properties:
              trace_id: {type: string}
              name: {type: string}
              start: {type: [string, "null"], format: date-time}
              end: {type: [string, "null"], format: date-time}
        formats: {type: array, items: {type: string}}
        skipped: {type: array, description: What is lost., items: {$ref: "#/components/schemas/ImportProblem"}}
        warnings: {type: array, items: {$ref: "#/components/schemas/ImportProblem"}}
    ImportProblem:
      type: object
      required: [reason, count, spans, message]
      properties:
        reason: {type: string, examples: [invalid_trace_id, truncated, unknown_format]}
        count: {type: integer, description: How often it occurred.}
        spans: {type: integer, description: The spans that are lost. 0 if they cannot be counted.}
        message: {type: string, description: Describes the first occurrence.}
    Time:
      type: string
      description: Unix seconds, milliseconds, microseconds or nanoseconds, or RFC 3339.
      examples: ["1767225600", "2026-01-01T00:00:00Z"]
    Duration: {type: string, examples: [500ms, 1m30s, 30d]}
    Step: {type: string, description: A duration or a number of seconds., examples: [1m, "60"]}
    TraceId: {type: string, pattern: "^[0-9a-fA-F]{1,32}$", description: Hexadecimal; leading zeros may be missing.}
    Int64: {type: string, pattern: "^-?[0-9]+$", description: A 64-bit integer as a string.}
    Double:
      oneOf: [{type: number}, {enum: [NaN, Infinity, -Infinity]}]
    Strings: {type: array, items: {type: string}}
    Integers: {type: array, items: {type: integer}}
    PartialStatus: {const: PARTIAL, description: Only in incomplete responses. `message` says what is missing.}
    Weight: {type: integer, minimum: 2, description: "Only for sampled traces: how many traces this one stands for."}

    AnyValue:
      type: object
      description: A value of OTLP. At most one of the properties is set.
      properties:
        stringValue: {type: string}
        boolValue: {type: boolean}
        intValue: {$ref: "#/components/schemas/Int64"}
        doubleValue: {$ref: "#/components/schemas/Double"}
        bytesValue: {type: string, contentEncoding: base64}
        arrayValue: {type: object, properties: {values: {type: array, items: {$ref: "#/components/schemas/AnyValue"}}}}
        kvlistValue: {type: object, properties: {values: {$ref: "#/components/schemas/Attributes"}}}
    Attributes:
      type: array
      items:
        type: object
        required: [key]
        properties:
          key: {type: string}
          value: {$ref: "#/components/schemas/AnyValue"}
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
        partialSuccess: {type: object, properties: {rejectedSpans: {$ref: "#/components/schemas/Int64"}, errorMessage: {type: string}}}

    TraceV1:
      type: object
      required: [batches]
      properties:
        batches: {type: array, items: {$ref: "#/components/schemas/ResourceSpans"}}
    TraceV2:
      type: object
      required: [trace, metrics]
      properties:
        trace: {$ref: "#/components/schemas/ResourceSpansList"}
        metrics: {$ref: "#/components/schemas/QueryStats"}
        weight: {$ref: "#/components/schemas/Weight"}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    Outline:
      type: object
      required: [traceID, startTimeUnixNano, durationNanos, spanCount, services, names, spans, events, links]
      properties:
        traceID: {$ref: "#/components/schemas/TraceId"}
        startTimeUnixNano: {$ref: "#/components/schemas/Int64"}
        durationNanos: {type: integer}
        spanCount: {type: integer}
        services: {$ref: "#/components/schemas/Strings"}
        names: {$ref: "#/components/schemas/Strings"}
        spans: {$ref: "#/components/schemas/OutlineSpans"}
        events: {$ref: "#/components/schemas/OutlineEvents"}
        links: {$ref: "#/components/schemas/Integers", description: The indices of the spans with links to other traces.}
        weight: {$ref: "#/components/schemas/Weight"}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    OutlineSpans:
      type: object
      description: One list for each property. Spans are in depth-first order, and siblings are sorted by start.
      required: [id, parent, hidden, service, name, kind, status, start, duration]
      properties:
        id: {$ref: "#/components/schemas/Strings"}
        parent: {$ref: "#/components/schemas/Integers", description: "The index of the parent: -1 for a root, -2 if it is not in the outline."}
        hidden: {$ref: "#/components/schemas/Integers", description: The number of descendants that `limit` left out.}
        service: {$ref: "#/components/schemas/Integers", description: Indices into `services`.}
        name: {$ref: "#/components/schemas/Integers", description: Indices into `names`.}
        peer: {$ref: "#/components/schemas/Integers", description: "What a client, producer or consumer span talks to: an index into `names`, or -1."}
        host: {$ref: "#/components/schemas/Integers", description: "The host, pod or instance that reported the span: an index into `names`, or -1."}
        kind: {$ref: "#/components/schemas/Integers"}
        status: {$ref: "#/components/schemas/Integers"}
        start: {$ref: "#/components/schemas/Integers", description: Nanoseconds since `startTimeUnixNano`.}
        duration: {$ref: "#/components/schemas/Integers", description: Nanoseconds.}
    OutlineEvents:
      type: object
      description: One list for each property, as for spans.
      required: [span, name, time]
      properties:
        span: {$ref: "#/components/schemas/Integers"}
        name: {$ref: "#/components/schemas/Integers"}
        time: {$ref: "#/components/schemas/Integers"}
    DiffRequest:
      type: object
      required: [base, compare]
      properties:
        base: {$ref: "#/components/schemas/DiffTarget"}
        compare: {$ref: "#/components/schemas/DiffTarget"}
        format: {const: trace-patch-v0}
    DiffTarget:
      type: object
      required: [traceId]
      properties:
        traceId: {$ref: "#/components/schemas/TraceId"}
        start: {type: [string, number]}
        end: {type: [string, number]}
    TracePatch:
      type: object
      required: [version, base, compare, stats, modified, added, removed, warnings]
      properties:
        version: {const: trace-patch-v0}
        base: {$ref: "#/components/schemas/PatchTrace"}
        compare: {$ref: "#/components/schemas/PatchTrace"}
        stats: {$ref: "#/components/schemas/PatchStats"}
        modified: {type: array, items: {$ref: "#/components/schemas/ModifiedSpan"}}
        added: {type: array, items: {$ref: "#/components/schemas/AddedOrRemovedSpan"}}
        removed: {type: array, items: {$ref: "#/components/schemas/AddedOrRemovedSpan"}}
        warnings: {type: array}
    PatchTrace:
      type: object
      required: [traceId, spanCount]
      properties:
        traceId: {$ref: "#/components/schemas/TraceId"}
        spanCount: {type: integer}
    PatchStats:
      type: object
      properties:
        spanCountA: {type: integer}
        spanCountB: {type: integer}
        matchedSpans: {type: integer}
        modifiedSpans: {type: integer}
        addedSpans: {type: integer}
        removedSpans: {type: integer}
        fieldChanges: {type: integer}
        attributeChanges: {type: integer}
        eventChanges: {type: integer}
        truncated: {type: boolean}
    PatchSpan:
      type: object
      required: [path, service, name, kind]
      properties:
        path: {$ref: "#/components/schemas/Integers", description: The position of each ancestor and of the span among its siblings.}
        service: {type: string}
        name: {type: string}
        kind: {type: string}
        duration_nanos: {type: integer}
        status: {type: string}
    PatchTarget:
      type: object
      required: [type]
      properties:
        type: {enum: [span, field, attribute]}
        path: {$ref: "#/components/schemas/Integers"}
        parentPath: {$ref: "#/components/schemas/Integers"}
        index: {type: integer}
        name: {type: string}
        scope: {type: string}
        key: {type: string}
    PatchChange:
      type: object
      required: [op, target]
      properties:
        op: {enum: [add, remove, modify]}
        target: {$ref: "#/components/schemas/PatchTarget"}
        before: {}
        after: {}
    ModifiedSpan:
      type: object
      required: [span, changes]
      properties:
        span: {$ref: "#/components/schemas/PatchSpan"}
        changes: {type: array, items: {$ref: "#/components/schemas/PatchChange"}}
    AddedOrRemovedSpan:
      type: object
      required: [target, span]
      properties:
        target: {$ref: "#/components/schemas/PatchTarget"}
        span: {$ref: "#/components/schemas/PatchSpan"}

    QueryStats:
      type: object
      description: How much a query read. Zeros are left out.
      properties:
        inspectedTraces: {type: integer}
        inspectedSpans: {$ref: "#/components/schemas/Int64"}
        inspectedBytes: {$ref: "#/components/schemas/Int64"}
        totalBlocks: {type: integer}
        totalBlockBytes: {$ref: "#/components/schemas/Int64"}
        completedJobs: {type: integer}
        totalJobs: {type: integer}
        backendReads: {$ref: "#/components/schemas/Int64"}
        backendBytes: {$ref: "#/components/schemas/Int64"}
    Explanation:
      type: object
      required: [query, plan, steps]
      properties:
        query: {type: string, description: The query as it was parsed.}
        plan: {$ref: "#/components/schemas/Strings"}
        steps: {type: array, items: {$ref: "#/components/schemas/ExplainedStep"}}
    ExplainedStep:
      type: object
      required: [step]
      properties:
        step: {type: string}
        places: {type: integer, description: The number of sources (heads or blocks) that were read.}
        candidates: {type: integer}
        kept: {type: integer}
        inspectedTraces: {type: integer}
        inspectedSpans: {type: integer}
        inspectedBytes: {type: integer}
        reads: {type: integer}
        readBytes: {type: integer}
        micros: {type: integer}
    SearchResponse:
      type: object
      required: [traces, metrics]
      properties:
        traces: {type: array, items: {$ref: "#/components/schemas/TraceSummary"}}
        nextCursor: {type: string, description: "Where the next page starts, if the request has `sort`, `order` or `cursor`, and more traces match."}
        metrics: {$ref: "#/components/schemas/QueryStats"}
        explain: {$ref: "#/components/schemas/Explanation"}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    TraceSummary:
      type: object
      required: [traceID, startTimeUnixNano]
      properties:
        traceID: {$ref: "#/components/schemas/TraceId"}
        rootServiceName: {type: string}
        rootTraceName: {type: string}
        startTimeUnixNano: {$ref: "#/components/schemas/Int64"}
        durationMs: {type: integer}
        spanSet: {$ref: "#/components/schemas/SpanSet", description: "The first of `spanSets`, for older clients."}
        spanSets: {type: array, items: {$ref: "#/components/schemas/SpanSet"}}
        serviceStats: {type: object, additionalProperties: {$ref: "#/components/schemas/ServiceStats"}}
        weight: {$ref: "#/components/schemas/Weight"}
    ServiceStats:
      type: object
      required: [spanCount]
      properties:
        spanCount: {type: integer}
        errorCount: {type: integer}
    SpanSet:
      type: object
      required: [spans, matched]
      properties:
        spans: {type: array, items: {$ref: "#/components/schemas/SpanSummary"}}
        matched: {type: integer}
        attributes: {$ref: "#/components/schemas/Attributes"}
    SpanSummary:
      type: object
      required: [spanID, startTimeUnixNano, durationNanos]
      properties:
        spanID: {type: string}
        name: {type: string}
        startTimeUnixNano: {$ref: "#/components/schemas/Int64"}
        durationNanos: {$ref: "#/components/schemas/Int64"}
        attributes: {$ref: "#/components/schemas/Attributes"}
    TagNamesV1:
      type: object
      required: [tagNames, metrics]
      properties:
        tagNames: {$ref: "#/components/schemas/Strings"}
        metrics: {$ref: "#/components/schemas/QueryStats"}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    TagNamesV2:
      type: object
      required: [scopes, metrics]
      properties:
        scopes: {type: array, items: {$ref: "#/components/schemas/ScopeTags"}}
        metrics: {$ref: "#/components/schemas/QueryStats"}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    ScopeTags:
      type: object
      required: [name, tags]
      properties:
        name: {type: string}
        tags: {$ref: "#/components/schemas/Strings"}
    TagValuesV1:
      type: object
      required: [tagValues, metrics]
      properties:
        tagValues: {$ref: "#/components/schemas/Strings"}
        metrics: {$ref: "#/components/schemas/QueryStats"}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    TagValuesV2:
      type: object
      required: [tagValues, metrics]
      properties:
        tagValues: {type: array, items: {$ref: "#/components/schemas/TypedValue"}}
        metrics: {$ref: "#/components/schemas/QueryStats"}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    TypedValue:
      type: object
      required: [type, value]
      properties:
        type: {type: string}
        value: {type: string}

    MetricsRange:
      type: object
      required: [series, metrics]
      properties:
        series: {type: array, items: {$ref: "#/components/schemas/RangeSeries"}}
        metrics: {$ref: "#/components/schemas/QueryStats"}
        explain: {$ref: "#/components/schemas/Explanation"}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    RangeSeries:
      type: object
      required: [labels, samples]
      properties:
        labels: {$ref: "#/components/schemas/Attributes"}
        samples: {type: array, items: {$ref: "#/components/schemas/Sample"}}
        exemplars: {type: array, items: {$ref: "#/components/schemas/Exemplar"}}
    Sample:
      type: object
      required: [timestampMs, value]
      properties:
        timestampMs: {$ref: "#/components/schemas/Int64"}
        value: {$ref: "#/components/schemas/Double"}
    Exemplar:
      type: object
      required: [labels, timestampMs, value]
      properties:
        labels: {$ref: "#/components/schemas/Attributes"}
        timestampMs: {$ref: "#/components/schemas/Int64"}
        value: {$ref: "#/components/schemas/Double"}
    MetricsInstant:
      type: object
      required: [series, metrics]
      properties:
        series: {type: array, items: {$ref: "#/components/schemas/InstantSeries"}}
        metrics: {$ref: "#/components/schemas/QueryStats"}
        explain: {$ref: "#/components/schemas/Explanation"}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    InstantSeries:
      type: object
      required: [labels, value]
      properties:
        labels: {$ref: "#/components/schemas/Attributes"}
        value: {$ref: "#/components/schemas/Double"}
    ErrorGroupList:
      type: object
      required: [start, end, baseline_start, baseline_end, step_seconds, total, groups_total, sampled, groups]
      properties:
        start: {type: string, format: date-time}
        end: {type: string, format: date-time}
        baseline_start: {type: string, format: date-time}
        baseline_end: {type: string, format: date-time}
        step_seconds: {type: integer}
        total: {type: integer, description: "The failures in all groups, including those beyond `limit`."}
        groups_total: {type: integer}
        sampled: {type: boolean, description: Whether some counts are estimates.}
        groups: {type: array, items: {$ref: "#/components/schemas/ErrorGroup"}}
        status: {const: PARTIAL}
        message: {type: string, description: "What is missing or estimated, and why."}
    ErrorGroup:
      type: object
      required: [id, service, operation, exception_type, message, example_message, count, baseline_count, sampled,
                 new, trend, series, first_seen, last_seen, versions, entry_points, examples, query]
      properties:
        id: {type: string, description: The same in every response.}
        service: {type: string}
        operation: {type: string}
        peer: {type: string, description: The server without spans that the failed call went to.}
        exception_type: {type: string, description: Empty if the spans have none.}
        message: {type: string, description: "The first line of the message, with `*` for the parts that vary."}
        example_message: {type: string, description: "The message of the first example, up to 1,000 characters."}
        count: {type: integer}
        baseline_count: {type: integer}
        sampled: {type: boolean, description: Whether the counts of this group are estimates.}
        new: {type: boolean}
        trend: {enum: [new, rising, steady, falling]}
        series: {type: array, items: {type: integer}, description: "The count in each step, from `start`."}
        first_seen: {type: string, format: date-time, description: In the time range or the baseline.}
        last_seen: {type: string, format: date-time}
        versions:
          type: array
          description: The ten most frequent.
          items:
            type: object
            required: [version, count]
            properties:
              version: {type: string}
              count: {type: integer}
        entry_points:
          type: array
          description: The ten most frequent topmost spans above the failures.
          items:
            type: object
            required: [service, operation, count]
            properties:
              service: {type: string}
              operation: {type: string}
              count: {type: integer}
        examples:
          type: array
          description: The newest failures from up to three traces.
          items:
            type: object
            required: [trace_id, span_id]
            properties:
              trace_id: {type: string}
              span_id: {type: string}
        query: {type: string, description: TraceQL that finds the failed spans.}
    ChangeReport:
      type: object
      description: Each `_total` is the length of a list before it was cut.
      required: [start, end, baseline_start, baseline_end, step_seconds, releases, services, dependencies, operations]
      properties:
        start: {type: string, format: date-time}
        end: {type: string, format: date-time}
        baseline_start: {type: string, format: date-time}
        baseline_end: {type: string, format: date-time}
        step_seconds: {type: integer}
        releases: {type: array, maxItems: 100, items: {$ref: "#/components/schemas/Release"}, description: The newest first.}
        releases_total: {type: integer}
        services: {type: array, maxItems: 200, items: {$ref: "#/components/schemas/PresenceChange"}}
        services_total: {type: integer}
        dependencies: {type: array, maxItems: 200, items: {$ref: "#/components/schemas/PresenceChange"}}
        dependencies_total: {type: integer}
        operations: {type: array, maxItems: 200, items: {$ref: "#/components/schemas/PresenceChange"}}
        operations_total: {type: integer}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    Release:
      type: object
      description: A version that began to get traffic. A diagnosis only has the required fields.
      required: [service, environment, version, previous_version, attribute, rollback, since]
      properties:
        service: {type: string}
        environment: {type: string, description: Empty if the spans name none.}
        version: {type: string}
        previous_version: {type: string, description: Empty if the spans had no version before.}
        attribute: {type: string, description: "The attribute with the version, in TraceQL syntax."}
        rollback: {type: boolean, description: Whether the version was seen before the previous one.}
        since: {type: string, format: date-time}
        share: {type: number, description: Its share of the latest traffic of the service in this environment.}
        series: {type: array, items: {type: [number, "null"]}, description: Its share in each step from `start`. Null without traffic.}
        verdict: {$ref: "#/components/schemas/ReleaseVerdict"}
        operations:
          type: array
          maxItems: 50
          description: Those that differ first, then the busiest.
          items:
            type: object
            required: [operation, verdict, old, new]
            properties:
              operation: {type: string}
              verdict: {$ref: "#/components/schemas/ReleaseVerdict"}
              old: {$ref: "#/components/schemas/RequestStats"}
              new: {$ref: "#/components/schemas/RequestStats"}
        operations_total: {type: integer}
    ReleaseVerdict: {enum: [more_errors, slower, fewer_errors, faster, same, too_few_requests]}
    RequestStats:
      type: object
      required: [requests, errors, p50_ms, p99_ms]
      properties:
        requests: {type: integer}
        errors: {type: integer}
        p50_ms: {type: [number, "null"]}
        p99_ms: {type: [number, "null"]}
    PresenceChange:
      type: object
      description: A service, dependency or operation that appeared or vanished. The busiest come first.
      required: [service, change, at, per_minute]
      properties:
        service: {type: string}
        caller: {type: string, description: Only for dependencies.}
        operation: {type: string, description: Only for operations.}
        change: {enum: [appeared, vanished]}
        at: {type: string, format: date-time}
        per_minute: {type: number, description: Its rate while it was there.}
    Diagnosis:
      type: object
      required: [start, end, changed, causes, explained, verdict]
      properties:
        start: {type: string, format: date-time}
        end: {type: string, format: date-time}
        affected: {$ref: "#/components/schemas/AffectedRequests", description: Those of the first cause.}
        series: {$ref: "#/components/schemas/FigureSeries", description: "That of the first cause or, without causes, of all requests."}
        silent_since: {type: string, format: date-time, description: Only if all traffic has stopped.}
        changed: {$ref: "#/components/schemas/Change"}
        causes: {type: array, items: {$ref: "#/components/schemas/Cause"}, description: The clearest first. Empty if nothing stands out.}
        explained: {type: number, description: The share of the change that the causes explain.}
        verdict: {type: string, description: The result in one sentence.}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    AffectedRequests:
      type: object
      description: The requests that suffer most from a cause, and a figure of theirs that moved.
      required: [service, operation, figure, unit, from, to, requests]
      properties:
        service: {type: string, description: "The service in which they enter or, if no whole request shows the cause, the cause's service."}
        operation: {type: string, description: Empty for all requests of the service.}
        figure: {$ref: "#/components/schemas/Figure"}
        unit: {enum: [ms, rate, per_minute]}
        from: {type: number}
        to: {type: number}
        requests: {type: integer, description: Their number while the cause lasted.}
    Figure:
      enum: [p50, p90, p99, mean, error_rate, lag, per_minute]
    FigureSeries:
      type: object
      description: A figure over time.
      required: [figure, unit, start, step_seconds, values, baseline, onset]
      properties:
        figure: {$ref: "#/components/schemas/Figure"}
        unit: {enum: [ms, rate, per_minute]}
        start: {type: string, format: date-time}
        step_seconds: {type: integer}
        values: {type: array, items: {type: [number, "null"]}, description: Null where there is no data.}
        baseline: {type: number, description: The normal value.}
        onset: {type: [string, "null"], format: date-time}
    Change:
      type: object
      description: How requests changed, in milliseconds for `latency` and as a failure rate for `errors`. Null without requests.
      required: [about, since, until, quantile, requests]
      properties:
        about: {enum: [latency, errors]}
        since: {type: string, format: date-time}
        until: {type: string, format: date-time}
        from_ms: {type: [number, "null"]}
        to_ms: {type: [number, "null"]}
        from_rate: {type: [number, "null"]}
        to_rate: {type: [number, "null"]}
        quantile: {type: number}
        requests: {type: integer}
    Cause:
      type: object
      description: One pair of `from_` and `to_` has the value before and now, where it is worst.
      required: [kind, service, operation, caller, share, change, only, slow_traces, normal_traces]
      properties:
        kind: {enum: [own_time, call, wait, more_calls, mix, queue, error, traffic]}
        about: {enum: [latency, errors, traffic]}
        summary: {type: string, description: This cause and its evidence in one sentence.}
        since: {type: string, format: date-time}
        until: {type: string, format: date-time}
        affected: {$ref: "#/components/schemas/AffectedRequests"}
        series: {$ref: "#/components/schemas/FigureSeries"}
        service: {type: string}
        operation: {type: string}
        caller: {type: string, description: "The caller if calls are the problem, or the producer of a queue. Otherwise empty."}
        callee: {type: string, description: "For `wait`, the service whose calls are waited for."}
        queue: {type: string, description: "For `queue`, its name."}
        share: {type: number, description: The share of the total change.}
        exclusive_share: {type: number, description: The part of `share` that belongs to no other cause. Those of one `about` add up to at most 1.}
        exclusive_ms_per_request: {type: number, description: The part of `ms_per_request` that belongs to no other cause.}
        ms_per_request: {type: number, description: The mean time that the cause adds to a request.}
        from_ms: {type: number}
        to_ms: {type: number}
        release: {$ref: "#/components/schemas/Release"}
        from_calls: {type: number}
        to_calls: {type: number}
        from_per_minute: {type: number}
        to_per_minute: {type: number}
        from_share: {type: number}
        to_share: {type: number}
        from_rate: {type: number}
        to_rate: {type: number}
        change: {type: string, description: That pair as text.}
        exception: {type: string}
        status: {type: string}
        message: {type: string, description: The message of the exception in a typical failure.}
        timeout_ms: {type: number, description: "The duration after which the failed spans give up, if they time out."}
        retried: {type: boolean, description: Whether the calls are repeated after they have failed.}
        slow_span: {type: string, description: The name of a span within the visit or call that has most of the added time.}
        only: {type: array, items: {$ref: "#/components/schemas/DistinctiveValue"}}
        combination: {type: boolean, description: Whether the first two values of `only` are needed together.}
        query: {type: string, description: TraceQL that finds the affected spans.}
        examples:
          type: object
          description: An affected and a normal request of the same kind, each with the span to look at.
          properties:
            bad: {$ref: "#/components/schemas/SpanLocation"}
            normal: {$ref: "#/components/schemas/SpanLocation"}
        slow_traces: {type: array, items: {$ref: "#/components/schemas/TraceId"}}
        normal_traces: {type: array, items: {$ref: "#/components/schemas/TraceId"}}
    DistinctiveValue:
      type: object
      description: An attribute value that affected requests have, and others don't.
      required: [attribute, value, lift]
      properties:
        attribute: {type: string}
        value: {type: string}
        lift: {type: number, description: "Its share of the affected requests, minus its share of the others."}
        "on": {enum: [span, request, trace], description: "Whether the affected span has it, the root span, or another."}
        service: {type: string, description: The service of that span.}
        from_share: {type: number, description: Its share of the requests in the baseline. Absent unless that has changed.}
        to_share: {type: number}
    SpanLocation:
      type: object
      required: [trace_id, span_id]
      properties:
        trace_id: {$ref: "#/components/schemas/TraceId"}
        span_id: {type: string}

    SloDefinition:
      type: object
      required: [target]
      properties:
        name: {type: string, description: "If given, it must equal the name in the path."}
        description: {type: string}
        service: {type: string}
        namespace: {type: string}
        operation: {type: string, description: "`*` stands for any text."}
        filter: {type: string, description: A TraceQL filter that selects the requests instead.}
        environment: {type: string, description: Counts only spans of this deployment environment.}
        faster_than: {$ref: "#/components/schemas/Duration", description: The longest duration of a good request.}
        target: {type: [number, string], description: The percentage of good requests. A number below 1 is a ratio.}
        window: {$ref: "#/components/schemas/Duration", description: "Up to 90 days, and 30 by default."}
        requests_min: {type: [integer, string], default: 100, description: No alert fires with fewer requests in its long window.}
        warnings: {type: array, items: {type: string}, readOnly: true}
    SloList:
      type: object
      required: [slos]
      properties:
        slos: {type: array, items: {$ref: "#/components/schemas/SloStatus"}}
        problem: {type: string, description: Why SLOs cannot be read. Their last version stays in effect.}
        warnings: {$ref: "#/components/schemas/Strings"}
        status: {$ref: "#/components/schemas/PartialStatus"}
        message: {type: string}
    SloStatus:
      type: object
      required: [name, service, description, target, windowSeconds, since, good, total, sli, budgetLeft, page, ticket, windows, query, source]
      properties:
        name: {type: string}
        service: {type: string}
        description: {type: string}
        tenant: {type: string}
        target: {type: number, description: A ratio.}
        windowSeconds: {type: integer}
        since: {type: [integer, "null"], description: Unix time of the earliest requests that count.}
        good: {type: integer}
        total: {type: integer}
        sli: {type: [number, "null"]}
        budgetLeft: {type: number, description: "The share of the error budget that is left, or below 0."}
        page: {type: boolean}
        ticket: {type: boolean}
        windows: {type: array, items: {$ref: "#/components/schemas/SloWindow"}}
        query: {$ref: "#/components/schemas/SloFilters"}
        source: {enum: [rollups, spans]}
        recordedSince: {type: integer}
        backfilling: {type: boolean}
        incomplete: {type: boolean, description: Whether requests are missing from the counts.}
        absent: {type: boolean, description: Whether the requests have stopped.}
        absentSince: {type: integer}
        effectiveThresholdSeconds: {type: number, description: Only if it differs from the written one.}
        note: {type: [string, "null"]}
    SloWindow:
      type: object
      required: [window, good, total, burnRate]
      properties:
        window: {enum: [5m, 30m, 1h, 2h, 6h, 1d, 3d, 30d]}
        good: {type: integer}
        total: {type: integer}
        burnRate: {type: number}
    SloFilters:
      type: object
      description: TraceQL filters for all requests, the good ones, and the others.
      required: [total, good, bad]
      properties:
        total: {type: string}
        good: {type: string}
        bad: {type: string}
    SamplingRules:
      type: object
      required: [rules]
      properties:
        rules: {$ref: "#/components/schemas/Strings", description: "Each is `keep SHARE [after AGE] [when QUERY]`. The first that applies decides."}
        bytes_per_day: {type: [string, integer], examples: [50GiB], description: The budget for rules with `keep some`.}
        warnings: {type: array, items: {type: string}, readOnly: true}
    DeletionResult:
      type: object
      required: [dryRun, traces, more, traceIDs, deletions]
      properties:
        dryRun: {type: boolean}
        traces: {type: integer}
        more: {type: boolean, description: Whether more traces match than `traces` says.}
        traceIDs: {type: array, items: {$ref: "#/components/schemas/TraceId"}, description: Some of the traces.}
        deletions: {$ref: "#/components/schemas/Integers", description: The IDs of the deletions that were recorded.}
        series: {type: integer, description: Only in a dry run for `series`.}
        moreSeries: {type: boolean, description: Whether there may be more series.}
    DeletionList:
      type: object
      required: [deletions]
      properties:
        deletions: {type: array, items: {$ref: "#/components/schemas/Deletion"}}
    Deletion:
      type: object
      required: [id, query, wholeTenant, tracesNamed, seriesNames, requestedUnixNano, done, doneUnixNano, tracesRemoved, spansRemoved]
      properties:
        id: {type: integer}
        query: {type: string, description: "The query with `?` in place of its values."}
        wholeTenant: {type: boolean}
        tracesNamed: {type: integer}
        seriesNames: {type: integer}
        requestedUnixNano: {$ref: "#/components/schemas/Int64"}
        done: {type: boolean}
        doneUnixNano: {$ref: "#/components/schemas/Int64"}
        tracesRemoved: {type: integer}
        spansRemoved: {type: integer}
    TenantDeletion:
      type: object
      required: [tenant, deletions]
      properties:
        tenant: {type: string}
        deletions: {$ref: "#/components/schemas/Integers"}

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
        state: {const: firing}
        activeAt: {type: string, format: date-time}
        value: {type: string, description: The burn rate.}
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

    BuildInfo:
      type: object
      required: [version, branch, revision, buildDate, buildUser, goVersion]
      properties:
        version: {type: string, description: The version of Tempo or Prometheus whose API Clew has.}
        branch: {type: string, description: "`clew-` and the version of Clew."}
        revision: {type: string}
        buildDate: {type: string}
        buildUser: {type: string}
        goVersion: {type: string}
    ProcessStatus:
      type: object
      required: [version, ready, node, roles, addresses, bucket, multitenancy_enabled]
      properties:
        version: {type: string}
        ready: {type: boolean}
        node: {type: string}
        roles: {type: array, items: {enum: [distributor, ingester, metastore, compactor, querier]}}
        addresses: {type: object, additionalProperties: {type: string}}
        bucket: {type: string}
        multitenancy_enabled: {type: boolean}
    ClusterStatus:
      type: object
      required: [cluster, revision, metastore, feature_level, clocks, retention, generations, nodes, shards]
      properties:
        cluster: {type: [string, "null"]}
        revision: {type: integer}
        metastore: {$ref: "#/components/schemas/MetastoreStatus"}
        feature_level: {$ref: "#/components/schemas/FeatureLevelStatus"}
        clocks: {$ref: "#/components/schemas/ClockStatus"}
        retention: {$ref: "#/components/schemas/RetentionStatus"}
        generations: {type: array, items: {$ref: "#/components/schemas/ShardGeneration"}}
        nodes: {type: array, items: {$ref: "#/components/schemas/NodeStatus"}}
        shards: {type: array, items: {$ref: "#/components/schemas/ShardStatus"}}
    MetastoreStatus:
      type: object
      properties:
        leader: {type: string}
        term: {type: integer}
        voters: {$ref: "#/components/schemas/Strings"}
    FeatureLevelStatus:
      type: object
      properties:
        level: {type: integer}
        next: {type: integer}
        held_by: {$ref: "#/components/schemas/Strings", description: The nodes that keep the level from rising.}
    ClockStatus:
      type: [object, "null"]
      properties:
        agreed: {type: boolean}
        alone: {type: boolean}
        uncounted_seconds: {type: number}
        held: {type: integer}
        bucket_ahead_seconds: {type: [number, "null"]}
    RetentionStatus:
      type: object
      properties:
        paused: {type: boolean}
        paused_since: {type: [string, "null"]}
    ShardGeneration:
      type: object
      properties:
        generation: {type: integer}
        shards: {type: integer}
    NodeStatus:
      type: object
      required: [node, addr, state, alive]
      properties:
        node: {type: string}
        addr: {type: string}
        zone: {type: string}
        capacity: {type: integer}
        state: {type: string}
        alive: {type: boolean}
        leaving: {type: boolean}
        silent_ms: {type: [integer, "null"]}
        replica: {type: [integer, "null"]}
        clock_ahead_seconds: {type: [number, "null"]}
        disk: {type: [object, "null"], properties: {size_bytes: {type: integer}, available_bytes: {type: integer}}}
        feature_levels: {type: [object, "null"], properties: {oldest: {type: integer}, newest: {type: integer}}}
    ShardStatus:
      type: object
      required: [shard, healthy, replicas]
      properties:
        shard: {type: integer}
        incarnation: {type: integer}
        term: {type: [integer, "null"]}
        watermark: {type: [integer, "null"]}
        healthy: {type: boolean}
        settled: {type: boolean}
        lag: {type: [integer, "null"]}
        replicas: {type: array, items: {$ref: "#/components/schemas/ReplicaStatus"}}
    ReplicaStatus:
      type: object
      required: [replica, node, role]
      properties:
        replica: {type: integer}
        node: {type: string}
        role: {type: string}
        last_index: {type: [integer, "null"]}
        applied_index: {type: [integer, "null"]}
    TenantList: {type: array, items: {$ref: "#/components/schemas/TenantUsage"}}
    TenantUsage:
      type: object
      required: [tenant, blocks, spans, bytes]
      properties:
        tenant: {type: string}
        blocks: {type: integer}
        spans: {type: integer}
        bytes: {type: integer}
        startUnixNano: {type: [string, "null"]}
        endUnixNano: {type: [string, "null"]}
        retentionSeconds: {type: [integer, "null"], description: Null if the settings apply.}
        retentionBytes: {type: [integer, "null"], description: Null if the settings apply.}
        limits: {type: object, description: The limits that `clew tenant limit` has set.}
