// Resolves the names in a parsed .proto file (parser.ts), as protoc does. In the message `shop.Order`, the type name `Item` is
// looked up as `shop.Order.Item`, then `shop.Item`, then `Item`, in the file and its imports.
//
// The schema registry links in `strict` mode, which also rejects invalid declarations. Clients link in `lenient` mode. Schemas
// are untrusted, so all work is charged to a `SchemaBudget`, which throws when a schema is too complex.

import { invalidSchema, type SchemaBudget, type Strictness } from '../source.js';
import type { Declaration, Enum, Field, File, Message, Method } from './descriptor.js';
import { fieldNumberMax, kindOf, typeNumberOf } from './descriptor.js';
import { parseProto } from './parser.js';

/** Each kind's options are a message called google.protobuf.<kind>Options. */
type Node =
  | { readonly kind: 'Message'; readonly node: Message }
  | { readonly kind: 'Enum'; readonly node: Enum }
  | { readonly kind: 'Field'; readonly node: Field }
  | { readonly kind: 'Method'; readonly node: Method }
  | { readonly kind: 'Oneof' | 'EnumValue' | 'Service'; readonly node: Declaration };

export type Declared = Node & Place;
export type Place = { readonly scope: string; readonly fullName: string; readonly file: File };

function checkIdentifier(name: string | undefined): void {
  if (!/^[A-Za-z_]\w*$/.test(name ?? '')) throw invalidSchema(`"${name ?? ''}" is not a valid name`);
}

/** Protobuf's libraries refuse to decode descriptors that are nested much deeper. */
const depthMax = 64;

/** Lists everything that has a name in the file. */
function declarationsOf(file: File, budget: SchemaBudget): Declared[] {
  const all: Declared[] = [];

  function add(node: Node, scope: string): string {
    checkIdentifier(node.node.name);
    budget.spend(10);
    const fullName = budget.qualify(scope, node.node.name);
    all.push({ scope, fullName, file, ...node });
    return fullName;
  }

  function addTypes(messages: readonly Message[], { enumType, extension }: File | Message, scope: string, depth: number): void {
    if (depth > depthMax) throw invalidSchema(`its messages are nested more than ${depthMax} levels deep; flatten them`);
    for (const message of messages) {
      const inner = add({ kind: 'Message', node: message }, scope);
      for (const node of message.field) add({ kind: 'Field', node }, inner);
      for (const node of message.oneofDecl) add({ kind: 'Oneof', node }, inner);
      addTypes(message.nestedType, message, inner, depth + 1);
    }
    for (const declared of enumType) {
      const inner = add({ kind: 'Enum', node: declared }, scope);
      for (const node of declared.value) add({ kind: 'EnumValue', node }, inner);
    }
    for (const node of extension) add({ kind: 'Field', node }, scope);
  }

  const scope = budget.qualify('', file.package ?? '');
  if (scope !== '') for (const part of scope.split('.')) checkIdentifier(part);
  addTypes(file.messageType, file, scope, 0);
  for (const service of file.service) {
    const inner = add({ kind: 'Service', node: service }, scope);
    for (const node of service.method) add({ kind: 'Method', node }, inner);
  }
  return all;
}

/** Loads a file's imports, checks its declarations, and replaces its type names with full names. */
export class Linker {
  readonly #budget: SchemaBudget;
  readonly #strictness: Strictness;
  readonly #texts: ReadonlyMap<string, string>;
  readonly #files = new Map<string, File | 'loading'>();
  /** The declarations of all loaded files, by full name. */
  readonly symbols = new Map<string, Declared>();
  /** By the extended message and the field number. */
  readonly #extensions = new Map<string, Declared>();
  readonly #visible = new Map<File, ReadonlySet<File>>();

  /**
   * `texts` has the files that can be imported. A lenient linker skips any other, and only collects declarations for `typeOf`.
   */
  constructor(texts: ReadonlyMap<string, string>, strictness: Strictness, budget: SchemaBudget) {
    this.#texts = texts;
    this.#strictness = strictness;
    this.#budget = budget;
  }

