/**
 * Calls `run` immediately, then again `intervalMs` after each call completes. Polling stops while the page is hidden and
 * resumes as soon as it is visible. Returns a function that stops it.
 */
export function startPolling(intervalMs: number, run: () => Promise<void>): () => void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isRunning = false;
  let isStopped = false;

  const poll = () => {
    if (isStopped || isRunning || document.hidden) return;
    clearTimeout(timer);
    isRunning = true;
    run().finally(() => {
      isRunning = false;
      if (!isStopped) timer = setTimeout(poll, intervalMs);
    });
  };

  document.addEventListener('visibilitychange', poll);
  poll();
  return () => {
    isStopped = true;
    clearTimeout(timer);
    document.removeEventListener('visibilitychange', poll);
  };
}

/** Resolves on the next animation frame, or after 100 ms if frames are suspended because the page is hidden. */
export function nextFrame(): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(done, 100);
    const frame = requestAnimationFrame(done);
    function done(): void {
      clearTimeout(timer);
      cancelAnimationFrame(frame);
      resolve();
    }
  });
}
