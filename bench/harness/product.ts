// Millrace modules that the benchmarks use directly. The benchmarks are compiled separately, so the modules are imported as
// types at compile time and loaded from dist at run time.

// The compiled file is in dist/bench/harness.
const dist = new URL('../../', import.meta.url);
const load = (path: string): Promise<unknown> => import(new URL(path, dist).href);

/** The client SDK. */
export const sdk = (await load('sdk/node/index.js')) as typeof import('../../ts/sdk/node/index.js');
export const { encodeClientMessage } = (await load('wire/proto/messages.js')) as typeof import('../../ts/wire/proto/messages.js');
export const { acks } = (await load('wire/proto/enums.js')) as typeof import('../../ts/wire/proto/enums.js');
export const { BatchPlan } = (await load('wire/records/build.js')) as typeof import('../../ts/wire/records/build.js');
export const { BatchWriter, stampBatch } = (await load(
  'wire/records/batch-writer.js',
)) as typeof import('../../ts/wire/records/batch-writer.js');
export const { codecLoaders } = (await load(
  'sdk/core/compression/loaders.js',
)) as typeof import('../../ts/sdk/core/compression/loaders.js');
export const { crc32c } = (await load('wire/records/crc32c.js')) as typeof import('../../ts/wire/records/crc32c.js');
const kafka = 'wire/kafka';
const frames = (await load(`${kafka}/frames.js`)) as typeof import('../../ts/wire/kafka/frames.js');
export const { encodeRequest, responseHeaderVersion } = frames;
export const { Reader } = (await load(`${kafka}/reader.js`)) as typeof import('../../ts/wire/kafka/reader.js');
export const { apis: kafkaApis } = (await load(`${kafka}/apis.js`)) as typeof import('../../ts/wire/kafka/apis.js');
const apis = `${kafka}/schema`;
export const { produce } = (await load(`${apis}/00-produce.js`)) as typeof import('../../ts/wire/kafka/schema/00-produce.js');
export const { fetch: fetchApi } = (await load(`${apis}/01-fetch.js`)) as typeof import('../../ts/wire/kafka/schema/01-fetch.js');
export const { listOffsets } = (await load(
  `${apis}/02-list-offsets.js`,
)) as typeof import('../../ts/wire/kafka/schema/02-list-offsets.js');
export const { metadata } = (await load(`${apis}/03-metadata.js`)) as typeof import('../../ts/wire/kafka/schema/03-metadata.js');
export const { offsetCommit } = (await load(
  `${apis}/08-offset-commit.js`,
)) as typeof import('../../ts/wire/kafka/schema/08-offset-commit.js');
export const { findCoordinator } = (await load(
  `${apis}/10-find-coordinator.js`,
)) as typeof import('../../ts/wire/kafka/schema/10-find-coordinator.js');
export const { joinGroup } = (await load(
  `${apis}/11-join-group.js`,
)) as typeof import('../../ts/wire/kafka/schema/11-join-group.js');
export const { syncGroup } = (await load(
  `${apis}/14-sync-group.js`,
)) as typeof import('../../ts/wire/kafka/schema/14-sync-group.js');
export const { saslHandshake } = (await load(
  `${apis}/17-sasl-handshake.js`,
)) as typeof import('../../ts/wire/kafka/schema/17-sasl-handshake.js');
export const { apiVersions } = (await load(
  `${apis}/18-api-versions.js`,
)) as typeof import('../../ts/wire/kafka/schema/18-api-versions.js');
export const { createTopics } = (await load(
  `${apis}/19-create-topics.js`,
)) as typeof import('../../ts/wire/kafka/schema/19-create-topics.js');
export const { deleteTopics } = (await load(
  `${apis}/20-delete-topics.js`,
)) as typeof import('../../ts/wire/kafka/schema/20-delete-topics.js');
export const { saslAuthenticate } = (await load(
  `${apis}/36-sasl-authenticate.js`,
)) as typeof import('../../ts/wire/kafka/schema/36-sasl-authenticate.js');
export const { electLeaders } = (await load(
  `${apis}/43-elect-leaders.js`,
)) as typeof import('../../ts/wire/kafka/schema/43-elect-leaders.js');
export const { incrementalAlterConfigs } = (await load(
  `${apis}/44-incremental-alter-configs.js`,
)) as typeof import('../../ts/wire/kafka/schema/44-incremental-alter-configs.js');
export const { alterPartitionReassignments } = (await load(
  `${apis}/45-alter-partition-reassignments.js`,
)) as typeof import('../../ts/wire/kafka/schema/45-alter-partition-reassignments.js');
export const { describeQuorum } = (await load(
  `${apis}/55-describe-quorum.js`,
)) as typeof import('../../ts/wire/kafka/schema/55-describe-quorum.js');
export const { chromiumPath } = (await load('tools/stages/chromium.js')) as typeof import('../../ts/tools/stages/chromium.js');

/** Loaded on demand, because it brings the PostgreSQL driver. */
export const loadTemporaryPostgres = () =>
  load('tools/temporary-postgres.js') as Promise<typeof import('../../ts/tools/temporary-postgres.js')>;

/** The installed `millrace` command. */
export const millraceProgram = new URL('cli/main.js', dist);
