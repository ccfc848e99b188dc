package mounts

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// The verbs of requests. A request is one packet, "VERB [ID]". The answer is one packet too: "ok" with any descriptors,
// or the text of an error.
const (
	Hold  = "hold"  // to keeper, plugin or supervisor: send the descriptors of a mount
	Start = "start" // to the supervisor: start the mount, unless it is running
	Stays = "stays" // to the supervisor: fails if the supervisor is about to exit
)

const (
	maxPacketBytes = 8192
	maxDescriptors = 16
	briefTimeout   = 2 * time.Second
)

// ErrNobody means that no process listens. One that is slow or frozen gives another error.
var ErrNobody = errors.New("nobody listens")

// Refusal is an error that the other process has sent as its answer.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// Ask sends a request and returns the descriptors in the answer. The caller must close them.
func Ask(ctx context.Context, socket string, request ...string) (Descriptors, error) {
	connection, err := dial(socket)
	if err != nil {
		return nil, err
	}
	defer connection.Close()
	defer context.AfterFunc(ctx, func() { connection.SetDeadline(time.Now()) })()
	if _, err := connection.Write([]byte(strings.Join(request, " "))); err != nil {
		return nil, err
	}
	text, control := make([]byte, maxPacketBytes), make([]byte, unix.CmsgSpace(4*maxDescriptors))
	size, controlSize, flags, _, err := connection.ReadMsgUnix(text, control)
	if err != nil {
		return nil, err
	}
	var received Descriptors
	messages, err := unix.ParseSocketControlMessage(control[:controlSize])
	if len(messages) > 0 {
		received, err = unix.ParseUnixRights(&messages[0])
	}
	if flags&unix.MSG_CTRUNC != 0 {
		err = unix.EMFILE
	} else if answer := string(text[:size]); answer != "ok" {
		err = Refusal(answer)
	}
	if err != nil {
		received.Close()
		return nil, err
	}
	return received, nil
}

// AskBriefly is Ask with a short timeout, for requests that are answered at once.
func AskBriefly(socket string, request ...string) (Descriptors, error) {
	ctx, cancel := context.WithTimeout(context.Background(), briefTimeout)
	defer cancel()
	return Ask(ctx, socket, request...)
}

func dial(socket string) (*net.UnixConn, error) {
	connection, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: socket})
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ECONNREFUSED) {
		return nil, fmt.Errorf("%w at %s", ErrNobody, socket)
	}
	return connection, err
}

// Handler answers a request. The descriptors that it returns are closed after they have been sent.
type Handler func(verb, id string) (Descriptors, error)

// Listener answers requests until it is closed.
type Listener struct {
	*net.UnixListener
	socket string
	file   os.FileInfo
}

// Listen serves requests at the path socket, atomically replacing any other process's socket there.
func Listen(socket string, handle Handler) (*Listener, error) {
	unnamed := fmt.Sprintf("%s.%08x", socket, rand.Uint32())
	listener, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: unnamed})
	if err != nil {
		return nil, err
	}
	file, err := os.Lstat(unnamed)
	if err == nil {
		err = os.Rename(unnamed, socket)
	}
	if err != nil {
		listener.Close()
		return nil, err
	}
	l := &Listener{listener, socket, file}
	go l.serve(handle)
	return l, nil
}

// HasPath reports whether the socket path still leads to this listener, and has not been taken over or removed.
func (l *Listener) HasPath() bool {
	file, err := os.Lstat(l.socket)
	return err == nil && os.SameFile(file, l.file)
}

func (l *Listener) serve(handle Handler) {
	for {
		connection, err := l.AcceptUnix()
		switch {
		case err == nil:
			go answer(connection, handle)
		case errors.Is(err, net.ErrClosed):
			return
		default: // probably out of file descriptors
			time.Sleep(time.Second)
		}
	}
}

func answer(connection *net.UnixConn, handle Handler) {
	defer connection.Close()
	text := make([]byte, maxPacketBytes)
	size, err := connection.Read(text)
	if err != nil {
		return
	}
	verb, id, _ := strings.Cut(string(text[:size]), " ")
	descriptors, err := handle(verb, id)
	if err != nil {
		connection.Write([]byte(err.Error()))
		return
	}
	defer descriptors.Close()
	connection.WriteMsgUnix([]byte("ok"), unix.UnixRights(descriptors...), nil)
}
