// A recursive descent parser for the .proto files that users register as schemas. linker.ts then resolves the type names.
//
// The schema registry parses in `strict` mode. Clients parse in `lenient` mode, which also accepts groups and edition 2024,
// because their schema may come from another registry. The text is untrusted, so its length and nesting are charged to a
// `SchemaBudget`, which throws when a schema is too complex.

import type { SchemaBudget, Strictness } from '../source.js';
import {
  camelCase,
  type Declaration,
  type Enum,
  edition2023,
  enumNumberMax,
  type Field,
  type File,
  fieldNumberMax,
  kindOf,
  labels,
  type Message,
  type Method,
  type Option,
  type Range,
  type Reservations,
  type Service,
  typeNamed,
  typeNumberOf,
} from './descriptor.js';
import { floatLiteral, floatOf, integerOf, quoteBytes, textOf, unquote } from './literals.js';
import { Tokens } from './tokens.js';

/** Parses a .proto file into the descriptor that protoc would make, with type names and options not yet resolved. */
export function parseProto(text: string, strictness: Strictness, budget: SchemaBudget): File {
  budget.spend(text.length);
  return new ProtoParser(text, strictness, budget).file();
}

const edition2024 = 1001;
const labelNames = ['optional', 'required', 'repeated'] as const;

function emptyMessage(name: string): Message {
  const ranges = { extensionRange: [], reservedRange: [], reservedName: [] };
  return { name, field: [], extension: [], nestedType: [], enumType: [], oneofDecl: [], ...ranges };
}

