package shoal

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"testing/fstest"
	"time"
)

func needCluster(t *testing.T) {
	t.Helper()
	if os.Getenv("SHOAL_CONFIG") == "" {
		t.Skip("these tests need a cluster: tests/contracts/run BUILD go starts one")
	}
}

// connect returns an FS rooted at a new, empty directory in the cluster that SHOAL_CONFIG names. The directory is
// removed when the test ends.
func connect(t *testing.T) *FS {
	t.Helper()
	needCluster(t)
	all, err := Connect(Options{"name": "go test", "timeout": "60"})
	must(t, err)
	name := fmt.Sprintf("%s-%d", base(t.Name()), time.Now().UnixNano())
	must(t, all.Mkdir(name, 0o755))
	sub, err := all.Sub(name)
	must(t, err)
	t.Cleanup(func() {
		must(t, sub.(*FS).Close())
		must(t, all.RemoveAll(name))
		must(t, all.Close())
	})
	return sub.(*FS)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// FS must pass the standard library's fstest.TestFS. The files are small, since that also reads each one byte by byte.
func TestIsAnFS(t *testing.T) {
	files := connect(t)
	must(t, files.MkdirAll("a/b/empty", 0o750))
	must(t, files.WriteFile("hello", []byte("hello, world\n"), 0o644))
	must(t, files.WriteFile("a/b/longer", bytes.Repeat([]byte("0123456789"), 50), 0o600))
	must(t, files.WriteFile("a/nothing", nil, 0o444))
	must(t, files.Symlink("b/longer", "a/link"))
	must(t, fstest.TestFS(files, "hello", "a/b/longer", "a/nothing", "a/b/empty", "a/link"))
	matches, err := fs.Glob(files, "a/*/lo*")
	must(t, err)
	if len(matches) != 1 || matches[0] != "a/b/longer" {
		t.Errorf("found %q", matches)
	}
}

func TestChangesFiles(t *testing.T) {
	files := connect(t)
	file, err := files.Create("file")
	must(t, err)
	_, err = io.WriteString(file, "0123456789")
	must(t, err)
	_, err = file.WriteAt([]byte("ab"), 4)
	must(t, err)
	_, err = file.Seek(-3, io.SeekEnd)
	must(t, err)
	rest, err := io.ReadAll(file)
	must(t, err)
	if string(rest) != "789" {
		t.Errorf("read %q", rest)
	}
	must(t, file.Truncate(8))
	must(t, file.Sync())
	must(t, file.Close())
	if err := file.Close(); !errors.Is(err, fs.ErrClosed) {
		t.Errorf("a second Close: %v", err)
	}
	must(t, files.Chmod("file", 0o640|fs.ModeSetgid))
	then := time.Unix(1234567890, 987654321)
	must(t, files.Chtimes("file", then, then))
	must(t, files.Chown("file", -1, os.Getegid()))
	info, err := files.Stat("file")
	must(t, err)
	if info.Size() != 8 || info.Mode() != 0o640|fs.ModeSetgid || !info.ModTime().Equal(then) || info.Sys().(*Stat).Links != 1 {
		t.Errorf("%v %v %v %+v", info.Size(), info.Mode(), info.ModTime(), info.Sys())
	}
	must(t, files.Link("file", "second"))
	must(t, files.MkdirAll("tree/a/b", 0o755))
	must(t, files.Rename("file", "tree/a/file"))
	must(t, files.CopyAll("tree", "copy"))
	copied, err := files.ReadFile("copy/a/file")
	must(t, err)
	if string(copied) != "0123ab67" {
		t.Errorf("copied %q", copied)
	}
	places, err := files.Locate("copy/a/file")
	must(t, err)
	if len(places) != 1 || places[0].Size != 8 || len(places[0].Hosts) == 0 || len(places[0].Addresses) == 0 {
		t.Errorf("it is at %+v", places)
	}
	must(t, files.RemoveAll("tree"))
	must(t, files.RemoveAll("tree"))
	must(t, files.Truncate("second", 1))
	must(t, files.Sync())
}

// Files must work with io.Copy and archive/tar. The tar reader reads into a buffer inside a struct that also holds Go
// pointers, which cgo's pointer check must not reject.
func TestCopiesLargeFiles(t *testing.T) {
	files := connect(t)
	data := bytes.Repeat([]byte("0123456789abcdef"), 200_000)
	file, err := files.Create("archive")
	must(t, err)
	archive := tar.NewWriter(file)
	must(t, archive.WriteHeader(&tar.Header{Name: "data", Size: int64(len(data)), Mode: 0o600}))
	_, err = io.Copy(archive, bytes.NewReader(data))
	must(t, err)
	must(t, archive.Close())
	_, err = file.Seek(0, io.SeekStart)
	must(t, err)
	packed := tar.NewReader(file)
	_, err = packed.Next()
	must(t, err)
	unpacked, err := files.Create("data")
	must(t, err)
	size, err := io.Copy(unpacked, packed)
	must(t, err)
	must(t, unpacked.Close())
	must(t, file.Close())
	read, err := files.ReadFile("data")
	must(t, err)
	if size != int64(len(data)) || !bytes.Equal(read, data) {
		t.Errorf("%d bytes copied, %d read", size, len(read))
	}
}

func TestErrorsAreThoseOfTheSystem(t *testing.T) {
	files := connect(t)
	must(t, files.Mkdir("directory", 0o755))
	_, missing := files.Open("missing")
	_, invalid := files.Stat("/directory")
	_, option := Connect(Options{"tiemout": "1"})
	for _, c := range []struct{ got, wanted error }{
		{missing, fs.ErrNotExist}, {invalid, fs.ErrInvalid}, {files.Mkdir("directory", 0o755), fs.ErrExist},
		{files.WriteFile("directory", nil, 0o644), syscall.EISDIR}, {files.Rename("missing", "x"), syscall.ENOENT},
		{files.Remove("missing/x"), fs.ErrNotExist}, {files.Remove("a\x00b"), fs.ErrInvalid}, {option, syscall.EINVAL},
	} {
		if !errors.Is(c.got, c.wanted) {
			t.Errorf("%v is not %v", c.got, c.wanted)
		}
	}
	var path *fs.PathError
	if !errors.As(missing, &path) || path.Path != "missing" || path.Op != "open" {
		t.Errorf("%#v", missing)
	}
	t.Log(missing)
}

func TestGoroutinesAppend(t *testing.T) {
	const writers, lines = 8, 50
	files := connect(t)
	var all sync.WaitGroup
	for w := 0; w < writers; w++ {
		all.Add(1)
		go func(line []byte) {
			defer all.Done()
			file, err := files.OpenFile("log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
			for i := 0; i < lines && err == nil; i++ {
				_, err = file.Write(line)
			}
			if err == nil {
				err = file.Close()
			}
			if err != nil {
				t.Error(err)
			}
		}([]byte(fmt.Sprintf("writer %d\n", w)))
	}
	all.Wait()
	text, err := files.ReadFile("log")
	must(t, err)
	file, err := files.OpenFile("log", os.O_RDWR|os.O_APPEND, 0)
	must(t, err)
	_, err = io.WriteString(file, "last\n")
	must(t, err)
	begin, err := file.Append([]byte("record\n"))
	must(t, err)
	end, err := file.Seek(0, io.SeekCurrent)
	must(t, err)
	if begin != int64(len(text)+5) || end != begin+7 {
		t.Errorf("the record is at %d, and the file ends at %d", begin, end)
	}
	must(t, file.Close())
	for w := 0; w < writers; w++ {
		if n := bytes.Count(text, []byte(fmt.Sprintf("writer %d\n", w))); n != lines {
			t.Errorf("%d lines of writer %d", n, w)
		}
	}
}

func TestForgottenFilesAreClosed(t *testing.T) {
	files := connect(t)
	func() {
		file, err := files.Create("file")
		must(t, err)
		must(t, file.Lock(syscall.LOCK_EX))
	}()
	file, err := files.OpenFile("file", os.O_RDWR, 0)
	must(t, err)
	for until := time.Now().Add(20 * time.Second); ; {
		runtime.GC()
		err := file.Lock(syscall.LOCK_EX | syscall.LOCK_NB)
		if err == nil {
			break
		}
		if !errors.Is(err, syscall.EAGAIN) || time.Now().After(until) {
			t.Fatal(err)
		}
	}
	must(t, file.Close())
}

func TestContextsEndTheWaiting(t *testing.T) {
	files := connect(t)
	holder, err := files.Create("file")
	must(t, err)
	must(t, holder.Lock(syscall.LOCK_EX))
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	file, err := files.WithContext(ctx).OpenFile("file", os.O_RDWR, 0)
	must(t, err)
	// Start the timer only after OpenFile, or it could cancel a slow OpenFile instead of the Lock.
	time.AfterFunc(50*time.Millisecond, cancel)
	if err := file.Lock(syscall.LOCK_EX); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	must(t, holder.Lock(syscall.LOCK_UN))
	must(t, holder.Lock(syscall.LOCK_EX|syscall.LOCK_NB)) // the cancelled Lock must not have taken the lock
	must(t, file.Close())
	must(t, holder.Close())

	// Bind a port without listening on it, so that connections are refused and no other program can take the port.
	nobody, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	must(t, err)
	defer syscall.Close(nobody)
	must(t, syscall.Bind(nobody, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	here, err := syscall.Getsockname(nobody)
	must(t, err)
	meta := fmt.Sprintf("127.0.0.1:%d", here.(*syscall.SockaddrInet4).Port)
	soon, stop := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer stop()
	if _, err := ConnectContext(soon, Options{"meta": meta}); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
}

func TestConnectionsAgreeOnTheCluster(t *testing.T) {
	one, err := connect(t).Cluster()
	must(t, err)
	if other, err := connect(t).Cluster(); one == "" || one != other {
		t.Errorf("%q and %q: %v", one, other, err)
	}
}
