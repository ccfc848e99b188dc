package shoal

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"reflect"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

func expect(t *testing.T, got, wanted any) {
	t.Helper()
	if !reflect.DeepEqual(got, wanted) {
		t.Errorf("%#v, not %#v", got, wanted)
	}
}

func expectError(t *testing.T, got, wanted error) {
	t.Helper()
	if !errors.Is(got, wanted) {
		t.Errorf("%v is not %v", got, wanted)
	}
}

func text(t *testing.T, files fs.FS, name string) string {
	t.Helper()
	bytes, err := fs.ReadFile(files, name)
	must(t, err)
	return string(bytes)
}

func TestNamesAreKeptAsGiven(t *testing.T) {
	files := connect(t)
	names := []string{"env", ".env", "..env", "caf\xe9", "cache/f", ".cache/f"}
	must(t, files.Mkdir("cache", 0o755))
	must(t, files.Mkdir(".cache", 0o755))
	for _, name := range names {
		must(t, files.WriteFile(name, []byte(name), 0o644))
	}
	for _, name := range names {
		expect(t, text(t, files, name), name)
	}
	sub, err := files.Sub(".cache")
	must(t, err)
	expect(t, text(t, sub, "f"), ".cache/f")
	must(t, files.RemoveAll(".cache"))
	expect(t, text(t, files, "cache/f"), "cache/f")
}

// The test runs itself as a program that writes in one way, and exits without closing the file.
func TestWritesOutliveTheProcess(t *testing.T) {
	ways := map[string]func(*File){
		"Write":   func(file *File) { file.Write([]byte("done")) },
		"WriteAt": func(file *File) { file.WriteAt([]byte("done"), 0) },
		"Copy":    func(file *File) { io.Copy(file, struct{ io.Reader }{strings.NewReader("done")}) },
	}
	needCluster(t)
	files, err := Connect(nil)
	must(t, err)
	defer files.Close()
	if way := os.Getenv("WAY_TO_WRITE"); way != "" {
		file, err := files.Create("left-by-" + way)
		must(t, err)
		ways[way](file)
		syscall.Exit(0)
	}
	for way := range ways {
		program := exec.Command(os.Args[0], "-test.run="+t.Name())
		program.Env = append(os.Environ(), "WAY_TO_WRITE="+way)
		must(t, program.Run())
	}
	for way := range ways {
		expect(t, text(t, files, "left-by-"+way), "done")
		must(t, files.Remove("left-by-"+way))
	}
}

func TestOtherNamesChangeNothing(t *testing.T) {
	files := connect(t)
	must(t, files.MkdirAll("d/e", 0o755))
	must(t, files.WriteFile("f", []byte("kept"), 0o644))
	before := describeTree(cluster{files}, ".")
	for _, name := range []string{"", ".", "..", "/", "/f", "f/", "d/", "d/.", "./f", "d//e", "d/../f", "f\x00x", "\xff/../f"} {
		expectError(t, files.RemoveAll(name), fs.ErrInvalid)
		expectError(t, files.Remove(name), fs.ErrInvalid)
		if name != "." {
			expectError(t, files.WriteFile(name, nil, 0o644), fs.ErrInvalid)
			expectError(t, files.MkdirAll(name, 0o755), fs.ErrInvalid)
			expectError(t, files.Rename(name, "g"), fs.ErrInvalid)
			expectError(t, files.Rename("f", name), fs.ErrInvalid)
		}
	}
	expectError(t, files.Symlink("f\x00x", "link"), fs.ErrInvalid)
	expectError(t, files.Setxattr("f", "user.a\x00b", nil, 0), fs.ErrInvalid)
	_, err := files.Share(Options{"root": "/d\x00x"})
	expectError(t, err, fs.ErrInvalid)
	expect(t, describeTree(cluster{files}, "."), before)
}

func TestOsKnowsTheErrors(t *testing.T) {
	files := connect(t)
	must(t, files.MkdirAll("open/closed/in", 0o755))
	must(t, files.Chmod(".", 0o777))
	must(t, files.Chmod("open", 0o777))
	other, err := files.Share(Options{"uid": "54321", "gid": "54321"})
	must(t, err)
	defer other.Close()
	_, missing := files.Stat("missing")
	_, noSub := files.Sub("missing")
	stays := other.RemoveAll("open")
	expect(t, []bool{os.IsNotExist(missing), os.IsNotExist(noSub), os.IsNotExist(files.Rename("missing", "x")),
		os.IsExist(files.Mkdir("open", 0o755)), os.IsExist(files.Remove("open")),
		os.IsPermission(other.Mkdir("open/closed/x", 0o755)), os.IsPermission(other.Chmod("open", 0)), os.IsPermission(stays),
		os.IsTimeout(pathError("stat", "x", refused(syscall.ETIMEDOUT)))},
		[]bool{true, true, true, true, true, true, true, true, true})
	var path *fs.PathError
	var number syscall.Errno
	var ours *Error
	expect(t, errors.As(stays, &path) && path.Path == "open/closed/in", true)
	expect(t, errors.As(missing, &number) && number == syscall.ENOENT, true)
	expect(t, errors.As(files.Truncate("open", 0), &ours) && ours.Errno == syscall.EISDIR, true)
}

