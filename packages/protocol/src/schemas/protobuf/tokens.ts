import { concatBytes } from '@millrace/common/bytes';
import { invalidSchema } from '../source.js';
import { integerOf, quote, textOf, unquote } from './literals.js';

const ignored = /\s+|\/\/[^\n]*|\/\*[\s\S]*?\*\//y;
/** A name with its dots, a number, a string in either kind of quotes, or any other character. */
const token = /\.?[A-Za-z_][\w.]*|\.?\d(?:[eE][+-]|[\w.])*|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|[\s\S]/y;

/** The tokens of a .proto file. */
export class Tokens {
  readonly #text: string;
  #position = 0;
  #next = '';

  constructor(text: string) {
    this.#text = text;
    this.#take();
  }

  /** Empty at the end of the text. */
  get next(): string {
    return this.#next;
  }

  get isAtString(): boolean {
    return this.#next.length > 1 && /^["']/.test(this.#next);
  }

  accept(text: string): boolean {
    const isNext = this.#next === text;
    if (isNext) this.#take();
    return isNext;
  }

  expect(text: string): void {
    if (!this.accept(text)) throw this.expected(`"${text}"`);
  }

  name(): string {
    if (!/^\.?[A-Za-z_]/.test(this.#next)) throw this.expected('a name');
    return this.#take();
  }

  integer(): number {
    const value = integerOf((this.accept('-') ? '-' : '') + this.#next);
    if (value === undefined || BigInt.asIntN(32, value) !== value) throw this.expected('a 32-bit integer');
    this.#take();
    return Number(value);
  }

  string(): string {
    return textOf(this.#adjacentStrings());
  }

  literal(): string {
    if (this.isAtString) return quote(this.#adjacentStrings());
    const sign = !this.accept('+') && this.accept('-') ? '-' : '';
    if (!/^\.?\w/.test(this.#next)) throw this.expected('a value');
    return sign + this.#take();
  }

  commaSeparated<T>(item: () => T): T[] {
    const items = [item()];
    while (this.accept(',')) items.push(item());
    return items;
  }

  expected(what: string): Error {
    return this.invalid(`expected ${what}, but found ${this.#next === '' ? 'the end' : `"${this.#next}"`}`);
  }

  invalid(reason: string): Error {
    return invalidSchema(`line ${this.#text.slice(0, this.#position).split('\n').length}: ${reason}`);
  }

  #adjacentStrings(): Uint8Array {
    if (!this.isAtString) throw this.expected('a string');
    const parts: Uint8Array[] = [];
    while (this.isAtString) parts.push(unquote(this.#take()));
    return concatBytes(parts);
  }

  #take(): string {
    const taken = this.#next;
    ignored.lastIndex = this.#position;
    while (ignored.test(this.#text)) this.#position = ignored.lastIndex;
    token.lastIndex = this.#position;
    this.#next = token.exec(this.#text)?.[0] ?? '';
    this.#position += this.#next.length;
    return taken;
  }
}
