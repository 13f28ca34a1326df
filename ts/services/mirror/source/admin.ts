// Reads topic configs, consumer groups, ACLs, quotas and users from the Kafka cluster that a mirror copies, the *source*, with
// Kafka's admin requests. A pair such as `[1, 4]` in a request is the range of API versions that may be used.

import type { Result } from '@millrace/common/result';
import type { TopicPartition } from '@millrace/protocol/ids';
import { aclOfFields, everyAcl } from '@millrace/protocol/kafka/acl-codes';
import type { Api } from '@millrace/protocol/kafka/api';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { describeAcls } from '@millrace/protocol/kafka/schema/acls';
import { describeConfigs } from '@millrace/protocol/kafka/schema/configs';
import { describeGroups, listGroups } from '@millrace/protocol/kafka/schema/group-admin';
import { offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import { describeClientQuotas } from '@millrace/protocol/kafka/schema/quotas';
import { describeLogDirs } from '@millrace/protocol/kafka/schema/replicas';
import { describeUserScramCredentials } from '@millrace/protocol/kafka/schema/users';
import type { Acl } from '@millrace/protocol/security/acl';
import { fieldOfEntityType, type QuotaEntry } from '@millrace/protocol/security/quotas';
import type { SourceCluster } from '../../../kafka-client/cluster.js';
import { checkCode, resultOfCode, type SourceConnection } from '../../../kafka-client/connection.js';

/** A topic's effective configs by name. One that is not explicit comes from a default of the source. */
export type SourceConfigs = ReadonlyMap<string, { readonly value: string; readonly isExplicit: boolean }>;

export interface CommittedOffset extends TopicPartition {
  readonly offset: number;
}

const topicResource = 2;
const topicConfigSource = 1;

export async function topicConfigsAt(
  connection: SourceConnection,
  topics: readonly string[],
  configurationKeys: readonly string[],
): Promise<ReadonlyMap<string, Result<SourceConfigs, string>>> {
  const resources = topics.map((resourceName) => ({ resourceType: topicResource, resourceName, configurationKeys }));
  const { results } = await connection.request(describeConfigs, [1, 4], () => ({ resources }));
  return new Map(
    results.map(({ resourceName, errorCode, configs }) => {
      const entries = configs.flatMap(({ name, value, configSource }) =>
        value === null ? [] : [[name, { value, isExplicit: configSource === topicConfigSource }] as const],
      );
      return [resourceName, resultOfCode(describeConfigs.name, errorCode, new Map(entries))];
    }),
  );
}

export interface SourceGroup {
  readonly groupId: string;
  /** The group's coordinator, as HOST:PORT. */
  readonly broker: string;
  readonly protocolType: string;
  readonly hasMembers: boolean;
}

/** The selected groups that a broker coordinates. */
export async function groupsAt(
  source: SourceCluster,
  broker: string,
  isSelected: (groupId: string) => boolean,
): Promise<readonly SourceGroup[]> {
  const connection = source.connection(broker);
  const listed = await connection.request(listGroups, [0, 5], () => ({}));
  checkCode(listGroups.name, listed.errorCode);
  const selected = listed.groups.filter(({ groupId }) => isSelected(groupId));
  const states = new Map(selected.map(({ groupId, groupState }) => [groupId, groupState]));
  // Kafka lists the states from version 2.6.
  const groups = selected.filter(({ groupState }) => groupState === '').map(({ groupId }) => groupId);
  if (groups.length > 0)
    for (const { groupId, groupState } of (await connection.request(describeGroups, [0, 4], () => ({ groups }))).groups)
      states.set(groupId, groupState);
  return selected.map(({ groupId, protocolType }) => {
    return { groupId, broker, protocolType, hasMembers: !['Empty', 'Dead'].includes(states.get(groupId) ?? '') };
  });
}

/** `isStable` is false while a transaction has offsets of the group pending. Kafka reveals that from version 2.5. */
export async function committedOffsetsAt(
  connection: SourceConnection,
  groupId: string,
  requireStable = true,
): Promise<{ readonly offsets: readonly CommittedOffset[]; readonly isStable: boolean }> {
  const request = (version: number) => ({ groupId, topics: null, requireStable: requireStable && version >= 7 });
  const response = await connection.request(offsetFetch, [2, 7], request);
  checkCode(offsetFetch.name, response.errorCode);
  const isPending = response.topics.some(({ partitions }) =>
    partitions.some(({ errorCode }) => errorCode === kafkaErrors.UNSTABLE_OFFSET_COMMIT.code),
  );
  if (requireStable && isPending) return committedOffsetsAt(connection, groupId, false);
  const offsets = response.topics.flatMap(({ name: topic, partitions }) =>
    partitions.flatMap(({ partitionIndex: partition, committedOffset: offset, errorCode }) => {
      checkCode(offsetFetch.name, errorCode);
      return offset < 0 ? [] : [{ topic, partition, offset }];
    }),
  );
  return { offsets, isStable: requireStable };
}

/** All ACLs, or undefined if the source has no authorizer. */
export async function aclsAt(connection: SourceConnection): Promise<readonly Acl[] | undefined> {
  const { errorCode, resources } = await connection.request(describeAcls, [1, 3], () => everyAcl);
  if (errorCode === kafkaErrors.SECURITY_DISABLED.code) return undefined;
  checkCode(describeAcls.name, errorCode);
  return resources.flatMap(({ acls, ...pattern }) => acls.map((acl) => aclOfFields({ ...pattern, ...acl })));
}

export async function quotasAt(connection: SourceConnection): Promise<readonly QuotaEntry[]> {
  if (!(await supports(connection, describeClientQuotas))) throw new Error('Kafka lists quotas only from version 2.6');
  const { errorCode, entries } = await connection.request(describeClientQuotas, [0, 1], () => ({
    components: [],
    strict: false,
  }));
  checkCode(describeClientQuotas.name, errorCode);
  return (entries ?? []).map(({ entity, values }) => {
    const fields = entity.map(({ entityType, entityName }) => {
      const field = fieldOfEntityType(entityType);
      if (field === undefined) throw new Error(`the source has a quota for the unknown entity type ${entityType}`);
      return [field, entityName];
    });
    return { entity: Object.fromEntries(fields), values: Object.fromEntries(values.map(({ key, value }) => [key, value])) };
  });
}

/** The names of the users that have SCRAM credentials. */
export async function usersAt(connection: SourceConnection): Promise<readonly string[]> {
  if (!(await supports(connection, describeUserScramCredentials))) throw new Error('Kafka lists users only from version 2.7');
  const { errorCode, results } = await connection.request(describeUserScramCredentials, [0, 0], () => ({ users: null }));
  checkCode(describeUserScramCredentials.name, errorCode);
  return Array.from(results, ({ user }) => user);
}

/** The topics in a broker's log directories, which no ACL on topics hides. Undefined if the broker does not reveal them. */
export async function storedTopicsAt(connection: SourceConnection): Promise<readonly string[] | undefined> {
  if (!(await supports(connection, describeLogDirs))) return undefined;
  const { errorCode, results } = await connection.request(describeLogDirs, [1, 4], () => ({ topics: null }));
  // Before version 3, a denial is an empty list.
  if (errorCode !== 0 || results.length === 0) return undefined;
  return results.flatMap(({ topics }) => topics.map(({ name }) => name));
}

/** Sending a request that the broker does not support would close the connection, which other requests share. */
async function supports(connection: SourceConnection, { key }: Pick<Api, 'key'>): Promise<boolean> {
  const { apiKeys } = await connection.request(apiVersions, [0, 0], () => ({}));
  return apiKeys.some(({ apiKey }) => apiKey === key);
}
