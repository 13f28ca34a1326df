// Parses and validates the JSON bodies of REST requests. Errors are returned as messages for the client.

import { isObject } from '@millrace/common/json';
import { failed, ok, type Result } from '@millrace/common/result';
import type { HttpRequest } from './message.js';

export type Fields = Readonly<Record<string, unknown>>;

/** Parses the body as a JSON object. Returns an error message on failure. */
export function jsonBody(request: HttpRequest): Result<Fields, string> {
  // A cross-site form cannot send this content type, so a forged submission is rejected before it is parsed.
  if (mediaTypeOf(request) !== 'application/json') return failed('the body must be JSON, with content-type: application/json');
  return jsonObjectOf(request.body);
}

export function mediaTypeOf({ header }: HttpRequest): string {
  return header('content-type').split(';')[0]?.trim().toLowerCase() ?? '';
}

export function jsonObjectOf(body: Uint8Array): Result<Fields, string> {
  try {
    const value: unknown = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body));
    return isObject(value) ? ok(value) : failed('the body must be a JSON object');
  } catch {
    return failed('the body is not valid JSON');
  }
}

type Check<T> = (value: unknown) => value is T;
type Checks = Readonly<Record<string, Check<unknown>>>;
type Checked<C extends Checks> = { readonly [K in keyof C]: C[K] extends Check<infer T> ? T : never };

/** Parses the body as a JSON object with these fields and no others. Returns an error message on failure. */
export function checkedBody<C extends Checks>(request: HttpRequest, checks: C): Result<Checked<C>, string> {
  const body = jsonBody(request);
  if (!body.ok) return body;
  const problem = fieldProblem(body.value, checks);
  return problem === undefined ? ok(body.value as Checked<C>) : failed(problem);
}

function fieldProblem(fields: Fields, checks: Checks): string | undefined {
  const unknown = unknownField(fields, Object.keys(checks));
  if (unknown !== undefined) return `unknown field ${unknown}`;
  const [invalid] = Object.entries(checks).find(([name, check]) => !check(fields[name])) ?? [];
  return invalid && `${invalid} is missing or invalid; /openapi.json describes the body`;
}

/** A check for an object with these fields. */
function isObjectOf<C extends Checks>(checks: C): Check<Checked<C>> {
  return (value): value is Checked<C> => isObject(value) && fieldProblem(value, checks) === undefined;
}

/** A check for an array of objects with these fields. */
export function isListOf<C extends Checks>(checks: C): Check<readonly Checked<C>[]> {
  return (value): value is Checked<C>[] => Array.isArray(value) && value.every(isObjectOf(checks));
}

export function optional<T>(check: Check<T>): Check<T | undefined> {
  return (value): value is T | undefined => value === undefined || check(value);
}

export function isText(value: unknown): value is string {
  return typeof value === 'string';
}

/** Returns the name of the first field that is not in `known`. */
export function unknownField(fields: Fields, known: readonly string[]): string | undefined {
  return Object.keys(fields).find((name) => !known.includes(name));
}

export function isNonNegativeInteger(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;
}

/** Whether the value is an optional boolean. An absent flag means false. */
export function isFlag(value: unknown): value is boolean | undefined {
  return value === undefined || typeof value === 'boolean';
}
