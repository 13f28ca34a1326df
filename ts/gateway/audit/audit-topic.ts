import type { Failure } from '@millrace/protocol/errors';
import { auditTopic } from '@millrace/protocol/internal-topics';
import { batchOf } from '@millrace/protocol/records/build';
import { InternalTopic } from '../operations/internal-topic.js';
import type { Operations } from '../operations/operations.js';
import { forwardedWrite } from '../operations/produce.js';
import type { AuditWriterPorts } from './audit-writer.js';

/** Returns a function that appends to the audit topic on whichever node leads the partition, and first creates the topic. */
export function auditAppender(ports: Pick<Operations, 'routing' | 'commands' | 'produce' | 'clock'>): AuditWriterPorts['append'] {
  const { routing, commands, produce, clock } = ports;
  const topic = new InternalTopic(routing, auditTopic, () => commands.createAuditTopic());
  return async (partition, records) => {
    const missing = await new Promise<Failure | undefined>((resolve) => topic.prepare(resolve));
    // Every failure to create the topic is retried. Even having too few nodes for its replication factor can be temporary.
    if (missing !== undefined) return { ...missing, retry: 'later' };
    const timestamp = Math.floor(clock.wallMs());
    const batch = batchOf(records.map((value) => ({ timestamp, key: null, value })));
    return new Promise((resolve) =>
      produce.start({ ...forwardedWrite, isFromNode: true, entries: [{ topic: auditTopic, partition, batch }] }, ([result]) =>
        resolve(result?.ok === false ? retriable(result.error) : undefined),
      ),
    );
  };
}

/** Only a batch that is too large fails for good. A duplicate is better than a lost event, and a failed disk may be replaced. */
function retriable(failure: Failure): Failure {
  return { ...failure, retry: failure.error === 'batch-too-large' ? 'never' : 'later' };
}
