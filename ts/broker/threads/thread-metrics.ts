import { counter, gauge } from '@millrace/common/metrics/definitions';

/** Metrics of every data thread, whatever it hosts: its load and its calls between JavaScript and native code. */
export const threadMetrics = {
  wakes: counter(
    'thread_wakeups',
    'Wake-ups of the thread by the event loop, for work from another thread, I/O completions, sockets or a timer.',
  ),
  copies: counter('thread_copy_calls', 'Calls from JavaScript that copy a batch into shared memory.'),
  heap: gauge('thread_heap_bytes', "Memory of the thread's JavaScript heap, including garbage. Updated every few seconds."),
  busy: gauge('thread_busy_ratio', 'Event loop utilization of the thread over the last few seconds.'),
} as const;
