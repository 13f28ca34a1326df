// The public API of the package, for authors of connectors and transforms.

export { type ConfigOf, type ConfigProblems, type Field, type FieldOptions, field, type RawConfig } from './api/config.js';
export type { Access, ConnectorContext, Logger, TaskContext } from './api/connector.js';
export {
  type Header,
  type Json,
  type JsonObject,
  type PartitionOffset,
  type RawJson,
  rawJson,
  type Schema,
  type SchemaField,
  type SinkRecord,
  type SourceRecord,
  type TopicPartition,
} from './api/records.js';
export {
  defineSink,
  type SinkBatch,
  type SinkConnector,
  type SinkContext,
  type SinkPartition,
  type SinkTask,
} from './api/sink.js';
export {
  defineSource,
  type ExternalState,
  type SourceBatch,
  type SourceConnector,
  type SourceContext,
  type SourceOffset,
} from './api/source.js';
export { defineTransform, type Transform, type TransformPlugin, type TransformRecord } from './api/transform.js';
export { stringifyJson } from './data/json.js';
export { parseSettings, type TestOptions, validateSettings } from './testing/context.js';
export { SinkTestDriver, type SinkTestOptions } from './testing/sink-driver.js';
export { SourceTestDriver } from './testing/source-driver.js';
