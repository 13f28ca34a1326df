import type { Budget } from '../limits.js';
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
  type Range,
  type Reservations,
  type Service,
  typeNamed,
} from './descriptor.js';
import { floatLiteral, floatOf, integerOf, quoteBytes, unquote } from './literals.js';
import { OptionParser } from './option-parser.js';
import { Tokens } from './tokens.js';

/** Parses a .proto file into the descriptor that protoc would make, with type names and options not yet resolved. */
export function parseProto(text: string, budget: Budget): File {
  budget.spend(text.length);
  return new ProtoParser(text, budget).file();
}

const labelNames = ['optional', 'required', 'repeated'] as const;

function emptyMessage(name: string): Message {
  const ranges = { extensionRange: [], reservedRange: [], reservedName: [] };
  return { name, field: [], extension: [], nestedType: [], enumType: [], oneofDecl: [], ...ranges };
}

class ProtoParser {
  readonly #tokens: Tokens;
  readonly #options: OptionParser;
  readonly #budget: Budget;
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

  constructor(text: string, budget: Budget) {
    this.#tokens = new Tokens(text);
    this.#options = new OptionParser(this.#tokens, budget);
    this.#budget = budget;
  }

  file(): File {
    const [tokens, file] = [this.#tokens, this.#file];
    if (tokens.accept('syntax') || tokens.accept('edition')) this.#syntax();
    this.#statements(file, '', () => {
      if (tokens.accept('package')) file.package = this.#ended(tokens.name());
      else if (tokens.accept('import')) this.#import();
      else if (tokens.accept('message')) file.messageType.push(this.#message());
      else if (tokens.accept('enum')) file.enumType.push(this.#enum());
      else if (tokens.accept('service')) file.service.push(this.#service());
      else if (tokens.accept('extend')) this.#extend(file.extension);
      else throw tokens.expected('a declaration such as "message"');
    });
    return file;
  }

  #syntax(): void {
    this.#tokens.expect('=');
    const syntax = this.#tokens.string();
    if (syntax === '2023') Object.assign(this.#file, { syntax: 'editions', edition: edition2023 });
    else if (syntax === 'proto3') this.#file.syntax = syntax;
    else if (syntax !== 'proto2') throw this.#tokens.invalid(`"${syntax}" is not supported; use proto2, proto3 or edition 2023`);
    this.#tokens.expect(';');
  }

  #import(): void {
    const { dependency, publicDependency } = this.#file;
    if (this.#tokens.accept('public')) publicDependency.push(dependency.length);
    else this.#tokens.accept('weak');
    dependency.push(this.#ended(this.#tokens.string()));
  }

  #message(): Message {
    const tokens = this.#tokens;
    const message = emptyMessage(tokens.name());
    this.#block(message, () => {
      if (tokens.accept('message')) message.nestedType.push(this.#message());
      else if (tokens.accept('enum')) message.enumType.push(this.#enum());
      else if (tokens.accept('extend')) this.#extend(message.extension);
      else if (tokens.accept('oneof')) this.#oneof(message);
      else if (tokens.accept('reserved')) this.#reserved(message, () => this.#fieldRange());
      else if (tokens.accept('extensions')) this.#extensionRanges(message);
      else if (tokens.accept('map')) this.#map(message);
      else message.field.push(this.#labeledField());
    });
    addOptionalOneofs(message);
    return message;
  }

  #oneof(message: Message): void {
    const oneof = { name: this.#tokens.name() };
    const oneofIndex = message.oneofDecl.push(oneof) - 1;
    this.#block(oneof, () => message.field.push({ ...this.#field(labels.optional, this.#tokens.name()), oneofIndex }));
  }

  #extend(extensions: Field[]): void {
    const extendee = this.#tokens.name();
    this.#block({ name: extendee }, () => extensions.push({ ...this.#labeledField(), extendee }));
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
    message.nestedType.push({ ...emptyMessage(entryName), field: [key, value], options: [{ name: 'map_entry', value: 'true' }] });
  }

  #labeledField(): Field {
    const label = labelNames.find((each) => this.#tokens.accept(each));
    const { syntax } = this.#file;
    if (label === 'required' && syntax !== undefined) throw this.#tokens.invalid('only proto2 has required fields');
    const field = this.#field(labels[label ?? 'optional'], this.#tokens.name());
    return label === 'optional' && syntax === 'proto3' ? { ...field, proto3Optional: true } : field;
  }

  #field(label: number, type: string): Field {
    if (type === 'group') throw this.#tokens.invalid('groups are not supported; use a nested message');
    const { name, number, options } = this.#numbered();
    const field: Field = { name, number, label, options: [], ...typeNamed(type) };
    for (const { name: key, value } of options) {
      if (key === 'default' && typeof value === 'string') field.defaultValue = defaultValueOf(field, value);
      else if (key === 'json_name' && typeof value === 'string') field.jsonName = unquote(value).toString();
      else field.options?.push({ name: key, value });
    }
    return field;
  }

  #numbered() {
    const name = this.#tokens.name();
    this.#tokens.expect('=');
    return this.#ended({ name, number: this.#tokens.integer(), options: this.#options.bracketed() });
  }

  #enum(): Enum {
    const declared: Enum = { name: this.#tokens.name(), value: [], reservedRange: [], reservedName: [] };
    this.#block(declared, () => {
      if (this.#tokens.accept('reserved')) this.#reserved(declared, () => this.#range(enumNumberMax));
      else declared.value.push(this.#numbered());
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
    this.#ended(this.#options.bracketed());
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

  #block(owner: Declaration, statement: () => void): void {
    this.#tokens.expect('{');
    this.#budget.nested(() => this.#statements(owner, '}', statement));
  }

  #statements(owner: Declaration, end: string, statement: () => void): void {
    owner.options = [];
    while (!this.#tokens.accept(end)) {
      if (this.#tokens.accept('option')) owner.options.push(this.#ended(this.#options.assignment()));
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
  if (kind === 'string') return unquote(literal).toString();
  if (kind === 'bytes') return quoteBytes(unquote(literal)).slice(1, -1);
  const float = kind === 'float' || kind === 'double' ? floatOf(literal) : undefined;
  return float === undefined ? String(integerOf(literal) ?? literal) : floatLiteral(float);
}
