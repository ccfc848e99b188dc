/* A program written against the C interface of commit 0d883d0. Never change it: client_v2 CONFIG */
#define _POSIX_C_SOURCE 200809L
#include <errno.h>
#include <fcntl.h>
#include <shoal/shoal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static void expect(int holds, const char* what) {
  if (holds) return;
  printf("not true: %s (%s)\n", what, shoal_error());
  exit(1);
}
#define EXPECT(condition) expect(condition, #condition)

/* Compiled programs rely on these. */
static void check_layouts(void) {
  EXPECT(sizeof(struct shoal_stat) == 128 && offsetof(struct shoal_stat, mode) == 56);
  EXPECT(sizeof(struct shoal_statfs) == 64 && offsetof(struct shoal_statfs, copies) == 24);
  EXPECT(offsetof(struct shoal_dirent, stat) == 8 && offsetof(struct shoal_location, hosts) == 16);
}

static void use_files(shoal_fs* fs) {
  char text[16] = "";
  EXPECT(shoal_mkdirs(fs, "/v2/logs", 0755) == 0);
  shoal_file* file = shoal_open(fs, "/v2/logs/today", O_RDWR | O_CREAT | O_EXCL, 0640);
  shoal_file* again = shoal_open(fs, "/v2/logs/today", O_RDWR, 0);
  EXPECT(file && again);
  EXPECT(shoal_pwrite(file, "one ", 4, 0) == 4);
  EXPECT(shoal_append(file, "two", 3) == 4);
  EXPECT(shoal_fsync(file) == 0);
  EXPECT(shoal_pread(again, text, sizeof text, 0) == 7 && strcmp(text, "one two") == 0);
  EXPECT(shoal_lock(file, F_WRLCK, 0, 0, 0) == 0);
  EXPECT(shoal_lock(again, F_RDLCK, 0, 1, 0) == -1 && errno == EAGAIN);
  EXPECT(shoal_close(file) == 0 && shoal_close(again) == 0);
  EXPECT(shoal_setxattr(fs, "/v2/logs/today", "user.kind", "log", 3) == 0);
  shoal_locations* locations = shoal_locate(fs, "/v2/logs/today", 0, 7);
  EXPECT(locations && shoal_location_at(locations, 0)->hosts[0] && !shoal_location_at(locations, 1));
  shoal_locations_free(locations);
}

static void use_trees(shoal_fs* fs) {
  char value[8];
  struct shoal_stat status;
  EXPECT(shoal_copy_tree(fs, "/v2/logs", "/v2/copy") == 0);
  EXPECT(shoal_getxattr(fs, "/v2/copy/today", "user.kind", value, sizeof value) == 3);
  shoal_dir* directory = shoal_opendir(fs, "/v2/copy");
  const struct shoal_dirent* entry = directory ? shoal_readdir(directory) : NULL;
  EXPECT(entry && strcmp(entry->name, "today") == 0 && entry->stat.size == 7 && (entry->stat.mode & 0777) == 0640);
  EXPECT(!shoal_readdir(directory) && shoal_closedir(directory) == 0);
  EXPECT(shoal_rename_noreplace(fs, "/v2/copy", "/v2/logs") == -1 && errno == EEXIST);
  EXPECT(shoal_remove_tree(fs, "/v2") == 0);
  EXPECT(shoal_stat(fs, "/v2", &status) == -1 && errno == ENOENT && strcmp(shoal_error_name(), "NOT_FOUND") == 0);
}

int main(int argc, char** argv) {
  shoal_options* options = shoal_options_new();
  EXPECT(argc == 2 && shoal_options_set(options, "config", argv[1]) == 0);
  shoal_fs* fs = shoal_connect(options);
  shoal_options_free(options);
  EXPECT(fs != NULL);
  check_layouts();
  use_files(fs);
  use_trees(fs);
  EXPECT(shoal_sync(fs) == 0 && shoal_disconnect(fs) == 0);
  puts("done");
  return 0;
}
