package store

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"shoal-s3/internal/apierr"
	"shoal-s3/internal/files"
)

const (
	// Once the future object would exceed 1/copiedShare of the free space, the files of uploaded parts are emptied
	// after they have been appended to it.
	copiedShare = 32
	stepShare   = 4
	minStep     = 256 << 10
)

// piece is a file that holds the bytes from begin to end of an uploaded part. The part's original file, called its
// head, begins at 0; other pieces are split off it to save quota. A piece is durable before it gets a name, and after
// that it can only shrink. Pieces may overlap.
type piece struct {
	name       string
	begin, end int64
	isHead     bool
}

func (u upload) indexName() string { return string(u) + "/index" }
func (u upload) movedName() string { return string(u) + "/moved" }

func (u upload) headOf(p part) piece { return piece{u.part(p.number), 0, p.held, true} }

func piecePrefix(number int32) string { return fmt.Sprintf("piece-%d-", number) }

func (u upload) errDamaged(p part) error {
	return apierr.BadRequest("InvalidPart", "Files of part %d of the upload %s were changed. Send that part again.", p.number, path.Base(string(u)))
}

// namesWith returns the paths of the upload's files that begin with prefix.
func (u upload) namesWith(prefix string) (names []string, err error) {
	entries, err := os.ReadDir(string(u))
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), prefix) {
			names = append(names, string(u)+"/"+entry.Name())
		}
	}
	return names, err
}

// piecesOf returns the files that hold the bytes of part p. It stats the part again, since the part's own file may have
// been truncated.
func (u upload) piecesOf(p part) ([]piece, error) {
	now, err := u.statPart(p.number)
	if err != nil {
		return nil, err
	} else if !now.intact || now.inode != p.inode {
		return nil, u.errDamaged(p)
	}
	pieces := []piece{u.headOf(now)}
	if now.held == now.size {
		return pieces, nil
	}
	prefix := fmt.Sprintf("%s%d-", piecePrefix(p.number), p.inode)
	names, err := u.namesWith(prefix)
	for _, name := range names {
		info, err := os.Lstat(name)
		if err != nil {
			return nil, err
		}
		one := piece{name: name}
		if _, err := fmt.Sscanf(path.Base(name), prefix+"%d-", &one.begin); err == nil && one.begin+info.Size() <= p.size {
			one.end = one.begin + info.Size()
			pieces = append(pieces, one)
		}
	}
	return pieces, err
}

// plan reads the free space (of the quota, if there is one) before the assembled file grows to size, and chooses how
// many bytes to copy per step. If space is tight, it starts freeing parts once they are appended.
func (j *joiner) plan(size int64) error {
	var stat unix.Statfs_t
	if err := files.Fstatfs(j.file, &stat); err != nil {
		return err
	}
	j.free = int64(stat.Bavail) * int64(stat.Bsize)
	if j.step = min(j.step, max(minStep, j.free/stepShare)); size > j.free/copiedShare {
		return j.startMoving()
	}
	return nil
}

// startMoving frees the data of uploaded parts that has been appended to the future object, now and after each later
// append. Older gateways assume that the parts keep their data, and might truncate the object's file. To lock them out,
// the upload's index file is renamed, and a socket, which they fail to open, takes its name.
func (j *joiner) startMoving() error {
	if j.moving {
		return nil
	}
	if err := files.Lock(j.index); err != nil {
		return err
	}
	if err := j.file.Sync(); err != nil { // fails if the upload's lock was lost
		return err
	}
	if err := files.MakeSocket(j.movedName()); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := files.Rename(j.movedName(), j.indexName(), unix.RENAME_EXCHANGE); err != nil {
		return err
	}
	j.moving = true
	return inParallel(len(j.joints), func(i int) error {
		p, err := j.statPart(int32(j.joints[i].Number))
		if err != nil || !j.joints[i].isOf(p) {
			return unlessMissing(err)
		}
		return j.release([]piece{j.headOf(p)}, j.joints[i].End-j.endOf(i))
	})
}

// changing opens and locks one of an uploaded part's files, syncs the upload's index file, and then calls change. This
// keeps a gateway that has lost the upload's lock from changing the part: a mount loses all its locks at once, and
// Shoal refuses writes under a lost lock. If they were lost before this call, the sync of the locked index file fails.
func (j *joiner) changing(one piece, change func(*os.File) error) error {
	file, err := files.OpenLocked(one.name, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := j.index.Sync(); err != nil {
		return err
	}
	return change(file)
}

// release frees the files of an uploaded part that lie within its first done bytes, which are already appended to the
// future object. It does nothing until startMoving is called. The part's original file is emptied but kept,
// since it carries the part's metadata.
func (j *joiner) release(pieces []piece, done int64) error {
	for _, one := range pieces {
		if !j.moving || one.end > done || one.isHead && one.end == 0 {
			continue
		}
		// Truncate the file before unlinking it, so that its data does not stay in the trash.
		err := j.changing(one, func(file *os.File) error { return cut(file, 0) })
		if err == nil && !one.isHead {
			err = files.Unlink(one.name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// shorten truncates one of a part's files at the part's offset end, and moves the rest into new files. A quota counts a
// file's length, so space can be freed only from a file's end, not by punching holes.
func (j *joiner) shorten(p part, one *piece, end int64) error {
	size := one.end - one.begin
	one.end = end
	return j.changing(*one, func(file *os.File) error { return j.moveTail(p, file, one.begin, end-one.begin, size) })
}

// moveTail shrinks the file `from` in steps, from `size` to `keep` bytes. Before each step it saves the bytes to be cut
// off in a new file of part p. A byte's offset in the part is its offset in `from` plus `shift`.
func (j *joiner) moveTail(p part, from *os.File, shift, keep, size int64) error {
	for size > keep {
		begin := size - min(j.step, size-keep)
		to, err := files.Open(string(j.upload), os.O_RDWR|unix.O_TMPFILE)
		if err != nil {
			return err
		}
		if err = copyDurably(to, 0, from, begin, size-begin); err == nil {
			err = files.Link(to, fmt.Sprintf("%s/%s%d-%d-%s", j.upload, piecePrefix(p.number), p.inode, begin+shift, rand.Text()))
		} else {
			to.Truncate(0) // frees the quota now; after a close alone, that would happen later
		}
		if to.Close(); err == nil {
			err = cut(from, begin)
		}
		if err != nil {
			return err
		}
		size = begin
	}
	return nil
}

// cut truncates file. It syncs the metadata first, so that the files that now hold the removed bytes keep their names
// after a power cut.
func cut(file *os.File, size int64) error {
	if err := files.SyncMetadata(); err != nil {
		return err
	}
	return file.Truncate(size)
}
