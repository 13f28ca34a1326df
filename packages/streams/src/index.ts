// The public API of the package.

export type { DropReason, StoreQuery, StoreRow } from './contract.js';
export type { WindowOptions } from './dsl/grouping.js';
export type { JoinWindow } from './dsl/joins.js';
export type { SinkOptions, StoreOptions } from './dsl/options.js';
export type {
  AsyncOptions,
  GlobalTable,
  GroupedStream,
  GroupedTable,
  ProcessOptions,
  Stream,
  Table,
  WindowedStream,
} from './dsl/stream.js';
export { type Serdes, type SourceOptions, Topology, type TopologyOptions } from './dsl/topology.js';
export { hopping, type SessionWindows, session, sliding, type TimeWindows, tumbling } from './dsl/windows.js';
export { type ErrorPolicy, ProcessingError, TopologyError } from './errors.js';
export type { KeyValueStore, Processor, ProcessorContext, ProcessorRecord, StateStore } from './operators/processor.js';
export { type Application, type ApplicationStatus, start } from './runtime/application.js';
export type { TaskStatus } from './runtime/metrics.js';
export type { ApplicationEvent, ApplicationOptions, RestoreProgress } from './runtime/options.js';
export { QueryError, type QueryOptions } from './runtime/queries.js';
export { type Serde, serdes, type Windowed } from './serde.js';
export { TestDriver, type TestDriverOptions, type TestInput, type TestOutput, type TestRecord } from './testing/driver.js';
