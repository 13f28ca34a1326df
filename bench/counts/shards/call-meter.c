// Counts the system calls and cross-thread wake-ups of a whole process. It is loaded with LD_PRELOAD, and keeps its counters
// in the file that CALL_METER_FILE names, so that reading them does not involve the process. Each data thread loads it again
// as an addon, to add the calls between JavaScript and Rust (addon-meter.ts).
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

// counters.ts has the same layout. Calls made before the file is mapped go to `unmapped`.
static struct {
  _Atomic uint32_t crossings, javascript_wakes, thread_wakes, system_calls, accepting_thread;
} unmapped, *counters = &unmapped;

static __thread bool is_data_thread;

__attribute__((constructor)) static void map_counters(void) {
  int file = open(getenv("CALL_METER_FILE"), O_RDWR | O_CREAT, 0600);
  if (file < 0 || ftruncate(file, sizeof *counters) != 0) abort();
  counters = mmap(NULL, sizeof *counters, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (counters == MAP_FAILED) abort();
  close(file);
}

// Signals coalesce while the woken thread waits for a core, so their number would depend on the machine and its load. Waiting
// until the eventfd has been drained gives the count of a machine with a free core for each thread. The wait is bounded, because
// a thread also signals itself.
static void wait_until_drained(int event) {
  const struct timespec pause = {.tv_nsec = 50000}, no_wait = {0};
  struct pollfd readable = {.fd = event, .events = POLLIN};
  int saved_errno = errno;
  for (int pauses = 0; pauses < 20; pauses++) {
    nanosleep(&pause, NULL);
    if (ppoll(&readable, 1, &no_wait, NULL) == 0) break;
  }
  errno = saved_errno;
}

// Doorbells and Node's message ports wake a thread by writing a 64-bit 1 to an eventfd. So do the I/O threads, but those are
// left out, because the speed of the disk decides how many completions share a signal.
static void after_write(int file, const void *bytes, long written) {
  const uint64_t one = 1;
  if (!is_data_thread || written != sizeof one || memcmp(bytes, &one, sizeof one) != 0) return;
  counters->thread_wakes++;
  wait_until_drained(file);
}

// Interposes a libc function, and runs `after` when it has returned. All these functions take at most seven integers or
// pointers, so on x86-64 and AArch64 one signature forwards them all.
#define COUNT_AND(name, after)                                                  \
  long counted_##name(long, long, long, long, long, long, long) __asm__(#name); \
  long counted_##name(long a, long b, long c, long d, long e, long f, long g) { \
    static __typeof__(counted_##name) *next;                                    \
    if (next == NULL) next = dlsym(RTLD_NEXT, #name);                           \
    counters->system_calls++;                                                   \
    long result = next(a, b, c, d, e, f, g);                                    \
    after;                                                                      \
    return result;                                                              \
  }
#define COUNT(name) COUNT_AND(name, )

// The calls of the data path: sockets, polling and files. io_uring_enter and Rust's futexes go through `syscall`. Calls within
// glibc, such as the futexes of pthreads, cannot be interposed.
COUNT_AND(write, after_write(a, (const void *)b, result))
// A connection may be passed on after accept4, so its thread is the one that watches it.
COUNT_AND(epoll_ctl, if ((int)b == 1 /* EPOLL_CTL_ADD */ && is_data_thread) counters->accepting_thread = gettid())
COUNT(recv) COUNT(recvmsg) COUNT(send) COUNT(sendmsg) COUNT(sendfile) COUNT(getsockopt) COUNT(setsockopt)
COUNT(accept4) COUNT(epoll_wait) COUNT(epoll_pwait) COUNT(poll) COUNT(timerfd_settime) COUNT(sched_yield) COUNT(syscall)
COUNT(read) COUNT(pread) COUNT(pread64) COUNT(preadv2) COUNT(writev) COUNT(pwrite) COUNT(pwrite64) COUNT(pwritev) COUNT(pwritev2)
COUNT(fdatasync) COUNT(fsync) COUNT(sync_file_range) COUNT(fallocate) COUNT(posix_fadvise) COUNT(fcntl) COUNT(statx)

// From Node-API. The symbol is weak because a child process may not be Node.
__attribute__((weak)) extern int napi_create_external_arraybuffer(void *env, void *data, size_t size, void *finalize, void *hint,
                                                                  void **result);

/** The module's export is a live view of the counters. */
void *napi_register_module_v1(void *env, void *exports) {
  is_data_thread = true;
  napi_create_external_arraybuffer(env, counters, sizeof *counters, NULL, NULL, &exports);
  return exports;
}
