import type { Failure, PartitionDescription, TopicRoute } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import type { Routing } from '../routing.js';

export interface TopicUsage {
  readonly topic: TopicRoute;
  readonly partitions: readonly ({ readonly partition: number } & PartitionDescription)[];
}

/** Describes a topic with the current offsets and sizes of its partitions. Fails with the first partition error. */
export function describeTopic(routing: Routing, name: string, done: (result: Result<TopicUsage, Failure>) => void): void {
  const topic = routing.topic(name);
  if (topic === undefined) {
    done(failed({ error: 'unknown-topic' }));
    return;
  }
  const partitions = new Array<TopicUsage['partitions'][number]>(topic.partitions.length);
  let pending = partitions.length;
  let isDone = false;
  const onResult = (index: number, partition: number, result: Result<PartitionDescription, Failure>) => {
    if (isDone) return;
    pending -= 1;
    if (result.ok) partitions[index] = { partition, ...result.value };
    isDone = !result.ok || pending === 0;
    if (isDone) done(result.ok ? ok({ topic, partitions }) : result);
  };
  if (pending === 0) {
    done(ok({ topic, partitions }));
    return;
  }
  for (const [index, { partition }] of topic.partitions.entries()) {
    const found = routing.findInTopic(topic, partition);
    if (!found.ok) onResult(index, partition, found);
    else {
      const { calls, route } = found.value;
      calls.call<PartitionDescription>(
        (port, done) => port.describe(route.handle, done),
        (result) => onResult(index, partition, result),
      );
    }
  }
}
