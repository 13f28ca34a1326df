// Process exit codes. docs/generated/exit-codes.md is generated from this table.

export const exitCodes = {
  done: { code: 0, meaning: 'done' },
  failed: { code: 1, meaning: 'failed; the reason is on stderr' },
  wrongUsage: { code: 2, meaning: 'usage error: an unknown command or option, or an invalid value or setting' },
  tornTail: { code: 3, meaning: '`log verify`: recovery would truncate a torn tail' },
  verifyCorrupt: { code: 4, meaning: '`log verify`: the log is corrupt' },
  notFound: { code: 5, meaning: '`get`: the key has no value' },
  thresholdMissed: { code: 6, meaning: '`load`: the rate or the latency missed a threshold' },
  recordCheckFailed: { code: 7, meaning: '`load`: records were lost, duplicated or reordered' },
  degraded: { code: 8, meaning: '`cluster status`: clients are at risk, or the health is unknown' },
  unhealthy: { code: 9, meaning: '`cluster status`: clients fail or wait' },
  directoryInUse: { code: 10, meaning: 'another process has locked the data directory' },
  corruption: { code: 11, meaning: 'acknowledged data is corrupt, so the node did not start' },
  diskOffline: { code: 12, meaning: 'the disk failed and all log directories are offline' },
  invariantBroken: { code: 13, meaning: 'internal error: an invariant was violated' },
  interrupted: { code: 130, meaning: 'interrupted by Ctrl-C' },
} as const;

export type ExitReason = keyof typeof exitCodes;
