/** The result counts of a stage. */
export interface Tally {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

export interface ProcessResult {
  readonly exitCode: number;
  readonly output: string;
}

/** Parses a tool's result. Output without any recognizable result counts as a failure. */
export type ResultParser = (result: ProcessResult, isFiltered?: boolean) => Tally;

export const emptyTally: Tally = { passed: 0, failed: 0, skipped: 0 };
export const onePassed: Tally = { ...emptyTally, passed: 1 };
export const oneFailed: Tally = { ...emptyTally, failed: 1 };
export const oneSkipped: Tally = { ...emptyTally, skipped: 1 };

export function add(a: Tally, b: Tally): Tally {
  return { passed: a.passed + b.passed, failed: a.failed + b.failed, skipped: a.skipped + b.skipped };
}

/**
 * Formats the machine-readable total that is printed as the last line. Campaigns have their own words for the first two counts.
 */
export function totalLine({ passed, failed, skipped }: Tally, good = 'passed', bad = 'failed'): string {
  return `${passed} ${good}, ${failed} ${bad}${skipped > 0 ? `, ${skipped} skipped` : ''}`;
}

/** Counts the whole stage as one check. */
export const byExitCode: ResultParser = ({ exitCode }) => (exitCode === 0 ? onePassed : oneFailed);

/**
 * Sums cargo's result lines, one per test binary. An ignored test counts as failed, because a test that does not run proves
 * nothing.
 */
export const byCargo: ResultParser = ({ exitCode, output }) => {
  const lines = output.matchAll(/^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored/gm);
  const tallies = [...lines].map(([, passed, failed, ignored]) => tally(Number(passed), Number(failed) + Number(ignored)));
  return unlessSilent(exitCode, tallies.reduce(add, emptyTally));
};

/**
 * Parses Vitest's total line, such as "Tests 1 failed | 12 passed | 2 skipped (15)". A file that fails to load is detected
 * by the exit code.
 */
export const byVitest: ResultParser = ({ exitCode, output }, isFiltered = false) => {
  const line = [...output.matchAll(/^\s*Tests\s+(.*)$/gm)].at(-1)?.[1] ?? '';
  const countOf = (word: string) => Number(new RegExp(`(\\d+) ${word}`).exec(line)?.[1] ?? 0);
  // Vitest also reports filtered-out tests as skipped.
  const switchedOff = isFiltered ? 0 : countOf('skipped');
  return unlessSilent(
    exitCode,
    tally(countOf('passed'), countOf('failed') + countOf('expected fail') + switchedOff + countOf('todo')),
  );
};

/** Parses "N run, N failed", the last line of a campaign's program. */
export const bySeeds: ResultParser = ({ exitCode, output }) => {
  const last = [...output.matchAll(/^(\d+) run, (\d+) failed$/gm)].at(-1);
  return unlessSilent(exitCode, tally(Number(last?.[1] ?? 0), Number(last?.[2] ?? 0)));
};

/** Like `bySeeds`, but a passing program counts as one test, however many seeds it ran. */
export const byRuns: ResultParser = (result) => {
  const { failed } = bySeeds(result);
  return failed === 0 ? onePassed : tally(0, failed);
};

function tally(passed: number, failed: number): Tally {
  return { ...emptyTally, passed, failed };
}

function unlessSilent(exitCode: number, found: Tally): Tally {
  const isSilent = found.passed + found.failed === 0;
  const hidesFailure = exitCode !== 0 && found.failed === 0;
  return isSilent || hidesFailure ? add(found, oneFailed) : found;
}
