// The link to an external log store, by the pattern in the settings.

/** Log stores have their own clocks, and often stamp a line only when it arrives. */
const MARGIN_MS = 60_000;

export interface LogsSubject {
  traceId?: string | undefined;
  spanId?: string | undefined;
  service: string;
  /** Milliseconds since 1970. */
  from: number;
  to: number;
}

/** The pattern with its names replaced; nothing unless it gives an address of the web. */
export function logsLink(pattern: string, subject: LogsSubject): string | undefined {
  if (!pattern) return undefined;
  const values: Record<string, string> = {
    traceId: subject.traceId ?? '',
    spanId: subject.spanId ?? '',
    service: subject.service,
    from: new Date(Math.floor(subject.from) - MARGIN_MS).toISOString(),
    to: new Date(Math.ceil(subject.to) + MARGIN_MS).toISOString(),
  };
  const text = pattern.replace(/\{(\w+)\}/g, (whole, name) =>
    values[name] === undefined ? whole : encodeURIComponent(values[name]),
  );
  return /^https?:\/\//i.test(text) ? text : undefined;
}
