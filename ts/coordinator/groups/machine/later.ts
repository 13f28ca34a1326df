/**
 * Adds a delay to a time, saturating at the largest safe integer. Clients send the maximum value to mean "forever", and the
 * sum must remain storable.
 */
export function addSaturating(fromMs: number, byMs: number): number {
  return Math.min(fromMs + byMs, Number.MAX_SAFE_INTEGER);
}
