package notify

import (
	"cmp"
	"syscall"

	"golang.org/x/sys/unix"
)

// limitSilence ends a connection whose peer acknowledges no data. Otherwise it would take Linux a
// quarter of an hour or more to notice.
func limitSilence(_, _ string, c syscall.RawConn) error {
	var err error
	failed := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(syslogDead.Milliseconds()))
	})
	return cmp.Or(failed, err)
}
