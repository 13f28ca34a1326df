import { produceHandler } from './00-produce.js';
import { fetchHandler } from './01-fetch.js';
import { listOffsetsHandler } from './02-list-offsets.js';
import { metadataHandler } from './03-metadata.js';
import { apiVersionsHandler } from './18-api-versions.js';
import { offsetForLeaderEpochHandler } from './23-offset-for-leader-epoch.js';
import * as acls from './acls.js';
import * as classicGroups from './classic-groups.js';
import * as cluster from './cluster.js';
import * as configs from './configs.js';
import * as consumerGroups from './consumer-groups.js';
import * as groupAdmin from './group-admin.js';
import type { ApiHandler } from './handler.js';
import * as login from './login.js';
import * as offsets from './offsets.js';
import * as quotas from './quotas.js';
import * as replicas from './replicas.js';
import * as shareGroups from './share-groups.js';
import * as shareOffsets from './share-offsets.js';
import * as topics from './topics.js';
import * as transactionAdmin from './transaction-admin.js';
import * as transactions from './transactions.js';
import * as users from './users.js';

/** A module that is imported whole exports nothing but handlers. */
const others: readonly ApiHandler[] = [
  produceHandler,
  fetchHandler,
  listOffsetsHandler,
  metadataHandler,
  offsetForLeaderEpochHandler,
  ...Object.values(acls),
  ...Object.values(classicGroups),
  ...Object.values(cluster),
  ...Object.values(configs),
  ...Object.values(consumerGroups),
  ...Object.values(groupAdmin),
  ...Object.values(login),
  ...Object.values(offsets),
  ...Object.values(quotas),
  ...Object.values(replicas),
  ...Object.values(shareGroups),
  ...Object.values(shareOffsets),
  ...Object.values(topics),
  ...Object.values(transactionAdmin),
  ...Object.values(transactions),
  ...Object.values(users),
];

/** The handlers of all supported Kafka APIs, by API key. */
export const handlers: ReadonlyMap<number, ApiHandler> = new Map(
  [...others, apiVersionsHandler(others)].map((each) => [each.api.key, each] as const),
);
