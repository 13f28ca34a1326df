import { rmSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

// Preloaded into a trial node. Its stdin is a pipe from the tuner and closes when the tuner exits for any reason. The node
// then removes its working directory and kills itself, because no other process is left to do so.

if (isMainThread) {
  const { stdin } = process;
  // Do not keep the process alive, so that a node that fails to start still exits.
  stdin.unref();
  stdin.resume().on('close', () => {
    rmSync(process.cwd(), { recursive: true, force: true, maxRetries: 5 });
    process.kill(process.pid, 'SIGKILL');
  });
}
