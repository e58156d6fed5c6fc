/* Preloaded into a process, it makes the disk fail on order. There are two ways to give one.

   For a while: files below FOLDER/data/ obey the file FOLDER/trouble, so one environment serves a whole cluster. "hang" holds
   every write and sync, "full" answers writes with ENOSPC, "fail" syncs with EIO, and "read-only" both with EROFS. "sync MS"
   delays each sync, and "all MS" also each write, read and open; with -1, they wait until the file changes.

   For single calls: files whose path contains $SICK_DISK_MATCH obey $SICK_DISK, such as "fsync:eio:3,write:short:5+". A rule
   names a call, a fault, and the number of the call, from 1; "+" adds all later ones. The faults are eio, enospc, emfile,
   slow (200 ms), kill, short (half of a write), torn (short, then kill) and flip (one bit of a read). */
#define _GNU_SOURCE
#undef _FORTIFY_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

enum call { OPEN, READ, WRITE, SYNC, RENAME, CALLS };
static const char *const call_names[CALLS] = {"open", "read", "write", "fsync", "rename"};
static int call_counts[CALLS];
/* The fault of this thread's current call, by a rule. */
static __thread char fault[16];
static __thread int busy;

/* Waits as long as the disk does. Returns the error of the call, or 0. */
static int obey_trouble(const char *file, enum call call, int fd) {
  const char *data = strstr(file, "/data/");
  if (data == NULL || call == RENAME) return 0;
  char path[PATH_MAX + 16];
  snprintf(path, sizeof path, "%.*s/trouble", (int)(data - file), file);
  for (;;) {
    char word[16] = "";
    int ms = -1;
    busy = 1;
    FILE *order = fopen(path, "r");
    if (order != NULL) {
      if (fscanf(order, "%15s %d", word, &ms) < 1) word[0] = 0;
      fclose(order);
    }
    busy = 0;

    int writes = call == WRITE || call == SYNC;
    int syncs = call == SYNC || (call == WRITE && (fcntl(fd, F_GETFL) & O_DSYNC)); /* such a write is its own sync */
    if (strcmp(word, "full") == 0) return call == WRITE ? ENOSPC : 0;
    if (strcmp(word, "fail") == 0) return syncs ? EIO : 0;
    if (strcmp(word, "read-only") == 0) return writes ? EROFS : 0;
    int waits = strcmp(word, "all") == 0 || (strcmp(word, "hang") == 0 && writes) || (strcmp(word, "sync") == 0 && syncs);
    if (!waits) return 0;
    usleep(ms < 0 ? 10000 : ms * 1000);
    if (ms >= 0) return 0;
  }
}

static int has_fault(const char *name) { return strcmp(fault, name) == 0; }

/* Counts the call, and sets `fault` by the first rule for it. */
static void find_fault(const char *file, enum call call) {
  const char *match = getenv("SICK_DISK_MATCH"), *rule = getenv("SICK_DISK");
  if (match == NULL || strstr(file, match) == NULL) return;
  int count = __sync_add_and_fetch(&call_counts[call], 1);
  for (; rule != NULL; rule = strchr(rule, ',')) {
    char name[16], more = 0;
    int number;
    if (*rule == ',') rule++;
    if (sscanf(rule, "%15[^:]:%15[^:]:%d%c", name, fault, &number, &more) < 3) abort();
    if (strcmp(name, call_names[call]) == 0 && (count == number || (more == '+' && count > number))) return;
  }
  fault[0] = 0;
}

/* Returns the error of the call, or 0. */
static int suffer_at(const char *file, enum call call, int fd) {
  if (busy) return 0;
  fault[0] = 0;
  find_fault(file, call);
  if (has_fault("slow")) usleep(200000);
  if (has_fault("kill")) raise(SIGKILL);
  if (has_fault("eio")) return EIO;
  if (has_fault("enospc")) return ENOSPC;
  if (has_fault("emfile")) return EMFILE;
  return obey_trouble(file, call, fd);
}

static int suffer(int fd, enum call call) {
  char name[64], path[PATH_MAX];
  snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
  ssize_t length = fd < 3 ? 0 : readlink(name, path, sizeof path - 1);
  path[length < 0 ? 0 : length] = 0;
  return suffer_at(path, call, fd);
}

/* How many bytes or parts of a write reach the disk. */
static size_t cut(size_t count) { return count > 1 && (has_fault("short") || has_fault("torn")) ? count / 2 : count; }

static ssize_t written(ssize_t count) {
  if (has_fault("torn")) raise(SIGKILL);
  return count;
}

static ssize_t flipped(char *bytes, ssize_t count) {
  if (has_fault("flip") && count > 0) bytes[count / 2] ^= 4;
  return count;
}

#define BODY(name, check, action) \
  static __typeof__(name) *real; \
  if (real == NULL) real = dlsym(RTLD_NEXT, #name); \
  int error = check; \
  if (error != 0) { errno = error; return -1; } \
  return action;
#define WRITES(name, ...) BODY(name, suffer(fd, WRITE), written(real(fd, from, cut(count), ##__VA_ARGS__)))
#define READS(name, ...) BODY(name, suffer(fd, READ), flipped(to, real(fd, to, count, ##__VA_ARGS__)))
#define OPENS(name) \
  va_list rest; \
  va_start(rest, flags); \
  int mode = va_arg(rest, int); \
  va_end(rest); \
  BODY(name, suffer_at(file, OPEN, -1), real(file, flags, mode))

int fsync(int fd) { BODY(fsync, suffer(fd, SYNC), real(fd)) }
int fdatasync(int fd) { BODY(fdatasync, suffer(fd, SYNC), real(fd)) }
int rename(const char *from, const char *to) { BODY(rename, suffer_at(to, RENAME, -1), real(from, to)) }
int open(const char *file, int flags, ...) { OPENS(open) }
int open64(const char *file, int flags, ...) { OPENS(open64) }
ssize_t write(int fd, const void *from, size_t count) { WRITES(write) }
ssize_t pwrite(int fd, const void *from, size_t count, off_t at) { WRITES(pwrite, at) }
ssize_t pwrite64(int fd, const void *from, size_t count, off64_t at) { WRITES(pwrite64, at) }
ssize_t writev(int fd, const struct iovec *from, int count) { WRITES(writev) }
ssize_t pwritev(int fd, const struct iovec *from, int count, off_t at) { WRITES(pwritev, at) }
ssize_t pwritev64(int fd, const struct iovec *from, int count, off64_t at) { WRITES(pwritev64, at) }
ssize_t read(int fd, void *to, size_t count) { READS(read) }
ssize_t pread(int fd, void *to, size_t count, off_t at) { READS(pread, at) }
ssize_t pread64(int fd, void *to, size_t count, off64_t at) { READS(pread64, at) }
