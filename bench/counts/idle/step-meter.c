// The native part of the step meter (steps.ts). It maps the counters at the address that the rewritten addon expects, and handles
// that addon's breakpoints (instrument-addon.ts). Each thread loads it as an addon, to share the counters with JavaScript. It is
// also loaded with LD_PRELOAD, to count the loops that the addon leaves to libc.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>

// layout.ts has the same values.
enum { SITES_MAX = 1 << 18, COPY_SITE = 0, BYTES_PER_STEP = 256 };
static uint32_t *const counts = (uint32_t *)0x480000000000;

// Sorted by `at`. Addresses are relative to the addon's start.
static const struct breakpoint { uint32_t at, stub; } *breakpoints;
static size_t breakpoints_count;
static uintptr_t addon_start, addon_size;

static int compare_address(const void *at, const void *breakpoint) {
  uintptr_t wanted = *(const uintptr_t *)at, found = ((const struct breakpoint *)breakpoint)->at;
  return (wanted > found) - (wanted < found);
}

static void on_breakpoint(int, siginfo_t *, void *context) {
  greg_t *next = &((ucontext_t *)context)->uc_mcontext.gregs[REG_RIP];
  // The addon's constructors run before `start_counting` knows its address.
  Dl_info addon;
  if (addon_start == 0 && dladdr((void *)*next, &addon)) addon_start = (uintptr_t)addon.dli_fbase;
  uintptr_t at = *next - 1 - addon_start;
  const struct breakpoint *found = bsearch(&at, breakpoints, breakpoints_count, sizeof *found, compare_address);
  if (found == NULL) abort();
  *next = addon_start + found->stub;
}

// Forwards to glibc's checked variant, because looking up the next symbol with dlsym would itself copy memory.
#define COUNT_BYTES(name, Source)                                                                                      \
  void *checked_##name(void *, Source, size_t, size_t) __asm__("__" #name "_chk");                                     \
  void *name(void *to, Source from, size_t size) {                                                                     \
    if ((uintptr_t)__builtin_return_address(0) - addon_start < addon_size) counts[COPY_SITE] += size / BYTES_PER_STEP; \
    return checked_##name(to, from, size, size);                                                                       \
  }
COUNT_BYTES(memcpy, const void *) COUNT_BYTES(memmove, const void *) COUNT_BYTES(memset, int)

static void start_counting(const char *directory) {
  char path[4096];
  size_t size = SITES_MAX * sizeof *counts;
  snprintf(path, sizeof path, "%s/steps-%d", directory, getpid());
  int file = open(path, O_RDWR | O_CREAT, 0600);
  if (ftruncate(file, size) != 0 || mmap(counts, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED_NOREPLACE, file, 0) != counts) abort();
  close(file);

  snprintf(path, sizeof path, "%s/breakpoints", directory);
  file = open(path, O_RDONLY);
  size = lseek(file, 0, SEEK_END);
  breakpoints = mmap(NULL, size, PROT_READ, MAP_PRIVATE, file, 0);
  breakpoints_count = size / sizeof *breakpoints;
  close(file);
  sigaction(SIGTRAP, &(struct sigaction){.sa_sigaction = on_breakpoint, .sa_flags = SA_SIGINFO}, NULL);

  snprintf(path, sizeof path, "%s/millrace.node", directory);
  struct link_map *addon = dlopen(path, RTLD_LAZY);
  if (breakpoints == MAP_FAILED || addon == NULL) abort();
  // The dynamic section follows the code.
  addon_start = addon->l_addr;
  addon_size = (uintptr_t)addon->l_ld - addon_start;
}

// From Node-API. The symbol is weak because a child process may not be Node.
__attribute__((weak)) extern int napi_create_external_arraybuffer(void *env, void *data, size_t size, void *finalize, void *hint,
                                                                  void **result);

/** The module's export is a live view of the counters. The main thread loads it before it starts any other. */
void *napi_register_module_v1(void *env, void *exports) {
  if (addon_size == 0) start_counting(getenv("STEP_METER_DIRECTORY"));
  napi_create_external_arraybuffer(env, counts, SITES_MAX * sizeof *counts, NULL, NULL, &exports);
  return exports;
}
