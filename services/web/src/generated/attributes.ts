// Written by `make generate` from clew_model::semconv. Do not edit.

export const SERVICE_NAME = "service.name";
export const SERVICE_VERSION = "service.version";
export const ENVIRONMENT = ["deployment.environment.name","deployment.environment"];
export const ROUTE = ["http.route"];
export const STATEMENT = ["db.query.text","db.statement"];
export const DATABASE_SYSTEM = ["db.system.name","db.system"];
export const EXCEPTION_EVENTS = ["exception","error"];
export const ERROR_TYPE = ["exception.type","error.type","error.kind","error.class"];
export const ERROR_MESSAGE = ["exception.message","error.message","error.msg"];
export const HTTP_CODE = ["http.response.status_code","http.status_code"];
export const FAILURE_RULE = "clew.failure_rule";
export const SENT_STATUS = "clew.sent_status";
export const EVENT_NAME = ["event.name","otel.event.name"];
export const LOG_LEVEL = "level";
export const LOG_MESSAGE = "message";
export const LOG_SEVERITY = "log.severity_number";
export const LOG_UNMATCHED = "log.unmatched_span_id";