  link(file: File): readonly Declared[] {
    this.#visible.set(file, this.#importsOf(file).add(file));
    const declarations = declarationsOf(file, this.#budget);
    for (const declared of declarations) {
      if (this.symbols.get(declared.fullName)?.file === file) throw invalidSchema(`${declared.fullName} is declared twice`);
      this.symbols.set(declared.fullName, declared);
    }
    if (this.#strictness === 'strict') for (const declared of declarations) this.#resolve(declared);
    return declarations;
  }

  load(name: string): File {
    const known = this.#files.get(name);
    if (known === 'loading') throw invalidSchema(`"${name}" imports itself`);
    if (known !== undefined) return known;
    const text = this.#texts.get(name) ?? (this.#strictness === 'lenient' ? '' : undefined);
    if (text === undefined)
      throw invalidSchema(`the import "${name}" is unknown; register it, and add a reference with that name`);
    this.#files.set(name, 'loading');
    const file = parseProto(text, this.#strictness, this.#budget);
    this.#budget.nested(() => this.link(file));
    this.#files.set(name, file);
    return file;
  }

  message(typeName: string | undefined): Message | undefined {
    const declared = this.symbols.get(typeName?.slice(1) ?? '');
    return declared?.kind === 'Message' ? declared.node : undefined;
  }

  enum(typeName: string | undefined): Enum | undefined {
    const declared = this.symbols.get(typeName?.slice(1) ?? '');
    return declared?.kind === 'Enum' ? declared.node : undefined;
  }

  extension(typeName: string, number: number): Declared | undefined {
    return this.#extensions.get(`${typeName} ${number}`);
  }

  /** Searches from the innermost scope outward. */
  find(name: string, scope: string, isWanted: (declared: Declared) => boolean): Declared | undefined {
    for (let outer = name.startsWith('.') ? '' : scope; ; outer = outer.slice(0, Math.max(outer.lastIndexOf('.'), 0))) {
      const declared = this.symbols.get(this.#budget.qualify(outer, name.replace(/^\./, '')));
      if (declared !== undefined && isWanted(declared)) return declared;
      if (outer === '') return undefined;
    }
  }

  #importsOf(file: File): Set<File> {
    const imports = new Set(file.dependency.map((name) => this.load(name)));
    for (const { dependency, publicDependency } of imports) {
      this.#budget.spend(1 + publicDependency.length);
      for (const index of publicDependency) imports.add(this.load(dependency[index] ?? ''));
    }
    return imports;
  }

  #resolve(declared: Declared): void {
    const { kind, node, fullName } = declared;
    if (kind === 'Field') this.#resolveField(node, declared);
    if (kind === 'Message') this.#checkFields(node, fullName);
    if (kind === 'Enum' && node.value.length === 0) throw invalidSchema(`the enum ${fullName} has no values`);
    if (kind === 'Message' || kind === 'Enum') node.reservedName.forEach(checkIdentifier);
    if (kind === 'Method') {
      node.inputType = `.${this.typeOf(node.inputType, declared).fullName}`;
      node.outputType = `.${this.typeOf(node.outputType, declared).fullName}`;
    }
  }

  #resolveField(field: Field, declared: Declared): void {
    const kind = kindOf(field);
    const invalid = (reason: string) => invalidSchema(`field ${declared.fullName}: ${reason}`);
    if (kind === 'group') throw invalid('groups are not supported; use a nested message');
    const isNumberValid = field.number >= 1 && field.number <= fieldNumberMax && (field.number < 19_000 || field.number > 19_999);
    if (!isNumberValid) throw invalid(`its number must be from 1 to 18999, or from 20000 to ${fieldNumberMax}`);
    if (kind !== 'string' && kind !== 'bytes' && !/^[\w.+-]+$/.test(field.defaultValue ?? '0'))
      throw invalid('its default is not of its type');
    if (kind === 'message' || kind === 'enum' || field.typeName !== undefined) {
      const type = this.typeOf(field.typeName, declared);
      field.typeName = `.${type.fullName}`;
      field.type = typeNumberOf(type.kind === 'Enum' ? 'enum' : 'message');
    }
    if (field.extendee === undefined) return;
    field.extendee = `.${this.typeOf(field.extendee, declared).fullName}`;
    this.#extensions.set(`${field.extendee} ${field.number}`, declared);
  }

  /** Finds the message or enum that a declaration names. */
  typeOf(name: string | undefined, { scope, file, fullName }: Place): Declared {
    const isType = ({ kind }: Declared) => kind === 'Message' || kind === 'Enum';
    let type = this.find(name ?? '', scope, (each) => isType(each) && this.#visible.get(file)?.has(each.file) === true);
    if (this.#strictness === 'lenient') type ??= this.find(name ?? '', scope, isType);
    if (type === undefined) throw invalidSchema(`${fullName} uses the type "${name}", which is neither declared nor imported`);
    return type;
  }

  #checkFields({ field: fields, reservedName, reservedRange }: Message, fullName: string): void {
    this.#budget.spend(Math.ceil((fields.length * (reservedRange.length + reservedName.length)) / 8));
    const numbers = new Set<number>();
    for (const { name, number } of fields) {
      if (numbers.has(number)) throw invalidSchema(`field ${fullName}.${name}: the number ${number} is used twice`);
      numbers.add(number);
      if (reservedName.includes(name) || reservedRange.some(({ start, end }) => start <= number && number < end))
        throw invalidSchema(`field ${fullName}.${name}: its name or its number ${number} is reserved`);
    }
  }
}
