// Builds the TypeScript source that `millrace schema types` prints. typescript.ts and json-schema-types.ts walk a schema, and use
// these helpers to write its types as text.

/** Built-in types that the generated code uses. */
const reservedNames = ['Uint8Array'];

export interface Property {
  readonly name: string;
  readonly type: string;
  readonly isOptional?: boolean;
  readonly doc?: unknown;
}

/**
 * The named types of a generated TypeScript module. Every name and text from a schema is escaped, so a schema cannot add code.
 */
export class Declarations {
  readonly #names = new Map<unknown, string>();
  readonly #texts = new Map<string, string>();

  /** Declares `source` unless that has been done, and returns its name. `typeOf` may refer to it. */
  declare(source: unknown, fullName: string, typeOf: () => string, doc?: unknown): string {
    const known = this.#names.get(source);
    if (known !== undefined) return known;
    const name = this.#freeName(fullName);
    this.#names.set(source, name);
    this.#texts.set(name, '');
    this.#texts.set(name, `${comment(doc)}export type ${name} = ${typeOf()};\n`);
    return name;
  }

  toString(): string {
    return [...this.#texts.values()].join('\n');
  }

  /** Prefers the last part of a dotted name, then all of it. */
  #freeName(fullName: string): string {
    const isFree = (name: string) => !this.#texts.has(name) && !reservedNames.includes(name);
    const short = identifier(fullName.slice(fullName.lastIndexOf('.') + 1));
    let name = isFree(short) ? short : identifier(fullName);
    for (let number = 2; !isFree(name); number++) name = `${short}${number}`;
    return name;
  }
}

function identifier(text: string): string {
  const name = text
    .split(/[^A-Za-z0-9]+/)
    .map((word) => word.charAt(0).toUpperCase() + word.slice(1))
    .join('');
  return /^[A-Z]/.test(name) ? name : `Type${name}`;
}

export function comment(doc: unknown): string {
  return typeof doc === 'string'
    ? `/** ${doc
        .replace(/[\s\p{Cc}]+/gu, ' ')
        .replaceAll('*/', '*\\/')
        .trim()} */\n`
    : '';
}

export const literal = (value: unknown) => JSON.stringify(value);
export const propertyName = (name: string) => (/^[A-Za-z_$][\w$]*$/.test(name) ? name : literal(name));
export const unionOf = (types: readonly string[]) => [...new Set(types)].join(' | ') || 'never';
export const parenthesized = (type: string) => (/ [|&] /.test(type) ? `(${type})` : type);
export const arrayOf = (type: string) => `${parenthesized(type)}[]`;
export const mapOf = (type: string) => `{ [key: string]: ${type} }`;

/** `otherType` is the type of any further properties. */
export function objectOf(properties: readonly Property[], otherType?: string): string {
  if (properties.length === 0) return mapOf(otherType ?? 'never');
  const lines = properties.map(
    ({ name, type, isOptional, doc }) => `${comment(doc)}${propertyName(name)}${isOptional ? '?' : ''}: ${type};`,
  );
  if (otherType !== undefined) lines.push(`[key: string]: ${otherType};`);
  return `{\n  ${lines.join('\n').replaceAll('\n', '\n  ')}\n}`;
}
