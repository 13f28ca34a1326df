import { ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import { expect, test } from 'vitest';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import { Tails } from '../../../ts/gateway/partitions/tails.js';
import type { PartitionOffsets, SubmitStatus, Tail } from '../../../ts/model/ports.js';
import { MemoryShard } from '../../support/gateway/memory-shard.js';
import { routedTopic } from './routed-topic.js';

const endsAt = (end: number): PartitionOffsets => ({
  logStart: 0 as Offset,
  highWatermark: end as Offset,
  lastStable: end as Offset,
});

/** A shard that delivers the last tail of an earlier watch after the next watch was requested. */
class LateTail extends MemoryShard {
  override watch(
    _handle: number,
    tail: (tail: Tail) => void,
    done: (result: Result<PartitionOffsets, Failure>) => void,
  ): SubmitStatus {
    tail(endsAt(205));
    done(ok(endsAt(210)));
    return 'accepted';
  }
}

/** A shard whose `watch` responds only when the test lets it. */
class SlowWatch extends MemoryShard {
  sendTail: (tail: Tail) => void = () => undefined;
  respond: (result: Result<PartitionOffsets, Failure>) => void = () => undefined;

  override watch(
    _handle: number,
    tail: (tail: Tail) => void,
    done: (result: Result<PartitionOffsets, Failure>) => void,
  ): SubmitStatus {
    [this.sendTail, this.respond] = [tail, done];
    return 'accepted';
  }
}

test('a follower added while the watch is opening gets the offsets from its response, once', () => {
  const [tails, shard] = [new Tails(), new SlowWatch()];
  const routed = { ...routedTopic(0), calls: new ShardCalls(shard, { sizeMax: 100, countMax: 10 }) };
  const opened: unknown[] = [];
  const follower = () => ({ onOpened: (ends: unknown) => opened.push(ends), onTail: () => undefined });
  const first = follower();
  tails.follow(routed, first);
  shard.sendTail(endsAt(205));
  tails.follow(routed, follower());
  tails.unfollow(routed, first);
  expect(opened).toEqual([]);
  shard.respond(ok(endsAt(210)));
  expect([opened, tails.count]).toEqual([[ok(endsAt(210))], 1]);
});

test('a new watch ignores a late tail from an earlier watch', () => {
  const tails = new Tails();
  const routed = { ...routedTopic(0), calls: new ShardCalls(new LateTail(), { sizeMax: 100, countMax: 10 }) };
  const opened: unknown[] = [];
  tails.follow(routed, { onOpened: (ends) => opened.push(ends), onTail: () => undefined });
  expect(opened).toEqual([ok(endsAt(210))]);
  expect(tails.ends(routed)).toEqual(endsAt(210));
});
