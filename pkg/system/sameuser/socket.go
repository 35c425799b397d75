package sameuser

import (
	"fmt"
	"net"
	"os"
)

// CheckServer returns an error if the program that listens on a unix domain socket belongs to another
// user, except root. The owner of the file would say less: others can replace the file in a directory like
// /tmp. It works on Linux and macOS. Other systems do not say whose program it is.
func CheckServer(conn net.Conn) error {
	unix, ok := conn.(*net.UnixConn)
	if !ok {
		return fmt.Errorf("%s is not a unix domain socket", conn.RemoteAddr().Network())
	}
	raw, err := unix.SyscallConn()
	if err != nil {
		return err
	}
	user, me := 0, os.Getuid()
	var ownerErr error
	err = raw.Control(func(fd uintptr) { user, ownerErr = serverOf(int(fd)) })
	switch {
	case err != nil:
		return err
	case ownerErr != nil:
		return ownerErr
	case user != 0 && user != me:
		return fmt.Errorf("the program that listens there belongs to user %d, and this one to user %d", user, me)
	}
	return nil
}
