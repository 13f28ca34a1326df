const triesMax = 5;
const lowerBy = 0.75;

/** What was borne for a moment may be too much for longer: the first rate that is not, or the last that was tried. */
export async function lowerUntilBorne(rate: number, isBorneAt: (rate: number) => Promise<boolean>): Promise<number> {
  let lowered = rate;
  for (let tries = 1; !(await isBorneAt(lowered)) && tries < triesMax; tries++) lowered *= lowerBy;
  return lowered;
}

/** A rate that is not borne may lie where a server gathers nothing yet. */
const missesInARowMax = 2;
const narrowingSteps = 2;

export interface Borne {
  /** 0: none was. */
  readonly rate: number;
  /** The lowest above it that was tried, or the end of the range. */
  readonly tooMuch: number;
}

/** Doubled until it is too much, each tried twice as it may have met other work on the machine, then narrowed down. */
export async function highestBorne(
  rateMin: number,
  rateMax: number,
  isBorneAt: (rate: number) => Promise<boolean>,
): Promise<Borne> {
  let [borne, tooMuch] = [0, rateMin];
  for (let rate = rateMin, misses = 0; rate < rateMax && misses < missesInARowMax; rate *= 2) {
    if ((await isBorneAt(rate)) || (await isBorneAt(rate))) [borne, tooMuch, misses] = [rate, Math.min(rate * 2, rateMax), 0];
    else misses++;
  }
  for (let step = 0; step < narrowingSteps; step++) {
    const rate = (borne + tooMuch) / 2;
    if (await isBorneAt(rate)) borne = rate;
    else tooMuch = rate;
  }
  return { rate: borne, tooMuch };
}
