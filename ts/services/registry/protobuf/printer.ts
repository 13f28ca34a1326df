// Prints a Protobuf file descriptor, whose type names have been resolved, as a .proto file. Equal descriptors give equal text, so
// the schema registry stores and compares the text.
//
// In Confluent's wire format, a Kafka record names its message type by its index among the nested types. For each map field, a
// descriptor has a hidden nested type, the *entry type*, and those count too. So messages are never sorted, and an entry type
// that precedes a declared message is printed as a message. The index is then the same whether a client counts in the text or in
// the descriptor.

import {
  camelCase,
  type Declaration,
  type Enum,
  edition2023,
  enumNumberMax,
  type Field,
  type File,
  fieldNumberMax,
  isMapEntry,
  kindOf,
  labels,
  type Message,
  type Method,
  type Option,
  oneofOf,
  type Range,
  type Reservations,
} from '@millrace/protocol/schemas/protobuf/descriptor';
import { quote, quoteBytes, unquote } from '@millrace/protocol/schemas/protobuf/literals';
import { invalidSchema, type SchemaBudget } from '@millrace/protocol/schemas/source';

/** Normalizing sorts the imports, and the fields by number. */
export function printProto(file: File, isNormalized: boolean, budget: SchemaBudget): string {
  return new ProtoPrinter(file, isNormalized, budget).print();
}

const typeOf = (field: Field) => field.typeName ?? kindOf(field);
const assignment = ({ name, value }: Option) => `${name} = ${valueText(value)}`;
const bracketed = (options: readonly Option[] = []) => (options.length === 0 ? '' : ` [${options.map(assignment).join(', ')}]`);

function valueText(value: Option['value']): string {
  if (typeof value === 'string') return value;
  const fields = value.map((each) => `${each.name.replace(/^\((.*)\)$/, '[$1]')}: ${valueText(each.value)}`);
  return fields.length === 0 ? '{}' : `{ ${fields.join(', ')} }`;
}

function rangeText(start: number, last: number, max: number): string {
  return start === last ? `${start}` : `${start} to ${last === max ? 'max' : last}`;
}

const fieldRange = ({ start, end }: Range) => rangeText(start, end - 1, fieldNumberMax);
const enumRange = ({ start, end }: Range) => rangeText(start, end, enumNumberMax);

function defaultLiteral(field: Field, value: string): string {
  if (kindOf(field) === 'bytes') return quoteBytes(unquote(`"${value}"`));
  return kindOf(field) === 'string' ? quote(value) : value;
}

class ProtoPrinter {
  readonly #file: File;
  readonly #syntax: string;
  readonly #isNormalized: boolean;
  readonly #budget: SchemaBudget;
  readonly #lines: string[] = [];
  #indent = '';

  constructor(file: File, isNormalized: boolean, budget: SchemaBudget) {
    this.#file = file;
    this.#syntax = file.syntax || 'proto2';
    this.#isNormalized = isNormalized;
    this.#budget = budget;
  }

