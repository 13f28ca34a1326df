export interface RunLength {
  /** Minimum duration of a run, excluding ramp-up. */
  readonly runSeconds: number;
  /** Maximum records per run. A run with this many is accepted however short it is. */
  readonly countMax: number;
  /** Maximum records of the whole calibration, and of each measured run together with its discarded attempts. */
  readonly totalCountMax?: number;
}

export interface Counts {
  readonly count: number;
  /** Records at the start of the run that serve as ramp-up. */
  readonly warmUpCount: number;
}

/** Rate and duration of a run, excluding ramp-up. */
interface Timed {
  readonly recordsPerSecond: number;
  readonly steadySeconds: number;
}

/** A run, with the number of discarded attempts that were too short. Those were the variant's fastest. */
export type FullRun<Run> = Run & { readonly tooShortCount: number };

/** Fractions of a run's length. */
const [rampUpShare, marginShare, warmUpRunShare] = [1 / 15, 1 / 6, 1 / 3];

/**
 * Converts durations to record counts for one variant, because Kafka's producer tool takes a record count and not a
 * duration.
 */
export class Pace {
  readonly #length: RunLength;
  /** The most recent rate. The highest would come from a short run that the page cache absorbed at twice the disk's rate. */
  #recordsPerSecond = 0;

  private constructor(length: RunLength) {
    this.#length = length;
  }

  /** Finds the rate with runs that together last as long as one measured run. They also warm up the variant. */
  static async calibrate(length: RunLength, firstCount: number, run: (counts: Counts) => Promise<Timed>): Promise<Pace> {
    const pace = new Pace(length);
    let leftCount = length.totalCountMax ?? Number.POSITIVE_INFINITY;
    for (let seconds = 0, count = firstCount; seconds < length.runSeconds && leftCount >= firstCount;) {
      seconds += pace.#recordRate(await run({ count, warmUpCount: 0 })).steadySeconds;
      leftCount -= count;
      count = Math.min(pace.#countFor(warmUpRunShare), leftCount);
    }
    return pace;
  }

  /** Performs a run, and repeats it with more records if it ended too soon. */
  async fullRun<Run extends Timed>(run: (counts: Counts) => Promise<Run>): Promise<FullRun<Run>> {
    const { runSeconds, countMax } = this.#length;
    const shares = rampUpShare + 1 + marginShare;
    let leftCount = this.#length.totalCountMax ?? Number.POSITIVE_INFINITY;
    for (let tooShortCount = 0; ; tooShortCount++) {
      const count = Math.min(this.#countFor(shares), leftCount);
      const result = this.#recordRate(await run({ count, warmUpCount: Math.floor((count * rampUpShare) / shares) }));
      leftCount -= count;
      const canRepeat = count < countMax && this.#countFor(shares) <= leftCount;
      if (result.steadySeconds >= runSeconds || !canRepeat) return { ...result, tooShortCount };
    }
  }

  #recordRate<Run extends Timed>(result: Run): Run {
    this.#recordsPerSecond = result.recordsPerSecond;
    return result;
  }

  #countFor(shareOfRun: number): number {
    const { runSeconds, countMax } = this.#length;
    return Math.min(Math.ceil(this.#recordsPerSecond * runSeconds * shareOfRun), countMax);
  }
}
