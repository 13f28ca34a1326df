// The small components that most views use.

import type { ComponentChildren } from 'preact';

interface BarProps {
  readonly label: string;
  /** From 0 to 1. */
  readonly part: number;
  readonly isAlarming?: boolean;
  /** The same amount as text. */
  readonly children: ComponentChildren;
}

/** A bar that is filled in part, followed by its text. */
export function Bar({ label, part, isAlarming = false, children }: BarProps) {
  return (
    <span class={isAlarming ? 'amount alarming' : 'amount'}>
      <progress aria-label={label} value={Number.isFinite(part) ? part : 0} /> {children}
    </span>
  );
}

interface EmptyProps {
  readonly title: string;
  readonly children?: ComponentChildren;
  readonly isAlert?: boolean;
}

/** An empty state that explains why there is nothing to show and what to do next. */
export function Empty({ title, children, isAlert = false }: EmptyProps) {
  return (
    <div class="empty" role={isAlert ? 'alert' : undefined}>
      <h2>{title}</h2>
      {children}
    </div>
  );
}

export function Loading({ what }: { readonly what: string }) {
  return (
    <p class="loading" role="status">
      Loading {what}…
    </p>
  );
}

/** One term and its value in a `<dl class="facts">`. */
export function Fact({ name, value }: { readonly name: string; readonly value: ComponentChildren }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{value}</dd>
    </div>
  );
}

/** Column headings of a table. `isNumber` aligns them with right-aligned cells. */
export function Headings({ names, isNumber = false }: { readonly names: readonly string[]; readonly isNumber?: boolean }) {
  return (
    <>
      {names.map((name) => (
        <th key={name} scope="col" class={isNumber ? 'number' : undefined}>
          {name}
        </th>
      ))}
    </>
  );
}
