// The files that a Protobuf schema may import without a reference.

import { typeKinds } from './descriptor.js';

const numbered = (items: readonly string[], first: number) => items.map((item, index) => `${item} = ${first + index};`).join(' ');
const enumOf = (name: string, values: string) => `enum ${name} { ${numbered(values.split(' '), 0)} }`;
const messageOf = (name: string, fields: string, rest = '') => `message ${name} { ${numbered(fields.split(', '), 1)} ${rest} }`;

const importing = (file: string) => `import "google/protobuf/${file}.proto"; `;
const date = 'int32 year, int32 month, int32 day';
const time = 'int32 hours, int32 minutes, int32 seconds, int32 nanos';

const googleTypes = {
  calendar_period: enumOf('CalendarPeriod', 'CALENDAR_PERIOD_UNSPECIFIED DAY WEEK FORTNIGHT MONTH QUARTER HALF YEAR'),
  color: importing('wrappers') + messageOf('Color', 'float red, float green, float blue, google.protobuf.FloatValue alpha'),
  date: messageOf('Date', date),
  datetime:
    importing('duration') +
    messageOf(
      'DateTime',
      `${date}, ${time}`,
      'oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; }',
    ) +
    messageOf('TimeZone', 'string id, string version'),
  dayofweek: enumOf('DayOfWeek', 'DAY_OF_WEEK_UNSPECIFIED MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY SUNDAY'),
  decimal: messageOf('Decimal', 'string value'),
  expr: messageOf('Expr', 'string expression, string title, string description, string location'),
  fraction: messageOf('Fraction', 'int64 numerator, int64 denominator'),
  interval:
    importing('timestamp') + messageOf('Interval', 'google.protobuf.Timestamp start_time, google.protobuf.Timestamp end_time'),
  latlng: messageOf('LatLng', 'double latitude, double longitude'),
  localized_text: messageOf('LocalizedText', 'string text, string language_code'),
  money: messageOf('Money', 'string currency_code, int64 units, int32 nanos'),
  month: enumOf(
    'Month',
    'MONTH_UNSPECIFIED JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER',
  ),
  phone_number: `message PhoneNumber { ${messageOf('ShortCode', 'string region_code, string number')}
    oneof kind { string e164_number = 1; ShortCode short_code = 2; } string extension = 3; }`,
  postal_address: messageOf(
    'PostalAddress',
    'int32 revision, string region_code, string language_code, string postal_code, string sorting_code, ' +
      'string administrative_area, string locality, string sublocality, repeated string address_lines, ' +
      'repeated string recipients, string organization',
  ),
  quaternion: messageOf('Quaternion', 'double x, double y, double z, double w'),
  timeofday: messageOf('TimeOfDay', time),
};

/** Returns the import path and the text of each file of a package. */
export function protoFilesOf(packageName: string, bodies: Readonly<Record<string, string>>): [string, string][] {
  return Object.entries(bodies).map(([file, body]) => [
    `${packageName.replace('.', '/')}/${file}.proto`,
    `syntax = "proto3"; package ${packageName}; ${body}`,
  ]);
}

export const commonProtoFiles: ReadonlyMap<string, string> = new Map([
  ...protoFilesOf('google.type', googleTypes),
  ...protoFilesOf('confluent.type', { decimal: messageOf('Decimal', 'bytes value, uint32 precision, int32 scale') }),
  // Some of Confluent's clients are compiled with this path.
  ['confluent/types/decimal.proto', 'syntax = "proto3"; import public "confluent/type/decimal.proto";'],
]);

const wrappers = 'Double Float Int64 UInt64 Int32 UInt32 Bool String Bytes'.split(' ');
const options = 'repeated Option options';
const origin = 'SourceContext source_context, Syntax syntax, string edition';

const wellKnownTypes = {
  any: messageOf('Any', 'string type_url, bytes value'),
  api: `${importing('type')} ${importing('source_context')} ${messageOf('Mixin', 'string name, string root')}
    message Api { string name = 1; repeated Method methods = 2; ${options} = 3; string version = 4;
    SourceContext source_context = 5; repeated Mixin mixins = 6; Syntax syntax = 7; }
    message Method { string name = 1; string request_type_url = 2; bool request_streaming = 3; string response_type_url = 4;
    bool response_streaming = 5; ${options} = 6; Syntax syntax = 7; }`,
  duration: messageOf('Duration', 'int64 seconds, int32 nanos'),
  empty: 'message Empty {}',
  field_mask: messageOf('FieldMask', 'repeated string paths'),
  source_context: messageOf('SourceContext', 'string file_name'),
  struct: `message Struct { map<string, Value> fields = 1; } message ListValue { repeated Value values = 1; }
    message Value { oneof kind { NullValue null_value = 1; double number_value = 2; string string_value = 3; bool bool_value = 4;
    Struct struct_value = 5; ListValue list_value = 6; } } ${enumOf('NullValue', 'NULL_VALUE')}`,
  timestamp: messageOf('Timestamp', 'int64 seconds, int32 nanos'),
  type: `${importing('any')} ${importing('source_context')} ${enumOf('Syntax', 'SYNTAX_PROTO2 SYNTAX_PROTO3 SYNTAX_EDITIONS')}
    ${messageOf('Type', `string name, repeated Field fields, repeated string oneofs, ${options}, ${origin}`)}
    ${messageOf('Enum', `string name, repeated EnumValue enumvalue, ${options}, ${origin}`)}
    ${messageOf('EnumValue', `string name, int32 number, ${options}`)} ${messageOf('Option', 'string name, Any value')}
    message Field { Kind kind = 1; Cardinality cardinality = 2; int32 number = 3; string name = 4; string type_url = 6;
    int32 oneof_index = 7; bool packed = 8; ${options} = 9; string json_name = 10; string default_value = 11;
    ${enumOf('Kind', ['unknown', ...typeKinds].map((kind) => `TYPE_${kind.toUpperCase()}`).join(' '))}
    ${enumOf('Cardinality', 'CARDINALITY_UNKNOWN CARDINALITY_OPTIONAL CARDINALITY_REQUIRED CARDINALITY_REPEATED')} }`,
  wrappers: wrappers.map((name) => messageOf(`${name}Value`, `${name.toLowerCase()} value`)).join(' '),
};

/**
 * What clients need to encode values. They do without descriptor.proto, which is large and nearly always imported for options.
 */
export const clientProtoFiles: ReadonlyMap<string, string> = new Map([
  ...protoFilesOf('google.protobuf', wellKnownTypes),
  ...protoFilesOf('confluent', { meta: messageOf('Meta', 'string doc, map<string,string> params, repeated string tags') }),
  ...commonProtoFiles,
]);
