// Formats SQL. Nothing but white space changes.
import { type DialectOptions, formatDialect, mysql, postgresql, transactsql } from 'sql-formatter';

/** Parsing more would block the page noticeably. */
const CHARS_MAX = 20_000;

const paramTypes = {
  positional: true,
  numbered: ['$' as const, ':' as const],
  named: [':' as const],
  custom: [{ regex: String.raw`%(?:\(\w+\))?s\b` }],
};

/** `system` is the span's `db.system.name`. Nothing if no dialect understands the statement. */
export function formatSql(text: string, system: string): string | undefined {
  if (text.length > CHARS_MAX) return undefined;
  const preferred: DialectOptions = /mysql|maria|tidb/i.test(system)
    ? mysql
    : /mssql|sql_server/i.test(system)
      ? transactsql
      : postgresql;
  const withoutSpace = (sql: string) => sql.replace(/\s+/g, '');
  for (const dialect of new Set([preferred, postgresql, mysql, transactsql])) {
    try {
      const formatted = formatDialect(text, { dialect, paramTypes });
      if (withoutSpace(formatted) === withoutSpace(text)) return formatted;
    } catch {
      // Another dialect may know the syntax.
    }
  }
  return undefined;
}
