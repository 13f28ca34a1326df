export type Verdict = 'ok' | 'warn' | 'fail';

/** One row of the `millrace doctor` report. */
export interface Row {
  readonly check: string;
  readonly value: string;
  /** `fail` means that a node could not run. */
  readonly verdict: Verdict;
  /** What to change. Empty if the check passed. */
  readonly advice: string;
}

export function row(check: string, value: string, verdict: Verdict = 'ok', advice = ''): Row {
  return { check, value, verdict, advice };
}
