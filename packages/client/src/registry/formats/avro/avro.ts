import { parseAvro } from '@millrace/protocol/schemas/avro';
import { ByteReader, ByteWriter } from '../binary.js';
import type { Format } from '../format.js';
import { expectBytes } from '../values.js';
import { Resolver } from './decode.js';
import { AvroWriter, toUnderlying } from './encode.js';

/** If the whole schema is `"bytes"`, Confluent's serializers leave out the size that Avro would write. So does this. */
export const avro: Format = {
  encoder(source, options) {
    const type = parseAvro(source, 'lenient').root;
    if (type.kind === 'bytes')
      return {
        recordName: undefined,
        encode: (out, value) => out.bytes(expectBytes(toUnderlying(type, value, options), options)),
      };
    return {
      recordName: 'name' in type ? type.fullName : undefined,
      encode: (out, value) => new AvroWriter(out, options).write(type, value),
    };
  },

  decoder(writerSource, readerSource, options) {
    const writer = parseAvro(writerSource, 'lenient').root;
    const read = new Resolver(options).resolve(writer, readerSource ? parseAvro(readerSource, 'lenient').root : writer);
    return (payload) => {
      const input = new ByteReader(writer.kind === 'bytes' ? withSize(payload) : payload);
      const value = read(input);
      if (input.position < input.end) throw new Error(`${input.end - input.position} bytes are left after the value`);
      return value;
    };
  },
};

function withSize(bytes: Uint8Array): Uint8Array {
  const out = new ByteWriter();
  out.zigzag(bytes.length);
  out.bytes(bytes);
  return out.copy();
}
