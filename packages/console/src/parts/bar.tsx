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
