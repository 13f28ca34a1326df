import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { installed } from '../../bench/peers/installed.js';
import { Driver } from '../support/driver.mjs';

const run = promisify(execFile);
const module = fileURLToPath(new URL('go', import.meta.url));

const exporterModule = fileURLToPath(new URL('go-exporter', import.meta.url));

/**
 * Builds kafka_exporter, the common Prometheus exporter for Kafka, and returns its path. Its version is pinned like those
 * of the clients.
 */
export async function installedExporter(): Promise<string> {
  const pins = ['go.mod', 'go.sum'].map((name) => join(exporterModule, name));
  const home = await installed('go-exporter', pins, async (draft) => {
    await run('go', ['build', '-mod=readonly', '-o', join(draft, 'kafka_exporter'), 'github.com/grafana/kafka_exporter'], {
      cwd: exporterModule,
    });
  });
  return join(home, 'kafka_exporter');
}

/** Starts a driver from go/, whose modules are pinned by go.mod and go.sum. It is rebuilt when one of its files changes. */
export async function openGoClient(program: string, kafka: string): Promise<Driver> {
  const sources = ['lines', program].flatMap((folder) => readdirSync(join(module, folder)).map((name) => join(folder, name)));
  const pins = ['go.mod', 'go.sum', ...sources].map((name) => join(module, name));
  const home = await installed(`go-${program}`, pins, async (draft) => {
    await run('go', ['build', '-mod=readonly', '-o', join(draft, program), `./${program}`], { cwd: module });
  });
  return new Driver(join(home, program), [kafka]);
}