func TestExtendedAttributes(t *testing.T) {
	files := connect(t)
	must(t, files.WriteFile("f", nil, 0o644))
	must(t, files.Setxattr("f", "user.colour", []byte{1, 0, 255}, XattrCreate))
	expect(t, os.IsExist(files.Setxattr("f", "user.colour", nil, XattrCreate)), true)
	value, err := files.Getxattr("f", "user.colour")
	must(t, err)
	expect(t, value, []byte{1, 0, 255})
	names, err := files.Listxattr("f")
	must(t, err)
	expect(t, names, []string{"user.colour"})
	must(t, files.Removexattr("f", "user.colour"))
	expectError(t, files.Setxattr("f", "user.colour", nil, XattrReplace), syscall.ENODATA)
}

// The usual way to replace a file must work: write a temporary file in the same directory, rename it, and sync the
// directory.
func TestReplacesAFileDurably(t *testing.T) {
	files := connect(t)
	dir, err := files.MkdirTemp("", "work")
	must(t, err)
	file, err := files.CreateTemp(dir, ".new-*.txt")
	must(t, err)
	expect(t, strings.HasPrefix(file.Name(), dir+"/.new-") && strings.HasSuffix(file.Name(), ".txt"), true)
	_, err = file.WriteString("new")
	must(t, err)
	must(t, file.Close())
	expect(t, os.IsExist(files.Rename(file.Name(), dir)), true)
	must(t, files.Rename(file.Name(), dir+"/f"))
	parent, err := files.OpenFile(dir, os.O_RDONLY, 0)
	must(t, err)
	must(t, parent.Sync())
	expect(t, text(t, files, dir+"/f"), "new")

	// The handle must still refer to the directory after that is renamed and a file takes its old name.
	opened, err := parent.Stat()
	must(t, err)
	must(t, files.Rename(dir, "moved"))
	must(t, files.WriteFile(dir, nil, 0o644))
	now, err := parent.Stat()
	must(t, err)
	expect(t, SameFile(opened, now), true)
	must(t, parent.Close())
	expectError(t, (*File)(nil).Close(), fs.ErrInvalid)
}

func TestAFileKeepsItsFS(t *testing.T) {
	files := connect(t)
	collected := make(chan bool)
	file := func() *File {
		sub, err := files.Sub(".")
		must(t, err)
		file, err := sub.(*FS).Create("f")
		must(t, err)
		runtime.SetFinalizer(sub.(*FS).connection, nil)
		runtime.SetFinalizer(sub.(*FS).connection, func(c *connection) { c.forgotten(); close(collected) })
		return file
	}()
	for i := 0; i < 5; i++ { // each round collects garbage, and waits until a finalizer has run
		ran := make(chan bool)
		runtime.SetFinalizer(new([64]byte), func(*[64]byte) { close(ran) })
		runtime.GC()
		<-ran
	}
	select {
	case <-collected:
		t.Fatal("the connection was ended while its file is open")
	default:
	}
	_, err := file.WriteString("kept")
	must(t, err)
	must(t, file.Close())
}

func TestTimesAndHoles(t *testing.T) {
	files := connect(t)
	file, err := files.Create("f")
	must(t, err)
	const far = 1 << 40
	_, err = file.WriteAt([]byte("x"), far)
	must(t, err)
	at, err := file.Seek(0, seekData)
	must(t, err)
	rest, err := io.ReadAll(file)
	must(t, err)
	expect(t, []any{at, string(rest)}, []any{int64(far), "x"})
	must(t, file.Close())
	then := time.Unix(1234567890, 5)
	must(t, files.Chtimes("f", then, then))
	must(t, files.Chtimes("f", time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), time.Time{}))
	info, err := files.Stat("f")
	must(t, err)
	expect(t, []any{info.ModTime().Equal(then), info.Sys().(*Stat).Accessed.Year()}, []any{true, 2262})
}
