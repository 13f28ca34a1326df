// Collects the Kafka APIs that the files in schema/ define, so that a request's API can be found by its key. A new schema file
// must be added to the list below.

import type { Api } from './api.js';
import * as produce from './schema/00-produce.js';
import * as fetch from './schema/01-fetch.js';
import * as listOffsets from './schema/02-list-offsets.js';
import * as metadata from './schema/03-metadata.js';
import * as apiVersions from './schema/18-api-versions.js';
import * as offsetForLeaderEpoch from './schema/23-offset-for-leader-epoch.js';
import * as acls from './schema/acls.js';
import * as classicGroups from './schema/classic-groups.js';
import * as cluster from './schema/cluster.js';
import * as configs from './schema/configs.js';
import * as consumerGroups from './schema/consumer-groups.js';
import * as groupAdmin from './schema/group-admin.js';
import * as login from './schema/login.js';
import * as offsets from './schema/offsets.js';
import * as quotas from './schema/quotas.js';
import * as replicas from './schema/replicas.js';
import * as shareGroups from './schema/share-groups.js';
import * as shareOffsets from './schema/share-offsets.js';
import * as topics from './schema/topics.js';
import * as transactionAdmin from './schema/transaction-admin.js';
import * as transactions from './schema/transactions.js';
import * as users from './schema/users.js';

const schemaFiles = [
  produce,
  fetch,
  listOffsets,
  metadata,
  apiVersions,
  offsetForLeaderEpoch,
  acls,
  classicGroups,
  cluster,
  configs,
  consumerGroups,
  groupAdmin,
  login,
  offsets,
  quotas,
  replicas,
  shareGroups,
  shareOffsets,
  topics,
  transactionAdmin,
  transactions,
  users,
];

type ExportsOf<File> = File extends unknown ? File[keyof File] : never;
type KnownApi = Extract<ExportsOf<(typeof schemaFiles)[number]>, Api>;

/** Every API that has a schema, ordered by key. The union type lets dispatch tables be checked for completeness. */
export const apis: readonly KnownApi[] = schemaFiles
  .flatMap((file): unknown[] => Object.values(file))
  .filter((value): value is KnownApi => 'advertised' in Object(value))
  .sort((a, b) => a.key - b.key);

const byKey: ReadonlyMap<number, Api> = new Map<number, Api>(apis.map((api) => [api.key, api]));

export function apiOf(key: number): Api | undefined {
  return byKey.get(key);
}