class ProtoParser {
  readonly #tokens: Tokens;
  readonly #budget: SchemaBudget;
  readonly #isStrict: boolean;
  /** Confluent's clients expect this name. */
  readonly #file: File = {
    name: 'default',
    dependency: [],
    publicDependency: [],
    messageType: [],
    enumType: [],
    service: [],
    extension: [],
  };

  constructor(text: string, strictness: Strictness, budget: SchemaBudget) {
    this.#tokens = new Tokens(text);
    this.#budget = budget;
    this.#isStrict = strictness === 'strict';
  }

  file(): File {
    const tokens = this.#tokens;
    const file = this.#file;
    if (tokens.accept('syntax') || tokens.accept('edition')) this.#syntax();
    this.#statements(file, '', () => {
      if (tokens.accept('package')) file.package = this.#ended(tokens.name());
      else if (tokens.accept('import')) this.#import();
      else if (tokens.accept('message')) file.messageType.push(this.#message());
      else if (tokens.accept('enum')) file.enumType.push(this.#enum());
      else if (tokens.accept('service')) file.service.push(this.#service());
      else if (tokens.accept('extend')) this.#extend(file.extension, file.messageType);
      else throw tokens.expected('a declaration such as "message"');
    });
    return file;
  }

  #syntax(): void {
    this.#tokens.expect('=');
    const syntax = this.#tokens.string();
    if (syntax === '2023') Object.assign(this.#file, { syntax: 'editions', edition: edition2023 });
    else if (syntax === '2024' && !this.#isStrict) Object.assign(this.#file, { syntax: 'editions', edition: edition2024 });
    else if (syntax === 'proto3') this.#file.syntax = syntax;
    else if (syntax !== 'proto2') throw this.#tokens.invalid(`"${syntax}" is not supported; use proto2, proto3 or edition 2023`);
    this.#tokens.expect(';');
  }

  #import(): void {
    const { dependency, publicDependency } = this.#file;
    if (this.#tokens.accept('public')) publicDependency.push(dependency.length);
    else if (!this.#tokens.accept('weak') && this.#file.edition === edition2024) this.#tokens.accept('option');
    dependency.push(this.#ended(this.#tokens.string()));
  }

  #message(name = this.#tokens.name()): Message {
    const tokens = this.#tokens;
    const message = emptyMessage(name);
    this.#block(message, () => {
      if (tokens.accept('message')) message.nestedType.push(this.#message());
      else if (tokens.accept('enum')) message.enumType.push(this.#enum());
      else if (tokens.accept('extend')) this.#extend(message.extension, message.nestedType);
      else if (tokens.accept('oneof')) this.#oneof(message);
      else if (tokens.accept('reserved')) this.#reserved(message, () => this.#fieldRange());
      else if (tokens.accept('extensions')) this.#extensionRanges(message);
      else if (tokens.accept('map')) this.#map(message);
      else message.field.push(this.#labeledField(message.nestedType));
    });
    addOptionalOneofs(message);
    return message;
  }

  #oneof(message: Message): void {
    const oneof = { name: this.#tokens.name() };
    const oneofIndex = message.oneofDecl.push(oneof) - 1;
    this.#block(oneof, () => message.field.push({ ...this.#fieldOrGroup(labels.optional, message.nestedType), oneofIndex }));
  }

  #extend(extensions: Field[], types: Message[]): void {
    const extendee = this.#tokens.name();
    this.#block({ name: extendee }, () => extensions.push({ ...this.#labeledField(types), extendee }));
  }

  /** A map is a repeated message with a key and a value. */
  #map(message: Message): void {
    const tokens = this.#tokens;
    tokens.expect('<');
    if (!/^(string|bool|([su]?int|s?fixed)(32|64))$/.test(tokens.next)) throw tokens.expected('an integer type, bool or string');
    const key = { name: 'key', number: 1, label: labels.optional, ...typeNamed(tokens.name()) };
    tokens.expect(',');
    const value = { name: 'value', number: 2, label: labels.optional, ...typeNamed(tokens.name()) };
    tokens.expect('>');
    const entryName = `${camelCase(`_${tokens.next}`)}Entry`;
    message.field.push(this.#field(labels.repeated, entryName));
    const options = [{ name: 'map_entry', value: 'true' }];
    message.nestedType.push({ ...emptyMessage(entryName), field: [key, value], options, isImplicit: true });
  }

  #labeledField(types: Message[]): Field {
    const label = labelNames.find((each) => this.#tokens.accept(each));
    const { syntax } = this.#file;
    if (label === 'required' && syntax !== undefined) throw this.#tokens.invalid('only proto2 has required fields');
    const field = this.#fieldOrGroup(labels[label ?? 'optional'], types);
    return label === 'optional' && syntax === 'proto3' ? { ...field, proto3Optional: true } : field;
  }

  /** A group declares both a field and its message, which is added to `types`. */
  #fieldOrGroup(label: number, types: Message[]): Field {
    const type = this.#tokens.name();
    if (type !== 'group') return this.#field(label, type);
    if (this.#isStrict) throw this.#tokens.invalid('groups are not supported; use a nested message');
    const { name, number } = this.#numbered();
    types.push(this.#message(name));
    return { name: name.charAt(0).toLowerCase() + name.slice(1), number, label, type: typeNumberOf('group'), typeName: name };
  }

  #field(label: number, type: string): Field {
    const { name, number, options } = this.#ended(this.#numbered());
    const field: Field = { name, number, label, options: [], ...typeNamed(type) };
    for (const { name: key, value } of options) {
      if (key === 'default' && typeof value === 'string') field.defaultValue = defaultValueOf(field, value);
      else if (key === 'json_name' && typeof value === 'string') field.jsonName = textOf(unquote(value));
      else field.options?.push({ name: key, value });
    }
    return field;
  }

  #numbered() {
    const name = this.#tokens.name();
    this.#tokens.expect('=');
    return { name, number: this.#tokens.integer(), options: this.#bracketedOptions() };
  }

  #enum(): Enum {
    const declared: Enum = { name: this.#tokens.name(), value: [], reservedRange: [], reservedName: [] };
    this.#block(declared, () => {
      if (this.#tokens.accept('reserved')) this.#reserved(declared, () => this.#range(enumNumberMax));
      else declared.value.push(this.#ended(this.#numbered()));
    });
    return declared;
  }

  #reserved({ reservedName, reservedRange }: Reservations, range: () => Range): void {
    const tokens = this.#tokens;
    tokens.commaSeparated(() => {
      if (/^[-\d]/.test(tokens.next)) reservedRange.push(range());
      else reservedName.push(tokens.isAtString ? tokens.string() : tokens.name());
    });
    tokens.expect(';');
  }

  /** The options of a range matter only to compilers, which leave them out of descriptors too. */
  #extensionRanges({ extensionRange }: Message): void {
    this.#tokens.commaSeparated(() => extensionRange.push(this.#fieldRange()));
    this.#ended(this.#bracketedOptions());
  }

  #fieldRange(): Range {
    const { start, end } = this.#range(fieldNumberMax);
    return { start, end: end + 1 };
  }

  #range(max: number): Range {
    const start = this.#tokens.integer();
    if (!this.#tokens.accept('to')) return { start, end: start };
    return { start, end: this.#tokens.accept('max') ? max : this.#tokens.integer() };
  }

  #service(): Service {
    const service: Service = { name: this.#tokens.name(), method: [] };
    this.#block(service, () => service.method.push(this.#method()));
    return service;
  }

  #method(): Method {
    const tokens = this.#tokens;
    tokens.expect('rpc');
    const method: Method = { name: tokens.name(), inputType: '', outputType: '' };
    tokens.expect('(');
    if (tokens.accept('stream')) method.clientStreaming = true;
    method.inputType = tokens.name();
    for (const token of [')', 'returns', '(']) tokens.expect(token);
    if (tokens.accept('stream')) method.serverStreaming = true;
    method.outputType = tokens.name();
    tokens.expect(')');
    if (!tokens.accept(';')) this.#block(method, () => tokens.expect('}'));
    return method;
  }

  /** The options in brackets after a field, if it has any. */
  #bracketedOptions(): Option[] {
    if (!this.#tokens.accept('[')) return [];
    const options = this.#tokens.commaSeparated(() => this.#option());
    this.#tokens.expect(']');
    return options;
  }

  /** `a.b = 1` gives the same result as `a = { b: 1 }`. */
  #option(): Option {
    const parts = [this.#optionNamePart()];
    while (!this.#tokens.accept('=')) parts.push(this.#optionNamePart());
    const path = parts.flat();
    const from = (index: number): Option => ({
      name: path[index] ?? '',
      value: index === path.length - 1 ? this.#optionValue() : [this.#budget.nested(() => from(index + 1))],
    });
    return from(0);
  }

  #optionNamePart(): string[] {
    this.#tokens.accept('.');
    return this.#tokens.accept('(') ? [this.#extensionName(')')] : this.#tokens.name().split('.').filter(Boolean);
  }

  #extensionName(end: string): string {
    const name = this.#tokens.name();
    if (!this.#isStrict) while (this.#tokens.accept('/')) this.#tokens.name(); // The type URL of an Any.
    this.#tokens.expect(end);
    return `(${name})`;
  }

  #optionValue(): Option['value'] {
    if (!this.#tokens.accept('{')) return this.#tokens.literal();
    const fields: Option[][] = [];
    while (!this.#tokens.accept('}')) {
      fields.push(this.#budget.nested(() => this.#optionField()));
      if (!this.#tokens.accept(',')) this.#tokens.accept(';');
    }
    return fields.flat();
  }

  /** A list gives one option for each item. */
  #optionField(): Option[] {
    const tokens = this.#tokens;
    const name = tokens.accept('[') ? this.#extensionName(']') : tokens.name();
    tokens.accept(':');
    if (!tokens.accept('[')) return [{ name, value: this.#optionValue() }];
    const values = tokens.next === ']' ? [] : tokens.commaSeparated(() => this.#optionValue());
    tokens.expect(']');
    this.#budget.spend(values.length * name.length);
    return values.map((value) => ({ name, value }));
  }

  #block(owner: Declaration, statement: () => void): void {
    this.#tokens.expect('{');
    this.#budget.nested(() => this.#statements(owner, '}', statement));
  }

  #statements(owner: Declaration, end: string, statement: () => void): void {
    owner.options = [];
    while (!this.#tokens.accept(end)) {
      if (this.#file.edition === edition2024 && !this.#tokens.accept('export')) this.#tokens.accept('local');
      if (this.#tokens.accept('option')) owner.options.push(this.#ended(this.#option()));
      else if (!this.#tokens.accept(';')) statement();
    }
  }

  #ended<T>(parsed: T): T {
    this.#tokens.expect(';');
    return parsed;
  }
}

/** In a descriptor, each `optional` field of proto3 has a oneof of its own, after the declared ones. */
function addOptionalOneofs({ field: fields, oneofDecl }: Message): void {
  const taken = new Set([...fields, ...oneofDecl].map(({ name }) => name));
  for (const field of fields.filter(({ proto3Optional }) => proto3Optional)) {
    const usual = field.name.replace(/^_?/, '_');
    field.oneofIndex = oneofDecl.push({ name: taken.has(usual) ? `X${usual}` : usual }) - 1;
  }
}

function defaultValueOf(field: Field, literal: string): string {
  const kind = kindOf(field);
  if (kind === 'string') return textOf(unquote(literal));
  if (kind === 'bytes') return quoteBytes(unquote(literal)).slice(1, -1);
  const float = kind === 'float' || kind === 'double' ? floatOf(literal) : undefined;
  return float === undefined ? String(integerOf(literal) ?? literal) : floatLiteral(float);
}
