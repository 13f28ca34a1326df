// Schemas in their binary form, a FileDescriptorProto in base64.

import type { File } from '@millrace/protocol/schemas/protobuf/descriptor';
import { invalidSchema } from '@millrace/protocol/schemas/source';
import descriptorJson from 'protobufjs/google/protobuf/descriptor.json' with { type: 'json' };
import protobuf from 'protobufjs/light.js';

export const descriptorTypes = () => protobuf.Root.fromJSON(descriptorJson).lookup('google.protobuf') as protobuf.Namespace;

/** Options stay encoded, because only the file's imports say what their extensions mean. Source positions are skipped. */
function fileCodec(): protobuf.Type {
  const types = descriptorTypes();
  for (const type of types.nestedArray) {
    if (!(type instanceof protobuf.Type)) continue;
    const { options, sourceCodeInfo } = type.fields;
    if (options !== undefined) type.remove(options).add(new protobuf.Field('encodedOptions', options.id, 'bytes'));
    if (sourceCodeInfo !== undefined) type.remove(sourceCodeInfo);
  }
  return types.lookupType('FileDescriptorProto');
}

const codec = fileCodec();

export function encodeFile(file: File): string {
  return Buffer.from(codec.encode(file).finish()).toString('base64');
}

/** Names and numbers may be missing from the result. Linking rejects that. */
export function decodeFile(base64: string): File {
  try {
    return codec.toObject(codec.decode(Buffer.from(base64, 'base64')), { arrays: true }) as File;
  } catch {
    throw invalidSchema('it is neither the text of a .proto file nor a FileDescriptorProto in base64');
  }
}
