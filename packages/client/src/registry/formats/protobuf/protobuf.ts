import { type DeclaredMessage, parseMessages } from '@millrace/protocol/schemas/protobuf/messages';
import { ByteReader } from '../binary.js';
import type { Format } from '../format.js';
import { MessageReader } from './decode.js';
import { MessageWriter } from './encode.js';
import { scalarOf } from './scalars.js';

// Protobuf as a format of the schema registry's serializers. A schema is a .proto file, which may declare several messages, so
// Confluent's wire format puts the message's indexes before its bytes. They are its path in the file: `[1, 0]` is the first
// message nested in the second top-level one. encode.ts and decode.ts handle the message itself.

const indexesMax = 100;

/**
 * A payload starts with its message's indexes as zigzag varints, after their count. The usual `[0]` is shortened to a count of 0.
 */
export const protobuf: Format = {
  encoder(source, options) {
    const { indexes, message } = findMessage(parseMessages(source, scalarOf), options.messageName);
    const prefix = indexes.join() === '0' ? [0] : [indexes.length, ...indexes];
    return {
      recordName: message.name,
      encode(out, value) {
        for (const number of prefix) out.zigzag(number);
        new MessageWriter(out, options).write(message, value);
      },
    };
  },

  decoder(writer, reader, options) {
    const declared = parseMessages(writer, scalarOf);
    const written = new Map(declared.map(({ indexesWithoutEntries, message }) => [indexesWithoutEntries.join(), message]));
    for (const { indexes, message } of declared) written.set(indexes.join(), message);
    const wanted = reader && new Map(parseMessages(reader, scalarOf).map(({ message }) => [message.name, message]));
    return (payload) => {
      const input = new ByteReader(payload);
      const indexes = readIndexes(input);
      const original = written.get(indexes);
      if (original === undefined) throw new Error(`there is no message with the indexes [${indexes}]`);
      const message = wanted ? wanted.get(original.name) : original;
      if (message === undefined) throw new Error(`the reader schema has no message ${original.name}`);
      return new MessageReader(input, options).read(message);
    };
  },
};

/** Finds a message by its full name, or by an end of it that is unique. */
function findMessage<S>(declared: readonly DeclaredMessage<S>[], name = declared[0]?.message.name): DeclaredMessage<S> {
  if (name === undefined) throw new Error('it declares no message');
  const similar = declared.filter(({ message }) => message.name.endsWith(`.${name}`));
  const found = declared.find(({ message }) => message.name === name) ?? (similar.length === 1 ? similar[0] : undefined);
  if (found !== undefined) return found;
  throw new Error(`the message name '${name}' must be one of ${declared.map(({ message }) => message.name).join(', ')}`);
}

function readIndexes(input: ByteReader): string {
  const length = Number(input.zigzag());
  if (length < 0 || length > indexesMax) throw new Error(`${length} is not a valid number of message indexes`);
  return length === 0 ? '0' : Array.from({ length }, () => input.zigzag()).join();
}
