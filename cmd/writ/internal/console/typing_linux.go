package console

import "golang.org/x/sys/unix"

// hideTyping turns off the terminal's echo.
func hideTyping(terminal int) error {
	is, err := unix.IoctlGetTermios(terminal, unix.TCGETS)
	if err != nil {
		return err
	}
	is.Lflag &^= unix.ECHO
	return unix.IoctlSetTermios(terminal, unix.TCSETS, is)
}
