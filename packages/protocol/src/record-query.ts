// The language of a search. A node evaluates it on stored records, and the console on live ones.
//
//   key=ann  key=user:*  key.hex=00ff   the key's bytes, or their start; a record needs to match only one of these
//   header.trace=abc                    a header with exactly this name and value
//   value.customer.id=42                a field of the decoded value; also with <, <=, > and >=
//   word  key:word  value:word          text that the record, or that part of it, contains in any spelling; also header:word
//
// A record must match all terms. A term with a leading "-", or with != for =, excludes records.
// Text in double quotes is read like a JSON string.
//
// Text is compared after it has been *folded*: converted to lower case, with its accents composed (search-text.ts). A *run* is a
// piece of a term's text that is plain ASCII, such as `timeout` in the term `timeout!`. Every match contains it in some spelling,
// so a node can rule out most records by scanning their bytes for the run.

import { tryParseJson } from '@millrace/common/json';
import { composed, escapeLevelsMax, folded, plainRun, unescaped } from './search-text.js';

export interface QueriedRecord {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly { readonly name: string; readonly value: Uint8Array | null }[];
}

type Part = 'key' | 'value';
type Place = Part | 'header' | 'any';
type Operator = '=' | '<' | '<=' | '>' | '>=';

type Condition =
  | { readonly kind: 'key'; readonly bytes: Uint8Array; readonly isPrefix: boolean }
  | { readonly kind: 'header'; readonly name: string; readonly value: Uint8Array }
  /** `run` is a `plainRun` that every matching value contains. */
  | {
      readonly kind: 'field';
      readonly run: string;
      readonly path: readonly string[];
      readonly operator: Operator;
      readonly text: string;
    }
  /** `text` is folded. */
  | { readonly kind: 'text'; readonly place: Place; readonly text: string };

type Term = Condition & { readonly isExcluded: boolean };

/** Decodes the keys and values that carry a schema ID. */
export interface QueryDecoder {
  /** Returns the part as JSON text, or `undefined` if it has no schema that decodes it. */
  textOf(record: QueriedRecord, part: Part): string | undefined;
  /** Called when a term needs a field of a value that cannot be decoded, or text that is beyond the limits of decoding. */
  onUndecoded?(): void;
}

export interface RecordQuery {
  readonly isEmpty: boolean;
  /** The terms other than the keys to select. */
  readonly conditionsCount: number;
  /** The keys to select, in the form of a subscription's filter. `undefined` selects every key. */
  readonly keys: { readonly keys: readonly Uint8Array[]; readonly keyPrefixes: readonly Uint8Array[] } | undefined;
  /**
   * A `plainRun` that every match contains. It is tested first, so a record without it is not reported as undecoded because of
   * another term. If `isField`, that holds only for values that start with "{".
   */
  readonly required: { readonly run: string; readonly isField: boolean } | undefined;
  matches(record: QueriedRecord, decoder?: QueryDecoder): boolean;
}

/** A larger value is searched only as it is written, because parsing it can take a hundred times its size in memory. */
export const decodedSizeMax = 2 << 20;
/** How many strings in one value are parsed as JSON. */
const nestedCountMax = 256;

const openingBrace = 0x7b;

const encoder = new TextEncoder();
const textDecoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Any text is a query, because the console evaluates one while it is being typed. */
export function parseQuery(query: string): RecordQuery {
  const terms = parseTerms(query);
  const keyTerms = terms.flatMap((term) => (term.kind === 'key' && !term.isExcluded ? [term] : []));
  const others = terms.filter(({ kind, isExcluded }) => kind !== 'key' || isExcluded);
  const [first] = others.sort((a, b) => requiredRun(b).length - requiredRun(a).length);
  const bytesOf = (isPrefix: boolean) => keyTerms.filter((term) => term.isPrefix === isPrefix).map(({ bytes }) => bytes);
  return {
    isEmpty: terms.length === 0,
    conditionsCount: others.length,
    keys: keyTerms.length === 0 ? undefined : { keys: bytesOf(false), keyPrefixes: bytesOf(true) },
    required: first && requiredRun(first) !== '' ? { run: requiredRun(first), isField: first.kind === 'field' } : undefined,
    matches: (record, decoder) => {
      const tested = new TestedRecord(record, decoder);
      if (keyTerms.length > 0 && !keyTerms.some((term) => tested.meets(term))) return false;
      return others.every((term) => tested.meets(term) !== term.isExcluded);
    },
  };
}

function requiredRun(term: Term): string {
  if (term.isExcluded || term.kind === 'key') return '';
  if (term.kind === 'field') return term.run;
  return plainRun(term.kind === 'text' ? term.text : folded(textOf(term.value)));
}

/** Writes a key, name or value so that a query reads it back unchanged. */
export const quoted = (text: string) => (/^[\w:/@.-]+$/.test(text) ? text : JSON.stringify(text));

