// JSON that keeps 64-bit integers exact and writes bytes as base64, as Kafka's JsonConverter does.

import { randomUUID } from 'node:crypto';
import { isRawJson, rawJsonKey, type Schema } from '../api/records.js';
import { bufferOf, bytesOf, isStruct, textOf } from './values.js';

/** Matches every long integer value, and text inside a string that looks like one. */
const longInteger = /(^|[:,[\s])(-?[1-9]\d{15,999})(?=\s*(?:[,}\]]|$))/g;
const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"?|-?\d[\d.eE+-]*/g;
/** Marks an integer that is passed through JSON.parse as a string. Input cannot imitate it, because it is random. */
const integerMark = randomUUID();
const nonFiniteNumbers: readonly unknown[] = ['NaN', 'Infinity', '-Infinity'];

/** Parses JSON. Integers that a number cannot hold exactly become bigints. */
export function parseJson(text: string): unknown {
  const marked = text.replace(longInteger, (_, before: string, token: string) => before + markIfLarge(token));
  if (marked.length === text.length) return JSON.parse(text);
  try {
    return restoreIntegers(JSON.parse(marked));
  } catch {
    // A mark inside a string is always a syntax error. If the text itself is valid, mark it again, skipping the strings.
    JSON.parse(text);
    return restoreIntegers(JSON.parse(text.replace(stringOrNumber, markIfLarge)));
  }
}

function markIfLarge(token: string): string {
  return isLargeInteger(token) ? `"${integerMark}${token}"` : token;
}

/** Replaces the marked strings in place, which is faster than a reviver. Every change event has such integers. */
function restoreIntegers(value: unknown): unknown {
  if (typeof value === 'string') return value.startsWith(integerMark) ? BigInt(value.slice(integerMark.length)) : value;
  if (Array.isArray(value)) return value.map(restoreIntegers);
  if (isStruct(value)) for (const name of Object.keys(value)) value[name] = restoreIntegers(value[name]);
  return value;
}

function isLargeInteger(token: string): boolean {
  return /^-?\d{16,1000}$/.test(token) && !Number.isSafeInteger(Number(token));
}

export function stringifyJson(value: unknown): string {
  if (typeof value === 'bigint') return String(value);
  if (typeof value === 'number' && !Number.isFinite(value)) return `"${value}"`;
  if (Object.is(value, -0)) return '-0';
  if (typeof value !== 'object' || value === null || value instanceof Date) return JSON.stringify(value) ?? 'null';
  if (isRawJson(value)) return textOf(value[rawJsonKey]);
  if (value instanceof Uint8Array) return `"${bufferOf(value).toString('base64')}"`;
  if (Array.isArray(value)) return `[${value.map(stringifyJson).join(',')}]`;
  const members: string[] = [];
  for (const [name, member] of Object.entries(value)) {
    if (member !== undefined) members.push(`${JSON.stringify(name)}:${stringifyJson(member)}`);
  }
  return `{${members.join(',')}}`;
}

/** A string as it is, and any other value as JSON. */
export function displayText(value: unknown): string {
  return typeof value === 'string' ? value : stringifyJson(value);
}

/** Restores what JSON has no type for in a freshly parsed value, in place: bytes, NaN and the infinities. Throws at invalid base64. */
export function restoreTypes(value: unknown, schema: Schema | undefined): unknown {
  if (schema === undefined || value === null) return value;
  if (schema.type === 'bytes' && typeof value === 'string') return bytesOf(value);
  if (schema.type === 'float' || schema.type === 'double')
    return typeof value === 'bigint' || nonFiniteNumbers.includes(value) ? Number(value) : value;
  if (Array.isArray(value)) return value.map((item) => restoreTypes(item, schema.items));
  if (!isStruct(value)) return value;
  if (schema.type === 'map') {
    for (const name of Object.keys(value)) value[name] = restoreTypes(value[name], schema.values);
  }
  for (const member of schema.fields ?? []) {
    if (Object.hasOwn(value, member.field)) value[member.field] = restoreTypes(value[member.field], member);
  }
  return value;
}

/** Parses raw JSON, and returns any other value as it is. */
export function plainValue(value: unknown, schema: Schema | undefined): unknown {
  return isRawJson(value) ? restoreTypes(parseJson(textOf(value[rawJsonKey])), schema) : (value ?? null);
}
