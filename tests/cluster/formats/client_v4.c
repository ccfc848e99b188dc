/* A program written against the C interface of commit 2fa3b68. Never change it: client_v4 CONFIG */
#define _POSIX_C_SOURCE 200809L
#include <errno.h>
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
  EXPECT(sizeof(struct shoal_follow_options) == 64 && offsetof(struct shoal_follow_options, uid) == 20);
  EXPECT(offsetof(struct shoal_event, cursor) == 48 && offsetof(struct shoal_event, uid) == 72);
}

static void use_feed(shoal_fs* fs) {
  char cursor[256] = "";
  const struct shoal_event* event = NULL;
  struct shoal_follow_options options = {0};
  EXPECT(!shoal_follow_changes(fs, "/v4", NULL) && errno == ENODATA);
  EXPECT(shoal_set_change_feed(fs, "/v4", 1, -1, SHOAL_UNCHANGED) == 0);
  shoal_feed* feed = shoal_follow_changes(fs, "/v4", NULL);
  EXPECT(feed && shoal_mkdirs(fs, "/v4/a", 0755) == 0 && shoal_rename_noreplace(fs, "/v4/a", "/v4/b") == 0);
  EXPECT(shoal_next_change(feed, -1, &event) == 1 && event->kind == SHOAL_EVENT_CREATED);
  strncpy(cursor, event->cursor, sizeof cursor - 1);
  EXPECT(shoal_close_feed(feed) == 0);

  options.cursor = cursor;
  feed = shoal_follow_changes(fs, "/v4", &options);
  EXPECT(feed && shoal_next_change(feed, -1, &event) == 1 && strcmp(event->kind_name, "renamed") == 0);
  EXPECT(strcmp(event->old_path, "a") == 0 && strcmp(event->path, "b") == 0);
  EXPECT(shoal_next_change(feed, 0, &event) == 0 && !event && shoal_tell_feed(feed)->pending == 0);
  EXPECT(shoal_close_feed(feed) == 0);
}

int main(int argc, char** argv) {
  shoal_options* options = shoal_options_new();
  EXPECT(argc == 2 && shoal_options_set(options, "config", argv[1]) == 0);
  shoal_fs* fs = shoal_connect(options);
  shoal_options_free(options);
  EXPECT(fs && shoal_mkdirs(fs, "/v4", 0755) == 0);
  check_layouts();
  use_feed(fs);
  EXPECT(shoal_disconnect(fs) == 0);
  puts("done");
  return 0;
}
