import type { ComponentChildren } from 'preact';
import { hashOf, type Route } from '../route.js';

/** A column's heading. */
type Column = string | { readonly name: string; readonly isNumber?: boolean; readonly isHidden?: boolean };

/** Columns whose headings are aligned with right-aligned cells. */
export const numeric = (...names: string[]): Column[] => names.map((name) => ({ name, isNumber: true }));

/** A column of buttons. Only screen readers get its heading. */
export const actionsColumn: Column = { name: 'Actions', isHidden: true };

interface TableProps {
  readonly label: string;
  /** The columns, in order. Nested lists are flattened, and `false` is left out. */
  readonly columns: readonly (Column | readonly Column[] | false)[];
  /** The classes of the scrolling frame, and of the table itself. style/tables.css defines them. */
  readonly frame?: 'fit' | 'short' | 'fit short';
  readonly class?: string;
  /** The rows. */
  readonly children: ComponentChildren;
}

/** A table with column headings, in a frame that scrolls if the table is wider than the page. */
export function Table({ label, columns, frame, class: tableClass, children }: TableProps) {
  const headings = columns.flat().flatMap((column) => (typeof column === 'string' ? { name: column } : column || []));
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard can scroll the frame only if it takes the focus
    <div class={frame ? `scroll ${frame}` : 'scroll'} tabIndex={0}>
      <table aria-label={label} class={tableClass}>
        <thead>
          <tr>
            {headings.map(({ name, isNumber, isHidden }) => (
              <th key={name} scope="col" class={isNumber ? 'number' : undefined}>
                {isHidden ? <span class="hidden">{name}</span> : name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}

/** A table whose label is also shown as a heading. */
export function TitledTable(props: TableProps) {
  return (
    <>
      <h2>{props.label}</h2>
      <Table {...props} />
    </>
  );
}

/** A row's heading that links to another page. */
export function LinkCell({ to, text }: { readonly to: Route; readonly text: string }) {
  return (
    <th scope="row">
      <a href={hashOf(to)}>{text}</a>
    </th>
  );
}

/** The cells under consecutive `numeric` columns. */
export function NumberCells({ of }: { readonly of: readonly (string | number)[] }) {
  return of.map((text, index) => (
    <td key={index} class="number">
      {text}
    </td>
  ));
}
