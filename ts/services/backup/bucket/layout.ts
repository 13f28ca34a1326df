// The objects below a backup prefix. ID names one run, and the backup that it produces.
//
//   manifests/ID.json.gz     a finished backup. It is written last, and never changes
//   checkpoints/ID.json.gz   what an unfinished run has uploaded, for the next run to reuse
//   data/ID/N                chunks that this run uploaded. Later backups refer to them too
//   leases/ID                exists while the run may still write its manifest
//   heartbeats/ID            rewritten every few seconds while the run is alive

import { randomBytes } from 'node:crypto';
import type { ListedObject } from '@millrace/common/s3/client';
import type { Job } from '../job.js';

export const keys = {
  manifest: (id: string) => `manifests/${id}.json.gz`,
  checkpoint: (id: string) => `checkpoints/${id}.json.gz`,
  data: (id: string, number: number) => `data/${id}/${number}`,
  lease: (id: string) => `leases/${id}`,
  heartbeat: (id: string) => `heartbeats/${id}`,
};

type Folder = 'manifests' | 'checkpoints' | 'data' | 'leases' | 'heartbeats';

export interface RunObject extends ListedObject {
  readonly id: string;
}

const keyPattern = /^[a-z]+\/(\d{8}T\d{6}Z-[0-9a-f]{8})(?:\.json\.gz|\/\d+)?$/;

/** Lists folders, oldest run first. It ignores objects that no run wrote, so pruning never deletes those. */
export async function listFolders({ store, signal }: Job, ...folders: readonly Folder[]): Promise<RunObject[]> {
  const objects: RunObject[] = [];
  for (const folder of folders) {
    for await (const object of store.list(`${folder}/`, { signal })) {
      const id = keyPattern.exec(object.key)?.[1];
      if (id !== undefined) objects.push({ ...object, id });
    }
  }
  return objects.sort((a, b) => Number(a.id > b.id) - Number(a.id < b.id));
}

/** Returns an ID such as 20261229T031500Z-9f3a61c2. It sorts after `newestId` even if this machine's clock is behind. */
export function newRunId(nowMs: number, newestId: string | undefined): string {
  const newestMs = newestId === undefined ? 0 : Date.parse(newestId.replace(/^(....)(..)(..T..)(..)(..Z).*/, '$1-$2-$3:$4:$5'));
  const time = new Date(Math.max(nowMs, newestMs + 1000)).toISOString().replace(/[-:]|\.\d+/g, '');
  return `${time}-${randomBytes(4).toString('hex')}`;
}
