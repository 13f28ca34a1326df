// Handlers of the APIs that find, describe and delete groups.

import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { deleteGroups, describeGroups, findCoordinator, listGroups } from '@millrace/protocol/kafka/schema/group-admin';
import { actions } from '@millrace/protocol/security/actions';
import { noNode } from '../../../model/cluster.js';
import type { GroupResponse } from '../../../model/groups/group-requests.js';
import type { PartitionError } from '../../operations/partition-requests.js';
import { gatherBounded, mapBounded, mapInSteps } from '../../requests/map-bounded.js';
import { Brokers } from '../brokers.js';
import { distinct } from './distinct.js';
import { withGroupOperations } from './group-access.js';
import { groupCode } from './group-codes.js';
import { apiHandler, codeOf, messageOf, type RequestContext } from './handler.js';

const keyTypes = { group: 0, transaction: 1 } as const;
const batchedFrom = 4;

interface Found {
  readonly nodeId: number;
  readonly host: string;
  readonly port: number;
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

export const findCoordinatorHandler = apiHandler(findCoordinator, (context, request, respond, version) => {
  const keys = version < batchedFrom ? [request.key] : request.coordinatorKeys;
  const actionOn = request.keyType === keyTypes.group ? actions.describeGroup : actions.describeTransaction;
  const isKnownType = request.keyType === keyTypes.group || request.keyType === keyTypes.transaction;
  const finish = (find: (key: string) => Found) => {
    const resultOf = (key: string) => {
      const denial = isKnownType ? context.access.check(actionOn(key)) : undefined;
      return denial === undefined ? find(key) : errorResult(codeOf(denial), messageOf(denial));
    };
    if (version < batchedFrom) respond(resultOf(request.key));
    else respond({ coordinators: mapLazily(keys, (key) => ({ key, ...resultOf(key) })) });
  };
  mapInSteps(
    keys,
    (key) => !isKnownType || context.access.allows(actionOn(key)),
    (verdicts) => {
      const allowed = keys.filter((_, index) => verdicts[index]);
      // A client without any permission must not cause the coordinators' topic to be created.
      if (allowed.length === 0) finish(() => notAvailable('The permissions have just changed.'));
      else prepare(context, request.keyType, allowed, finish);
    },
  );
});

/** Passes a function that finds a key's coordinator to `done`, once the coordinators' topic exists. */
function prepare(
  { operations: { groups, transactions, routing }, listener, failoverWaits }: RequestContext,
  keyType: number,
  keys: readonly string[],
  done: (find: (key: string) => Found) => void,
): void {
  if (keyType !== keyTypes.group && keyType !== keyTypes.transaction) {
    done(() => errorResult(kafkaErrors.INVALID_REQUEST.code, `Unsupported coordinator key type ${keyType}.`));
    return;
  }
  const isGroup = keyType === keyTypes.group;
  const coordinators = isGroup ? groups : transactions.coordinators;
  const noLeader = isGroup ? noGroupLeader : noTransactionLeader;
  (isGroup ? groups : transactions.coordinators.topic).prepare((failure) => {
    if (failure !== undefined) return done(() => notAvailable(messageOf(failure)));
    failoverWaits.whenSettled(
      () => keys.flatMap((key) => coordinators.routeOf(key) ?? []),
      () => {
        const brokers = new Brokers(routing.view, listener);
        done((key) => {
          const broker = brokers.findLive(coordinators.routeOf(key)?.leader ?? noNode);
          return broker === undefined ? noLeader : { ...broker, errorCode: 0, errorMessage: null };
        });
      },
    );
  });
}

function notAvailable(errorMessage: string): Found {
  return errorResult(kafkaErrors.COORDINATOR_NOT_AVAILABLE.code, errorMessage);
}

const noTransactionLeader = notAvailable('The partition of __transaction_state that stores this transactional id has no leader.');
const noGroupLeader = notAvailable('The partition of __consumer_offsets that stores this group has no leader.');

function errorResult(errorCode: number, errorMessage: string): Found {
  return { nodeId: -1, host: '', port: -1, errorCode, errorMessage };
}

const missingIsErrorFrom = 6;

type Described = GroupResponse<'describe'> | Result<never, Failure>;

export const describeGroupsHandler = apiHandler(describeGroups, function* ({ operations, access }, request, respond, version) {
  const { includeAuthorizedOperations } = request;
  const { items: groups } = yield* distinct(request.groups, (groupId) => groupId);
  gatherBounded<string, Described>(
    groups,
    (groupId, done) => {
      const denial = access.check(actions.describeGroup(groupId));
      if (denial === undefined) operations.groups.send('describe', { groupId }, done);
      else done(failed(denial));
    },
    (described) =>
      respond({
        groups: mapLazily(described, (each, index) =>
          withGroupOperations(access, includeAuthorizedOperations, groupResponse(groups[index] ?? '', each, version)),
        ),
      }),
  );
});

const unknown = { groupState: '', protocolType: '', protocolData: '', members: [] } as const;

function groupResponse(groupId: string, described: Described, version: number) {
  if (!described.ok) return { errorCode: groupCode(described.error.error), groupId, ...unknown };
  const { state, protocolType, protocolName, members } = described.value;
  const isMissing = state === 'Dead' && version >= missingIsErrorFrom;
  return {
    errorCode: isMissing ? kafkaErrors.GROUP_ID_NOT_FOUND.code : 0,
    errorMessage: isMissing ? `Group ${groupId} not found.` : null,
    groupId,
    groupState: state,
    protocolType,
    protocolData: protocolName,
    members: members.map(({ instanceId = null, metadata, assignment, ...member }) => {
      return { ...member, groupInstanceId: instanceId, memberMetadata: metadata, memberAssignment: assignment };
    }),
  };
}

/** Far more than the names of all states and types. Every coordinator reads the filters, so they must be small. */
const filtersLengthMax = 1024;

export const listGroupsHandler = apiHandler(listGroups, ({ operations, access }, { statesFilter, typesFilter }, respond) => {
  const filtersCount = statesFilter.length + typesFilter.length;
  if (filtersCount > filtersLengthMax || [...statesFilter, ...typesFilter].join().length > filtersLengthMax)
    return respond({ errorCode: kafkaErrors.INVALID_REQUEST.code, groups: [] });
  operations.groups.list({ states: statesFilter, types: typesFilter }, (listed) => {
    if (!listed.ok) return respond({ errorCode: groupCode(listed.error.error), groups: [] });
    mapInSteps(
      listed.value,
      ({ groupId, protocolType, state, type }) =>
        access.allows(actions.listGroup(groupId)) ? { groupId, protocolType, groupState: state, groupType: type } : undefined,
      (groups) => respond({ errorCode: 0, groups: groups.filter((each) => each !== undefined) }),
    );
  });
});

export const deleteGroupsHandler = apiHandler(deleteGroups, ({ operations, access }, { groupsNames }, respond) => {
  mapBounded<string, PartitionError>(
    groupsNames,
    (groupId, done) => {
      const denial = access.check(actions.deleteGroup(groupId));
      if (denial !== undefined) return done(denial.error);
      operations.groups.send('deleteGroup', { groupId }, (deleted) => {
        const error = deleted.ok ? undefined : deleted.error.error;
        access.recordChange('delete-group', { group: groupId }, error);
        done(error);
      });
    },
    (errors) => respond({ results: groupsNames.map((groupId, index) => ({ groupId, errorCode: groupCode(errors[index]) })) }),
  );
});
