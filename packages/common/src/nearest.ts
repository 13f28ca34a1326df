const distanceMax = 3;

/** Returns the candidate closest to a mistyped name, or `undefined` if none is close. */
export function nearest(typed: string, candidates: readonly string[]): string | undefined {
  let best: { name: string; distance: number } | undefined;
  for (const name of candidates) {
    // The length difference alone rules this candidate out. Skipping it matters, because a client can send a name long
    // enough to take a second to compare.
    if (Math.abs(typed.length - name.length) > distanceMax) continue;
    const distance = editDistance(typed, name);
    if (best === undefined || distance < best.distance) best = { name, distance };
  }
  // If more than half of a short name differs, it is a different name and not a typo.
  return best !== undefined && best.distance <= Math.min(distanceMax, best.name.length / 2) ? best.name : undefined;
}

/** Returns "; did you mean X?" to append to a message about an unknown name, or an empty string. */
export function suggestion(typed: string, candidates: readonly string[], prefix = ''): string {
  const name = nearest(typed, candidates);
  return name === undefined ? '' : `; did you mean ${prefix}${name}?`;
}

// Levenshtein distance, computed row by row. `row[j]` is the distance to the first j characters of b.
function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const next = [i];
    for (let j = 1; j <= b.length; j++) {
      const substituted = at(row, j - 1) + (a[i - 1] === b[j - 1] ? 0 : 1);
      next.push(Math.min(at(row, j) + 1, at(next, j - 1) + 1, substituted));
    }
    row = next;
  }
  return at(row, b.length);
}

function at(row: readonly number[], index: number): number {
  return row[index] ?? Number.POSITIVE_INFINITY;
}
