/* Preloaded into a node, it makes the node's disk hang or fill up on order. Files below FOLDER/data/ are told by FOLDER/trouble:
   "hang" keeps every write and sync until it says something else, "full" answers every write with ENOSPC, "fail" every sync
   with EIO, and no file means that all is well. "sync MS" delays each sync, "all MS" also each write, read and open; with -1, they
   wait until the file changes. "read-only" answers writes and syncs with EROFS.
   So one environment serves a whole cluster, and each node has trouble of its own. */
#define _GNU_SOURCE
#undef _FORTIFY_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

enum call { OPEN, READ, WRITE, SYNC };
static __thread int busy;

/* Waits as long as the disk does. Returns the error of the call, or 0. */
static int suffer_at(const char *file, enum call call, int fd) {
  const char *data = strstr(file, "/data/");
  if (busy || data == NULL) return 0;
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

static int suffer(int fd, enum call call) {
  if (busy || fd < 3) return 0;
  char name[64], path[PATH_MAX];
  snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(name, path, sizeof path - 1);
  if (length < 0) return 0;
  path[length] = 0;
  return suffer_at(path, call, fd);
}

#define REAL(result, function, ...) \
  static result (*real)(__VA_ARGS__); \
  if (real == NULL) real = (result (*)(__VA_ARGS__))dlsym(RTLD_NEXT, function)

#define WRAP(result, name, call, parameters, arguments, ...) \
  result name parameters { \
    REAL(result, #name, __VA_ARGS__); \
    int error = suffer(fd, call); \
    if (error != 0) { errno = error; return -1; } \
    return real arguments; \
  }
WRAP(int, fsync, SYNC, (int fd), (fd), int)
WRAP(int, fdatasync, SYNC, (int fd), (fd), int)
WRAP(ssize_t, write, WRITE, (int fd, const void *bytes, size_t count), (fd, bytes, count), int, const void *, size_t)
WRAP(ssize_t, pwrite, WRITE, (int fd, const void *bytes, size_t count, off_t at), (fd, bytes, count, at), int, const void *, size_t, off_t)
WRAP(ssize_t, pwrite64, WRITE, (int fd, const void *bytes, size_t count, off64_t at), (fd, bytes, count, at), int, const void *, size_t, off64_t)
WRAP(ssize_t, writev, WRITE, (int fd, const struct iovec *parts, int count), (fd, parts, count), int, const struct iovec *, int)
WRAP(ssize_t, pwritev, WRITE, (int fd, const struct iovec *parts, int count, off_t at), (fd, parts, count, at), int, const struct iovec *, int, off_t)
WRAP(ssize_t, pwritev64, WRITE, (int fd, const struct iovec *parts, int count, off64_t at), (fd, parts, count, at), int, const struct iovec *, int, off64_t)
WRAP(ssize_t, read, READ, (int fd, void *bytes, size_t count), (fd, bytes, count), int, void *, size_t)
WRAP(ssize_t, pread64, READ, (int fd, void *bytes, size_t count, off64_t at), (fd, bytes, count, at), int, void *, size_t, off64_t)

int open64(const char *file, int flags, ...) {
  REAL(int, "open64", const char *, int, ...);
  va_list rest;
  va_start(rest, flags);
  int mode = va_arg(rest, int);
  va_end(rest);
  suffer_at(file, OPEN, -1);
  return real(file, flags, mode);
}
