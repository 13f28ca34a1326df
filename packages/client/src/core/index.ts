// The public API of the package, common to all runtimes.

export type { NodeStatus, PartitionHealth, QuorumStatus } from '@millrace/protocol/admin/cluster-status';
export type {
  GroupConfigStatus,
  GroupMemberStatus,
  GroupPartitionStatus,
  GroupReset,
  GroupStatus,
  GroupSummary,
  OffsetChange,
  ResetTarget,
} from '@millrace/protocol/admin/group-status';
export type { HangingTransaction, TransactionPartition, TransactionStatus } from '@millrace/protocol/admin/transaction-status';
export type { ErrorName } from '@millrace/protocol/errors';
export type { Isolation } from '@millrace/protocol/offset';
export type { AckedDurability, Acks } from '@millrace/protocol/proto/enums';
export { BatchWriter, recordSizeMax as maxRecordSize } from '@millrace/protocol/records/batch-writer';
export type { CompressionName } from '@millrace/protocol/records/header';
export { headersAt as readHeaders } from '@millrace/protocol/records/iterate';
export { partitionOfKey as partitionForKey } from '@millrace/protocol/records/murmur2';
export { absent as nullLength, type RecordScan } from '@millrace/protocol/records/scan';
export type { AccessQuestion, Acl, AclFilter, Explanation, NewAcl } from '@millrace/protocol/security/acl';
export type { Authorship } from '@millrace/protocol/security/author';
export type { UserDescription } from '@millrace/protocol/security/credentials';
export type { ScopeEntry } from '@millrace/protocol/security/principal';
export type { QuotaEntity, QuotaEntry, QuotaName } from '@millrace/protocol/security/quotas';
export type { IssuedToken, TopicLimit } from '@millrace/protocol/security/token-limits';
export type { VisitorLimits } from '@millrace/protocol/security/visitor';
export type { TopicKind } from '@millrace/protocol/topic-kinds';
export type { ElectionOptions, ElectionResult, NewTopic, TokenOptions } from '../admin/arguments.js';
export type { Admin } from '../admin/methods.js';
export type { Client, ConnectionChange, ConnectOptions, GatewayAddresses } from './client.js';
export type { AuthOptions, TokenProvider } from './connection/credentials.js';
export type { SslOptions } from './connection/ssl.js';
export type { ConsumerBatch, ConsumerRecord, TopicPartition } from './consumer/batch.js';
export type { Consumer } from './consumer/consumer.js';
export type { ConsumerEvent, Skip } from './consumer/events.js';
export type { KeyFilter, RecordFilter } from './consumer/filter.js';
export type { HistoryOptions, HistoryPage } from './consumer/history.js';
export type { ListedOffset } from './consumer/lookups.js';
export type { ConsumerOptions, TopicSelection } from './consumer/options.js';
export type { ConsumerStart, Position, Positions, StartPosition } from './consumer/positions.js';
export { defineTopic, type TopicOptions } from './declaration.js';
export type {
  ClusterDescription,
  NodeDescription,
  PartitionDescription,
  PartitionUsage,
  TopicConfig,
  TopicDescription,
  TopicDetails,
} from './descriptions.js';
export type { CloseOptions } from './drain.js';
export {
  AuthenticationError,
  AuthorizationError,
  BatchRejectedError,
  ClosedError,
  ClusterChangedError,
  CommitFailedError,
  ConflictError,
  ConnectionError,
  CorruptDataError,
  DeliveryUncertainError,
  type ErrorCode,
  GroupError,
  InvalidArgumentError,
  LimitExceededError,
  MillraceError,
  NoServerError,
  OffsetOutOfRangeError,
  ProducerFencedError,
  ProducerStateError,
  ProtocolError,
  RecordError,
  RequestFailedError,
  ServerError,
  StorageError,
  TimeoutError,
  TransactionAbortedError,
  TransactionOutcomeUnknownError,
  UnavailableError,
  UnknownTopicError,
} from './errors.js';
export type { GroupConsumer, PartitionLag } from './group/group-consumer.js';
export type { ConsumedOffsets, GroupOffset } from './group/offsets.js';
export type { GroupConsumerOptions, RunOptions } from './group/options.js';
export type { InstrumentationEvents } from './observer.js';
export type { BatchMetadata } from './producer/open-batch.js';
export type { BatchFailure, ProducerCallbacks, ProducerOptions } from './producer/options.js';
export type { Partitioner } from './producer/partitioner.js';
export type { Producer } from './producer/producer.js';
export type { QueueOptions, QueueRecord, QueueRunOptions, ReleaseOptions } from './queue/options.js';
export type { Queue } from './queue/queue.js';
export type { ScheduledJob, ScheduledRecord, ScheduleOptions } from './queue/schedule.js';
export type { ProducerRecord, RecordMetadata } from './record.js';
export type { RequestOptions, RequestRecord } from './request/caller.js';
export type { RequestHandler, ServeOptions } from './request/serve-options.js';
export type { RequestServer } from './request/server.js';
export {
  type Bytes,
  bytes,
  type ConsumerHeader,
  type Deserializer,
  json,
  type Prepare,
  prepareOnly,
  type RecordPart,
  type SerializedRecord,
  type Serializer,
  schemaIdHeaders,
  text,
} from './serde.js';
export type { GetOptions } from './state/get.js';
export type { UpdateOptions, Updater } from './state/update.js';
export type { FetchBatchesOptions, ImportOptions, OpenTransaction, StoredBatches } from './stored-batches.js';
export type { TableChange, TableRow } from './table/entries.js';
export type { TableStatus } from './table/liveness.js';
export type { TableKey, TableOptions } from './table/options.js';
export type { Table, TableEvents } from './table/table.js';
export type { DeclaredTopic, StandardSchema, Topic } from './topic.js';
export type { TransactionalProducerOptions } from './transaction/options.js';
export type { Transaction } from './transaction/transaction.js';
export type { TransactionalProducer } from './transaction/transactional-producer.js';
export { version } from './version.js';
