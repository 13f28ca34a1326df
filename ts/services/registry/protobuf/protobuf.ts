import type { Format, SchemaSource } from '../format.js';
import type { Budget } from '../limits.js';
import { type LinkedFile, ProtobufComparison } from './compatibility.js';
import { camelCase, decodeFile, encodeFile } from './descriptor.js';
import { Linker } from './linker.js';
import { interpretOptions } from './options.js';
import { parseProto } from './parser.js';
import { printProto } from './printer.js';

/** No .proto file with a statement in it looks like this. */
const base64 = /^[A-Za-z0-9+/]+={0,2}$/;

function load({ text, dependencies }: SchemaSource, budget: Budget): LinkedFile {
  const isDescriptor = base64.test(text);
  if (isDescriptor) budget.spend(6 * text.length);
  const file = isDescriptor ? decodeFile(text) : parseProto(text, budget);
  const linker = new Linker(dependencies, budget);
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
export function serializeProtobuf(source: SchemaSource, budget: Budget): string {
  const { file, declarations } = load(source, budget);
  for (const { kind, node } of declarations) if (kind === 'Field') node.jsonName ??= camelCase(node.name);
  return encodeFile(file);
}
