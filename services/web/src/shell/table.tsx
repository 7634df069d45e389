// Tables, and the headings of their columns.
import type { ComponentChildren } from 'preact';

interface TableProps {
  class?: string;
  /** The heading of each column, with its class if it has one. */
  columns: (string | [heading: string, classes: string])[];
  children: ComponentChildren;
}

export function Table({ class: extra, columns, children }: TableProps) {
  const headings = columns.map(column => (typeof column === 'string' ? [column] : column));
  return (
    <table class={extra}>
      <thead>
        <tr>
          {headings.map(([heading, classes]) => (
            <th key={heading} class={classes}>
              {heading || null}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>{children}</tbody>
    </table>
  );
}
