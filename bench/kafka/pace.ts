export interface LapLength {
  /** At least, behind its run-up. */
  readonly lapSeconds: number;
  /** Laps of so many records count however short they are. */
  readonly countMax: number;
}

export interface Counts {
  readonly count: number;
  /** The first of them, the run-up. */
  readonly warmUpCount: number;
}

/** Behind its run-up. */
interface Timed {
  readonly recordsPerSecond: number;
  readonly steadySeconds: number;
}

/** With the number of those that it was taken in place of: they were the side's quickest. */
export type Whole<Lap> = Lap & { readonly tooShortCount: number };

/** Shares of a lap's length. */
const [runUpShare, marginShare, warmUpRunShare] = [1 / 15, 1 / 6, 1 / 3];

/** Kafka's tool is told how many records to send, not for how long: this makes counts of times, for one side. */
export class Pace {
  readonly #length: LapLength;
  /** The newest. The highest would be that of a short run, which the page cache took at twice the rate of the disk. */
  #recordsPerSecond = 0;

  private constructor(length: LapLength) {
    this.#length = length;
  }

  /** By runs that take as long as a lap together, and are the side's warm-up. */
  static async found(length: LapLength, firstCount: number, run: (counts: Counts) => Promise<Timed>): Promise<Pace> {
    const pace = new Pace(length);
    for (let seconds = 0, count = firstCount; seconds < length.lapSeconds; count = pace.#countFor(warmUpRunShare)) {
      seconds += pace.#noted(await run({ count, warmUpCount: 0 })).steadySeconds;
    }
    return pace;
  }

  /** One that was over too soon is taken again, with more records. */
  async wholeLap<Lap extends Timed>(run: (counts: Counts) => Promise<Lap>): Promise<Whole<Lap>> {
    const { lapSeconds, countMax } = this.#length;
    const shares = runUpShare + 1 + marginShare;
    for (let tooShortCount = 0; ; tooShortCount++) {
      const count = this.#countFor(shares);
      const lap = this.#noted(await run({ count, warmUpCount: Math.floor((count * runUpShare) / shares) }));
      if (lap.steadySeconds >= lapSeconds || count === countMax) return { ...lap, tooShortCount };
    }
  }

  #noted<Lap extends Timed>(lap: Lap): Lap {
    this.#recordsPerSecond = lap.recordsPerSecond;
    return lap;
  }

  #countFor(shareOfLap: number): number {
    const { lapSeconds, countMax } = this.#length;
    return Math.min(Math.ceil(this.#recordsPerSecond * lapSeconds * shareOfLap), countMax);
  }
}
