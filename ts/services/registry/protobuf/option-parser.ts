import type { Budget } from '../limits.js';
import type { Option } from './descriptor.js';
import type { Tokens } from './tokens.js';

export class OptionParser {
  readonly #tokens: Tokens;
  readonly #budget: Budget;

  constructor(tokens: Tokens, budget: Budget) {
    this.#tokens = tokens;
    this.#budget = budget;
  }

  /** The options in brackets after a field, if it has any. */
  bracketed(): Option[] {
    if (!this.#tokens.accept('[')) return [];
    const options = this.#tokens.commaSeparated(() => this.assignment());
    this.#tokens.expect(']');
    return options;
  }

  /** `a.b = 1` gives the same result as `a = { b: 1 }`. */
  assignment(): Option {
    const parts = [this.#namePart()];
    while (!this.#tokens.accept('=')) parts.push(this.#namePart());
    const path = parts.flat();
    const from = (index: number): Option => ({
      name: path[index] ?? '',
      value: index === path.length - 1 ? this.#value() : [this.#budget.nested(() => from(index + 1))],
    });
    return from(0);
  }

  #namePart(): string[] {
    this.#tokens.accept('.');
    return this.#tokens.accept('(') ? [this.#extensionName(')')] : this.#tokens.name().split('.').filter(Boolean);
  }

  #extensionName(end: string): string {
    const name = this.#tokens.name();
    this.#tokens.expect(end);
    return `(${name})`;
  }

  #value(): Option['value'] {
    if (!this.#tokens.accept('{')) return this.#tokens.literal();
    const fields: Option[][] = [];
    while (!this.#tokens.accept('}')) {
      fields.push(this.#budget.nested(() => this.#field()));
      if (!this.#tokens.accept(',')) this.#tokens.accept(';');
    }
    return fields.flat();
  }

  /** A list gives one option for each item. */
  #field(): Option[] {
    const tokens = this.#tokens;
    const name = tokens.accept('[') ? this.#extensionName(']') : tokens.name();
    tokens.accept(':');
    if (!tokens.accept('[')) return [{ name, value: this.#value() }];
    const values = tokens.next === ']' ? [] : tokens.commaSeparated(() => this.#value());
    tokens.expect(']');
    this.#budget.spend(values.length * name.length);
    return values.map((value) => ({ name, value }));
  }
}
