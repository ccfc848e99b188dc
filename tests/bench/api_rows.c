/*
 * Runs one workload (ROW) of api_bench.py, and prints the seconds it took: api_rows mount|shoal ROW DIR SIZE THREADS.
 * "mount" uses system calls on a FUSE mount, and "shoal" uses libshoal. The loops are the same.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <shoal/shoal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { kPiece = 1 << 20, kSmall = 4096 };

static shoal_fs* fs; /* the libshoal connection, or NULL if system calls on the mount are used */
static const char *row, *directory;
static long size;
static int threads;

static void need(int good, const char* what) {
  if (good) return;
  fprintf(stderr, "%s: %s\n", what, fs ? shoal_error() : strerror(errno));
  exit(1);
}

/* An open file: `descriptor` if the mount is used, or `file` if libshoal is. */
struct file {
  int descriptor;
  shoal_file* file;
};

static struct file open_file(const char* path, int flags) {
  struct file file = {-1, NULL};
  if (fs) file.file = shoal_open(fs, path, flags, 0644);
  else file.descriptor = open(path, flags, 0644);
  need(file.file || file.descriptor >= 0, path);
  return file;
}

static long read_at(struct file file, void* data, size_t count, long offset) {
  return fs ? shoal_pread(file.file, data, count, offset) : pread(file.descriptor, data, count, offset);
}

static long write_at(struct file file, const void* data, size_t count, long offset) {
  return fs ? shoal_pwrite(file.file, data, count, offset) : pwrite(file.descriptor, data, count, offset);
}

static void close_file(struct file file, int sync) {
  if (sync) need((fs ? shoal_fsync(file.file) : fsync(file.descriptor)) == 0, "fsync");
  need((fs ? shoal_close(file.file) : close(file.descriptor)) == 0, "close");
}

static void one_large(int writes) {
  char path[4096], *data = malloc(kPiece);
  memset(data, 'x', kPiece);
  snprintf(path, sizeof path, "%s/large", directory);
  struct file file = open_file(path, writes ? O_WRONLY | O_CREAT | O_TRUNC : O_RDONLY);
  for (long at = 0; at < size; at += kPiece) {
    const long done = writes ? write_at(file, data, kPiece, at) : read_at(file, data, kPiece, at);
    need(done == kPiece, path);
  }
  close_file(file, writes);
  free(data);
}

static void* many_small(void* first) {
  char path[4096], data[kSmall];
  const int writes = strstr(row, "write") != NULL;
  memset(data, 'x', kSmall);
  for (long number = (long)first; number < size; number += threads) {
    snprintf(path, sizeof path, "%s/%ld", directory, number);
    struct file file = open_file(path, writes ? O_WRONLY | O_CREAT | O_TRUNC : O_RDONLY);
    need((writes ? write_at(file, data, kSmall, 0) : read_at(file, data, kSmall, 0)) == kSmall, path);
    close_file(file, 0);
  }
  return NULL;
}

static void connect_fs(void) {
  shoal_options* options = shoal_options_new();
  need(shoal_options_set(options, "flush_on_close", strstr(row, "behind") ? "0" : "1") == 0, "options");
  need((fs = shoal_connect(options)) != NULL, "connect");
  shoal_options_free(options);
}

int main(int argc, char** argv) {
  struct timespec begin, end;
  pthread_t running[64];
  need(argc == 6, "usage: api_rows mount|shoal ROW DIR SIZE THREADS");
  row = argv[2], directory = argv[3], size = atol(argv[4]), threads = atoi(argv[5]);
  need(threads > 0 && threads <= 64, "THREADS");
  if (!strcmp(argv[1], "shoal")) connect_fs();
  /* Create the directory with the client that will use it, as real programs do. That client then knows all its names,
   * and need not ask the metaserver about each one. */
  const int made = fs ? shoal_mkdir(fs, directory, 0755) : mkdir(directory, 0755);
  need(made == 0 || errno == EEXIST, directory);
  clock_gettime(CLOCK_MONOTONIC, &begin);
  if (strstr(row, "large")) {
    one_large(!strcmp(row, "write_large"));
  } else {
    for (long i = 0; i < threads; i++) pthread_create(&running[i], NULL, many_small, (void*)i);
    for (long i = 0; i < threads; i++) pthread_join(running[i], NULL);
    char command[4096];
    snprintf(command, sizeof command, "shoal sync %s >/dev/null", directory);
    if (strstr(row, "write")) need((fs ? shoal_sync(fs) : system(command)) == 0, "sync");
  }
  clock_gettime(CLOCK_MONOTONIC, &end);
  printf("%.6f\n", (double)(end.tv_sec - begin.tv_sec) + (double)(end.tv_nsec - begin.tv_nsec) / 1e9);
  return fs ? shoal_disconnect(fs) != 0 : 0;
}
