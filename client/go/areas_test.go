package shoal

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"
)

func errorOf[T any](_ T, err error) error { return err }

// dropSnapshots deletes all snapshots of dir, since they would keep the test's cleanup from removing it.
func dropSnapshots(t *testing.T, files *FS, dir string) {
	all, err := files.Snapshots(dir)
	must(t, err)
	for _, snapshot := range all {
		must(t, files.DeleteSnapshot(dir, snapshot.Name))
	}
}

func TestTrash(t *testing.T) {
	files := connect(t)
	expectError(t, files.SetTrash(".", true, 3600), fs.ErrInvalid)
	must(t, files.SetTrash(".", true, time.Hour))
	must(t, files.SetTrash(".", true, 0))
	must(t, files.WriteFile("a", []byte("abc"), 0o644))
	must(t, files.Remove("a"))
	trash, err := files.Trash(".")
	must(t, err)
	expect(t, trash, Trash{true, trash.Directory, time.Hour, 1, 3})
	var entry TrashEntry
	must(t, files.WalkTrash(".", func(e TrashEntry) error { entry = e; return nil }))
	expect(t, []any{entry.Path, entry.Info.Size(), entry.Expires.Sub(entry.Removed)}, []any{"a", int64(3), time.Hour})
	expectError(t, errorOf(files.Undelete("a", UndeleteOptions{Before: time.Unix(0, 0)})), fs.ErrNotExist)
	done, err := files.Undelete("a", UndeleteOptions{To: "b", Since: entry.Removed})
	must(t, err)
	expect(t, done, Undeleted{Names: 1, Bytes: 3})
	expect(t, text(t, files, "b"), "abc")
	must(t, files.Remove("b"))
	names, err := files.EmptyTrash(".")
	must(t, err)
	expect(t, names, uint64(1))
}

func TestQuota(t *testing.T) {
	files := connect(t)
	must(t, files.MkdirAll("q/d", 0o755))
	must(t, files.SetQuota("q", 4096, Unlimited))
	must(t, files.SetQuota("q", Unchanged, 2))
	expectError(t, files.WriteFile("q/a", make([]byte, 4097), 0o644), syscall.EDQUOT)
	must(t, files.WriteFile("q/a", []byte("abc"), 0o644))
	expectError(t, files.Mkdir("q/e", 0o755), syscall.EDQUOT)
	expectError(t, files.Rename("q/d", "d"), syscall.EXDEV)
	q, err := files.Quota("q/d")
	must(t, err)
	expect(t, []uint64{q.MaxBytes, q.MaxFiles, q.Bytes, q.Files, q.Directories}, []uint64{4096, 2, 3, 2, 1})
	space, err := files.Statfs("q")
	must(t, err)
	expect(t, space.Capacity, uint64(4096))
	must(t, files.RemoveQuota("q"))
	expectError(t, errorOf(files.Quota("q")), ErrNoQuota)
}

func TestSnapshots(t *testing.T) {
	files := connect(t)
	defer dropSnapshots(t, files, ".")
	must(t, files.WriteFile("a", []byte("old"), 0o644))
	expectError(t, errorOf(files.CreateSnapshot(".", "a\x00b")), fs.ErrInvalid)
	made, err := files.CreateSnapshot(".", "")
	must(t, err)
	must(t, files.RenameSnapshot(".", made.Name, "first"))
	must(t, files.WriteFile("a", []byte("new"), 0o644))
	must(t, files.Mkdir("d", 0o755))
	must(t, files.Clone(".snapshots/first/a", "d/b"))
	expect(t, text(t, files, "d/b"), "old")
	changes := map[Change]bool{}
	must(t, files.DiffSnapshots(".", "first", "", func(c Change) error { changes[c] = true; return nil }))
	expect(t, changes, map[Change]bool{{Modified, "a", 0}: true, {Added, "d", fs.ModeDir}: true})
	done, err := files.Restore(".", "first", RevertOptions{DryRun: true})
	must(t, err)
	expect(t, done, Reverted{Snapshot: "first", Changes: 2})
	expectError(t, errorOf(files.Undo(".", -1, time.Now(), RevertOptions{})), fs.ErrInvalid)
	done, err = files.Undo(".", os.Geteuid(), made.Created, RevertOptions{})
	must(t, err)
	expect(t, text(t, files, "a"), "old")
	must(t, errorOf(files.Restore("a", done.Backup, RevertOptions{})))
	expect(t, text(t, files, "a"), "new")
}

func TestSchedule(t *testing.T) {
	connect(t)
	files, err := Connect(nil)
	must(t, err)
	defer files.Close()
	// This directory is never removed, since a scheduled snapshot of it may be under way when the test ends.
	must(t, files.MkdirAll("scheduled", 0o755))
	expectError(t, files.SetSnapshotSchedule("scheduled", Schedule{time.Millisecond, time.Hour}), fs.ErrInvalid)
	for _, wanted := range []Schedule{{time.Hour, 24 * time.Hour}, {}} {
		must(t, files.SetSnapshotSchedule("scheduled", wanted))
		got, err := files.SnapshotSchedule("scheduled")
		must(t, err)
		expect(t, got, wanted)
	}
}

