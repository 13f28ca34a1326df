import type { BrokerSettingName } from './broker-config.js';

/** Former setting names. They are rejected with the new name, so that an old config file or profile is easy to fix. */
export const renamedSettings: ReadonlyMap<string, BrokerSettingName> = new Map([
  ['commits-max', 'journal-writes-max'],
  ['commit-size-min', 'journal-write-size-min'],
  ['deposit-size-min', 'direct-append-size-min'],
  ['express-requests', 'fast-path'],
  ['segment-reserve-max', 'segment-preallocate-max'],
  ['set-aside-corrupt', 'quarantine-corrupt'],
  ['websocket-sockets', 'websocket-implementation'],
]);
