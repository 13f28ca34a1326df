// A .proto file as clients need it: a graph of messages, in which each field says how it is encoded. `S` is the caller's own
// description of a scalar type or an enum.

import { appendTo } from '@millrace/common/collections';
import { invalidSchema, SchemaBudget, type SchemaSource } from '../source.js';
import {
  type Declaration,
  type Enum,
  type Field,
  isMapEntry,
  kindOf,
  labels,
  type Message,
  type Option,
  oneofOf,
} from './descriptor.js';
import { clientProtoFiles } from './imports.js';
import { type Declared, Linker, type Place } from './linker.js';
import { parseProto } from './parser.js';

/** An extension's name is its full name after a dot. */
export interface MessageField<S> extends Declaration {
  readonly number: number;
  /** The type of a map is its entry: a message with the fields `key` and `value`. */
  readonly type: S | MessageType<S>;
  /** An `implicit` field is not written if it has its zero value, and an `optional` one may be absent. */
  readonly label: 'implicit' | 'optional' | 'required' | 'repeated' | 'map';
  readonly isPacked: boolean;
  readonly isGroup: boolean;
  readonly oneof: string | undefined;
}

/** Its name is the full name, with the package. */
export interface MessageType<S> extends Declaration {
  readonly kind: 'message';
  /** By name, in the order of their numbers. */
  readonly fields: Map<string, MessageField<S>>;
  /** In the order of their declarations. */
  readonly byNumber: Map<number, MessageField<S>>;
}

/**
 * A message of the schema's own file. Its indexes are its position in the text among the file's messages, then the nested ones.
 */
export interface DeclaredMessage<S> {
  readonly indexes: readonly number[];
  /** Confluent's JavaScript serializer, unlike its Python one, does not count the entries of maps as nested messages. */
  readonly indexesWithoutEntries: readonly number[];
  readonly message: MessageType<S>;
}

/** Takes the name of a scalar type, or the full name and the values of an enum. */
type ScalarOf<S> = (name: string, values?: Enum['value']) => S;
type DeclaredField = Place & { readonly node: Field };

export function parseMessages<S>({ text, references }: SchemaSource, scalarOf: ScalarOf<S>): DeclaredMessage<S>[] {
  const budget = new SchemaBudget();
  const file = parseProto(text, 'lenient', budget);
  const linker = new Linker(new Map([...clientProtoFiles, ...references]), 'lenient', budget);
  linker.link(file);
  const graph = new MessageGraph(linker, scalarOf);
  const list = (nodes: readonly Message[], scope: string, parent?: DeclaredMessage<S>): DeclaredMessage<S>[] =>
    [...nodes.filter(({ isImplicit }) => !isImplicit).entries()]
      .filter(([, node]) => !isMapEntry(node))
      .flatMap(([index, node], indexWithoutEntries) => {
        const listed = {
          indexes: [...(parent?.indexes ?? []), index],
          indexesWithoutEntries: [...(parent?.indexesWithoutEntries ?? []), indexWithoutEntries],
          message: graph.message(node, budget.qualify(scope, node.name)),
        };
        return [listed, ...list(node.nestedType, listed.message.name, listed)];
      });
  const declared = list(file.messageType, file.package ?? '');
  graph.addFields();
  return declared;
}

/** The values of the option at a path, such as `features`, `field_presence`. */
export function optionValues(value: Option['value'] | undefined, ...[name, ...rest]: string[]): Option['value'][] {
  if (typeof value !== 'object') return [];
  const found = value.filter((option) => option.name === name).map((option) => option.value);
  return rest.length === 0 ? found : found.flatMap((inner) => optionValues(inner, ...rest));
}

/** The features of editions that affect the encoding. */
const featureNames = ['field_presence', 'repeated_field_encoding', 'message_encoding'] as const;
const featuresOf = ({ options }: Declaration) => featureNames.map((name) => optionValues(options, 'features', name).at(-1));

function cached<K, V>(map: Map<K, V>, key: K, create: () => V): V {
  if (!map.has(key)) map.set(key, create());
  return map.get(key) as V;
}

class MessageGraph<S> {
  readonly #linker: Linker;
  readonly #scalarOf: ScalarOf<S>;
  readonly #messages = new Map<Message, MessageType<S>>();
  readonly #enums = new Map<Enum, S>();
  readonly #entries = new Set<Declaration | undefined>();
  readonly #features = new Map<Declaration, ReturnType<typeof featuresOf>>();
  readonly #extensions = new Map<Declaration | undefined, DeclaredField[]>();

