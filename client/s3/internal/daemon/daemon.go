// Package daemon handles backgrounding, the log file, the pid file and the readiness report to the gateway's parent: a
// shell, systemd or `shoal dev`.
package daemon

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const childVariable = "SHOAL_S3_IS_DAEMON"

// IsChild tells whether Detach has started this process.
func IsChild() bool { return os.Getenv(childVariable) != "" }

// ErrReported means that the background process failed to start, and has already printed the reason.
var ErrReported = errors.New("the gateway did not start")

// Detach runs this command again as a background process, and waits until that process calls Ready or exits.
func Detach() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	child := exec.Command(self, os.Args[1:]...)
	child.Env, child.Stderr = append(os.Environ(), childVariable+"=1"), os.Stderr
	child.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	output, err := child.StdoutPipe()
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		return err
	}
	said, _ := io.ReadAll(output)
	if os.Stdout.Write(said); !bytes.HasPrefix(said, []byte("ready")) {
		child.Wait()
		return ErrReported
	}
	return nil
}

// Ready announces that the gateway serves. Until then, errors go to the terminal rather than the log file.
func Ready(address, logFile string) error {
	if IsChild() {
		logFile = cmp.Or(logFile, os.DevNull)
		defer redirect(unix.Stdout, os.DevNull)
	}
	if err := OpenLog(logFile); err != nil {
		return err
	}
	fmt.Println("ready: serving S3 at", address)
	Notify("READY=1")
	return nil
}

// OpenLog redirects standard error to the end of the named file, so that library messages and panics are logged too. It
// does nothing if name is empty.
func OpenLog(name string) error {
	if name == "" {
		return nil
	}
	return redirect(unix.Stderr, name)
}

func redirect(descriptor int, name string) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	defer file.Close()
	return unix.Dup3(int(file.Fd()), descriptor, 0)
}

// Notify is sd_notify(3).
func Notify(state string) {
	if address := os.Getenv("NOTIFY_SOCKET"); address != "" {
		if socket, err := net.Dial("unixgram", address); err == nil {
			defer socket.Close()
			io.WriteString(socket, state)
		}
	}
}

// TakePidFile locks the named file until the process exits, and writes the process id to it.
func TakePidFile(name string) error {
	file, err := unix.Open(name, unix.O_RDWR|unix.O_CREAT|unix.O_CLOEXEC|unix.O_NOFOLLOW, 0o644)
	if err == nil {
		err = lock(file)
	}
	if err == unix.EWOULDBLOCK {
		return fmt.Errorf("another process holds %s: stop it first", name)
	} else if err != nil {
		return fmt.Errorf("--pid-file %s: %w", name, err)
	}
	return os.WriteFile(name, fmt.Appendln(nil, os.Getpid()), 0o644)
}

// lock takes an exclusive flock. It fails at once if another process holds an exclusive lock, but retries for two
// seconds against a shared one: `shoal dev` briefly takes a shared lock to see whether the gateway runs.
func lock(file int) error {
	for attempt := 1; ; attempt++ {
		err := unix.Flock(file, unix.LOCK_EX|unix.LOCK_NB)
		if err == nil || attempt == 100 || unix.Flock(file, unix.LOCK_SH|unix.LOCK_NB) != nil {
			return err
		}
		unix.Flock(file, unix.LOCK_UN)
		time.Sleep(20 * time.Millisecond)
	}
}
