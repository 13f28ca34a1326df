import { subscribe } from 'node:diagnostics_channel';
import * as sdk from '@millrace/client';
import { runMember } from './sdk-member.mjs';

// Prints one JSON line per event. Its argument is the gateway addresses. Writes to a pipe are synchronous.

const report = (/** @type {object} */ event) => process.stdout.write(`${JSON.stringify(event)}\n`);

subscribe('millrace:group.commit', (/** @type {any} */ { offsets }) => {
  for (const { partition, offset } of offsets) report({ type: 'committed', partition, offset, at: Date.now() });
});
await runMember(sdk, process.argv[2]?.split(',') ?? [], 4, report);
