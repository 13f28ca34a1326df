import { parseArgs } from 'node:util';
import { runStages, type Selection } from './run-stages.js';
import type { Stage } from './stage.js';

const wrongUsage = 2;

/** Runs the stages selected by the command-line arguments and returns the exit code. */
export async function runSelected(stages: readonly Stage[], args: readonly string[]): Promise<number> {
  const selection = selectionFrom(args);
  const problem = typeof selection === 'string' ? selection : validateSelection(selection, stages);
  if (typeof selection !== 'string' && problem === undefined) return runStages(stages, selection);
  console.error(problem);
  return wrongUsage;
}

/** Parses `--only STAGE` (repeatable) and `--filter PATTERN`, for both check and test. Returns an error message on failure. */
function selectionFrom(args: readonly string[]): Selection | string {
  try {
    const { values } = parseArgs({
      args: [...args],
      options: { only: { type: 'string', multiple: true }, filter: { type: 'string' } },
    });
    return { only: values.only ?? [], filter: values.filter };
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

function validateSelection({ only }: Selection, stages: readonly Stage[]): string | undefined {
  const unknown = only.filter((name) => !stages.some((stage) => stage.name === name));
  return unknown.length === 0
    ? undefined
    : `unknown stage ${unknown.join(', ')}; expected one of ${stages.map(({ name }) => name).join(', ')}`;
}
