package sameuser

import (
	"errors"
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
	user, err := peerOf(unix)
	if err != nil {
		return err
	}
	if me := os.Getuid(); user != 0 && user != me {
		return fmt.Errorf("the program that listens there belongs to user %d, and this one to user %d", user, me)
	}
	return nil
}

// peerOf returns the user of the program at the other end of a socket.
func peerOf(conn *net.UnixConn) (user int, _ error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var peerErr error
	err = raw.Control(func(fd uintptr) { user, peerErr = peerUser(int(fd)) })
	return user, errors.Join(err, peerErr)
}
