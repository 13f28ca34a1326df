import type { Choose } from '../../support/registry/choices.js';

interface Generated {
  readonly type: unknown;
  /** A valid default, if one is known. */
  readonly value?: unknown;
}

const primitives = Object.entries({
  null: null,
  boolean: true,
  int: 1,
  long: 2,
  float: 1.5,
  double: 2.5,
  bytes: 'b',
  string: 's',
});
const leaves = ['primitive', 'primitive', 'primitive', 'logical', 'enum', 'fixed', 'reference'] as const;
const containers = ['record', 'record', 'union', 'union', 'array', 'map'] as const;

/**
 * Covers every kind of type, with namespaces, aliases, defaults and recursion. Some results are invalid, such as a union with
 * duplicates.
 */
export class RandomAvro {
  readonly #choose: Choose;
  readonly #defined: string[] = [];

  constructor(choose: Choose) {
    this.#choose = choose;
  }

  /** `place` grows by one letter for each level of nesting. */
  generate(place = 'T'): Generated {
    const kinds = [...(place.length > 1 ? leaves : []), ...(place.length < 4 ? containers : [])];
    switch (this.#choose(place, kinds)) {
      case 'record':
        return this.#record(place);
      case 'union':
        return this.#union(place);
      case 'enum':
        return this.#enum(place);
      case 'array':
        return { type: { items: this.generate(`${place}a`).type, type: 'array' }, value: [] };
      case 'map':
        return { type: { type: 'map', values: this.generate(`${place}a`).type }, value: {} };
      case 'fixed':
        return { type: { type: 'fixed', ...this.#names(place), size: this.#choose(`${place} size`, [1, 2]) } };
      case 'logical':
        return {
          type: { type: 'long', logicalType: this.#choose(`${place} unit`, ['timestamp-millis', 'time-micros']) },
          value: 0,
        };
      case 'reference':
        return { type: this.#choose(`${place} target`, this.#defined) ?? 'int' };
      case 'primitive': {
        const [type, value] = this.#choose(`${place} primitive`, primitives);
        return { type, value };
      }
    }
  }

  #record(place: string): Generated {
    const names = this.#names(place);
    const fields = this.#some(place).map((letter) => {
      const { type, value } = this.generate(place + letter);
      const choose = <T>(what: string, options: readonly T[]) => this.#choose(`${place}${letter} field ${what}`, options);
      const name = choose('name', [letter, letter, `${letter}2`]);
      const other = name === letter ? `${letter}2` : letter;
      const aliases = choose('aliases', place === 'Ta' ? [[], [other], ['a2']] : [[], [other]]);
      return { type, name, aliases, default: choose('default', [value, undefined]) };
    });
    return { type: { fields, type: 'record', ...names } };
  }

  #union(place: string): Generated {
    const branches = this.#some(place).map((letter) => this.generate(place + letter));
    return { type: branches.flatMap(({ type }) => type), value: this.#choose(`${place} branch`, branches)?.value };
  }

  #enum(place: string): Generated {
    const symbols = ['z', ...this.#some(place)];
    return {
      type: { type: 'enum', ...this.#names(place), symbols, default: this.#choose(`${place} default`, ['z', undefined]) },
      value: 'z',
    };
  }

  #names(place: string): object {
    const name = this.#choose(`${place} name`, [place, place, `${place}2`]);
    const namespace = this.#choose(`${place} namespace`, ['x', 'x', 'y']);
    this.#defined.push(`${namespace}.${name}`);
    const aliases = this.#choose(`${place} aliases`, [[], [place], [`x.${place}2`]]);
    return place.endsWith('b') ? { name: `${namespace}.${name}`, aliases } : { name, namespace, aliases };
  }

  #some(place: string): string[] {
    return ['a', 'b', 'c', 'd'].filter((letter) => this.#choose(`${place} has ${letter}`, [true, true, false]));
  }
}
