import type { KeyFilter } from '@millrace/client';

export const keyFilterOptions = {
  key: { kind: 'list', value: 'KEY', help: 'print only this key; the node sends no others' },
  'key-prefix': { kind: 'list', value: 'PREFIX', help: 'print only the keys that start with this, and those given with --key' },
} as const;

/** Returns undefined if neither option was given. */
export function parseKeyFilter(flags: Readonly<Record<keyof typeof keyFilterOptions, readonly string[]>>): KeyFilter | undefined {
  const { key: keys, 'key-prefix': keyPrefixes } = flags;
  return keys.length + keyPrefixes.length === 0 ? undefined : { keys, keyPrefixes };
}
