// Decides for the schema registry whether data that was written with one Protobuf schema (the *writer*) can be read with another
// (the *reader*). Both are *linked*: their type names are resolved to full names with a leading dot, which the `Linker` looks up.
// Schemas come from clients, so `budget.spend` counts the work, and throws if there is too much.
//
// Fields are matched by number. The rules are those of Protobuf's guide to updating a message, under Confluent's names.

import {
  type Field,
  type File,
  isMapEntry,
  kindOf,
  labels,
  type Message,
  oneofOf,
  type TypeKind,
} from '@millrace/protocol/schemas/protobuf/descriptor';
import type { Declared, Linker } from '@millrace/protocol/schemas/protobuf/linker';
import type { SchemaBudget } from '@millrace/protocol/schemas/source';
import { type Incompatibility, incompatibilitiesMax } from '../format.js';

export interface LinkedFile {
  readonly file: File;
  readonly declarations: readonly Declared[];
  readonly linker: Linker;
}

/** The types in one list have the same encoding. */
const interchangeable: readonly (readonly TypeKind[])[] = [
  ['int32', 'uint32', 'int64', 'uint64', 'bool', 'enum'],
  ['sint32', 'sint64'],
  ['string', 'bytes'],
  ['fixed32', 'sfixed32'],
  ['fixed64', 'sfixed64'],
];

const encodingOf = (field: Field) => interchangeable.find((kinds) => kinds.includes(kindOf(field)))?.[0] ?? kindOf(field);
const typeOf = (field: Field) => field.typeName?.slice(1) ?? kindOf(field);
const byNumber = ({ field }: Message) => new Map(field.map((each) => [each.number, each]));

export class ProtobufComparison {
  readonly #reader: LinkedFile;
  readonly #writer: LinkedFile;
  readonly #budget: SchemaBudget;
  readonly #found: Incompatibility[] = [];
  /** The messages to compare. Imported ones are added when a field uses them. */
  readonly #typeNames = new Set<string>();

  constructor(reader: LinkedFile, writer: LinkedFile, budget: SchemaBudget) {
    this.#reader = reader;
    this.#writer = writer;
    this.#budget = budget;
  }

  run(): readonly Incompatibility[] {
    const read = this.#reader.file.package ?? '';
    const written = this.#writer.file.package ?? '';
    if (read !== written)
      return [
        { rule: 'PACKAGE_CHANGED', path: '', description: `the writer's package is "${written}", and the reader's "${read}"` },
      ];
    for (const { kind, node, fullName } of this.#writer.declarations)
      if (kind === 'Message' && !isMapEntry(node)) this.#typeNames.add(`.${fullName}`);
    for (const typeName of this.#typeNames) {
      const reader = this.#reader.linker.message(typeName);
      const writer = this.#writer.linker.message(typeName);
      if (reader !== undefined && writer !== undefined) this.#messages(reader, writer, typeName.slice(1));
      else this.#add('MESSAGE_REMOVED', typeName.slice(1), 'the reader lacks this message');
    }
    return this.#found;
  }

  #messages(reader: Message, writer: Message, path: string): void {
    this.#budget.spend(8 * (reader.field.length + writer.field.length));
    const read = byNumber(reader);
    const written = byNumber(writer);
    for (const field of reader.field) {
      const old = written.get(field.number);
      const fieldPath = `${path}.${field.name}`;
      if (field.label === labels.required && old?.label !== labels.required)
        this.#add('REQUIRED_FIELD_ADDED', fieldPath, `the reader requires field ${field.number}, but the writer may omit it`);
      if (old !== undefined) this.#fields(field, old, fieldPath);
    }
    const oneofs = new Set<string | undefined>(reader.oneofDecl.map(({ name }) => name));
    for (const field of writer.field) {
      const kept = read.get(field.number);
      const fieldPath = `${path}.${field.name}`;
      const oneof = oneofNameOf(writer, field);
      if (kept === undefined && field.label === labels.required)
        this.#add('REQUIRED_FIELD_REMOVED', fieldPath, `the reader lacks the required field ${field.number}`);
      if (oneofs.has(oneof) && (kept === undefined || oneofNameOf(reader, kept) !== oneof))
        this.#add('ONEOF_FIELD_REMOVED', fieldPath, `the reader's oneof ${oneof} lacks field ${field.number}`);
    }
    this.#movesIntoOneofs(reader, written, path);
  }

  /** A reader keeps only one field of a oneof, so the writer must not be able to set two. */
  #movesIntoOneofs(reader: Message, written: ReadonlyMap<number, Field>, path: string): void {
    const firstByOneof = new Map<string, Field>();
    for (const field of reader.field) {
      const oneof = oneofNameOf(reader, field);
      const old = written.get(field.number);
      if (oneof === undefined || old === undefined) continue;
      const first = firstByOneof.getOrInsert(oneof, old);
      const wasInOneof = (oneofOf(first) ?? oneofOf(old)) !== undefined;
      if (first === old || (wasInOneof && oneofOf(first) === oneofOf(old))) continue;
      const rule = wasInOneof ? 'FIELD_MOVED_TO_EXISTING_ONEOF' : 'MULTIPLE_FIELDS_MOVED_TO_ONEOF';
      this.#add(rule, `${path}.${oneof}`, `the writer may set both ${first.name} and ${old.name}, but the reader keeps only one`);
    }
  }

  #fields(reader: Field, writer: Field, path: string): void {
    const read = encodingOf(reader);
    const written = encodingOf(writer);
    const change = `field ${reader.number} is written as ${typeOf(writer)} and read as ${typeOf(reader)}`;
    if (read !== written)
      this.#add([read, written].includes('message') ? 'FIELD_KIND_CHANGED' : 'FIELD_SCALAR_KIND_CHANGED', path, change);
    else if (read === 'message') this.#messageFields(reader, writer, path, change);
    else if (read !== 'string' && (reader.label === labels.repeated) !== (writer.label === labels.repeated))
      this.#add('FIELD_NUMERIC_LABEL_CHANGED', path, `the numeric field ${reader.number} is repeated on only one side`);
  }

  /** A map's entry type is named after its field, which may be renamed. */
  #messageFields(reader: Field, writer: Field, path: string, change: string): void {
    const read = this.#reader.linker.message(reader.typeName);
    const written = this.#writer.linker.message(writer.typeName);
    this.#budget.spend((read?.options?.length ?? 0) + (written?.options?.length ?? 0));
    if (read && written && isMapEntry(read) && isMapEntry(written))
      this.#budget.nested(() => this.#messages(read, written, path));
    else if (reader.typeName === writer.typeName) this.#typeNames.add(`.${typeOf(reader)}`);
    else this.#add('FIELD_NAMED_TYPE_CHANGED', path, change);
  }

  #add(rule: string, path: string, description: string): void {
    if (this.#found.length < incompatibilitiesMax) this.#found.push({ rule, path, description });
  }
}

function oneofNameOf({ oneofDecl }: Message, field: Field): string | undefined {
  return oneofDecl[oneofOf(field) ?? -1]?.name;
}
