// The severity of log records, as OTLP numbers it.

export const SEVERITY = { info: 9, warn: 13, error: 17 } as const;

export function severityTone(severity: number): 'bad' | 'warn' | 'neutral' {
  return severity >= SEVERITY.error ? 'bad' : severity >= SEVERITY.warn ? 'warn' : 'neutral';
}
