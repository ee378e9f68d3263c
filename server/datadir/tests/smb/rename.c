// `rename` as on an SMB share: if this process has the target open, it removes the target and then fails.
// With SMB_TEST_DEFERRED the target stays visible instead, as a file does that the server deletes when it is closed.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int is_open(const char *path) {
  size_t length = strlen(path);
  for (int descriptor = 0; descriptor < 256; descriptor++) {
    char link[32], file[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, file, sizeof file - 1) > 0 && strncmp(file, path, length) == 0 &&
        (file[length] == 0 || strcmp(file + length, " (deleted)") == 0)) {
      return 1;
    }
  }
  return 0;
}

int rename(const char *from, const char *to) {
  // As a local security policy does, this refuses every rename to a name that starts with "denied".
  if (strstr(to, "/denied")) {
    errno = EACCES;
    return -1;
  }
  if (!is_open(to)) {
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
  }
  if (!getenv("SMB_TEST_DEFERRED")) {
    unlink(to);
  }
  errno = EACCES;
  return -1;
}
