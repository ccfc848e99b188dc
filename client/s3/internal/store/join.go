package store

import (
	"cmp"
	"encoding/binary"
	"io"
	"io/fs"
	"os"

	"shoal-s3/internal/files"
)

// joint is an entry of an upload's index: this version of a part is durable in the future object, and ends at End.
type joint struct {
	Number, Inode, Mtime, End int64
}

func jointOf(number int32, info fs.FileInfo, offset int64) joint {
	return joint{int64(number), int64(files.Stat(info).Ino), info.ModTime().UnixNano(), offset + info.Size()}
}

// joiner appends parts to the future object while the upload runs, so that completing it is a rename. It holds the
// upload's lock. The index may lag behind the file, but never claims more than is durable there.
type joiner struct {
	upload
	file, index *os.File
	joints      []joint
}

func (u upload) openJoiner() (_ *joiner, err error) {
	j := &joiner{upload: u}
	if j.file, err = u.lock(); err != nil {
		return nil, err
	}
	var data []byte
	if j.index, err = files.Open(string(u)+"/index", os.O_RDWR|os.O_CREATE); err == nil {
		data, err = io.ReadAll(j.index)
	}
	if err == nil {
		j.joints = make([]joint, len(data)/binary.Size(joint{}))
		_, err = binary.Decode(data, binary.LittleEndian, j.joints)
	}
	if err != nil {
		j.close()
		return nil, err
	}
	return j, nil
}

func (j *joiner) close() {
	j.index.Close()
	j.file.Close()
}

func (j *joiner) end() int64 {
	if len(j.joints) == 0 {
		return 0
	}
	return j.joints[len(j.joints)-1].End
}

func (j *joiner) indexBytes() int64 { return int64(len(j.joints) * binary.Size(joint{})) }

// keepWhile drops the first joint that does not hold, all later ones, and what an interrupted append has left.
func (j *joiner) keepWhile(holds func(i int, offset int64) bool) error {
	kept := 0
	for offset := int64(0); kept < len(j.joints) && holds(kept, offset); kept++ {
		offset = j.joints[kept].End
	}
	if kept < len(j.joints) {
		j.joints = j.joints[:kept]
		if err := cmp.Or(j.index.Truncate(j.indexBytes()), j.index.Sync()); err != nil {
			return err
		}
	}
	size, err := j.file.Seek(0, io.SeekEnd)
	switch {
	case err != nil || size == j.end():
		return err
	case size < j.end():
		return j.keepWhile(func(int, int64) bool { return false })
	}
	_, err = j.file.Seek(j.end(), io.SeekStart)
	return cmp.Or(err, j.file.Truncate(j.end()))
}

// add follows keepWhile. The copy runs between the chunkservers.
func (j *joiner) add(number int32) error {
	from, err := files.Open(j.part(number), os.O_RDONLY)
	if err != nil {
		return err
	}
	defer from.Close()
	info, err := from.Stat()
	if err != nil {
		return err
	}
	if _, err := io.CopyN(j.file, from, info.Size()); err != nil {
		return err
	}
	if err := j.file.Sync(); err != nil {
		return err
	}
	next, at := jointOf(number, info, j.end()), io.NewOffsetWriter(j.index, j.indexBytes())
	j.joints = append(j.joints, next)
	return binary.Write(at, binary.LittleEndian, next)
}

// joinReady guesses that the object will be the parts 1, 2, 3 and so on. It ends with the error for the first missing one.
func (u upload) joinReady() error {
	j, err := u.openJoiner()
	if err != nil {
		return err
	}
	defer j.close()
	err = j.keepWhile(func(i int, offset int64) bool { return j.joints[i].Number == int64(i+1) && j.joints[i].End >= offset })
	for err == nil {
		err = j.add(int32(len(j.joints) + 1))
	}
	return err
}

// joinExactly makes the file consist of these parts.
func (j *joiner) joinExactly(parts []part) error {
	err := j.keepWhile(func(i int, offset int64) bool {
		return i < len(parts) && j.joints[i] == jointOf(parts[i].number, parts[i].info, offset)
	})
	for err == nil && len(j.joints) < len(parts) {
		err = j.add(parts[len(j.joints)].number)
	}
	return err
}
