import { invalidSchema } from '../errors.js';
import type { Dependency } from '../format.js';
import type { Budget } from '../limits.js';
import { builtInFiles } from './built-in.js';
import { checkIdentifier, type Declared, declarationsOf } from './declarations.js';
import { type Enum, type Field, type File, fieldNumberMax, kindOf, type Message, typeNumberOf } from './descriptor.js';
import { parseProto } from './parser.js';

/** Loads a file's imports, checks its declarations, and replaces its type names with full names. */
export class Linker {
  readonly #budget: Budget;
  readonly #texts: ReadonlyMap<string, string>;
  readonly #files = new Map<string, File | 'loading'>();
  readonly #symbols = new Map<string, Declared>();
  /** By the extended message and the field number. */
  readonly #extensions = new Map<string, Declared>();
  readonly #visible = new Map<File, ReadonlySet<File>>();

  constructor(dependencies: readonly Dependency[], budget: Budget) {
    this.#budget = budget;
    this.#texts = new Map(dependencies.map(({ name, text }) => [name, text]));
  }

  link(file: File): readonly Declared[] {
    this.#visible.set(file, this.#importsOf(file).add(file));
    const declarations = declarationsOf(file, this.#budget);
    for (const declared of declarations) {
      if (this.#symbols.get(declared.fullName)?.file === file) throw invalidSchema(`${declared.fullName} is declared twice`);
      this.#symbols.set(declared.fullName, declared);
    }
    for (const declared of declarations) this.#resolve(declared);
    return declarations;
  }

  load(name: string): File {
    const known = this.#files.get(name);
    if (known === 'loading') throw invalidSchema(`"${name}" imports itself`);
    if (known !== undefined) return known;
    const text = this.#texts.get(name) ?? builtInFiles.get(name);
    if (text === undefined)
      throw invalidSchema(`the import "${name}" is unknown; register it, and add a reference with that name`);
    this.#files.set(name, 'loading');
    const file = parseProto(text, this.#budget);
    this.#budget.nested(() => this.link(file));
    this.#files.set(name, file);
    return file;
  }

  message(typeName: string | undefined): Message | undefined {
    const declared = this.#symbols.get(typeName?.slice(1) ?? '');
    return declared?.kind === 'Message' ? declared.node : undefined;
  }

  enum(typeName: string | undefined): Enum | undefined {
    const declared = this.#symbols.get(typeName?.slice(1) ?? '');
    return declared?.kind === 'Enum' ? declared.node : undefined;
  }

  extension(typeName: string, number: number): Declared | undefined {
    return this.#extensions.get(`${typeName} ${number}`);
  }

  /** Searches from the innermost scope outward. */
  find(name: string, scope: string, isWanted: (declared: Declared) => boolean): Declared | undefined {
    for (let outer = name.startsWith('.') ? '' : scope; ; outer = outer.slice(0, Math.max(outer.lastIndexOf('.'), 0))) {
      const declared = this.#symbols.get(this.#budget.qualify(outer, name.replace(/^\./, '')));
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
      node.inputType = `.${this.#type(node.inputType, declared).fullName}`;
      node.outputType = `.${this.#type(node.outputType, declared).fullName}`;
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
      const type = this.#type(field.typeName, declared);
      field.typeName = `.${type.fullName}`;
      field.type = typeNumberOf(type.kind === 'Enum' ? 'enum' : 'message');
    }
    if (field.extendee === undefined) return;
    field.extendee = `.${this.#type(field.extendee, declared).fullName}`;
    this.#extensions.set(`${field.extendee} ${field.number}`, declared);
  }

  #type(name: string | undefined, { scope, file, fullName }: Declared): Declared {
    const isVisibleType = (each: Declared) =>
      (each.kind === 'Message' || each.kind === 'Enum') && this.#visible.get(file)?.has(each.file) === true;
    const type = this.find(name ?? '', scope, isVisibleType);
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