/** The term that selects exactly this key. */
export function keyTerm(key: Uint8Array): string {
  const text = textDecoder.decode(key);
  if (!text.includes('\ufffd')) return `key=${quoted(text)}`;
  return `key.hex=${Array.from(key, (byte) => byte.toString(16).padStart(2, '0')).join('')}`;
}

export const queryLengthMax = 4096;

/** A run of text without spaces, apart from those in quotes. */
const wordPattern = /(?:"(?:[^"\\]|\\.?)*"?|[^\s"])+/g;
/** The start of a term, before the text that it compares. */
const headPattern =
  /^-?(?:key\.hex=(?<hex>(?:[\da-f]{2})+)$|(?<key>key!?=)|header\.(?<header>(?:"(?:[^"\\]|\\.)*"|[^"=!])+)!?=|value\.(?<path>(?:"(?:[^"\\]|\\.)*"|[^"=<>!])+)(?<operator>[<>=]=?|!=)|(?<place>key|value|header):)?/i;

export function parseTerms(query: string): readonly Term[] {
  const words: string[] = [];
  for (const word of query.match(wordPattern) ?? []) {
    // The operator after a field may have spaces around it.
    const previous = words.at(-1) ?? '';
    const continues = /^-?value\./i.test(previous) && (/^(?:[<>=]|!=)/.test(word) || /^[^<>=]*[<>=]=?$/.test(previous));
    words.push(continues ? `${words.pop()}${word}` : word);
  }
  return words.flatMap((word) => {
    const { 0: head, groups = {} } = headPattern.exec(word) as RegExpExecArray;
    const condition = conditionOf(groups, word.slice(head.length));
    return condition === undefined ? [] : [{ ...condition, isExcluded: head.startsWith('-') !== head.endsWith('!=') }];
  });
}

/** Returns `undefined` for a term that has no text yet. */
function conditionOf(groups: Readonly<Record<string, string | undefined>>, rest: string): Condition | undefined {
  const { hex, key, header, path, operator = '', place = 'any' } = groups;
  const [, inQuotes, star] = /^("(?:[^"\\]|\\.)*"?)(\*?)$/.exec(rest) ?? [];
  const bare = inQuotes === undefined ? rest : '';
  if (hex !== undefined)
    return { kind: 'key', bytes: Uint8Array.from(hex.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16)), isPrefix: false };
  const text = inQuotes === undefined ? bare : unquoted(inQuotes);
  if (inQuotes === undefined && text === '') return undefined;
  if (key !== undefined) {
    const hasStar = bare.endsWith('*');
    return { kind: 'key', bytes: encoder.encode(hasStar ? text.slice(0, -1) : text), isPrefix: hasStar || star === '*' };
  }
  if (header !== undefined) return { kind: 'header', name: unquoted(header), value: encoder.encode(text) };
  if (path === undefined)
    return text === '' ? undefined : { kind: 'text', place: place.toLowerCase() as Place, text: folded(text) };
  const names = path.match(/"(?:[^"\\]|\\.?)*"?|[^."]+/g) ?? [];
  const comparison = /^[<>]/.test(operator) ? (operator as Operator) : '=';
  // A number has spellings that share no text, such as 100 and 1e2.
  const run = comparison === '=' && Number.isNaN(numberOf(text)) ? plainRun(folded(text)) : '';
  return { kind: 'field', run, path: names.map(unquoted).map(composed), operator: comparison, text: composed(text) };
}

function unquoted(text: string): string {
  return text.startsWith('"') ? String(tryParseJson(text) ?? text.replace(/^"|"$/g, '')) : text;
}

/** A record under test. Each part is decoded once, when a condition first needs it. */
class TestedRecord {
  readonly #record: QueriedRecord;
  readonly #decoder: QueryDecoder | undefined;
  readonly #texts: { [P in Part]?: string } = {};
  readonly #spellings: { [P in Place]?: readonly string[] } = {};
  #nested: Map<string, unknown> | undefined;
  #parsed: { readonly value: unknown } | undefined;

  constructor(record: QueriedRecord, decoder: QueryDecoder | undefined) {
    this.#record = record;
    this.#decoder = decoder;
  }

