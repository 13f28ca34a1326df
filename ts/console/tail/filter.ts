import type { SourceRecord } from './row.js';

// The record filter. A record matches if it contains every term, ignoring case. "two words" is one term, -word excludes
// records, and key:word, value:word and header:word search only that field.

type SearchField = 'key' | 'value' | 'header' | 'any';

interface Term {
  readonly place: SearchField;
  /** The text to search for, in lower case. */
  readonly text: string;
  readonly isExcluded: boolean;
}

export interface Filter {
  readonly isEmpty: boolean;
  matches(record: Pick<SourceRecord, 'key' | 'value' | 'headers'>): boolean;
}

const decoder = new TextDecoder();

/** Returns the text of a key or value that is encoded with a schema, and otherwise undefined. */
type DecodedText = (record: Pick<SourceRecord, 'key' | 'value' | 'headers'>, part: 'key' | 'value') => string | undefined;

export function parseFilter(query: string, decodedText: DecodedText = () => undefined): Filter {
  const terms = parseTerms(query);
  if (terms.length === 0) return { isEmpty: true, matches: () => true };
  return {
    isEmpty: false,
    matches: (record) => {
      const texts = new RecordText(record, decodedText);
      return terms.every(({ place, text, isExcluded }) => texts.includes(place, text) !== isExcluded);
    },
  };
}

export function parseTerms(query: string): readonly Term[] {
  const terms: Term[] = [];
  for (const match of query.matchAll(/(-?)(?:(key|value|header):)?(?:"([^"]*)"?|(\S+))/gi)) {
    const [, minus, place, quoted, bare] = match;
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
