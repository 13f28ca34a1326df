import { parseArgs } from 'node:util';

export const topics = {
  /** Enough partitions that one fetch session covers more than 32 on each node. */
  events: { name: 'soak-events', partitionsCount: 102 },
  transfers: { name: 'soak-transfers', partitionsCount: 6 },
  compacted: { name: 'soak-compacted', partitionsCount: 6 },
} as const;

export const recordSize = 256;
export const roundMs = 2000;
/** A transactional writer aborts one round in this many, after its records are stored. */
export const abortPeriod = 4;
/** The two members of a group read for this time and for twice this time, and then leave and join again. */
export const churnMs = 23_000;
/** Clients keep trying for this long, so that a stall on a busy machine is not a failure. */
export const patienceMs = 300_000;

/**
 * A writer works in rounds, one at a time. Round `r` sends `burst` records to each partition `p` with
 * `p % stride === r % stride`. A record's key is the writer's name and its sequence number in that partition.
 */
export interface Writer {
  readonly name: string;
  readonly topic: string;
  readonly partitionsCount: number;
  readonly stride: number;
  readonly burst: number;
  /** Whether each round is a transaction. */
  readonly isTransactional: boolean;
}

export const isPlannedAbort = ({ isTransactional }: Writer, round: number) => isTransactional && round % abortPeriod === 1;

/** Each library writes 30% of the rate without transactions and 10% with them. */
export function writersOf(library: 'sdk' | 'java', rate: number): readonly Writer[] {
  const writer = (kind: 'events' | 'transfers', share: number, stride: number): Writer => {
    const { name: topic, partitionsCount } = topics[kind];
    const burst = Math.ceil((rate * (roundMs / 1000) * share * stride) / partitionsCount);
    return { name: `${library}-${kind}`, topic, partitionsCount, stride, burst, isTransactional: kind === 'transfers' };
  };
  return [writer('events', 0.3, 17), writer('transfers', 0.1, 1)];
}

/** The other 20% of the rate goes to the compacted topic. */
export const compactedPerRound = (rate: number) => rate * (roundMs / 1000) * 0.2;

export interface Options {
  readonly seconds: number;
  /** Records per second, over all writers. */
  readonly rate: number;
  readonly directory: string | undefined;
}

/** A shorter run leaves retention, compaction and the groups too little time to make progress in each quarter. */
const secondsMin = 300;

/** Parses the command line. Returns an error message if it is invalid. */
export function parseOptions(args: readonly string[]): Options | string {
  try {
    const text = { type: 'string' } as const;
    const { values } = parseArgs({ args: [...args], options: { seconds: text, rate: text, directory: text } });
    const { seconds = '600', rate = '500', directory } = values;
    return { seconds: integerOf('--seconds', seconds, secondsMin), rate: integerOf('--rate', rate, 100), directory };
  } catch (error) {
    return (error as Error).message;
  }
}

function integerOf(option: string, text: string, min: number): number {
  if (Number.isInteger(Number(text)) && Number(text) >= min) return Number(text);
  throw new Error(`${option} must be an integer of at least ${min}, not "${text}"`);
}