  print(): string {
    const file = this.#file;
    this.#line(file.edition === edition2023 ? 'edition = "2023";' : `syntax = ${quote(this.#syntax)};`);
    if (file.package) this.#line(`package ${file.package};`);
    this.#imports();
    if (file.options?.length) this.#line('');
    this.#options(file);
    this.#line('');
    for (const message of file.messageType) this.#message(message, file.package ? `.${file.package}` : '');
    this.#enumsAndExtensions(file);
    for (const service of file.service)
      this.#block('service', service, () => {
        for (const method of service.method) this.#method(method);
      });
    return `${this.#lines.join('\n')}\n`;
  }

  #imports(): void {
    const publicIndexes = new Set(this.#file.publicDependency);
    const lines = this.#file.dependency.map(
      (name, index) => `import ${publicIndexes.has(index) ? 'public ' : ''}${quote(name)};`,
    );
    if (lines.length > 0) this.#line('');
    for (const line of this.#isNormalized ? lines.sort() : lines) this.#line(line);
  }

  #message(message: Message, scope: string): void {
    this.#block('message', message, () => {
      this.#reservations(message, fieldRange);
      this.#members(message, `${scope}.${message.name}`);
      this.#enumsAndExtensions(message);
      for (const range of message.extensionRange) this.#line(`extensions ${fieldRange(range)};`);
    });
  }

  #members({ field: fields, nestedType, oneofDecl }: Message, scope: string): void {
    const printedCount = nestedType.findLastIndex((nested) => !isMapEntry(nested)) + 1;
    const entries = new Map(nestedType.slice(printedCount).map((entry) => [`${scope}.${entry.name}`, entry]));
    // These come first, because a map field declares its entry type where it stands.
    for (const nested of nestedType.slice(0, printedCount)) this.#message(nested, scope);
    const ordered = this.#isNormalized ? fields.toSorted((left, right) => left.number - right.number) : fields;
    // The fields of a oneof form one group, and every other field is alone in its group.
    for (const group of Map.groupBy(ordered, (field) => oneofOf(field) ?? field).values()) {
      const first = group[0] as Field;
      const oneof = oneofDecl[oneofOf(first) ?? -1];
      const entry = entries.get(typeOf(first));
      if (oneofOf(first) !== undefined) this.#oneof(oneof, group);
      else if (entry === undefined) this.#labeledField(first);
      else this.#field(`map<${entry.field.map(typeOf).join(', ')}>`, first);
    }
  }

  #oneof(oneof: Declaration | undefined, fields: readonly Field[]): void {
    if (oneof === undefined) throw invalidSchema(`field ${fields[0]?.name}: its oneof is not declared`);
    this.#block('oneof', oneof, () => {
      for (const field of fields) this.#field(typeOf(field), field);
    });
  }

  #labeledField(field: Field): void {
    this.#field(this.#label(field) + typeOf(field), field);
  }

  #label({ label, proto3Optional }: Field): string {
    if (label === labels.repeated) return 'repeated ';
    if (label === labels.required) return 'required ';
    return proto3Optional || this.#syntax === 'proto2' ? 'optional ' : '';
  }

  #field(type: string, field: Field): void {
    const { name, number, defaultValue, jsonName } = field;
    const options = [...(field.options ?? [])];
    if (jsonName && jsonName !== camelCase(name)) options.unshift({ name: 'json_name', value: quote(jsonName) });
    if (defaultValue !== undefined) options.unshift({ name: 'default', value: defaultLiteral(field, defaultValue) });
    this.#line(`${type} ${name} = ${number}${bracketed(options)};`);
  }

  #enumsAndExtensions({ enumType, extension }: File | Message): void {
    for (const declared of enumType) this.#enum(declared);
    for (const field of extension) this.#block('extend', { name: field.extendee ?? '' }, () => this.#labeledField(field));
  }

  #enum(declared: Enum): void {
    this.#block('enum', declared, () => {
      this.#reservations(declared, enumRange);
      for (const { name, number = 0, options } of declared.value) this.#line(`${name} = ${number}${bracketed(options)};`);
    });
  }

  #reservations({ reservedRange, reservedName }: Reservations, textOf: (range: Range) => string): void {
    const names = this.#syntax === 'editions' ? reservedName : reservedName.map(quote);
    for (const list of [reservedRange.map(textOf), names]) if (list.length > 0) this.#line(`reserved ${list.join(', ')};`);
  }

  #method({ name, inputType, outputType, clientStreaming, serverStreaming, options = [] }: Method): void {
    const stream = (isStream = false) => (isStream ? 'stream ' : '');
    const signature = `${name} (${stream(clientStreaming)}${inputType}) returns (${stream(serverStreaming)}${outputType})`;
    if (options.length === 0) this.#line(`rpc ${signature};`);
    else this.#block('rpc', { name: signature, options });
  }

  #block(keyword: string, declaration: Declaration, printBody?: () => void): void {
    this.#line(`${keyword} ${declaration.name} {`);
    this.#indent += '  ';
    this.#options(declaration);
    printBody?.();
    this.#indent = this.#indent.slice(2);
    this.#line('}');
  }

  #options({ options = [] }: Declaration): void {
    for (const option of options) this.#line(`option ${assignment(option)};`);
  }

  #line(text: string): void {
    this.#budget.spend(1 + ((this.#indent.length + text.length) >> 2));
    this.#lines.push(this.#indent + text);
  }
}
