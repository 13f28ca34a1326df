// The small components that most views use.

import type { ComponentChildren } from 'preact';
import type { Loaded } from '../live/loaded.js';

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

interface LoadStatusProps {
  readonly loaded: Loaded<unknown>;
  /** What is being loaded, such as "topics". */
  readonly what: string;
  /** What happens next, or what to do, after a failure. */
  readonly next?: ComponentChildren;
}

/** Says that data is loading, or why it failed to load. Shows nothing once the data is ready. */
export function LoadStatus({ loaded, what, next }: LoadStatusProps) {
  if (loaded.is === 'ready') return null;
  if (loaded.is === 'loading') return <Loading what={what} />;
  return (
    <Empty title={`Failed to load the ${what}`} isAlert>
      <p>{loaded.why}</p>
      {next && <p>{next}</p>}
    </Empty>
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

/** The options of a `<select>`, from their values, or from pairs of a value and its text. */
export function Options({ of }: { readonly of: readonly (string | number | readonly [value: string | number, text: string])[] }) {
  const pairs = of.map((each) => (typeof each === 'object' ? each : [String(each), each]));
  return pairs.map(([value, text]) => (
    <option key={value} value={value}>
      {text}
    </option>
  ));
}
