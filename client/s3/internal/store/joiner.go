package store

import (
	"encoding/binary"
	"io"
	"io/fs"
	"math"
	"os"

	"shoal-s3/internal/files"
)

// joint is an entry in a multipart upload's index file. It records that bytes of one version of a part (Number, Inode,
// Mtime) are durable in the file that will become the object, up to its offset End. A part that was appended in steps
// has several consecutive joints.
type joint struct {
	Number, Inode, Mtime, End int64
}

func (one joint) isOf(p part) bool {
	return one.Number == int64(p.number) && one.Inode == p.inode && one.Mtime == p.mtime
}

// joiner appends the parts of a multipart upload to the file that will become the object while the upload is still
// running, so that completing it normally copies no data. It holds the upload's lock. The index file lists the appended
// ranges. It may lag behind the data, but adds a range only once it is durable. dropLast truncates the data before it
// removes the last entry, so the index may briefly list a range that is gone.
type joiner struct {
	upload
	file, index *os.File
	joints      []joint
	moving      bool  // whether a part's own copy is freed once appended; see startMoving
	free, step  int64 // set by plan, in bytes: the free space, and how much of a part may exist twice
}

func (u upload) openJoiner() (_ *joiner, err error) {
	j := &joiner{upload: u, step: math.MaxInt64}
	if j.file, err = u.lock(); err != nil {
		return nil, err
	}
	if err = j.readIndex(); err == nil {
		err = j.settle()
	}
	if err != nil {
		j.close()
		return nil, err
	}
	return j, nil
}

func (j *joiner) readIndex() error {
	info, err := os.Lstat(j.indexName())
	if j.moving = err == nil && info.Mode()&fs.ModeSocket != 0; j.moving {
		j.index, err = files.OpenLocked(j.movedName(), 0)
	} else {
		j.index, err = files.Open(j.indexName(), os.O_RDWR|os.O_CREATE)
	}
	if err != nil {
		return err
	}
	data, err := io.ReadAll(j.index)
	if err != nil {
		return err
	}
	j.joints = make([]joint, len(data)/binary.Size(joint{}))
	if _, err := binary.Decode(data, binary.LittleEndian, j.joints); err != nil {
		return err
	}
	for i, one := range j.joints {
		if one.Number <= 0 || one.End < j.endOf(i) { // a power cut left a hole in the index: cut it off there
			return j.keep(i)
		}
	}
	return nil
}

func (j *joiner) close() {
	j.index.Close()
	j.file.Close()
}

// endOf returns how many bytes of the future object the first count entries of the upload's index cover. Each entry
// records one appended range.
func (j *joiner) endOf(count int) int64 {
	if count == 0 {
		return 0
	}
	return j.joints[count-1].End
}

func (j *joiner) end() int64 { return j.last().End }

func (j *joiner) last() joint {
	if len(j.joints) == 0 {
		return joint{}
	}
	return j.joints[len(j.joints)-1]
}

// note writes entries into the upload's index of appended ranges, both in memory and in the index file, starting at
// entry number at.
func (j *joiner) note(at int, joints ...joint) error {
	err := binary.Write(io.NewOffsetWriter(j.index, int64(at*binary.Size(joint{}))), binary.LittleEndian, joints)
	if err == nil {
		j.joints = append(j.joints, joints[copy(j.joints[at:], joints):]...)
	}
	return err
}

func (j *joiner) keep(count int) error {
	if err := j.index.Truncate(int64(count * binary.Size(joint{}))); err != nil {
		return err
	}
	j.joints = j.joints[:count]
	return j.index.Sync()
}

// settle makes the length of the future object's file agree with the index of appended ranges, after an interruption.
// It truncates an unfinished append, and finishes an interrupted removal of the last range.
func (j *joiner) settle() error {
	for {
		size, err := j.file.Seek(0, io.SeekEnd)
		if err != nil || size == j.end() {
			return err
		} else if size > j.end() {
			return j.file.Truncate(j.end())
		}
		if err := j.plan(0); err != nil {
			return err
		}
		if err := j.dropLast(); err != nil {
			return err
		}
	}
}

// dropLast removes the last appended range from the assembled file and its index. It first copies those bytes back to
// their part, unless the part still has them or was replaced.
func (j *joiner) dropLast() error {
	size, err := j.file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	p, err := j.statPart(int32(j.last().Number))
	if unlessMissing(err) != nil {
		return err
	}
	begin := min(size, j.endOf(len(j.joints)-1))
	if done, begun := j.progress(p); begun && p.held < done {
		err = j.moveTail(p, j.file, done-j.end(), begin, min(size, j.end()))
	} else {
		err = nil
	}
	if err == nil {
		err = cut(j.file, begin)
	}
	if err != nil {
		return err
	}
	return j.keep(len(j.joints) - 1)
}
