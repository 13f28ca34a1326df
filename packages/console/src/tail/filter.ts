import type { KeyFilter } from '@millrace/client';
import type { SourceRecord } from './row.js';

// The record filter. A record matches if it contains every term, ignoring case. "two words" is one term, -word excludes
// records, and key:word, value:word and header:word search only that field.
//
// key=exact and key=prefix* compare the key's bytes, and a record needs to match only one of them. The node evaluates these too,
// so that it does not send the other records.

type SearchField = 'key' | 'value' | 'header' | 'any';

interface Term {
  readonly place: SearchField;
  /** The text to search for, in lower case. */
  readonly text: string;
  readonly isExcluded: boolean;
}

export interface Filter {
  readonly isEmpty: boolean;
  /** The part of the filter that the node can evaluate. */
  readonly keys: KeyFilter | undefined;
  matches(record: Pick<SourceRecord, 'key' | 'value' | 'headers'>): boolean;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Returns the text of a key or value that is encoded with a schema, and otherwise undefined. */
type DecodedText = (record: Pick<SourceRecord, 'key' | 'value' | 'headers'>, part: 'key' | 'value') => string | undefined;

export function parseFilter(query: string, decodedText: DecodedText = () => undefined): Filter {
  const terms = parseTerms(query);
  const keys = parseKeys(query);
  if (terms.length === 0 && keys === undefined) return { isEmpty: true, keys, matches: () => true };
  return {
    isEmpty: false,
    keys,
    matches: (record) => {
      if (keys !== undefined && !hasKey(keys, record.key)) return false;
      const texts = new RecordText(record, decodedText);
      return terms.every(({ place, text, isExcluded }) => texts.includes(place, text) !== isExcluded);
    },
  };
}

const termPattern = /key=(?:"([^"]*)"?|(\S*))|(-?)(?:(key|value|header):)?(?:"([^"]*)"?|(\S+))/gi;

interface Keys {
  readonly keys: Uint8Array[];
  readonly keyPrefixes: Uint8Array[];
}

/** In quotes, a final * is part of the key. */
function parseKeys(query: string): Keys | undefined {
  const { keys, keyPrefixes }: Keys = { keys: [], keyPrefixes: [] };
  for (const [, quoted, bare] of query.matchAll(termPattern)) {
    if (bare?.endsWith('*')) keyPrefixes.push(encoder.encode(bare.slice(0, -1)));
    else if (quoted || bare) keys.push(encoder.encode(quoted ?? bare));
  }
  return keys.length + keyPrefixes.length === 0 ? undefined : { keys, keyPrefixes };
}

function hasKey({ keys, keyPrefixes }: Keys, key: Uint8Array | null): boolean {
  if (key === null) return false;
  const isPrefix = (bytes: Uint8Array) => bytes.every((byte, index) => key[index] === byte);
  return keyPrefixes.some(isPrefix) || keys.some((bytes) => bytes.length === key.length && isPrefix(bytes));
}

export function parseTerms(query: string): readonly Term[] {
  const terms: Term[] = [];
  for (const [, , , minus, place, quoted, bare] of query.matchAll(termPattern)) {
    const text = (quoted ?? bare ?? '').toLowerCase();
    if (text === '') continue;
    terms.push({ place: (place?.toLowerCase() as SearchField | undefined) ?? 'any', text, isExcluded: minus === '-' });
  }
  return terms;
}

/** A record's searchable text, decoded lazily. */
class RecordText {
  readonly #record: Pick<SourceRecord, 'key' | 'value' | 'headers'>;
  readonly #decodedText: DecodedText;
  #key: string | undefined;
  #value: string | undefined;

  constructor(record: Pick<SourceRecord, 'key' | 'value' | 'headers'>, decodedText: DecodedText) {
    this.#record = record;
    this.#decodedText = decodedText;
  }

  includes(place: SearchField, text: string): boolean {
    if (place === 'key') return this.#keyText().includes(text);
    if (place === 'value') return this.#valueText().includes(text);
    if (place === 'header') return this.#hasHeader(text);
    return this.#valueText().includes(text) || this.#keyText().includes(text) || this.#hasHeader(text);
  }

  #keyText(): string {
    this.#key ??= this.#decodedText(this.#record, 'key')?.toLowerCase() ?? textOf(this.#record.key);
    return this.#key;
  }

  #valueText(): string {
    this.#value ??= this.#decodedText(this.#record, 'value')?.toLowerCase() ?? textOf(this.#record.value);
    return this.#value;
  }

  /** Each header is searched as "name=value", so a term can match the name, the value or both. */
  #hasHeader(text: string): boolean {
    return this.#record.headers.some(({ name, value }) => `${name.toLowerCase()}=${textOf(value)}`.includes(text));
  }
}

function textOf(bytes: Uint8Array | null): string {
  return bytes === null ? '' : decoder.decode(bytes).toLowerCase();
}
