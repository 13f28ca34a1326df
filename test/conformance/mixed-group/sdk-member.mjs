/**
 * A member of the group `mixed`, in Node or in a page. A page receives it as text, so it uses nothing from outside.
 * @param {typeof import('@millrace/client')} sdk
 * @param {readonly string[]} gateways
 * @param {number} concurrency
 * @param {(event: object) => unknown} report Resolves once the event would survive the member's death.
 */
export async function runMember({ connect, text }, gateways, concurrency, report) {
  const client = await connect(gateways, { connectTimeoutMs: 60_000 });
  /** @param {string} type */
  const note = (type) => (/** @type {readonly { partition: number }[]} */ partitions) =>
    Promise.all(partitions.map(({ partition }) => report({ type, partition, at: Date.now() })));
  const consumer = client.consumer({
    group: 'mixed',
    topics: ['mixed'],
    from: 'beginning',
    autoCommitIntervalMs: 200,
    keyDeserializer: text.deserialize,
    onPartitionsAssigned: note('assigned'),
    onPartitionsRevoked: note('revoked'),
    onPartitionsLost: note('lost'),
  });
  await consumer.run({
    concurrency,
    async eachMessage({ partition, offset, key }) {
      const at = Date.now();
      // With concurrency, some records overtake others.
      await new Promise((resolve) => setTimeout(resolve, concurrency > 1 && offset % 5 === 0 ? 150 : 1));
      await report({ type: 'processed', partition, offset, key, at, finishedAt: Date.now() });
    },
  });
}
