package store

import (
	"cmp"
	"errors"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"shoal-s3/internal/files"
)

// While a part is appended to the upload's assembled file, its bytes briefly exist twice. So before the upload is
// completed, a part is appended only if it is at most 1/earlyShare of the free space, which leaves room for arriving
// parts.
const earlyShare = 16

// joinReady appends the parts received so far to the file that will become the object. It is called after part
// `arrived` is stored. It assumes that the object will consist of parts 1, 2, 3 and so on, and returns the error for
// the first missing one.
func (u upload) joinReady(arrived int32) error {
	j, err := u.openJoiner()
	if err != nil {
		return err
	}
	defer j.close()
	if err := j.overwrite(arrived); err != nil {
		return err
	}
	for number := max(1, int32(j.last().Number)); ; number++ {
		p, err := j.statPart(number)
		for err == nil && j.last().Number == int64(number) && !j.last().isOf(p) {
			err = j.dropLast()
		}
		if err != nil {
			return err
		}
		// If the part is fully appended already, free its own copy: a gateway may have died before doing so.
		if done, begun := j.progress(p); begun && done == p.size {
			if err := j.release([]piece{j.headOf(p)}, done); err != nil {
				return err
			}
			continue
		}
		if err := j.plan(j.end() + p.size); err != nil || p.size > j.free/earlyShare {
			return err
		}
		if err := j.add(p); err != nil {
			return errors.Join(err, j.settle())
		}
	}
}

// joinExactly makes the file that will become the object consist of exactly these parts. If the quota is exceeded, it
// frees the separate files of the parts that are already appended, and retries in smaller steps.
func (j *joiner) joinExactly(parts []part) error {
	var size int64
	for _, p := range parts {
		size += p.size
	}
	for {
		err := j.joinRest(parts, size)
		if !errors.Is(err, unix.EDQUOT) {
			return err
		}
		smallest := j.step == minStep // if it isn't, retry: other writers may have used up the space
		j.step = max(minStep, j.step/4)
		if cmp.Or(j.settle(), j.startMoving()) != nil || smallest {
			return err
		}
	}
}

func (j *joiner) joinRest(parts []part, size int64) (err error) {
	kept := 0
	for begin := int64(0); kept < len(j.joints) && len(parts) > 0; kept++ {
		one := j.joints[kept]
		if !one.isOf(parts[0]) || one.End > begin+parts[0].size {
			break
		} else if one.End == begin+parts[0].size {
			parts, begin = parts[1:], one.End
		}
	}
	if kept < len(j.joints) || len(parts) > 0 {
		err = j.plan(size)
	}
	for err == nil && kept < len(j.joints) {
		err = j.dropLast()
	}
	for ; err == nil && len(parts) > 0; parts = parts[1:] {
		err = j.add(parts[0])
	}
	return err
}

// progress returns how many bytes of part p are at the end of the file that will become the object, and whether p is
// the last part appended to that file.
func (j *joiner) progress(p part) (done int64, begun bool) {
	first := len(j.joints)
	for first > 0 && j.joints[first-1].isOf(p) {
		first--
	}
	return j.end() - j.endOf(first), first < len(j.joints)
}

// add appends to the assembled file those bytes of part p that it does not have yet.
func (j *joiner) add(p part) error {
	for done, begun := j.progress(p); !begun || done < p.size; done, begun = j.progress(p) {
		pieces, err := j.piecesOf(p)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(pieces, func(one piece) bool { return one.begin <= done && done < one.end || p.size == 0 })
		if at < 0 {
			return j.errDamaged(p)
		}
		from := &pieces[at]
		if j.moving && from.end-done > j.step {
			if err := j.shorten(p, from, done+j.step); err != nil {
				return err
			}
		}
		if err := j.copyIn(*from, done, j.end()); err != nil {
			return err
		}
		next := joint{int64(p.number), p.inode, p.mtime, j.end() + from.end - done}
		if err := j.note(len(j.joints), next); err != nil {
			return err
		}
		if err := j.release(pieces, from.end); err != nil {
			return err
		}
	}
	return nil
}

// overwrite handles a part that was uploaded again after it had been appended to the assembled file. If the length is
// the same, it overwrites the old bytes in place, which needs no more quota.
func (j *joiner) overwrite(number int32) error {
	first := slices.IndexFunc(j.joints, func(one joint) bool { return one.Number == int64(number) })
	if first < 0 {
		return nil
	}
	p, err := j.statPart(number)
	if err != nil || j.joints[first].isOf(p) {
		return err
	}
	var renewed []joint
	for i := first; i < len(j.joints) && j.joints[i].Number == int64(number); i++ {
		renewed = append(renewed, joint{int64(number), p.inode, p.mtime, j.joints[i].End})
	}
	if !p.intact || p.held != p.size || j.endOf(first+len(renewed))-j.endOf(first) != p.size {
		return nil
	}
	if err := files.SyncMetadata(); err != nil { // so that a power cut can't bring the replaced part back
		return err
	}
	if err := j.copyIn(j.headOf(p), 0, j.endOf(first)); err != nil {
		return err
	}
	if err := j.note(first, renewed...); err != nil {
		return err
	}
	return j.release([]piece{j.headOf(p)}, p.size)
}

// copyIn copies a part's bytes, from its offset begin to the end of the file `from`, into the assembled file at offset
// at.
func (j *joiner) copyIn(from piece, begin, at int64) error {
	file, err := files.Open(from.name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer file.Close()
	return copyDurably(j.file, at, file, begin-from.begin, from.end-begin)
}

// copyDurably copies length bytes between two files, and syncs the destination. io.CopyN uses copy_file_range here, so
// the chunkservers can copy a large range among themselves.
func copyDurably(to *os.File, at int64, from *os.File, offset, length int64) error {
	_, err := to.Seek(at, io.SeekStart)
	if err == nil {
		_, err = from.Seek(offset, io.SeekStart)
	}
	if err == nil {
		_, err = io.CopyN(to, from, length)
	}
	if err != nil {
		return err
	}
	return to.Sync()
}
