import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Encodable } from '@millrace/protocol/kafka/field';
import { offsetForLeaderEpoch } from '@millrace/protocol/kafka/schema/23-offset-for-leader-epoch';
import { actions } from '@millrace/protocol/security/actions';
import { type EpochEnd, endOfEpoch } from '../../operations/end-of-epoch.js';
import { eachAllowedPartition } from './each-partition.js';
import { apiHandler, consumerCodeOf } from './handler.js';
import { confirmLeadership, findLed, mayHaveSuccessor, notLeader } from './leadership.js';

export const offsetForLeaderEpochHandler = apiHandler(offsetForLeaderEpoch, ({ operations, access }, { topics }, respond) => {
  return eachAllowedPartition(
    topics,
    {
      denialOf: ({ topic }) => access.check({ ...actions.describeTopic(topic), alternative: actions.actAsBroker }),
      denied: ({ partition }, denial) => responseOf(partition, failed(denial)),
    },
    ({ topic }, { partition, currentLeaderEpoch, leaderEpoch }, report: (response: Response) => void) => {
      const found = findLed(operations.routing, topic, partition, currentLeaderEpoch);
      if (!found.ok) return report({ partition, errorCode: found.error });
      // The client knows no epoch. Looking one up would return the log start, which it would mistake for the truncation point.
      if (leaderEpoch < 0) return report(responseOf(partition, ok(undefined)));
      const routed = found.value;
      endOfEpoch(routed, leaderEpoch, (result) => {
        const isUnknownEpoch = result.ok && result.value === undefined;
        if (!isUnknownEpoch || !mayHaveSuccessor(routed)) return report(responseOf(partition, result));
        confirmLeadership(operations.leaders, (isConfirmed) =>
          report(responseOf(partition, isConfirmed(routed) ? result : failed(notLeader))),
        );
      });
    },
    (responses) => respond({ topics: topics.map(({ topic }, index) => ({ topic, partitions: responses[index] ?? [] })) }),
  );
});

type Response = Encodable<typeof offsetForLeaderEpoch.response.fields>['topics'][number]['partitions'][number];

function responseOf(partition: number, result: Result<EpochEnd | undefined, Failure>): Response {
  if (!result.ok) return { partition, errorCode: consumerCodeOf(result.error) };
  // Omitting the epoch and end offset means that the requested epoch is unknown.
  if (result.value === undefined) return { partition, errorCode: 0 };
  return { partition, errorCode: 0, leaderEpoch: result.value.leaderEpoch, endOffset: result.value.end };
}
