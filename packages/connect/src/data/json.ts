// JSON that keeps every number exact and writes bytes as base64, as Kafka's JsonConverter does.

import { randomUUID } from 'node:crypto';
import { bufferOf } from '@millrace/common/bytes';
import { isRawJson, rawJsonKey, type Schema } from '../api/records.js';
import { bytesOf, isNumeric, isStruct, textOf, WideNumber } from './values.js';

/** Matches every number with many digits or a large exponent, and text inside a string that looks like one. */
const longNumber = /(^|[:,[\s])(-?\d(?:[\d.]{15,}(?:[eE][+-]?\d+)?|[\d.]{0,14}[eE][+-]?\d{3,}))(?=\s*(?:[,}\]]|$))/g;
const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"?|-?\d[\d.eE+-]*/g;
const validNumber = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
/** The integers that become bigints. The length is limited, because the time to parse a bigint is not linear. */
const longInteger = /^-?[1-9]\d{15,999}$/;
/** Marks a number that is passed through JSON.parse as a string. Input cannot imitate it, because it is random. */
const numberMark = randomUUID();
const nonFiniteNumbers: readonly unknown[] = ['NaN', 'Infinity', '-Infinity'];

/** Parses JSON. Of the numbers that a double would round, integers become bigints and the others become `WideNumber`s. */
export function parseJson(text: string): unknown {
  const marked = text.replace(longNumber, (_, before: string, token: string) => before + markIfRounded(token));
  if (marked.length === text.length) return JSON.parse(text);
  try {
    return restoreNumbers(JSON.parse(marked));
  } catch {
    // A mark inside a string is always a syntax error. If the text itself is valid, mark it again, skipping the strings.
    JSON.parse(text);
    return restoreNumbers(JSON.parse(text.replace(stringOrNumber, markIfRounded)));
  }
}

function markIfRounded(token: string): string {
  const isRounded = longInteger.test(token)
    ? !Number.isSafeInteger(Number(token))
    : validNumber.test(token) && significantDigits(token) !== significantDigits(String(Number(token)));
  return isRounded ? `"${numberMark}${token}"` : token;
}

function significantDigits(number: string): string | undefined {
  return /[1-9](?:\d*[1-9])?/.exec(number.replace(/\.|e.*/gi, ''))?.[0];
}

/** Replaces the marked strings in place, which is faster than a reviver. Every change event has such integers. */
function restoreNumbers(value: unknown): unknown {
  if (typeof value === 'string' && value.startsWith(numberMark)) {
    const token = value.slice(numberMark.length);
    return longInteger.test(token) ? BigInt(token) : new WideNumber(token);
  }
  if (Array.isArray(value)) return value.map(restoreNumbers);
  if (isStruct(value)) for (const name of Object.keys(value)) value[name] = restoreNumbers(value[name]);
  return value;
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

/**
 * Restores what JSON has no type for in a freshly parsed value, in place: bytes, NaN and the infinities. Throws at invalid
 * base64. A float or a double becomes a number, unless `keepsDigits` is set. That is for JSON Schema, whose `number` has
 * unlimited precision.
 */
export function restoreTypes(value: unknown, schema: Schema | undefined, keepsDigits = false): unknown {
  if (schema === undefined || value === null) return value;
  if (schema.type === 'bytes' && typeof value === 'string') return bytesOf(value);
  if (schema.type === 'float' || schema.type === 'double')
    return (isNumeric(value) && !keepsDigits) || nonFiniteNumbers.includes(value) ? Number(value) : value;
  if (Array.isArray(value)) return value.map((item) => restoreTypes(item, schema.items, keepsDigits));
  if (!isStruct(value)) return value;
  if (schema.type === 'map') {
    for (const name of Object.keys(value)) value[name] = restoreTypes(value[name], schema.values, keepsDigits);
  }
  for (const member of schema.fields ?? []) {
    if (Object.hasOwn(value, member.field)) value[member.field] = restoreTypes(value[member.field], member, keepsDigits);
  }
  return value;
}

/** Parses raw JSON, and returns any other value as it is. */
export function plainValue(value: unknown, schema: Schema | undefined): unknown {
  return isRawJson(value) ? restoreTypes(parseJson(textOf(value[rawJsonKey])), schema) : (value ?? null);
}
