// Searches for the highest open-loop rate that a server can sustain.

/** One failure does not end the search: a server may fail at a rate too low for it to batch, and then sustain a higher one. */
const missesInARowMax = 2;

/**
 * Doubles the rate until it fails, then bisects. While doubling, a failed rate is tried a second time, since other load on
 * the machine may have caused the failure. Returns 0 if no rate was sustained.
 */
export async function highestSustained(
  rateMin: number,
  rateMax: number,
  isSustainedAt: (rate: number) => Promise<boolean>,
  narrowingSteps = 2,
): Promise<number> {
  let sustained = 0;
  let tooMuch = rateMin;
  for (let rate = rateMin, misses = 0; rate < rateMax && misses < missesInARowMax; rate *= 2) {
    if ((await isSustainedAt(rate)) || (await isSustainedAt(rate))) {
      sustained = rate;
      tooMuch = Math.min(rate * 2, rateMax);
      misses = 0;
    } else misses++;
  }
  for (let step = 0; step < narrowingSteps; step++) {
    const rate = (sustained + tooMuch) / 2;
    if (await isSustainedAt(rate)) sustained = rate;
    else tooMuch = rate;
  }
  return sustained;
}
