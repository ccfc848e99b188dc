/*
 * A slow disk: slowdisk solid|spinning DELAY_US MIB_S IMAGE DIR serves IMAGE as DIR/disk until DIR is unmounted.
 * Waiting costs no processor time, so a small machine can show whether a server keeps such a disk busy.
 * slow_disk.py compiles this, and puts a loop device and ext4 on it.
 *
 * solid     like NVMe, an array or a cloud volume: many requests are served at once, and each takes DELAY_US
 * spinning  one request at a time, in the order of arrival; it takes DELAY_US unless it begins where the last one ended
 *
 * In addition, a read or write takes the time to transfer its bytes at MIB_S MiB/s, unless MIB_S is 0. A flush takes
 * DELAY_US.
 */
#define FUSE_USE_VERSION 314
#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int image, spinning;
static long delay_us, mib_s;
static off_t head; /* where a spinning disk's last request ended; no lock, since that mode is single-threaded */

static void take_time(size_t size, off_t at) {
  const int follows = spinning && at == head;
  if (spinning) head = at + size;
  usleep((follows ? 0 : delay_us) + (mib_s ? size * 1000000 / (mib_s << 20) : 0));
}

static int result(ssize_t done) { return done < 0 ? -errno : (int)done; }

static void* on_init(struct fuse_conn_info* connection, struct fuse_config* config) {
  connection->max_background = connection->congestion_threshold = 256;
  return NULL;
}

static int on_getattr(const char* path, struct stat* st, struct fuse_file_info* file) {
  if (strcmp(path, "/disk") == 0) return result(fstat(image, st));
  *st = (struct stat){.st_mode = S_IFDIR | 0755};
  return strcmp(path, "/") == 0 ? 0 : -ENOENT;
}

static int on_read(const char* path, char* to, size_t size, off_t at, struct fuse_file_info* file) {
  take_time(size, at);
  return result(pread(image, to, size, at));
}

static int on_write(const char* path, const char* from, size_t size, off_t at, struct fuse_file_info* file) {
  take_time(size, at);
  return result(pwrite(image, from, size, at));
}

static int on_fsync(const char* path, int data_only, struct fuse_file_info* file) {
  usleep(delay_us);
  return 0;
}

int main(int argc, char** argv) {
  if (argc != 6 || (strcmp(argv[1], "solid") != 0 && strcmp(argv[1], "spinning") != 0)) {
    fprintf(stderr, "usage: slowdisk solid|spinning DELAY_US MIB_S IMAGE DIR\n");
    return 2;
  }
  spinning = strcmp(argv[1], "spinning") == 0;
  delay_us = atol(argv[2]);
  mib_s = atol(argv[3]);
  if ((image = open(argv[4], O_RDWR)) < 0) {
    perror(argv[4]);
    return 1;
  }
  const struct fuse_operations operations = {
      .init = on_init, .getattr = on_getattr, .read = on_read, .write = on_write, .fsync = on_fsync};
  char* arguments[] = {argv[0], argv[5], spinning ? "-s" : "-omax_threads=128,max_idle_threads=128"};
  return fuse_main(3, arguments, &operations, NULL);
}
