import { isPresent, optionalTools } from './optional-tools.js';
import { spawnStage } from './spawn-stage.js';
import type { Stage } from './stage.js';
import { add, emptyTally, oneFailed, oneSkipped, type Tally, totalLine } from './tally.js';

export interface Selection {
  /** Names of the stages to run. An empty list selects all. */
  readonly only: readonly string[];
  readonly filter: string | undefined;
}

const secondsMaxDefault = 1_200;

/**
 * Runs the foreground stages in order and, at the same time, the background stages in order. Returns the exit code. The last
 * line printed is the total, in its machine-readable format.
 */
export async function runStages(stages: readonly Stage[], selection: Selection): Promise<number> {
  let total = emptyTally;
  for (const rows of splitAtBarriers(select(stages, selection))) {
    const lanes = [rows.filter((stage) => stage.isBackground !== true), rows.filter((stage) => stage.isBackground === true)];
    total = (await Promise.all(lanes.map((lane) => runInOrder(lane, selection)))).reduce(add, total);
  }
  if (total.passed + total.failed + total.skipped === 0) {
    console.log('nothing matched');
    total = oneFailed;
  }
  console.log(totalLine(total));
  return total.failed === 0 ? 0 : 1;
}

function splitAtBarriers(stages: readonly Stage[]): readonly (readonly Stage[])[] {
  const starts = [0, ...stages.flatMap(({ isBarrier }, index) => (isBarrier === true ? [index] : []))];
  return starts.map((start, index) => stages.slice(start, starts[index + 1]));
}

async function runInOrder(stages: readonly Stage[], selection: Selection): Promise<Tally> {
  let total = emptyTally;
  for (const stage of stages) total = add(total, await runStage(stage, selection));
  return total;
}

function select(stages: readonly Stage[], { only, filter }: Selection): readonly Stage[] {
  return stages
    .filter((stage) => only.length === 0 || only.includes(stage.name))
    .filter((stage) => filter === undefined || stage.filter !== undefined);
}

async function runStage(stage: Stage, { filter }: Selection): Promise<Tally> {
  if (stage.needs !== undefined && !isPresent(stage.needs)) return withoutTool(stage, stage.needs);
  const startedMs = performance.now();
  const { name, env, secondsMax = secondsMaxDefault } = stage;
  const ended = await spawnStage(commandOf(stage, filter), { name, env, secondsMax, isLive: false });
  const tally = stage.count(ended, filter !== undefined);
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  // With a filter, most stages match no test, which is not a failure.
  const isEmptyByFilter = filter !== undefined && ended.exitCode === 0 && tally.passed === 0;
  const shown = isEmptyByFilter ? emptyTally : tally;
  if (shown.failed > 0) console.log(`${ended.output.trimEnd()}\n`);
  console.log(`${name.padEnd(20)} ${seconds.padStart(6)} s  ${totalLine(shown)}`);
  if (stage.partlyNeeds === undefined || isPresent(stage.partlyNeeds)) return shown;
  return add(shown, withoutTool({ ...stage, name: `${name} (part)` }, stage.partlyNeeds));
}

function commandOf(stage: Stage, filter: string | undefined): readonly [string, ...string[]] {
  return filter === undefined ? stage.command : [...stage.command, ...(stage.filter?.(filter) ?? [])];
}

function withoutTool({ name }: Stage, tool: keyof typeof optionalTools): Tally {
  const isAllowed = process.env['MILLRACE_MAY_SKIP']?.split(',').includes(tool) === true;
  const mayNotSkip = process.env['MILLRACE_NO_SKIP'] === '1' && !isAllowed;
  console.log(`${name.padEnd(20)} ${mayNotSkip ? 'FAILED' : 'skipped'}: ${tool} is missing (${optionalTools[tool].install})`);
  return mayNotSkip ? oneFailed : oneSkipped;
}
