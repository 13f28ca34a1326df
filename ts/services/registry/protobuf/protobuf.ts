// Protobuf as a format of the schema registry. A client sends either the text of a .proto file or a FileDescriptorProto in
// base64. Both are loaded into a descriptor whose type names are resolved against its imports ("linked"). That is then printed as
// the canonical text (printer.ts), or compared with another version (compatibility.ts).

import { camelCase } from '@millrace/protocol/schemas/protobuf/descriptor';
import { Linker } from '@millrace/protocol/schemas/protobuf/linker';
import { parseProto } from '@millrace/protocol/schemas/protobuf/parser';
import type { SchemaBudget, SchemaSource } from '@millrace/protocol/schemas/source';
import type { Format } from '../format.js';
import { builtInFiles } from './built-in.js';
import { type LinkedFile, ProtobufComparison } from './compatibility.js';
import { interpretOptions } from './options.js';
import { printProto } from './printer.js';
import { decodeFile, encodeFile } from './serialized.js';

/** No .proto file with a statement in it looks like this. */
const base64 = /^[A-Za-z0-9+/]+={0,2}$/;

function load({ text, references }: SchemaSource, budget: SchemaBudget): LinkedFile {
  const isDescriptor = base64.test(text);
  if (isDescriptor) budget.spend(6 * text.length);
  const file = isDescriptor ? decodeFile(text) : parseProto(text, 'strict', budget);
  const linker = new Linker(new Map([...builtInFiles, ...references]), 'strict', budget);
  const declarations = linker.link(file);
  interpretOptions(file, declarations, linker, budget);
  return { file, declarations, linker };
}

export const protobuf: Format = {
  /** The printed text is parsed again, so that nothing is stored that could not be loaded later. */
  canonicalize(source, budget) {
    const printed = printProto(load(source, budget).file, false, budget);
    const { file } = load({ ...source, text: printed }, budget);
    return { text: printProto(file, false, budget), normalized: printProto(file, true, budget) };
  },
  compare(reader, writer, budget) {
    return new ProtobufComparison(load(reader, budget), load(writer, budget), budget).run();
  },
};

/** The schema as a FileDescriptorProto in base64, for `format=serialized`. */
export function serializeProtobuf(source: SchemaSource, budget: SchemaBudget): string {
  const { file, declarations } = load(source, budget);
  for (const { kind, node } of declarations) if (kind === 'Field') node.jsonName ??= camelCase(node.name);
  return encodeFile(file);
}
