import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { Ajv } from 'ajv';
import { type Results, serializeResults } from './results.js';

/** Validates a value against the results schema. Returns an error message, or `undefined` if it is valid. */
export type ResultsValidator = (value: unknown) => string | undefined;

export function createValidator(schemaFile: string): ResultsValidator {
  const ajv = new Ajv({ allErrors: false });
  const validate = ajv.compile(JSON.parse(readFileSync(schemaFile, 'utf8')));
  return (value) => (validate(value) ? undefined : ajv.errorsText(validate.errors, { dataVar: 'results' }));
}

/** Reads a results file. Returns an error message if it is missing or invalid. */
export function readResults(file: string, check: ResultsValidator): Results | string {
  try {
    const value: unknown = JSON.parse(readFileSync(file, 'utf8'));
    const schemaError = check(value);
    return schemaError === undefined ? (value as Results) : `${file} is not a valid benchmark results file: ${schemaError}`;
  } catch (error) {
    return `cannot read ${file}: ${error instanceof Error ? error.message : String(error)}`;
  }
}

/**
 * Writes the results even if they violate the schema, so that an hour of measuring is not lost. Returns the violation, if
 * any.
 */
export function writeResults(file: string, results: Results, check: ResultsValidator): string | undefined {
  const text = serializeResults(results);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
  // Validate what a reader will see: JSON turns NaN into null.
  return check(JSON.parse(text));
}
