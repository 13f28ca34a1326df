// The converters that need no schema registry.

import { field } from '../api/config.js';
import { isRawJson, rawJsonKey, type Schema, type SchemaField } from '../api/records.js';
import { displayText, parseJson, plainValue, restoreTypes, stringifyJson } from '../data/json.js';
import { BoundedCache, type Data, isStruct, perSchema, textOf, typeNameOf } from '../data/values.js';
import { type Converter, defineConverter } from './converter.js';

const bytesSchema: Schema = { type: 'bytes', optional: true };
const stringSchema: Schema = { type: 'string', optional: true };

const bytesConverter = defineConverter({
  name: 'bytes',
  aliases: ['org.apache.kafka.connect.converters.ByteArrayConverter'],
  config: {},
  create: () => ({
    encode(_topic, value, schema) {
      const plain = plainValue(value, schema);
      if (plain instanceof Uint8Array || typeof plain === 'string') return Buffer.from(plain);
      throw new Error(`the bytes converter needs bytes or a string, but got ${typeNameOf(plain)}; use the json converter`);
    },
    decode: (value) => ({ value, schema: bytesSchema }),
  }),
});

const plainText: Converter = {
  omitsSchema: true,
  encode: (_topic, value, schema) => Buffer.from(value instanceof Uint8Array ? value : displayText(plainValue(value, schema))),
  decode: (bytes) => ({ value: decodeText(bytes), schema: stringSchema }),
};

const stringConverter = defineConverter({
  name: 'string',
  aliases: ['org.apache.kafka.connect.storage.StringConverter'],
  config: {},
  create: () => plainText,
});

const jsonConverter = defineConverter({
  name: 'json',
  aliases: ['org.apache.kafka.connect.json.JsonConverter'],
  config: {
    'schemas.enable': field.boolean('Whether each record is wrapped as {"schema": …, "payload": …}.', { default: false }),
  },
  create: (config) => (config['schemas.enable'] ? jsonWithSchemas() : jsonWithoutSchemas),
});

/** The default for a sink's keys, which are JSON if a connector wrote them and usually text if an application did. */
const jsonOrStringConverter = defineConverter({
  name: 'json-or-string',
  aliases: [],
  config: jsonConverter.config,
  create: (config) => (config['schemas.enable'] ? jsonWithSchemas() : { ...plainText, decode: decodeJsonOrText }),
});

/**
 * Parses a JSON object, array or string, and takes anything else as text. Parsing numbers would make the keys 1.5 and 1.50 equal.
 */
function decodeJsonOrText(bytes: Uint8Array): Data {
  assertNoSchemaId(bytes);
  const value = decodeText(bytes);
  try {
    return { value: /^\s*[{["]/.test(value) ? parseJson(value) : value };
  } catch {
    return { value };
  }
}

function decodeText(bytes: Uint8Array): string {
  try {
    return textOf(bytes);
  } catch {
    throw new Error('it is not UTF-8 text; set the converter to bytes, or to the format of the topic, such as avro');
  }
}

function assertNoSchemaId(bytes: Uint8Array): void {
  if (bytes[0] === 0)
    throw new Error('it is not JSON, and seems to start with a schema ID; set the converter to avro, protobuf or json-schema');
}

function decodeJson(bytes: Uint8Array): unknown {
  assertNoSchemaId(bytes);
  return parseJson(decodeText(bytes));
}

const jsonWithoutSchemas: Converter = {
  omitsSchema: true,
  encode: (_topic, value) => Buffer.from(isRawJson(value) ? value[rawJsonKey] : stringifyJson(value)),
  decode: (bytes) => ({ value: decodeJson(bytes) }),
};

/** Returns a schema as JSON. It removes the field name that a schema still has if a transform took it out of a struct. */
const schemaText = perSchema((schema) => {
  const { field: _name, ...withoutName } = schema as SchemaField;
  return JSON.stringify(withoutName);
});

function jsonWithSchemas(): Converter {
  // Equal schemas become one object, so that the caches of transforms and sinks work.
  const schemas = new BoundedCache<string, Schema>();
  const intern = (schema: unknown) => {
    const text = stringifyJson(schema);
    if (!schemas.has(text)) schemas.set(text, schema as Schema);
    return schemas.get(text);
  };
  return {
    encode: (_topic, value, schema) =>
      Buffer.from(`{"schema":${schema ? schemaText(schema) : 'null'},"payload":${stringifyJson(value)}}`),
    decode(bytes) {
      const envelope = decodeJson(bytes);
      if (!isStruct(envelope) || !('schema' in envelope && 'payload' in envelope))
        throw new Error(
          'with schemas.enable=true, a record needs "schema" and "payload" fields; for plain JSON, set it to false',
        );
      const schema = isStruct(envelope['schema']) ? intern(envelope['schema']) : undefined;
      return { value: restoreTypes(envelope['payload'], schema), schema };
    },
  };
}

export const plainConverters = [bytesConverter, stringConverter, jsonConverter, jsonOrStringConverter];
