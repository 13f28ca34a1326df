import type { ComponentChildren } from 'preact';

/** One term and its value in a `<dl class="facts">`. */
export function Fact({ name, value }: { readonly name: string; readonly value: ComponentChildren }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>{value}</dd>
    </div>
  );
}
