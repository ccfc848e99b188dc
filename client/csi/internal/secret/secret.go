// Package secret reads the Secret that comes with a request, and connects with it.
package secret

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"shoal"
)

// Outlasts a failover, and ends before the sidecars give up, so that the reason reaches the user.
const timeoutSeconds = "45"

// Key is the text of a key file, without its addresses: a mount refuses a renewed key that has others.
type Key string

// Secret is the way into a cluster.
type Secret struct {
	Key  Key
	Meta string // HOST[:PORT][,HOST...]
}

// Parse reads the fields of a Secret. `setting` is what names that Secret in Kubernetes, for errors.
func Parse(fields map[string]string, setting string) (Secret, error) {
	text := strings.TrimSpace(fields["key"])
	if text == "" {
		return Secret{}, status.Errorf(codes.InvalidArgument,
			"no key was given: set %s to a Secret whose field 'key' has the text of a key file", setting)
	}
	meta := strings.TrimSpace(fields["meta"])
	if meta == "" {
		meta = Key(text).field("meta")
	}
	if meta == "" {
		return Secret{}, status.Error(codes.InvalidArgument,
			"the key names no metaserver: add the field 'meta' to its Secret, as HOST[:PORT][,HOST...]")
	}
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return Key(line).field("meta") != "" })
	return Secret{Key(strings.Join(lines, "\n") + "\n"), strings.ReplaceAll(meta, ", ", ",")}, nil
}

func (k Key) field(name string) string {
	for line := range strings.Lines(string(k)) {
		if left, value, ok := strings.Cut(line, "="); ok && strings.TrimSpace(left) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

var clusterSecret = regexp.MustCompile(`[[:xdigit:]]{64}`)

// Renews is whether k has the name and rights of a client key, or is a step in the rotation of a cluster key. A running
// mount takes no other: see HasSameOwner in common/rpc/client_key.h.
func (k Key) Renews(old Key) bool {
	if k.field("identity") != "" || old.field("identity") != "" {
		same := func(name string) bool { return k.field(name) == old.field(name) }
		return same("client") && (same("serial") || same("rights")) // the text of the rights changes if the root is renamed
	}
	return slices.ContainsFunc(clusterSecret.FindAllString(string(k), -1), func(one string) bool {
		return strings.Contains(string(old), one)
	})
}

// Connection is a session of its own, as the superuser.
type Connection struct {
	*shoal.FS
	keyFile *os.File // in memory; the library looks at it for as long as it is connected
}

// Connect gives up when the context is done. Later calls do not depend on that.
func (s Secret) Connect(ctx context.Context) (*Connection, error) {
	fd, err := unix.MemfdCreate("key", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	c := &Connection{keyFile: os.NewFile(uintptr(fd), fmt.Sprintf("/proc/self/fd/%d", fd))}
	if err = c.keyFile.Chmod(0o600); err == nil {
		_, err = c.keyFile.WriteString(string(s.Key))
	}
	if err == nil {
		c.FS, err = shoal.ConnectContext(ctx, shoal.Options{"config": os.DevNull, "key": c.keyFile.Name(), "meta": s.Meta,
			"name": "shoal-csi", "timeout": timeoutSeconds, "uid": "0", "gid": "0"})
	}
	if err != nil {
		if failure, ok := err.(*shoal.Error); ok {
			failure.Message = strings.ReplaceAll(failure.Message, c.keyFile.Name(), "'key'")
		}
		c.keyFile.Close()
		return nil, fmt.Errorf("can't connect to %s with the Secret: %w", s.Meta, err)
	}
	return c, nil
}

// Close ends the session. It reports nothing: whoever changes something syncs first.
func (c *Connection) Close() {
	c.FS.Close()
	c.keyFile.Close()
}

// Root is the directory that a key reaches.
type Root struct {
	Cluster string `json:"cluster"`
	Inode   uint64 `json:"inode"`
}

// Try fails unless the cluster accepts the key now.
func (s Secret) Try(ctx context.Context) (Root, error) {
	c, err := s.Connect(ctx)
	if err != nil {
		return Root{}, err
	}
	defer c.Close()
	info, err := c.WithContext(ctx).Stat(".")
	if err != nil {
		return Root{}, fmt.Errorf("the Secret's key does not reach its root: %w", err)
	}
	cluster, err := c.Cluster()
	return Root{cluster, info.Sys().(*shoal.Stat).Inode}, err
}
