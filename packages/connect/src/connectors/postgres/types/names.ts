/** The schema names of Debezium's and Kafka Connect's logical types. */
export const logical = {
  bits: 'io.debezium.data.Bits',
  date: 'io.debezium.time.Date',
  decimal: 'org.apache.kafka.connect.data.Decimal',
  enum: 'io.debezium.data.Enum',
  interval: 'io.debezium.time.Interval',
  json: 'io.debezium.data.Json',
  ltree: 'io.debezium.data.Ltree',
  microDuration: 'io.debezium.time.MicroDuration',
  microTime: 'io.debezium.time.MicroTime',
  microTimestamp: 'io.debezium.time.MicroTimestamp',
  point: 'io.debezium.data.geometry.Point',
  time: 'io.debezium.time.Time',
  timestamp: 'io.debezium.time.Timestamp',
  uuid: 'io.debezium.data.Uuid',
  variableDecimal: 'io.debezium.data.VariableScaleDecimal',
  xml: 'io.debezium.data.Xml',
  zonedTime: 'io.debezium.time.ZonedTime',
  zonedTimestamp: 'io.debezium.time.ZonedTimestamp',
  connectDate: 'org.apache.kafka.connect.data.Date',
  connectTime: 'org.apache.kafka.connect.data.Time',
  connectTimestamp: 'org.apache.kafka.connect.data.Timestamp',
} as const;

/**
 * An update of a row's primary key becomes a delete event and a create event. These headers give each the other event's key, as
 * JSON.
 */
export const keyHeaders = { newKey: '__debezium.newkey', oldKey: '__debezium.oldkey' } as const;

/**
 * A parameter of a captured row's schema. It is a JSON array of the columns that were added during the capture and were then null
 * in all rows. The WAL lacks the values that ADD COLUMN gives to existing rows, so a sink can add only these columns by itself.
 */
export const nullColumnsParameter = 'millrace.initially.null.columns';

/** The header that marks the row with which ExtractNewRecordState replaces a truncate event. */
export const truncateHeader = '__millrace.truncate';
