// Hardware probes and micro-benchmarks for `millrace doctor` and `millrace tune`.

import type {
  BindingDirectory,
  BindingDiskTimings,
  BindingDiskWorkload,
  BindingSockets,
  BindingUring,
} from './generated/addon.js';
import { loadAddon } from './load.js';

export type {
  BindingDirectory,
  BindingDiskTimings,
  BindingDiskWorkload,
  BindingSockets,
  BindingUring,
} from './generated/addon.js';

export function probeUring(): BindingUring {
  return loadAddon().probeUring();
}

export function probeSockets(): BindingSockets {
  return loadAddon().probeSockets();
}

export function probeDirectory(path: string): BindingDirectory {
  return loadAddon().probeDirectory(path);
}

export function measureDisk(path: string, workload: BindingDiskWorkload): BindingDiskTimings {
  return loadAddon().measureDisk(path, workload);
}