  meets(condition: Condition): boolean {
    const { key, headers } = this.#record;
    switch (condition.kind) {
      case 'key':
        return hasBytes(key, condition.bytes, condition.isPrefix);
      case 'header':
        return headers.some(({ name, value }) => name === condition.name && hasBytes(value, condition.value));
      case 'field':
        if (condition.run !== '' && this.#record.value?.[0] === openingBrace && !this.#includes('value', condition.run))
          return false;
        return this.#fieldsAt(condition.path).some((field) => compare(field, condition.operator, condition.text));
      case 'text':
        return this.#includes(condition.place, condition.text);
    }
  }

  #includes(place: Place, text: string): boolean {
    if (place === 'any') return this.#includes('value', text) || this.#includes('key', text) || this.#includes('header', text);
    // Each header is searched as "name=value", so a term can match the name, the value or both.
    this.#spellings[place] ??= this.#spellingsOf(
      place === 'header' ? this.#record.headers.map(({ name, value }) => `${name}=${textOf(value)}`) : [this.#text(place)],
    );
    return this.#spellings[place].some((spelling) => spelling.includes(text));
  }

  /** Folds each text as it is written, because a backslash need not start an escape, and again after each level of escapes. */
  #spellingsOf(texts: readonly string[]): readonly string[] {
    if (texts.reduce((sum, { length }) => sum + length, 0) > decodedSizeMax) {
      if (texts.some((text) => /[\\\u0080-\uffff]/.test(text))) this.#decoder?.onUndecoded?.();
      return texts.map((text) => text.toLowerCase());
    }
    const spellings: string[] = [];
    for (let text of texts) {
      for (let level = 0; level <= escapeLevelsMax; level++) {
        spellings.push(folded(text));
        const { length } = text;
        text = unescaped(text);
        if (text.length === length) break;
        if (level === escapeLevelsMax) this.#decoder?.onUndecoded?.();
      }
    }
    return spellings;
  }

  #text(part: Part): string {
    this.#texts[part] ??= this.#decoder?.textOf(this.#record, part) ?? textOf(this.#record[part]);
    return this.#texts[part];
  }

  #value(): unknown {
    const { value: bytes } = this.#record;
    if (bytes === null || this.#parsed !== undefined) return this.#parsed?.value;
    const text = bytes.length > decodedSizeMax ? '' : this.#text('value');
    const value = text.length <= decodedSizeMax && startOfFields.test(text) ? parseExactly(text) : undefined;
    if (value === undefined) this.#decoder?.onUndecoded?.();
    this.#parsed = { value };
    return value;
  }

  /** The values at a path. An array stands for each of its items, unless the next name is an index. */
  #fieldsAt(path: readonly string[]): readonly unknown[] {
    let values = [this.#value()];
    for (let depth = 0; depth <= path.length && values.length > 0; depth++) {
      const name = path[depth];
      const found: unknown[] = [];
      // The loop also visits the values that it appends.
      for (const value of values) {
        if (Array.isArray(value) && !/^\d+$/.test(name ?? '')) for (const item of value) values.push(item);
        else if (name === undefined) found.push(value);
        else if (typeof value === 'string') values.push(this.#parseNested(value));
        else found.push(fieldOf(value, name));
      }
      values = found.filter((value) => value !== undefined);
    }
    return values;
  }

  /** Parses JSON inside a string. */
  #parseNested(text: string): unknown {
    if (!startOfFields.test(text)) return undefined;
    this.#nested ??= new Map();
    if (!this.#nested.has(text) && this.#nested.size < nestedCountMax) this.#nested.set(text, parseExactly(text));
    if (!this.#nested.has(text)) this.#decoder?.onUndecoded?.();
    return this.#nested.get(text);
  }
}

/** A failed parse is slow, so text that has no fields is not parsed at all. */
const startOfFields = /^\s*"?[[{]/;

/** Trimming removes a byte order mark. */
const parseExactly = (json: string) => tryParseJson(withExactIntegers(json.trimStart()));

function hasBytes(actual: Uint8Array | null, wanted: Uint8Array, isPrefix = false): boolean {
  return (
    actual !== null && (isPrefix || actual.length === wanted.length) && wanted.every((byte, index) => actual[index] === byte)
  );
}

function textOf(bytes: Uint8Array | null): string {
  return bytes === null ? '' : textDecoder.decode(bytes);
}

/** Puts quotes around integers that parsing could round, so that neighbouring 64-bit IDs stay distinct. */
function withExactIntegers(json: string): string {
  if (!/\d{16}/.test(json)) return json;
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"?|-?\d[\d.eE+-]*/g, (token) => (/^-?\d{16,}$/.test(token) ? `"${token}"` : token));
}

function fieldOf(parent: unknown, name: string): unknown {
  if (typeof parent !== 'object' || parent === null) return undefined;
  if (Object.hasOwn(parent, name)) return Reflect.get(parent, name);
  const spelled = Array.isArray(parent) ? undefined : Object.keys(parent).find((each) => composed(each) === name);
  return spelled === undefined ? undefined : Reflect.get(parent, spelled);
}

/** Numbers are ordered by their value, also if they are written as strings. Other text is ordered by its code units. */
function compare(field: unknown, operator: Operator, text: string): boolean {
  if (typeof field === 'object' && field !== null) return false;
  if (operator === '=') return composed(String(field)) === text || (typeof field === 'number' && field === numberOf(text));
  const isNumeric = !Number.isNaN(numberOf(text));
  if (typeof field !== 'string' && !(isNumeric && typeof field === 'number')) return false;
  const [left, right] = isNumeric ? [exactNumberOf(String(field)), exactNumberOf(text)] : [composed(String(field)), text];
  if (operator.includes('<')) return operator === '<' ? left < right : left <= right;
  return operator === '>' ? left > right : left >= right;
}

function exactNumberOf(text: string): number | bigint {
  return /^-?\d{16,40}$/.test(text) ? BigInt(text) : numberOf(text);
}

function numberOf(text: string): number {
  return text.trim() === '' ? Number.NaN : Number(text);
}
