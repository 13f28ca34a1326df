// Millrace modules that the benchmarks use directly. The benchmarks are compiled separately, so the modules are imported as
// types at compile time and loaded from dist at run time.

// The compiled file is in dist/bench/harness.
const dist = new URL('../../', import.meta.url);
const load = (path: string): Promise<unknown> => import(new URL(path, dist).href);

/** The client SDK. */
export const sdk = (await load('sdk/node/index.js')) as typeof import('@millrace/client');
export const { encodeClientMessage } = (await load('wire/proto/messages.js')) as typeof import('@millrace/protocol/proto/messages');
export const { acks } = (await load('wire/proto/enums.js')) as typeof import('@millrace/protocol/proto/enums');
export const { BatchPlan } = (await load('wire/records/build.js')) as typeof import('@millrace/protocol/records/build');
export const { BatchWriter, stampBatch } = (await load(
  'wire/records/batch-writer.js',
)) as typeof import('@millrace/protocol/records/batch-writer');
export const { codecLoaders } = (await load(
  'sdk/core/compression/loaders.js',
)) as typeof import('@millrace/client/internal/core/compression/loaders');
export const { crc32c } = (await load('wire/records/crc32c.js')) as typeof import('@millrace/protocol/records/crc32c');
const kafka = 'wire/kafka';
const frames = (await load(`${kafka}/frames.js`)) as typeof import('@millrace/protocol/kafka/frames');
export const { encodeRequest, responseHeaderVersion } = frames;
export const { Reader } = (await load(`${kafka}/reader.js`)) as typeof import('@millrace/protocol/kafka/reader');
export const { apis: kafkaApis } = (await load(`${kafka}/apis.js`)) as typeof import('@millrace/protocol/kafka/apis');
const apis = `${kafka}/schema`;
export const { produce } = (await load(`${apis}/00-produce.js`)) as typeof import('@millrace/protocol/kafka/schema/00-produce');
export const { fetch: fetchApi } = (await load(`${apis}/01-fetch.js`)) as typeof import('@millrace/protocol/kafka/schema/01-fetch');
export const { listOffsets } = (await load(
  `${apis}/02-list-offsets.js`,
)) as typeof import('@millrace/protocol/kafka/schema/02-list-offsets');
export const { metadata } = (await load(`${apis}/03-metadata.js`)) as typeof import('@millrace/protocol/kafka/schema/03-metadata');
export const { offsetCommit } = (await load(
  `${apis}/08-offset-commit.js`,
)) as typeof import('@millrace/protocol/kafka/schema/08-offset-commit');
export const { findCoordinator } = (await load(
  `${apis}/10-find-coordinator.js`,
)) as typeof import('@millrace/protocol/kafka/schema/10-find-coordinator');
export const { joinGroup } = (await load(
  `${apis}/11-join-group.js`,
)) as typeof import('@millrace/protocol/kafka/schema/11-join-group');
export const { syncGroup } = (await load(
  `${apis}/14-sync-group.js`,
)) as typeof import('@millrace/protocol/kafka/schema/14-sync-group');
export const { saslHandshake } = (await load(
  `${apis}/17-sasl-handshake.js`,
)) as typeof import('@millrace/protocol/kafka/schema/17-sasl-handshake');
export const { apiVersions } = (await load(
  `${apis}/18-api-versions.js`,
)) as typeof import('@millrace/protocol/kafka/schema/18-api-versions');
export const { createTopics } = (await load(
  `${apis}/19-create-topics.js`,
)) as typeof import('@millrace/protocol/kafka/schema/19-create-topics');
export const { deleteTopics } = (await load(
  `${apis}/20-delete-topics.js`,
)) as typeof import('@millrace/protocol/kafka/schema/20-delete-topics');
export const { saslAuthenticate } = (await load(
  `${apis}/36-sasl-authenticate.js`,
)) as typeof import('@millrace/protocol/kafka/schema/36-sasl-authenticate');
export const { electLeaders } = (await load(
  `${apis}/43-elect-leaders.js`,
)) as typeof import('@millrace/protocol/kafka/schema/43-elect-leaders');
export const { incrementalAlterConfigs } = (await load(
  `${apis}/44-incremental-alter-configs.js`,
)) as typeof import('@millrace/protocol/kafka/schema/44-incremental-alter-configs');
export const { alterPartitionReassignments } = (await load(
  `${apis}/45-alter-partition-reassignments.js`,
)) as typeof import('@millrace/protocol/kafka/schema/45-alter-partition-reassignments');
export const { describeQuorum } = (await load(
  `${apis}/55-describe-quorum.js`,
)) as typeof import('@millrace/protocol/kafka/schema/55-describe-quorum');
export const { chromiumPath } = (await load('tools/stages/chromium.js')) as typeof import('../../tools/stages/chromium.js');

/** Loaded on demand, because it brings the PostgreSQL driver. */
export const loadTemporaryPostgres = () =>
  load('tools/temporary-postgres.js') as Promise<typeof import('../../tools/temporary-postgres.js')>;

/** The installed `millrace` command. */
export const millraceProgram = new URL('cli/main.js', dist);
