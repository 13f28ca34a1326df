// JSON as schemas need it. JSON.parse would round a default such as 9223372036854775807, reorder keys that look like integers,
// and nest without limit. Objects are Maps here, so `__proto__` is a key like any other.

import { invalidSchema, type SchemaBudget } from './source.js';

export class JsonNumber {
  readonly text: string;
  readonly value: number;

  constructor(text: string) {
    this.text = text;
    this.value = Number(text);
  }
}

export type Json = null | boolean | string | JsonNumber | Json[] | JsonObject;
export type JsonObject = Map<string, Json>;

export function parseJson(text: string, budget: SchemaBudget): Json {
  budget.spend(text.length);
  return new JsonParser(text, budget).document();
}

export function printJson(value: Json, order: 'as-written' | 'sorted' = 'as-written'): string {
  if (value instanceof JsonNumber) return value.text;
  if (Array.isArray(value)) return `[${value.map((each) => printJson(each, order)).join()}]`;
  if (!(value instanceof Map)) return JSON.stringify(value);
  const entries = order === 'sorted' ? sortedEntries(value) : [...value];
  return `{${entries.map(([key, each]) => `${JSON.stringify(key)}:${printJson(each, order)}`).join()}}`;
}

/** The value that JSON.parse would give, except that an integer beyond 2^53 is a string of its digits. */
export function plainJson(value: Json | undefined): unknown {
  if (value instanceof JsonNumber)
    return Number.isSafeInteger(value.value) || /[.e]/i.test(value.text) ? value.value : value.text;
  if (value instanceof Map) return Object.fromEntries([...value].map(([key, each]) => [key, plainJson(each)]));
  return Array.isArray(value) ? value.map(plainJson) : value;
}

export function sortedEntries(object: JsonObject): [string, Json][] {
  return [...object].sort(([left], [right]) => (left < right ? -1 : 1));
}

export function isStringList(value: Json | undefined): value is string[] {
  return Array.isArray(value) && value.every((each) => typeof each === 'string');
}

const space = /[ \t\r\n]*/y;
const string = /"[^"\\]*(?:\\.[^"\\]*)*"/y;
const number = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;

class JsonParser {
  readonly #text: string;
  readonly #budget: SchemaBudget;
  #position = 0;

  constructor(text: string, budget: SchemaBudget) {
    this.#text = text;
    this.#budget = budget;
  }

  document(): Json {
    const value = this.#value();
    this.#skipSpace();
    if (this.#position < this.#text.length) throw this.#expected('the end');
    return value;
  }

  #value(): Json {
    if (this.#accept('{')) return new Map(this.#list('}', () => this.#entry()));
    if (this.#text[this.#position] === '"') return this.#string();
    if (this.#accept('[')) return this.#list(']', () => this.#value());
    for (const literal of [true, false, null]) if (this.#accept(String(literal))) return literal;
    return new JsonNumber(this.#match(number, 'a value'));
  }

  #list<T>(end: string, item: () => T): T[] {
    return this.#budget.nested(() => {
      if (this.#accept(end)) return [];
      const items = [item()];
      while (this.#accept(',')) items.push(item());
      if (!this.#accept(end)) throw this.#expected(`"," or "${end}"`);
      return items;
    });
  }

  #entry(): [string, Json] {
    this.#skipSpace();
    const key = this.#string();
    if (!this.#accept(':')) throw this.#expected('":"');
    return [key, this.#value()];
  }

  #string(): string {
    const quoted = this.#match(string, 'a string');
    try {
      return JSON.parse(quoted);
    } catch {
      throw this.#expected('a string with valid escapes');
    }
  }

  #accept(token: string): boolean {
    this.#skipSpace();
    const isNext = this.#text.startsWith(token, this.#position);
    if (isNext) this.#position += token.length;
    return isNext;
  }

  #skipSpace(): void {
    if (this.#text.charCodeAt(this.#position) <= 32) this.#match(space, 'white space');
  }

  #match(pattern: RegExp, what: string): string {
    const start = this.#position;
    pattern.lastIndex = start;
    if (!pattern.test(this.#text)) throw this.#expected(what);
    this.#position = pattern.lastIndex;
    return this.#text.slice(start, this.#position);
  }

  #expected(what: string): Error {
    return invalidSchema(`it is not valid JSON: expected ${what} at character ${this.#position + 1}`);
  }
}
