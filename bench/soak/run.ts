import type { PlannedCase } from '../harness/plan.js';
import { atMost, remark, type Scenario } from '../scenarios/definition.js';

const graceSeconds = 60;

export interface Soak {
  readonly seconds: number;
  /** Records per second, or `undefined` for as many as one client can send. */
  readonly rate: number | undefined;
}

const pattern = /^(?<seconds>\d+) s(?: at (?<rate>\d+)\/s)?$/;

/** Encodes the soak options as a case name, which is all that the child process receives. */
export const nameOf = ({ seconds, rate }: Soak) => `${seconds} s${rate === undefined ? '' : ` at ${rate}/s`}`;

export function parseSoakName(name: string): Soak {
  const { seconds, rate } = pattern.exec(name)?.groups ?? {};
  if (seconds === undefined) throw new Error(`invalid soak case "${name}": expected a form like "600 s" or "600 s at 1000/s"`);
  return { seconds: Number(seconds), rate: rate === undefined ? undefined : Number(rate) };
}

/** Builds the soak case. It is not in the scenario table, because its duration is chosen on the command line. */
export function soakCase(soak: Soak): PlannedCase {
  const { seconds } = soak;
  const name = nameOf(soak);
  const scenario: Scenario = {
    name: 'soak',
    program: '../soak/soak.js',
    cases: [{ name }],
    coresAwake: ['none'],
    headline: { ours: 'ours_p99_ms', unit: 'ms p99' },
    goals: [atMost('ours_growing', 0), atMost('ours_missing', 0)],
    remarks: [
      remark('ours_krecords_per_s', 'k records/s'),
      remark('ours_resident_mib', 'MiB resident'),
      remark('ours_descriptors', 'descriptors'),
    ],
    secondsMax: seconds * 1.2 + graceSeconds,
    seconds,
    showsLines: true,
  };
  return { scenario, case: name, coresAwake: scenario.coresAwake };
}
