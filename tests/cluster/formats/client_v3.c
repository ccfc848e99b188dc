/* A program written against the C interface of commit e9215ab. Never change it: client_v3 CONFIG */
#define _POSIX_C_SOURCE 200809L
#include <errno.h>
#include <fcntl.h>
#include <shoal/shoal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void expect(int holds, const char* what) {
  if (holds) return;
  printf("not true: %s (%s)\n", what, shoal_error());
  exit(1);
}
#define EXPECT(condition) expect(condition, #condition)

/* Compiled programs rely on these. */
static void check_layouts(void) {
  EXPECT(sizeof(struct shoal_undelete_options) == 64 && sizeof(struct shoal_undeleted) == 64);
  EXPECT(sizeof(struct shoal_schedule) == 64 && offsetof(struct shoal_quota, bytes) == 32);
  EXPECT(offsetof(struct shoal_snapshot, inherited) == 24 && offsetof(struct shoal_reverted, changes) == 16);
}

static void put(shoal_fs* fs, const char* path, const char* text) {
  shoal_file* file = shoal_open(fs, path, O_WRONLY | O_CREAT | O_TRUNC, 0644);
  EXPECT(file && shoal_pwrite(file, text, strlen(text), 0) == (ssize_t)strlen(text) && shoal_close(file) == 0);
}

static int has(shoal_fs* fs, const char* path, const char* text) {
  char found[16] = "";
  shoal_file* file = shoal_open(fs, path, O_RDONLY, 0);
  EXPECT(file && shoal_pread(file, found, sizeof found - 1, 0) >= 0 && shoal_close(file) == 0);
  return strcmp(found, text) == 0;
}

static int count_modified(void* count, const struct shoal_change* change) {
  *(int*)count += change->kind == SHOAL_MODIFIED && strcmp(change->path, "file") == 0;
  return 0;
}

static void use_snapshots(shoal_fs* fs) {
  int modified = 0;
  put(fs, "/v3/file", "first");
  struct shoal_snapshot* snapshot = shoal_create_snapshot(fs, "/v3", "one");
  EXPECT(snapshot && strcmp(snapshot->name, "one") == 0 && !snapshot->inherited);
  shoal_free(snapshot);
  put(fs, "/v3/file", "second");
  EXPECT(shoal_diff_snapshots(fs, "/v3", "one", NULL, count_modified, &modified) == 0 && modified == 1);
  EXPECT(shoal_clone(fs, "/v3/file", "/v3/clone") == 0 && has(fs, "/v3/clone", "second"));
  EXPECT(shoal_clone(fs, "/v3/file", "/v3/clone") == -1 && errno == EEXIST);
  struct shoal_reverted* reverted = shoal_restore(fs, "/v3/file", "one", 0, NULL, NULL);
  EXPECT(reverted && reverted->changes == 1 && has(fs, "/v3/file", "first"));
  EXPECT(shoal_delete_snapshot(fs, "/v3", reverted->backup) == 0 && shoal_delete_snapshot(fs, "/v3", "one") == 0);
  shoal_free(reverted);
}

static void use_trash_and_quota(shoal_fs* fs) {
  struct shoal_undeleted back = {0};
  EXPECT(shoal_set_trash(fs, "/v3", 1, -1) == 0 && shoal_remove_tree(fs, "/v3/clone") == 0);
  EXPECT(shoal_undelete(fs, "/v3/clone", NULL, &back) == 0 && back.names == 1 && has(fs, "/v3/clone", "second"));
  EXPECT(shoal_set_quota(fs, "/v3", SHOAL_UNLIMITED, 2) == 0);
  struct shoal_quota* quota = shoal_get_quota(fs, "/v3/file");
  EXPECT(quota && strcmp(quota->directory, "/v3") == 0 && quota->files == 2 && quota->bytes == 11);
  shoal_free(quota);
  EXPECT(!shoal_open(fs, "/v3/third", O_WRONLY | O_CREAT, 0644) && errno == EDQUOT);
}

int main(int argc, char** argv) {
  shoal_options* options = shoal_options_new();
  EXPECT(argc == 2 && shoal_options_set(options, "config", argv[1]) == 0);
  shoal_fs* fs = shoal_connect(options);
  shoal_options_free(options);
  EXPECT(fs && shoal_mkdirs(fs, "/v3", 0755) == 0);
  check_layouts();
  use_snapshots(fs);
  use_trash_and_quota(fs);
  EXPECT(shoal_disconnect(fs) == 0);
  puts("done");
  return 0;
}
