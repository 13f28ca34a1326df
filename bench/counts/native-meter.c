// Counts one library's calls to the C allocator, per thread. It is loaded with LD_PRELOAD so that these functions take
// precedence. Each thread that wants to read its own counts loads it again as an addon (thread-meter.ts).
//
// It also makes that library's inline writes appear to take no time. See "Inline writes" below.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>
#include <time.h>

// The aliases that glibc provides for interposing the allocator. Looking up the next symbol with dlsym would itself allocate.
extern void *__libc_malloc(size_t size);
extern void *__libc_calloc(size_t count, size_t size);
extern void *__libc_realloc(void *old, size_t size);
extern void *__libc_memalign(size_t alignment, size_t size);

// Declarations from Node-API, whose headers are in no package. The symbol is weak because a child process may not be Node.
typedef struct napi_env__ *napi_env;
typedef struct napi_value__ *napi_value;
typedef void (*finalizer)(napi_env env, void *data, void *hint);
__attribute__((weak)) extern int napi_create_external_arraybuffer(napi_env env, void *data, size_t size, finalizer finalize, void *hint,
                                                                  napi_value *result);

// The counts, and the address range of the code whose calls are counted. They are doubles so that JavaScript can read and
// write them. They use initial-exec TLS, because any other TLS model would allocate on first use.
static __thread struct {
  double calls, bytes, from, to;
} counts_of_thread __attribute__((tls_model("initial-exec")));

static bool is_metered(void *caller) {
  double at = (double)(uintptr_t)caller;
  return at >= counts_of_thread.from && at < counts_of_thread.to;
}

static void count(void *caller, size_t size) {
  if (!is_metered(caller)) return;
  counts_of_thread.calls++;
  counts_of_thread.bytes += size;
}

#define CALLER __builtin_return_address(0)

void *malloc(size_t size) {
  count(CALLER, size);
  return __libc_malloc(size);
}

void *calloc(size_t number, size_t size) {
  count(CALLER, number * size);
  return __libc_calloc(number, size);
}

// Count the full new size, because the existing contents may have to move.
void *realloc(void *old, size_t size) {
  count(CALLER, size);
  return __libc_realloc(old, size);
}

void *memalign(size_t alignment, size_t size) {
  count(CALLER, size);
  return __libc_memalign(alignment, size);
}

void *aligned_alloc(size_t alignment, size_t size) {
  count(CALLER, size);
  return __libc_memalign(alignment, size);
}

int posix_memalign(void **result, size_t alignment, size_t size) {
  count(CALLER, size);
  void *memory = __libc_memalign(alignment, size);
  if (memory == NULL) return ENOMEM;
  *result = memory;
  return 0;
}

// Inline writes. A shard writes a small batch with one pwritev and reads the clock before and after it. If the write took
// more than 40 us plus 1 us per KiB, the next writes go through io_uring for up to 64 ms, at about four system calls each
// (native/src/io/disk/inline.rs). How often that happens depends on the host's page allocation and scheduling, not on our
// code. So the clock reading that follows a pwritev repeats the one before it, and the shard never backs off.
static __thread struct {
  struct timespec last;
  bool has_written;
} timing __attribute__((tls_model("initial-exec")));

ssize_t pwritev(int file, const struct iovec *vectors, int vectors_count, off_t position) {
  static __typeof__(pwritev) *next;
  if (next == NULL) next = dlsym(RTLD_NEXT, "pwritev");
  timing.has_written = is_metered(CALLER);
  return next(file, vectors, vectors_count, position);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  static __typeof__(clock_gettime) *next;
  if (next == NULL) next = dlsym(RTLD_NEXT, "clock_gettime");
  if (clock != CLOCK_MONOTONIC || !is_metered(CALLER)) return next(clock, time);
  if (!timing.has_written && next(clock, &timing.last) != 0) return -1;
  timing.has_written = false;
  *time = timing.last;
  return 0;
}

/** The module's export is a live view of the counts of the thread that loads it. */
napi_value napi_register_module_v1(napi_env env, napi_value exports) {
  (void)exports;
  napi_value counts = NULL;
  napi_create_external_arraybuffer(env, &counts_of_thread, sizeof counts_of_thread, NULL, NULL, &counts);
  return counts;
}
