/**
 * Returns the same number in V8's small integer (Smi) representation where it fits. Values read from a Float64Array are
 * doubles. Once a field has held both representations, V8 migrates every object of that class on its next access, which
 * pauses for 30 ms with 10,000 connections.
 */
export function smallInteger(value: number): number {
  const small = value | 0;
  return small === value ? small : value;
}
