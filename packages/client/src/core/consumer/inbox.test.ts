import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { Inbox, type InboxItem } from './inbox.js';

test('a push that has been taken is freed while later ones are still queued', async () => {
  setFlagsFromString('--expose-gc');
  const inbox = new Inbox();
  const put = () => inbox.put({ kind: 'push', push: { batches: new Uint8Array(10) } } as InboxItem);
  put();
  put();
  const taken = new WeakRef(inbox.take() as InboxItem);
  // A WeakRef keeps its target until the current job ends.
  await setImmediate();
  runInNewContext('gc')();
  expect([taken.deref(), inbox.queued().length]).toEqual([undefined, 1]);
});
