import { relative } from 'node:path';
import { root } from '#paths';
import { isPresent, type OptionalTool, optionalTools } from './optional-tools.ts';
import type { Result, Results } from './results.ts';
import { schedule } from './schedule.ts';
import { spawnStage } from './spawn-stage.ts';
import type { Stage } from './stage.ts';
import { add, emptyTally, oneFailed, oneSkipped, totalLine } from './tally.ts';

export interface RunOptions {
  readonly jobName: string;
  readonly filter: string | undefined;
  /** Whether to leave out the stages that have already passed. */
  readonly resumes: boolean;
  /** The most stages that run at once. */
  readonly concurrency: number;
  readonly results: Results;
}

/** A line of the summary: a stage that ran, or a stage or file that lacks a tool. */
interface Outcome extends Result {
  readonly name: string;
  readonly missingTool?: OptionalTool;
  /** The failed tests, as Vitest or Cargo printed them, such as "FAIL a.test.ts > adds". */
  readonly failures?: readonly string[];
}

const secondsMaxDefault = 3_600;
const progressEveryMs = 30_000;
const nameWidth = 30;
const listedFailuresMax = 10;

/**
 * Runs the stages, prints a summary and returns the exit code. The last line printed is the total, in its machine-readable
 * format.
 */
export async function runStages(stages: readonly Stage[], options: RunOptions): Promise<number> {
  const { runnable, outcomes } = checkTools(stages.filter(({ filter }) => options.filter === undefined || filter !== undefined));
  const due = runnable.filter(({ name, files = [] }) => {
    const result = options.resumes ? options.results.passed(name) : undefined;
    if (result?.filesCount !== files.length) return true;
    outcomes.push({ name, ...result });
    return false;
  });
  console.log(`running ${due.length} of the job's stages; their output is in ${relative(root, options.results.logOf('*'))}`);

  const running = new Set<string>();
  let doneCount = 0;
  const progress = setInterval(
    () => console.log(`  … ${doneCount} of ${due.length} done; running ${[...running].join(', ')}`),
    progressEveryMs,
  );
  await schedule(due, options.concurrency, async (stage) => {
    running.add(stage.name);
    const outcome = await runStage(stage, options);
    running.delete(stage.name);
    doneCount++;
    outcomes.push(outcome);
    console.log(lineOf(outcome));
  }).finally(() => clearInterval(progress));
  if (due.length < runnable.length)
    console.log(
      `${runnable.length - due.length} of the stages passed earlier and did not run again, so they have not tested any later change`,
    );
  return summarize(outcomes, options);
}

/** Returns the stages with the files whose tools are present, and an outcome for each stage or file that lacks one. */
function checkTools(stages: readonly Stage[]): { readonly runnable: readonly Stage[]; readonly outcomes: Outcome[] } {
  const tools = new Set(stages.flatMap((stage) => [stage, ...(stage.files ?? [])]).flatMap(({ needs = [] }) => needs));
  const missing = [...tools].filter((tool) => !isPresent(tool));
  const outcomes: Outcome[] = [];
  const canRun = (name: string, needs: readonly OptionalTool[] = []) => {
    const missingTool = missing.find((tool) => needs.includes(tool));
    if (missingTool !== undefined) outcomes.push({ name, missingTool, tally: maySkip(missingTool) ? oneSkipped : oneFailed });
    return missingTool === undefined;
  };
  const runnable = stages
    .filter(({ name, needs }) => canRun(name, needs))
    .map((stage) => (stage.files ? { ...stage, files: stage.files.filter(({ path, needs }) => canRun(path, needs)) } : stage))
    .filter(({ files }) => files?.length !== 0);
  return { runnable, outcomes };
}

function maySkip(tool: OptionalTool): boolean {
  return process.env['MILLRACE_NO_SKIP'] !== '1' || process.env['MILLRACE_MAY_SKIP']?.split(',').includes(tool) === true;
}

async function runStage(stage: Stage, { filter, results }: RunOptions): Promise<Outcome> {
  const { name, command, files = [], env, secondsMax = secondsMaxDefault } = stage;
  const isFiltered = filter !== undefined;
  const args = [...files.map(({ path }) => path), ...(isFiltered ? (stage.filter?.(filter) ?? []) : [])];
  const ended = await spawnStage([...command, ...args], { name, env, secondsMax, logFile: results.logOf(name) });
  // With a filter, most stages match no test, which is not a failure.
  const counted = stage.count(ended, isFiltered);
  const tally = isFiltered && ended.exitCode === 0 && counted.passed === 0 ? emptyTally : counted;
  if (tally.failed > 0) console.log(`${ended.output.trimEnd()}\n`);
  const result = { tally, filesCount: files.length, seconds: ended.seconds, cpuSeconds: ended.cpuSeconds };
  if (!isFiltered) results.record(name, result);
  const failures = new Set(ended.output.match(/^ FAIL .*|^test .* FAILED$/gm));
  return { name, ...result, failures: [...failures] };
}

function lineOf({ name, tally, seconds = 0, cpuSeconds = 0 }: Outcome): string {
  const column = (value: number) => value.toFixed(0).padStart(5);
  return `${name.padEnd(nameWidth)} ${column(seconds)} s ${column(cpuSeconds)} s CPU  ${totalLine(tally)}`;
}

function summarize(outcomes: readonly Outcome[], { jobName, filter, results }: RunOptions): number {
  for (const tool of new Set(outcomes.flatMap(({ missingTool }) => missingTool ?? []))) {
    const names = outcomes.filter(({ missingTool }) => missingTool === tool).map(({ name }) => name);
    console.log(
      `${maySkip(tool) ? 'skipped' : 'FAILED'} ${names.join(', ')}: ${tool} is missing (${optionalTools[tool].install})`,
    );
  }
  for (const { name, tally, missingTool, failures = [] } of outcomes) {
    if (tally.failed === 0 || missingTool !== undefined) continue;
    console.log(`FAILED ${name}: see ${relative(root, results.logOf(name))}, and repeat it with --job ${jobName} --only ${name}`);
    for (const failure of failures.slice(0, listedFailuresMax)) console.log(`  ${failure.trim()}`);
  }
  let total = outcomes.map(({ tally }) => tally).reduce(add, emptyTally);
  if (total.passed + total.failed === 0 && (filter !== undefined || total.skipped === 0)) {
    console.log('no test matched: --filter selects tests by name, and leaves out the static checks');
    total = oneFailed;
  }
  console.log(totalLine(total));
  return total.failed === 0 ? 0 : 1;
}
