/** The group and topic that identify one lag series. */
export interface GroupTopic {
  readonly group: string;
  readonly topic: string;
  /** Whether no member of the group subscribes to the topic. Idle groups have lower priority. */
  readonly isIdle: boolean;
}

/**
 * Selects a bounded number of metric series. A series that was selected stays selected while it exists, because series that
 * come and go are useless.
 */
export class SeriesSelector {
  readonly #countMax: number;
  #chosen: ReadonlySet<string> = new Set();

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  choose<P extends GroupTopic>(all: readonly P[]): readonly P[] {
    const ranks: [P[], P[], P[], P[]] = [[], [], [], []];
    for (const pair of all) ranks[rankOf(pair.isIdle, this.#chosen.has(seriesKey(pair)))].push(pair);
    const chosen = ranks.flat().slice(0, this.#countMax);
    this.#chosen = new Set(chosen.map(seriesKey));
    return chosen;
  }
}

function rankOf(isIdle: boolean, wasChosen: boolean): 0 | 1 | 2 | 3 {
  if (isIdle) return wasChosen ? 2 : 3;
  return wasChosen ? 0 : 1;
}

/** The key is unambiguous because topic names cannot contain spaces. */
export const seriesKey = ({ group, topic }: GroupTopic) => `${topic} ${group}`;
