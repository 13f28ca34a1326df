// Searches for the highest open-loop rate that a server can sustain.

const triesMax = 5;
const lowerBy = 0.75;

/**
 * Lowers the rate until it is sustained, because a rate that passed a short probe may fail a longer run. Returns the first
 * sustained rate, or the last one tried.
 */
export async function lowerUntilSustained(rate: number, isSustainedAt: (rate: number) => Promise<boolean>): Promise<number> {
  let lowered = rate;
  for (let tries = 1; !(await isSustainedAt(lowered)) && tries < triesMax; tries++) lowered *= lowerBy;
  return lowered;
}

/** One failure does not end the search: a server may fail at a rate too low for it to batch, and then sustain a higher one. */
const missesInARowMax = 2;

export interface SustainedRate {
  /** The highest sustained rate, or 0 if none was sustained. */
  readonly rate: number;
  /** The lowest rate tried above `rate`, or the upper end of the range. */
  readonly tooMuch: number;
}

/**
 * Doubles the rate until it fails, then bisects. While doubling, a failed rate is tried a second time, since other load on
 * the machine may have caused the failure.
 */
export async function highestSustained(
  rateMin: number,
  rateMax: number,
  isSustainedAt: (rate: number) => Promise<boolean>,
  narrowingSteps = 2,
): Promise<SustainedRate> {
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
  return { rate: sustained, tooMuch };
}
