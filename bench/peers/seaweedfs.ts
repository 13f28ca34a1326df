import { randomInt } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import { AwsClient } from 'aws4fetch';
import { defaultEnvironment, startServer } from '../harness/child-server.js';
import { installedCondaProgram } from './installed.js';

/** A real S3 server with one bucket. It checks signatures and Content-MD5. */
export interface S3Server {
  readonly pid: number;
  readonly endpoint: string;
  readonly bucket: string;
  /** The credentials, as environment variables. */
  readonly env: { readonly AWS_ACCESS_KEY_ID: string; readonly AWS_SECRET_ACCESS_KEY: string };
  stop(): Promise<void>;
}

const bucket = 'millrace';
const env = { AWS_ACCESS_KEY_ID: 'test-key', AWS_SECRET_ACCESS_KEY: 'test-secret' };
/** With Go's default settings, the server spends most of its CPU on collecting and clearing the buffers of small uploads. */
const rareCollections = { GOGC: 'off', GOMEMLIMIT: '1GiB' };
const components = ['s3', 'master', 'volume', 'filer'];
/** Each component also listens for gRPC, this far above its HTTP port. */
const grpcPortDistance = 10_000;

/**
 * Returns the path of the program, which is downloaded on first use.
 * @public The cluster campaign imports this function from the compiled file, which the check for unused exports cannot follow.
 */
export const installSeaweedFs = () => installedCondaProgram('seaweedfs', 'weed');

/** Starts SeaweedFS. It cannot pick free ports itself, so by default each server gets a loopback address of its own. */
export async function startSeaweedFs(
  directory: string,
  host = `127.83.${randomInt(256)}.${randomInt(1, 255)}`,
): Promise<S3Server> {
  const firstPort = randomInt(10_000, 22_000);
  mkdirSync(directory, { recursive: true });
  const server = await startServer({
    file: await installSeaweedFs(),
    args: [
      ...['-logtostderr', 'server', `-dir=${directory}`, `-ip=${host}`, '-s3', '-s3.port.iceberg=0'],
      ...['-master.peers=none', '-volume.minFreeSpace=0'],
      ...components.map((component, index) => `-${component}.port=${firstPort + index}`),
    ],
    // By default a bucket starts with seven volumes, and writes stall for 15 seconds while they are created.
    env: { ...defaultEnvironment(), ...env, WEED_MASTER_VOLUME_GROWTH_COPY_1: '1', ...rareCollections },
    isReady: (line) => line.includes('Start Seaweed S3 API Server'),
  });
  const endpoint = `http://${host}:${firstPort}`;
  await createBucket(endpoint);
  const stop = () => server.end('SIGKILL').then(() => removeSockets(firstPort));
  return { pid: server.pid, endpoint, bucket, env, stop };
}

async function createBucket(endpoint: string): Promise<void> {
  const client = new AwsClient({ accessKeyId: env.AWS_ACCESS_KEY_ID, secretAccessKey: env.AWS_SECRET_ACCESS_KEY, service: 's3' });
  const response = await client.fetch(`${endpoint}/${bucket}`, { method: 'PUT' });
  if (!response.ok) throw new Error(`SeaweedFS did not create the bucket: ${await response.text()}`);
}

function removeSockets(firstPort: number): void {
  for (const [index, component] of components.entries()) {
    const port = firstPort + index;
    for (const suffix of [port, `grpc-${port + grpcPortDistance}`])
      rmSync(`/tmp/seaweedfs-${component}-${suffix}.sock`, { force: true });
  }
}
