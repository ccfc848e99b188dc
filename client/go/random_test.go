package shoal

import (
	"fmt"
	"io"
	"io/fs"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

var oddNames = []string{"a", ".a", "..a", "a.", "...", "b[1]", "b1", "*", " ", "a b", "-r", "new\nline", `back\slash`, "%41",
	"caf\xe9", "\xff\xfe", "\u00e9", "e\u0301", strings.Repeat("\u9b5a", 85), strings.Repeat("x", 256)}

// side is one of the two file systems being compared (Shoal or a local directory), with its open files.
type side struct {
	system
	files [3]openFile
}

type step struct {
	what string
	do   func(*side) string
}

// dice generates one sequence of random steps. It uses few names, so that steps often act on the same file.
type dice struct {
	*rand.Rand
	names []string
	used  []string
	// If true, symlink targets may contain ".."; if false, they may be "." or "/". With both kinds, a link could lead
	// out of the local test directory.
	upwards bool
}

func pick[T any](d *dice, all ...T) T { return all[d.Intn(len(all))] }

func (d *dice) name() string {
	name := pick(d, d.names...)
	if len(d.used) > 0 && d.Intn(4) > 0 {
		if old := pick(d, d.used...); d.Intn(3) > 0 || strings.Count(old, "/") > 2 {
			return old
		} else {
			name = old + "/" + name
		}
	}
	d.used = append(d.used, name)
	return name
}

func (d *dice) target() string {
	odd := pick(d, ".", "/", "./"+d.name())
	if d.upwards {
		odd = d.name() + "/../" + pick(d, d.names...)
	}
	return pick(d, d.name(), d.name(), "/"+d.name(), d.name()+"/", odd)
}

func (d *dice) data() []byte {
	data := make([]byte, pick(d, 0, 1, 10, 10, 100, 5000, 70_000))
	d.Read(data)
	return data
}

func (d *dice) offset() int64 { return pick[int64](d, -1, 0, 0, 1, 7, 4096, 65_535, 1<<20+3) }

func (d *dice) flags() int {
	flags := pick(d, os.O_RDONLY, os.O_WRONLY, os.O_RDWR, os.O_RDWR) | pick(d, 0, os.O_CREATE)
	for _, flag := range []int{os.O_EXCL, os.O_TRUNC, os.O_APPEND, os.O_SYNC, syscall.O_NOFOLLOW, syscall.O_NONBLOCK} {
		flags |= pick(d, 0, 0, 0, 0, 0, flag)
	}
	if flags&os.O_CREATE == 0 { // Linux versions differ on O_CREAT with O_DIRECTORY
		flags |= pick(d, 0, 0, 0, 0, syscall.O_DIRECTORY)
	}
	return flags
}

func (d *dice) nameStep() step {
	a, b, target, data, size := d.name(), d.name(), d.target(), d.data(), d.offset()
	mode := pick[fs.FileMode](d, 0o700, 0o755, 0o741) // the umask of 022 changes none of these
	then := time.Unix(d.Int63n(2e9)-1e9, d.Int63n(1e9))
	attribute, how := pick(d, "user.a", "user.\xff b"), d.Intn(3)
	write := step{"WriteFile", func(s *side) string { return describe(s.WriteFile(a, data, mode)) }}
	chosen := pick(d, write, write,
		step{"Stat", func(s *side) string { return describe(s.Stat(a)) }},
		step{"Lstat", func(s *side) string { return describe(s.Lstat(a)) }},
		step{"ReadFile", func(s *side) string { return describe(s.ReadFile(a)) }},
		step{"ReadDir", func(s *side) string { return describe(s.ReadDir(a)) }},
		step{"Mkdir", func(s *side) string { return describe(s.Mkdir(a, mode)) }},
		step{"MkdirAll", func(s *side) string { return describe(s.MkdirAll(a, mode)) }},
		step{"Remove", func(s *side) string { return describe(s.Remove(a)) }},
		step{"RemoveAll", func(s *side) string { return describe(s.RemoveAll(a)) }},
		step{"Rename", func(s *side) string {
			err := s.Rename(a, b)
			// With a name that is too long, two errors may apply, and either is right. So compare only success.
			if len(base(b)) > 255 {
				return describe(err == nil)
			}
			return describe(err)
		}},
		step{"Link", func(s *side) string { return describe(s.Link(a, b)) }},
		step{fmt.Sprintf("Symlink to %q", target), func(s *side) string { return describe(s.Symlink(target, a)) }},
		step{"Readlink", func(s *side) string { return describe(s.Readlink(a)) }},
		step{"Chmod", func(s *side) string { return describe(s.Chmod(a, mode|0o022|fs.ModeSticky)) }},
		step{"Chtimes", func(s *side) string { return describe(s.Chtimes(a, then, then)) }},
		step{fmt.Sprint("Truncate to ", size), func(s *side) string { return describe(s.Truncate(a, size)) }},
		pick(d,
			step{"Setxattr", func(s *side) string { return describe(s.Setxattr(a, attribute, data[:len(data)%99], how)) }},
			step{"Getxattr", func(s *side) string { return describe(s.Getxattr(a, attribute)) }},
			step{"Listxattr", func(s *side) string { return describe(s.Listxattr(a)) }},
			step{"Removexattr", func(s *side) string { return describe(s.Removexattr(a, attribute)) }}))
	return step{fmt.Sprintf("%s %q (%q, %d bytes)", chosen.what, a, b, len(data)), chosen.do}
}

func (d *dice) openStep() step {
	slot, name, flags := d.Intn(3), d.name(), d.flags()
	return step{fmt.Sprintf("file %d: OpenFile %q %#o", slot, name, flags), func(s *side) string {
		file, err := s.open(name, flags, 0o640)
		if err != nil {
			return describe(err)
		}
		if s.files[slot] != nil {
			s.files[slot].Close()
		}
		s.files[slot] = file
		if info, _ := file.Stat(); !info.IsDir() {
			return "a file"
		}
		// Whether an open directory lists later changes is unspecified, so use and close it within this one step.
		return describe(file.Read(make([]byte, 1))) + describe(file.Readdirnames(-1)) + describe(file.ReadDir(1)) +
			describe(file.Seek(0, io.SeekStart)) + describe(file.Readdirnames(0)) +
			describe(file.WriteString("x")) + describe(file.Truncate(0)) + describe(file.Sync()) + describe(file.Close())
	}}
}

func (d *dice) fileStep() step {
	slot, data, offset, whence := d.Intn(3), d.data(), d.offset(), pick(d, 0, 1, 2, 9)
	read := func(with func([]byte) (int, error)) string {
		into := make([]byte, len(data))
		size, err := with(into)
		return describe(into[:size]) + describe(err)
	}
	type call struct {
		what string
		do   func(openFile) string
	}
	// After a write with O_APPEND, Shoal takes the offset from the file's size at the time it is first needed. So call
	// Seek at once, before another step changes the size.
	write := call{"Write", func(f openFile) string { return describe(f.Write(data)) + describe(f.Seek(0, io.SeekCurrent)) }}
	chosen := pick(d, write, write,
		call{"Read", func(f openFile) string { return read(f.Read) }},
		call{"ReadAt", func(f openFile) string {
			if _, err := f.Stat(); offset < 0 || err != nil && len(data) == 0 {
				// Skip these cases: package os checks the arguments before the file, and its errors have no errno.
				return ""
			}
			return read(func(into []byte) (int, error) { return f.ReadAt(into, offset) })
		}},
		call{"WriteAt", func(f openFile) string {
			if _, err := f.Stat(); offset < 0 || err != nil && len(data) == 0 {
				return ""
			}
			return describe(f.WriteAt(data, offset))
		}},
		call{fmt.Sprint("Seek from ", whence), func(f openFile) string { return describe(f.Seek(offset, whence)) }},
		call{"Truncate", func(f openFile) string { return describe(f.Truncate(offset)) }},
		call{"Stat", func(f openFile) string { return describe(f.Stat()) }},
		pick(d, call{"Sync", func(f openFile) string { return describe(f.Sync()) }},
			call{"Close", func(f openFile) string { return describe(f.Close()) }}))
	return step{fmt.Sprintf("file %d: %s (%d bytes, at %d)", slot, chosen.what, len(data), offset), func(s *side) string {
		if s.files[slot] == nil {
			return ""
		}
		return chosen.do(s.files[slot])
	}}
}

func compareSequence(t *testing.T, seed int64) {
	d := &dice{Rand: rand.New(rand.NewSource(seed))}
	d.upwards = d.Intn(2) == 0
	// Take four adjacent entries of oddNames: they are alike, so a bug could confuse them.
	for first := d.Intn(len(oddNames)); len(d.names) < 4; {
		d.names = append(d.names, oddNames[(first+len(d.names))%len(oddNames)])
	}
	model, ours := &side{system: local(t.TempDir() + "/")}, &side{system: cluster{connect(t)}}
	var history []string
	compare := func(next step) {
		wanted, got := next.do(model), next.do(ours)
		history = append(history, next.what+": "+wanted)
		if got != wanted {
			t.Fatalf("SHOAL_SEED=%d\n%s\nbut Shoal: %s", seed, strings.Join(history, "\n"), got)
		}
	}
	for i := 0; i < 150; i++ {
		compare(pick(d, d.nameStep, d.nameStep, d.nameStep, d.nameStep, d.openStep, d.fileStep, d.fileStep)())
	}
	compare(step{"the tree", func(s *side) string {
		for _, file := range s.files {
			if file != nil {
				file.Close()
			}
		}
		return "\n" + strings.Join(describeTree(s, "."), "\n")
	}})
}

// Random calls on Shoal must give the same results, errors and final tree as package os gives in a local directory.
func TestDoesWhatOsDoes(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	seed, sequences := time.Now().UnixNano()%1e9, int64(40)
	if text := os.Getenv("SHOAL_SEED"); text != "" {
		var err error
		seed, err = strconv.ParseInt(text, 10, 64)
		must(t, err)
	}
	if os.Getenv("SHOAL_LONG") == "1" {
		sequences = 1000
	}
	fmt.Printf("SHOAL_SEED=%d\n", seed)
	for i, failures := int64(0), 0; i < sequences && failures < 5; i++ {
		if !t.Run(fmt.Sprint(seed+i), func(t *testing.T) { compareSequence(t, seed+i) }) {
			failures++
		}
	}
}
