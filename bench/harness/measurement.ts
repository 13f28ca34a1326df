import { median } from './statistics.js';

/** One measurement. A scenario prints each as a JSON object on its own line. */
export interface Measurement {
  readonly scenario: string;
  readonly case: string;
  /** Whether idle-priority threads kept the cores awake, or `none` if that does not affect the case. */
  readonly coresAwake: CoresAwake;
  /** Descriptive fields, such as what an ack guaranteed and how data was synced. */
  readonly texts: Readonly<Record<string, string>>;
  /** Numeric metrics. For a metric measured in every run, this is the median. */
  readonly numbers: Readonly<Record<string, number>>;
  /** The per-run values. Their spread shows whether a difference between two results is significant. */
  readonly runs: Readonly<Record<string, readonly number[]>>;
}

export type CoresAwake = 'off' | 'on' | 'none';

/** The fields of an output line other than scenario and case. An array holds one value per run. */
export interface Fields {
  readonly [name: string]: string | number | readonly number[];
}
export type Numbers = Readonly<Record<string, number | readonly number[]>>;

/** Parses one line of a scenario's output. Returns an error message if the line is not a measurement. */
export function parseMeasurement(line: string): Measurement | string {
  const fields = parseObject(line);
  if (fields === undefined) return `not a measurement: ${line}`;
  const { scenario, case: caseName, coresAwake = 'none', ...rest } = fields;
  if (typeof scenario !== 'string' || typeof caseName !== 'string') return `measurement lacks a scenario or case: ${line}`;
  if (coresAwake !== 'off' && coresAwake !== 'on' && coresAwake !== 'none') return `coresAwake must be off, on or none: ${line}`;
  const entries = Object.entries(rest);
  // A value that could not be computed arrives as null and is dropped.
  const texts = entries.filter((entry): entry is [string, string] => typeof entry[1] === 'string');
  const runs = entries.filter((entry): entry is [string, number[]] => isNumberArray(entry[1]));
  const single = entries.filter((entry): entry is [string, number] => typeof entry[1] === 'number');
  const numbers = [...single, ...runs.map(([name, values]) => [name, median(values)] as const)];
  return {
    scenario,
    case: caseName,
    coresAwake,
    texts: Object.fromEntries(texts),
    numbers: Object.fromEntries(numbers),
    runs: Object.fromEntries(runs),
  };
}

function isNumberArray(value: unknown): value is number[] {
  return Array.isArray(value) && value.length > 0 && value.every((one) => typeof one === 'number');
}

function parseObject(line: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null && !Array.isArray(value) ? { ...value } : undefined;
  } catch {
    return undefined;
  }
}
