// Reads and writes results and baselines, and validates them against their JSON schemas.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Ajv } from 'ajv';
import { benchFolder } from '../harness/bench-folder.js';
import type { Baseline } from './baseline.js';
import { type Results, serializeResults } from './results.js';

type Kind = 'results' | 'baseline';

/** Returns a description of the first violation of the schema, or `undefined` if the value is valid. */
export function schemaErrorOf(kind: Kind, value: unknown): string | undefined {
  const ajv = new Ajv();
  const schema = JSON.parse(readFileSync(join(benchFolder, `report/${kind}.schema.json`), 'utf8'));
  return ajv.validate(schema, value) ? undefined : ajv.errorsText(ajv.errors, { dataVar: kind });
}

/** Reads a file. Returns an error message if it is missing or invalid. */
function read<Content>(kind: Kind, file: string): Content | string {
  try {
    const value: unknown = JSON.parse(readFileSync(file, 'utf8'));
    const schemaError = schemaErrorOf(kind, value);
    return schemaError === undefined ? (value as Content) : `${file} is not a valid benchmark ${kind} file: ${schemaError}`;
  } catch (error) {
    return `cannot read ${file}: ${error instanceof Error ? error.message : String(error)}`;
  }
}

export const readResults = (file: string) => read<Results>('results', file);
export const readBaseline = (file: string) => read<Baseline>('baseline', file);

/**
 * Writes the results even if they violate the schema, so that an hour of measuring is not lost. Returns the violation, if
 * any.
 */
export function writeResults(file: string, results: Results): string | undefined {
  const text = serializeResults(results);
  write(file, text);
  // Validate what a reader will see: JSON turns NaN into null.
  return schemaErrorOf('results', JSON.parse(text));
}

/** Writes one measurement per line, so that a diff shows which ones were replaced. */
export function writeBaseline(file: string, { hardware, measurements }: Baseline): void {
  const lines = measurements.map((summary) => `    ${JSON.stringify(summary)}`);
  write(file, `{\n  "hardware": ${JSON.stringify(hardware)},\n  "measurements": [\n${lines.join(',\n')}\n  ]\n}\n`);
}

function write(file: string, text: string): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
