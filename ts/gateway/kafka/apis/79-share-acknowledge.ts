import { shareAcknowledge } from '@millrace/protocol/kafka/schema/79-share-acknowledge';
import { shareSessionEpochs } from '../share-sessions.js';
import { apiHandler } from './handler.js';
import { acknowledge, byTopic, invalidRequest, memberOf, sessionError, shareErrorOf } from './share-requests.js';

export const shareAcknowledgeHandler = apiHandler(shareAcknowledge, (context, request, respond) => {
  const start = () => {
    const member = memberOf(request);
    if (!member.ok) return respond(invalidRequest(member.error));
    const session = context.shareSessions.resolve(member.value, request.shareSessionEpoch);
    if (!session.ok) return respond(sessionError(session.error));
    acknowledge(context, member.value, request, (outcomes) => {
      const acquisitionLockTimeoutMs = context.operations.routing.view.groupConfigOf(
        member.value.groupId,
      ).shareRecordLockDurationMs;
      const partitions = outcomes.map((each) => [each, shareErrorOf(each.failure)] as const);
      const finish = () => respond({ errorCode: 0, acquisitionLockTimeoutMs, ...byTopic(context, partitions) });
      if (request.shareSessionEpoch === shareSessionEpochs.close) session.value.end(finish);
      else finish();
    });
  };
  // The session's epochs follow the order of the requests, and a ShareFetch request waits for its turn.
  context.runInOrder(() => {
    start();
    return () => undefined;
  });
});
