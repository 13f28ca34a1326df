// DATA/recover.json holds the request that `millrace cluster recover` leaves for the node's next start. It is not synced beyond
// its content: if a power cut loses it, the nodes keep waiting for their quorum, and the operator repeats the command.

import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from 'pino';
import { type RecoveryRequest, recoveryRequest } from '../cluster/quorum/recovery.js';
import { parseJson } from '../rpc/schema.js';

const pathOf = (data: string) => join(data, 'recover.json');

export function writeRecoveryRequest(data: string, request: RecoveryRequest): void {
  writeFileSync(`${pathOf(data)}.new`, `${JSON.stringify(request)}\n`, { flush: true });
  renameSync(`${pathOf(data)}.new`, pathOf(data));
}

/** A file that is missing or damaged requests nothing. */
export function readRecoveryRequest(data: string): RecoveryRequest | undefined {
  try {
    return parseJson(recoveryRequest, readFileSync(pathOf(data)));
  } catch {
    return undefined;
  }
}

/** Called once the node is in a cluster that has a quorum, whether that is the recovered one or the old one after all. */
export function removeRecoveryRequest(data: string, log: Logger): void {
  try {
    rmSync(pathOf(data), { force: true });
  } catch (error) {
    log.error({ problem: String(error) }, 'could not remove recover.json; remove it before this node starts again');
  }
}
