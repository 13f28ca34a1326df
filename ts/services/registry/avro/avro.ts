import type { Format } from '../format.js';
import { AvroComparison } from './compatibility.js';
import { parseAvro } from './parser.js';
import { printAvro } from './printer.js';

export const avro: Format = {
  canonicalize(source, budget) {
    const schema = parseAvro(source, budget);
    return { text: printAvro(schema, false), normalized: printAvro(schema, true) };
  },
  compare(reader, writer, budget) {
    return new AvroComparison(budget).compare(parseAvro(reader, budget).root, parseAvro(writer, budget).root, '');
  },
};
