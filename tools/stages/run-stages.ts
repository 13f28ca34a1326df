import { writeFileSync } from 'node:fs';
import { relative } from 'node:path';
import { root } from '#paths';
import type { Fingerprints } from './fingerprints.js';
import { isPresent, type OptionalTool, optionalTools } from './optional-tools.js';
import type { Result, Results } from './results.js';
import { schedule } from './schedule.js';
import { spawnStage } from './spawn-stage.js';
import type { Stage } from './stage.js';
import { add, emptyTally, isGreen, oneFailed, oneSkipped, totalLine } from './tally.js';

export interface RunOptions {
  readonly filter: string | undefined;
  /** Whether to leave out the stages whose recorded result stands. */
  readonly resumes: boolean;
  /** The most stages that run at once. */
  readonly jobs: number;
  readonly results: Results;
  readonly fingerprints: Pick<Fingerprints, 'of' | 'editedFileOf'>;
}

/** A line of the summary. */
interface Outcome extends Omit<Result, 'fingerprint'> {
  readonly name: string;
  readonly missingTool?: OptionalTool;
}

const secondsMaxDefault = 1_800;
const progressEveryMs = 30_000;
const nameWidth = 40;
const costliestCount = 10;

/**
 * Runs the stages, prints a summary and returns the exit code. The last line printed is the total, in its machine-readable
 * format.
 */
export async function runStages(stages: readonly Stage[], options: RunOptions): Promise<number> {
  const { runnable, outcomes } = checkTools(stages.filter(({ filter }) => options.filter === undefined || filter !== undefined));
  const due = runnable.filter((stage) => {
    const result = options.resumes ? options.results.standing(stage.name, options.fingerprints.of(stage)) : undefined;
    if (result !== undefined) outcomes.push({ name: stage.name, ...result });
    return result === undefined;
  });
  if (options.resumes) console.log(`${runnable.length - due.length} of ${runnable.length} stages have a result that stands`);

  const running = new Set<string>();
  let doneCount = 0;
  const progress = setInterval(
    () => console.log(`  … ${doneCount} of ${due.length} done; running ${[...running].join(', ')}`),
    progressEveryMs,
  );
  await schedule(due, options.jobs, async (stage) => {
    running.add(stage.name);
    const outcome = { name: stage.name, ...(await runStage(stage, options)) };
    running.delete(stage.name);
    doneCount++;
    outcomes.push(outcome);
    console.log(lineOf(outcome));
  }).finally(() => clearInterval(progress));
  return summarize(outcomes, options.results);
}

/** Returns the stages whose tools are present, and an outcome for each stage or part that lacks one. */
function checkTools(stages: readonly Stage[]): { readonly runnable: readonly Stage[]; readonly outcomes: Outcome[] } {
  const tools = new Set(stages.flatMap(({ needs = [], partlyNeeds = [] }) => needs.concat(partlyNeeds)));
  const missing = [...tools].filter((tool) => !isPresent(tool));
  const outcomes: Outcome[] = [];
  const lacks = (name: string, needed: readonly (OptionalTool | undefined)[] = []) => {
    const missingTool = missing.find((tool) => needed.includes(tool));
    if (missingTool !== undefined) outcomes.push({ name, missingTool, tally: maySkip(missingTool) ? oneSkipped : oneFailed });
    return missingTool !== undefined;
  };
  const runnable = stages.filter(({ name, needs }) => !lacks(name, needs));
  for (const { name, partlyNeeds } of runnable) lacks(`${name} (part)`, [partlyNeeds]);
  return { runnable, outcomes };
}

function maySkip(tool: OptionalTool): boolean {
  return process.env['MILLRACE_NO_SKIP'] !== '1' || process.env['MILLRACE_MAY_SKIP']?.split(',').includes(tool) === true;
}

async function runStage(stage: Stage, { filter, results, fingerprints }: RunOptions): Promise<Result> {
  const { name, command, env, secondsMax = secondsMaxDefault } = stage;
  const isFiltered = filter !== undefined;
  const ended = await spawnStage([...command, ...(isFiltered ? (stage.filter?.(filter) ?? []) : [])], { name, env, secondsMax });
  const counted = stage.count(ended, isFiltered);
  // With a filter, most stages match no test, which is not a failure.
  const tally = isFiltered && ended.exitCode === 0 && counted.passed === 0 ? emptyTally : counted;
  if (tally.failed > 0) {
    console.log(`${ended.output.trimEnd()}\n`);
    writeFileSync(results.logOf(name), ended.output);
  }
  const result = { fingerprint: fingerprints.of(stage), tally, seconds: ended.seconds, cpuSeconds: ended.cpuSeconds };
  const edited = fingerprints.editedFileOf(stage);
  if (edited !== undefined) console.log(`  the result of ${name} is not recorded, because ${edited} was written during the run`);
  return isFiltered || edited !== undefined ? result : results.record(name, result);
}

function lineOf({ name, tally, seconds = 0, cpuSeconds = 0 }: Outcome): string {
  const column = (value: number) => value.toFixed(0).padStart(5);
  return `${name.padEnd(nameWidth)} ${column(seconds)} s ${column(cpuSeconds)} s CPU  ${totalLine(tally)}`;
}

function summarize(outcomes: readonly Outcome[], results: Results): number {
  const ran = outcomes.filter(({ missingTool }) => missingTool === undefined);
  if (ran.length > 2 * costliestCount) {
    const costliest = ran.toSorted((a, b) => (b.cpuSeconds ?? 0) - (a.cpuSeconds ?? 0)).slice(0, costliestCount);
    console.log(
      `\nThe stages that used the most CPU (${relative(root, results.file)} has all):\n${costliest.map(lineOf).join('\n')}\n`,
    );
  }
  for (const tool of new Set(outcomes.flatMap(({ missingTool }) => missingTool ?? []))) {
    const names = outcomes.filter(({ missingTool }) => missingTool === tool).map(({ name }) => name);
    console.log(
      `${maySkip(tool) ? 'skipped' : 'FAILED'} ${names.join(', ')}: ${tool} is missing (${optionalTools[tool].install})`,
    );
  }
  for (const { name, tally } of ran) {
    const log = relative(root, results.logOf(name));
    if (tally.failed > 0) console.log(`FAILED ${name}: see ${log}`);
    if (tally.flaky > 0)
      console.log(`FLAKY ${name}: it failed, and then passed with no change; see ${log}, and "Resume a run" in CONTRIBUTING.md`);
  }
  let total = outcomes.map(({ tally }) => tally).reduce(add, emptyTally);
  if (Object.values(total).every((count) => count === 0)) {
    console.log('no test matched: --filter selects tests by name, and leaves out the static checks');
    total = oneFailed;
  }
  console.log(totalLine(total));
  return isGreen(total) ? 0 : 1;
}
