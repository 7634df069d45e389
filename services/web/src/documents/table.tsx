// A table of what users have written, whose texts may be long.
import type { ComponentChildren } from 'preact';
import { Table } from '../shell/table.tsx';

/** A row has a cell for each column, by its heading. Without rows, there is no table. */
export function DocumentTable({ rows }: { rows: Record<string, ComponentChildren>[] }) {
  if (!rows[0]) return null;
  return (
    <Table class="document-table" columns={Object.keys(rows[0])}>
      {rows.map((row, at) => (
        <tr key={at}>
          {Object.entries(row).map(([heading, cell]) => (
            <td key={heading}>{cell}</td>
          ))}
        </tr>
      ))}
    </Table>
  );
}
