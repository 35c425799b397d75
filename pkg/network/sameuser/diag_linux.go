package sameuser

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

// socketID is the kernel's inet_diag_sockid. Ports and addresses are in network byte order.
type socketID struct {
	LocalPort, RemotePort [2]byte
	Local, Remote         [16]byte
	Interface             uint32
	Cookie                [2]uint32
}

// diagRequest is a netlink message with the kernel's inet_diag_req_v2.
type diagRequest struct {
	Header                          unix.NlMsghdr
	Family, Protocol, Extensions, _ uint8
	States                          uint32
	ID                              socketID
}

// diagResponse is a netlink message with the kernel's inet_diag_msg.
type diagResponse struct {
	Header                        unix.NlMsghdr
	Family, State, Timer, Retries uint8
	ID                            socketID
	Expires, Unread, Unsent       uint32
	User                          uint32
	Inode                         uint32 // 0 if no program has the socket open
}

// lookUp asks the kernel for the TCP socket with these addresses; see sock_diag(7). If there is none, it gets
// the socket that listens on the local address. It finds nothing if the kernel lacks this interface.
func lookUp(local, remote netip.AddrPort) (response diagResponse, found bool) {
	const all = ^uint32(0)
	request := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: all, ID: socketID{Cookie: [2]uint32{all, all}}}
	if local.Addr().Is4() {
		request.Family = unix.AF_INET
	}
	request.Header = unix.NlMsghdr{Len: uint32(binary.Size(request)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	binary.BigEndian.PutUint16(request.ID.LocalPort[:], local.Port())
	binary.BigEndian.PutUint16(request.ID.RemotePort[:], remote.Port())
	copy(request.ID.Local[:], local.Addr().AsSlice())
	copy(request.ID.Remote[:], remote.Addr().AsSlice())

	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return response, false
	}
	defer unix.Close(fd)
	message, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil || unix.Sendto(fd, message, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}) != nil {
		return response, false
	}
	// The kernel has responded when Sendto returns.
	message = make([]byte, binary.Size(response))
	if _, err := unix.Read(fd, message); err != nil {
		return response, false
	}
	_, err = binary.Decode(message, binary.NativeEndian, &response)
	return response, err == nil && response.Header.Type == unix.SOCK_DIAG_BY_FAMILY
}
