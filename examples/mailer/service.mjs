// A service that sends email. A caller gets a reply as soon as its message is stored, and a queue then delivers the message.
// service.test.mjs runs it against a real node.
import { defineTopic } from '@millrace/client';
import { z } from 'zod';

const message = z.object({ to: z.email(), text: z.string() });
export const sendMail = defineTopic('send-mail', { schema: message });
export const outbox = defineTopic('outbox', { kind: 'jobs', schema: message });

/**
 * `deliver` hands a message to a mail server, and resolves with its verdict. Await `ready` before the first call, and close the
 * client to stop the service.
 *
 * @param {import('@millrace/client').Client} client
 * @param {(mail: z.infer<typeof message>) => Promise<{ isRefused?: boolean, retryAfterMs?: number }>} deliver
 * @param {(error: unknown) => void} onError
 */
export function startMailer(client, deliver, onError = console.error) {
  const producer = client.producer();
  const server = client.serve({ topic: sendMail, group: 'mail-api', onError }, async ({ value }) => {
    // The caller gets this error.
    if (value.to.endsWith('@spam.example')) throw new RangeError('this domain is blocked');
    const { partition, offset } = await producer.send({ topic: outbox, value });
    return { ticket: `${partition}/${offset}` };
  });

  // A message that is refused, is not JSON, or has failed five times goes to dlq.outbox.
  const jobs = client.queue({ group: 'mailers', topics: [outbox], deadLetterTopic: 'dlq.outbox', onError });
  const delivering = jobs.run({
    concurrency: 8,
    eachMessage: async (job) => {
      const { isRefused, retryAfterMs } = await deliver(job.value);
      if (isRefused) await job.reject();
      // The cluster stores the delay, so this process may restart meanwhile.
      else if (retryAfterMs !== undefined) await job.release({ delayMs: retryAfterMs });
    },
  });

  return { ready: Promise.all([server.ready(), jobs.ready()]), stopped: Promise.all([server.closed, delivering]) };
}