  constructor(linker: Linker, scalarOf: ScalarOf<S>) {
    this.#linker = linker;
    this.#scalarOf = scalarOf;
    for (const declared of linker.symbols.values()) {
      if (declared.kind !== 'Field' || declared.node.extendee === undefined) continue;
      const extended = linker.find(declared.node.extendee, declared.scope, ({ kind }) => kind === 'Message');
      appendTo(this.#extensions, extended?.node, declared);
    }
  }

  /** The result has no fields until `addFields` runs. */
  message(node: Message, name: string): MessageType<S> {
    return cached(this.#messages, node, () => {
      const fields = node.field.map((field) => `${field.name}=${field.number}`);
      if (isMapEntry(node) && fields.sort().join() === 'key=1,value=2') this.#entries.add(node);
      return { kind: 'message', name, options: node.options ?? [], fields: new Map(), byNumber: new Map() };
    });
  }

  /** The loop also visits the messages that it adds. Recursion would overflow the stack on a long chain of messages. */
  addFields(): void {
    for (const [node, { name, fields, byNumber }] of this.#messages) {
      const { file } = this.#linker.symbols.get(name) as Declared;
      const own = node.field.map((field) => ({ node: field, file, scope: name, fullName: `${name}.${field.name}` }));
      const all = [...own, ...(this.#extensions.get(node) ?? [])].map((declared) => this.#field(declared, node));
      for (const field of all) byNumber.set(field.number, field);
      if (byNumber.size < all.length) throw invalidSchema(`${name} uses a field number twice`);
      for (const field of all.sort((first, second) => first.number - second.number)) fields.set(field.name, field);
    }
  }

  #field(declared: DeclaredField, owner: Message): MessageField<S> {
    const { node, file, fullName } = declared;
    const target = node.typeName === undefined ? undefined : this.#linker.typeOf(node.typeName, declared);
    const type = this.#type(node, target);
    const label = this.#entries.has(owner) ? 'optional' : this.#label(declared, target);
    const packed = optionValues(node.options, 'packed').at(-1);
    const isDelimited =
      label !== 'map' && !this.#entries.has(owner) && this.#feature('message_encoding', declared) === 'DELIMITED';
    return {
      name: node.extendee === undefined ? node.name : `.${fullName}`,
      options: node.options ?? [],
      number: node.number,
      type,
      label,
      isPacked: packed
        ? packed === 'true'
        : file.syntax !== undefined && this.#feature('repeated_field_encoding', declared) !== 'EXPANDED',
      isGroup: isDelimited || kindOf(node) === 'group',
      oneof: owner.oneofDecl[oneofOf(node) ?? -1]?.name,
    };
  }

  #type(field: Field, target: Declared | undefined): MessageField<S>['type'] {
    if (target?.kind === 'Message') return this.message(target.node, target.fullName);
    if (target?.kind !== 'Enum') return this.#scalarOf(kindOf(field));
    return cached(this.#enums, target.node, () => this.#scalarOf(target.fullName, target.node.value));
  }

  #label(declared: DeclaredField, target: Declared | undefined): MessageField<S>['label'] {
    const { label, oneofIndex, extendee } = declared.node;
    if (label === labels.repeated) return this.#entries.has(target?.node) ? 'map' : 'repeated';
    const presence = declared.file.syntax === 'proto3' ? 'IMPLICIT' : this.#feature('field_presence', declared);
    if (label === labels.required || presence === 'LEGACY_REQUIRED') return 'required';
    return presence === 'IMPLICIT' && target?.kind !== 'Message' && (oneofIndex ?? extendee) === undefined
      ? 'implicit'
      : 'optional';
  }

  /** A field inherits from the messages around it, and then from its file. */
  #feature(name: (typeof featureNames)[number], { node, scope, file }: Declared | DeclaredField): Option['value'] | undefined {
    if (file.syntax !== 'editions') return undefined;
    const setBy = (each: Declaration) => cached(this.#features, each, () => featuresOf(each))[featureNames.indexOf(name)];
    const parent = this.#linker.symbols.get(scope);
    return setBy(node) ?? (parent?.file === file ? this.#feature(name, parent) : setBy(file));
  }
}
