import { type Field, type Fields, noUuid } from '@millrace/protocol/kafka/field';

// Converts the output of Kafka's JSON converters to the values that the decoder should produce. It does not use the codec's
// compiler, so that a wrong default there is detected.

type Value = Readonly<Record<string, unknown>>;

/** Converts a JSON value to the codec's representation. Fields missing from the JSON stay missing. */
export function valueFromJson(fields: Fields, json: Value): Value {
  const entries = Object.entries(json).map(([name, value]) => {
    const field = fields[name];
    if (field === undefined) throw new Error(`Kafka has a field ${name} that the schema lacks`);
    return [name, fromJson(field, value)];
  });
  return Object.fromEntries(entries);
}

function fromJson({ type }: Field, json: unknown): unknown {
  if (json === null) return null;
  if (typeof type === 'object') {
    if ('struct' in type) return valueFromJson(type.struct, json as Value);
    return (json as readonly unknown[]).map((element) => fromJson(type.array, element));
  }
  // JSON has no numbers for NaN and the infinities, so Kafka writes them as strings.
  if (type === 'float64') return Number(json);
  if (type === 'uuid') return Buffer.from(json as string, 'base64url').toString('hex');
  return type === 'bytes' || type === 'records' ? new Uint8Array(Buffer.from(json as string, 'base64')) : json;
}

/** Fills in the default of every missing field, giving the value that decoding must produce. */
export function withDefaults(fields: Fields, value: Value): Value {
  const entries = Object.entries(fields).map(([name, field]) => {
    const given = value[name];
    return [name, given === undefined ? defaultOf(field) : withNestedDefaults(field, given)];
  });
  return Object.fromEntries(entries);
}

function withNestedDefaults({ type }: Field, value: unknown): unknown {
  if (typeof type !== 'object' || value === null) return value;
  if ('struct' in type) return withDefaults(type.struct, value as Value);
  return (value as readonly unknown[]).map((element) => withNestedDefaults(type.array, element));
}

function defaultOf({ type, traits }: Field): unknown {
  if (traits.fallback !== undefined) return traits.fallback;
  if (typeof type === 'object') return 'struct' in type ? withDefaults(type.struct, {}) : [];
  switch (type) {
    case 'boolean':
      return false;
    case 'string':
      return '';
    case 'uuid':
      return noUuid;
    case 'bytes':
    case 'records':
      return new Uint8Array(0);
    default:
      return 0;
  }
}
