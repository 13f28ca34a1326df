import { logLevels } from '@millrace/protocol/admin/cluster-status';

export { logLevels };

export type LogLevel = (typeof logLevels)[number];

/** Whether a message of severity `line` is logged when the configured level is `level`. */
export function isLevelEnabled(level: LogLevel, line: LogLevel): boolean {
  return logLevels.indexOf(line) <= logLevels.indexOf(level);
}
