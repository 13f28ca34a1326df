import * as sdk from '@millrace/client';
import { type MillraceNode, startMillrace } from '../harness/node.js';

const topic = 'first';

/** Produces `count` records, then one more whose acknowledgement must confirm that it is on stable storage. */
export async function produceDurably({ address }: MillraceNode, count: number): Promise<void> {
  const client = await sdk.connect(address);
  const producer = client.producer({ lingerMs: 0 });
  for (let index = 0; index < count; index++) await producer.write({ topic, value: `record ${index}` });
  await producer.flush();
  const { durability } = await producer.send({ topic, value: 'acknowledged' });
  if (durability !== 'fsync') throw new Error(`expected durability fsync, but the record was acknowledged as ${durability}`);
  await client.close();
}

export interface Started {
  readonly node: MillraceNode;
  /** Time from exec to the first durable acknowledgement, including connecting. */
  readonly ackSeconds: number;
}

/**
 * Starts a node and times its first durable ack. Warm up the client code first, so that only the node's startup is
 * measured.
 */
export async function startToAck(data: string): Promise<Started> {
  const startTime = performance.now();
  const node = await startMillrace(data);
  await produceDurably(node, 0);
  return { node, ackSeconds: (performance.now() - startTime) / 1000 };
}