func TestCallbacksMayFailPanicAndCall(t *testing.T) {
	files := connect(t)
	defer dropSnapshots(t, files, ".")
	must(t, errorOf(files.CreateSnapshot(".", "empty")))
	must(t, files.Mkdir("a", 0o755))
	must(t, files.Mkdir("b", 0o755))
	shared, err := files.Share(nil)
	must(t, err)
	stop := errors.New("stop")
	expectError(t, errorOf(shared.Restore(".", "empty", RevertOptions{true, func(Change) error { return stop }})), stop)
	func() {
		defer func() { expect(t, recover(), stop) }()
		must(t, shared.DiffSnapshots(".", "empty", "", func(Change) error { panic(stop) }))
	}()

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	err = shared.WithContext(ctx).DiffSnapshots(".", "empty", "", func(Change) error { cancel(); return nil })
	expectError(t, err, context.Canceled)

	closed := make(chan error)
	err = shared.DiffSnapshots(".", "empty", "", func(Change) error {
		go func() { closed <- shared.Close() }()
		for ; ; runtime.Gosched() {
			if _, err := shared.Stat("."); err != nil {
				return err
			}
		}
	})
	expectError(t, err, fs.ErrClosed)
	must(t, <-closed)
}

func TestMirror(t *testing.T) {
	files, other := connect(t), connect(t)
	defer dropSnapshots(t, files, ".")
	defer dropSnapshots(t, other, "copy")
	must(t, files.WriteFile("a", []byte("abc"), 0o644))
	round, err := files.Mirror(".", other, "copy")
	must(t, err)
	expect(t, round.Bytes, uint64(3))
	expect(t, text(t, other, "copy/.snapshots/"+round.Snapshot+"/a"), "abc")
}

func TestChangeFeed(t *testing.T) {
	files, ctx := connect(t), context.Background()
	follow := func(options FollowOptions) *Feed {
		feed, err := files.FollowChanges(".", options)
		must(t, err)
		t.Cleanup(func() { feed.Close() })
		return feed
	}
	host, _ := os.Hostname()
	next := func(feed *Feed, kind EventKind, path, oldPath string) {
		t.Helper()
		e, err := feed.Next(ctx)
		must(t, err)
		expect(t, []any{e.Kind, e.Path, e.OldPath, e.UID, e.Host}, []any{kind, path, oldPath, os.Geteuid(), host})
	}
	expectError(t, errorOf(files.FollowChanges(".", FollowOptions{})), ErrNoFeed)
	must(t, files.SetChangeFeed(".", true, time.Hour, 0))
	setting, err := files.ChangeFeed("absent")
	must(t, err)
	expect(t, []any{setting.Keep, setting.MaxBytes}, []any{time.Hour, uint64(1 << 30)})
	expectError(t, errorOf(files.FollowChanges(".", FollowOptions{Cursor: "yesterday"})), syscall.EINVAL)

	feed := follow(FollowOptions{})
	soon, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
	defer cancel()
	expectError(t, errorOf(feed.Next(soon)), context.DeadlineExceeded)
	must(t, files.WriteFile("a", []byte("abc"), 0o644))
	next(feed, EventCreated, "a", "")
	expectError(t, errorOf(feed.Next(soon)), context.DeadlineExceeded)
	next(feed, EventModified, "a", "")
	next(feed, EventClosed, "a", "")
	time.AfterFunc(10*time.Millisecond, func() { feed.Close() })
	expectError(t, errorOf(feed.Next(ctx)), fs.ErrClosed)

	must(t, files.Rename("a", "\xff\n"))
	must(t, files.Remove("\xff\n"))
	must(t, files.Chmod(".", 0o700))
	resume := FollowOptions{Cursor: feed.Position().Cursor}
	resumed := follow(resume)
	next(resumed, EventRenamed, "\xff\n", "a")
	next(resumed, EventRemoved, "\xff\n", "")
	next(resumed, EventAttributes, ".", "")
	next(follow(FollowOptions{Since: time.Unix(0, 0)}), EventCreated, "a", "")
	_, ok, err := follow(FollowOptions{Since: time.Unix(0, 0), OnlyUID: true, UID: uint32(os.Geteuid() + 1)}).Poll(ctx)
	expect(t, []any{ok, err}, []any{false, nil})

	other, err := Connect(Options{"root": setting.Directory})
	must(t, err)
	orphan, err := other.FollowChanges(".", FollowOptions{})
	must(t, err)
	time.AfterFunc(10*time.Millisecond, func() { other.Close() })
	expectError(t, errorOf(orphan.Next(ctx)), syscall.ECANCELED)
	must(t, orphan.Close())

	must(t, files.SetChangeFeed(".", false, 0, 0))
	must(t, files.SetChangeFeed(".", true, 0, 0))
	expectError(t, errorOf(resumed.Next(ctx)), ErrGap)
	expectError(t, errorOf(files.FollowChanges(".", resume)), ErrGap)
}
