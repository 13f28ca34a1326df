// The common types that a Protobuf schema may import without a reference, apart from those in google/protobuf.

const enumOf = (name: string, values: string) =>
  `enum ${name} { ${values
    .split(' ')
    .map((value, number) => `${value} = ${number};`)
    .join(' ')} }`;

/** The fields are numbered from 1. */
const messageOf = (name: string, fields: string, rest = '') =>
  `message ${name} { ${fields
    .split(', ')
    .map((field, index) => `${field} = ${index + 1};`)
    .join(' ')} ${rest} }`;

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
